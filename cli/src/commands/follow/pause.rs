//! `minictl follow pause` and `minictl follow resume`.

use api::v1::OperateFollowerRequest;
use api::v1::operate_follower_request::Verb;
use console::warn;
use follow::Store;

use crate::failure::{Outcome, print};
use crate::invocation::Invocation;

pub(super) fn set_paused(name: &str, paused: bool, invocation: &Invocation) -> Outcome {
    let store = Store::new(invocation.client()?);
    let verb = if paused { Verb::Pause } else { Verb::Resume };
    store.client().operate_follower(OperateFollowerRequest {
        name: name.to_owned(),
        verb: verb.into(),
        ..OperateFollowerRequest::default()
    })?;

    let attempt = store.follower(name)?.attempt;
    if let Some(running) = attempt.filter(|attempt| paused && attempt.ended_at.is_none()) {
        warn(&format!(
            "the deployment of commit {:.7} has begun, and goes on",
            running.version
        ));
    }
    print(&format!("{name}\n"))?;
    Ok(0)
}
