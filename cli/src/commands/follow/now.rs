//! `minictl follow now`.

use std::thread::sleep;
use std::time::Duration;

use console::print_stderr;
use follow::Store;
use model::following::Follower;

use super::ls::status;
use crate::arguments::follow::NowArgs;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(super) fn now(args: &NowArgs, invocation: &Invocation) -> Outcome {
    let store = Store::new(invocation.client()?);
    check_and_report(&store, &args.name, args.force)
}

/// Has a branch checked, and prints what has become of its newest commit.
pub(super) fn check_and_report(store: &Store, name: &str, force: bool) -> Outcome {
    let before = store.follower(name)?;
    refuse_paused(name, &before)?;
    let request = store.update_follower(name, |follower| {
        follower.forced |= force;
        follower.requested += 1;
        follower.requested
    })?;

    let follower = wait_for_leader(store, name, request, &before)?;

    if let Some(outage) = &follower.outage {
        return Err(format!("can't read the repository of {name}: {}", outage.error).into());
    }
    let Some(attempt) = follower
        .attempt
        .as_ref()
        .filter(|attempt| attempt.ended_at.is_some())
    else {
        return Err(format!("the deployment of {name} was interrupted; try again").into());
    };
    if attempt.error.is_some() {
        return Err(Failure::new(format!(
            "commit {:.7} of {name} has failed; see `minictl follow logs {name}`, then push a fix, or try it again with --force",
            attempt.version
        )));
    }

    let status = status(store, name, &follower)?;
    print(&format!(
        "{name}: commit {:.7}: {status}\n",
        attempt.version
    ))?;
    Ok(0)
}

/// Waits until the leader has answered the request with this number, and prints the log of a
/// deployment that has ended since the follower was as `before`.
fn wait_for_leader(
    store: &Store,
    name: &str,
    request: u64,
    before: &Follower,
) -> Result<Follower, Failure> {
    let mut announced = None;
    loop {
        let follower = store.follower(name)?;
        refuse_paused(name, &follower)?;
        let attempt = follower.attempt.as_ref();

        if follower.answered >= request {
            if let Some(attempt) = attempt.filter(|_| follower.attempt != before.attempt) {
                print_stderr(&attempt.log);
            }
            return Ok(follower);
        }

        if let Some(running) = attempt.filter(|attempt| attempt.ended_at.is_none())
            && announced.as_ref() != Some(&running.version)
        {
            print_stderr(&format!(
                "The leader deploys commit {:.7}\n",
                running.version
            ));
            announced = Some(running.version.clone());
        }
        sleep(POLL_INTERVAL);
    }
}

fn refuse_paused(name: &str, follower: &Follower) -> Result<(), Failure> {
    if follower.paused {
        return Err(
            format!("{name} is paused; continue with `minictl follow resume {name}`").into(),
        );
    }
    Ok(())
}
