//! `minictl alert test`.

use std::time::{Duration, Instant};

use console::print_stderr;
use jiff::Timestamp;

use super::check::deliver;
use super::store::{OFF, Store};
use super::tracker::Notice;
use crate::arguments::alert::TestArgs;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;

const TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

pub(crate) fn test(args: &TestArgs, invocation: &Invocation) -> Outcome {
    let store = args.scope.open(invocation)?;
    let mut id = 0;
    let document = store.record(|document| {
        id = document
            .tracker
            .push(Notice::default(), Timestamp::now().into());
        document.error = None;
    })?;
    match store {
        Store::Cluster(_) => wait_for_leader(&store, id)?,
        Store::Host { .. } => deliver(&store, &document)?,
    }
    print(&format!(
        "{} has accepted the test message\n",
        document.webhook
    ))?;
    Ok(0)
}

fn wait_for_leader(store: &Store, id: i64) -> Result<(), Failure> {
    print_stderr("Waiting for the leader's next check\n");
    let began = Instant::now();
    while began.elapsed() < TIMEOUT {
        std::thread::sleep(POLL_INTERVAL);
        let document = store.load()?.ok_or_else(|| Failure::new(OFF))?;
        if let Some(error) = document.error {
            return Err(Failure::new(error));
        }
        if document.tracker.queue.iter().all(|notice| notice.id != id) {
            return Ok(());
        }
    }
    Err(Failure::new(
        "the leader has not sent the test message; see `journalctl -u minid` there",
    ))
}
