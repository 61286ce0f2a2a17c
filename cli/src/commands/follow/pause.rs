//! `minictl follow pause` and `minictl follow resume`.

use console::warn;
use follow::Store;

use crate::failure::{Outcome, print};
use crate::invocation::Invocation;

pub(super) fn set_paused(name: &str, paused: bool, invocation: &Invocation) -> Outcome {
    let attempt = Store::new(invocation.client()?).update_follower(name, |follower| {
        follower.paused = paused;
        follower.attempt.clone()
    })?;

    if let Some(running) = attempt.filter(|attempt| paused && attempt.ended_at.is_none()) {
        warn(&format!(
            "the deployment of commit {:.7} has begun, and goes on",
            running.version
        ));
    }
    print(&format!("{name}\n"))?;
    Ok(0)
}
