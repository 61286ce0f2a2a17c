//! `minictl follow rm`.

use console::warn;
use follow::{Store, Workspace};

use super::deploy::revoke_key;
use crate::arguments::follow::RmArgs;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;

pub(super) fn remove(args: &RmArgs, invocation: &Invocation) -> Outcome {
    let name = &args.name;
    let store = Store::new(invocation.client()?);
    if let Some(preview) = store.follower(name)?.preview {
        return Err(Failure::new(format!(
            "{name} is a preview; delete its branch to remove it, or stop all previews with `minictl follow rm {}`",
            preview.parent
        )));
    }

    for application in store.remove_follower(name)? {
        revoke_key(store.client(), &application)?;
        if application != *name {
            warn(&format!(
                "preview {application} keeps running; remove it with `minictl stack rm {application}`, and its data with `minictl volume rm`"
            ));
        }
    }
    if invocation.is_local() {
        Workspace::remove_unused(&invocation.config()?, &store.load()?)?;
    }
    print(&format!("{name}\n"))?;
    Ok(0)
}
