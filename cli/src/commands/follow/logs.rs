//! `minictl follow logs`.

use follow::Store;

use crate::arguments::follow::LogsArgs;
use crate::failure::{Outcome, print};
use crate::invocation::Invocation;

pub(super) fn logs(args: &LogsArgs, invocation: &Invocation) -> Outcome {
    let name = &args.name;
    let follower = Store::new(invocation.client()?).follower(name)?;
    let Some(attempt) = follower.attempt else {
        return Err(format!("{name} has no commit yet; see `minictl follow ls`").into());
    };
    if attempt.ended_at.is_none() {
        return Err(format!(
            "commit {:.7} is still being deployed; wait for it with `minictl follow now {name}`",
            attempt.version
        )
        .into());
    }

    print(&attempt.log)?;
    Ok(0)
}
