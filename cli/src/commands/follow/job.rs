//! Starts the checks of the branches that this host follows, each at its interval.
//!
//! The timer starts this at every full minute, and it ends when nothing is due before the next one.
//! Each check is a process of its own, so that a long build holds up no other application.

use std::collections::{BTreeMap, BTreeSet};
use std::process::{Child, Command};
use std::thread::sleep;
use std::time::{Duration, SystemTime};

use engine::Config;
use follow::Workspace;
use orchestrator::following::next_branch_check;
use spec::Timestamp;

use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;

const POLL_INTERVAL: Duration = Duration::from_millis(200);

pub(crate) fn run(invocation: &Invocation) -> Outcome {
    let config = invocation.config()?;
    Workspace::remove_unused(&config)?;

    let mut running: BTreeMap<String, Child> = BTreeMap::new();
    // These could not even record a result. They are tried again in the next minute.
    let mut failed = BTreeSet::new();
    loop {
        let now: Timestamp = SystemTime::now().into();
        let next_minute = Timestamp::from_secs((now.as_secs() / 60 + 1) * 60);
        let mut is_any_due = false;

        for (name, follower) in checkup::read_following(&config)?.followers {
            if running.contains_key(&name) || failed.contains(&name) {
                continue;
            }
            let last_check = Workspace::of(&config, &name).last_check()?;
            match next_branch_check(&follower, last_check, now) {
                Some(due) if due <= now => {
                    let check = start(&name, &config, invocation)?;
                    running.insert(name, check);
                }
                Some(due) => is_any_due |= due < next_minute,
                None => {}
            }
        }
        if running.is_empty() && !is_any_due {
            return Ok(i32::from(!failed.is_empty()));
        }

        sleep(POLL_INTERVAL);
        running.retain(|name, check| match check.try_wait() {
            Ok(None) => true,
            Ok(Some(status)) if status.success() => false,
            Ok(Some(_)) | Err(_) => {
                failed.insert(name.clone());
                false
            }
        });
    }
}

fn start(name: &str, config: &Config, invocation: &Invocation) -> Result<Child, Failure> {
    let started = Command::new(&config.minictl)
        .args(invocation.options())
        .args(["internal", "check-branch", "--", name])
        .spawn();
    Ok(started.map_err(|error| format!("start the check of {name}: {error}"))?)
}
