//! `minictl follow rm`.

use follow::{Error, Store, Workspace};

use super::check::revoke_key;
use crate::arguments::follow::RmArgs;
use crate::failure::{Outcome, print};
use crate::invocation::Invocation;

pub(super) fn remove(args: &RmArgs, invocation: &Invocation) -> Outcome {
    let name = &args.name;
    let store = Store::new(invocation.client()?);
    store.update(|following| match following.followers.remove(name) {
        Some(_) => Ok(()),
        None => Err(Error::NotFollowed(name.clone())),
    })?;

    revoke_key(store.client(), name)?;
    if invocation.is_local() {
        Workspace::of(&invocation.config()?, name).remove()?;
    }
    print(&format!("{name}\n"))?;
    Ok(0)
}
