//! Runs `minictl internal check-alerts` for the cluster while this node leads it.
//!
//! It is a process of its own so that alerts are made by the code of `doctor` and `why`, and so
//! that a manager needs no memory for them between two checks.

use std::io;
use std::process::Stdio;
use std::time::Duration;

use tokio::process::Command;
use tokio::time::{Instant, sleep, timeout};

use crate::daemon::Daemon;
use crate::options::Options;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
const CHECK_TIMEOUT: Duration = Duration::from_secs(180);

/// Runs for as long as the daemon lives. A new leader waits for one interval, so that the nodes
/// can report to it, and the last check of its predecessor can finish.
pub(crate) async fn check_while_leading(daemon: Daemon) {
    let mut since = Instant::now();
    loop {
        sleep(POLL_INTERVAL).await;
        let manager = daemon.manager().ok();
        let Some(leader) = manager.filter(|manager| manager.status().leadership.is_self) else {
            since = Instant::now();
            continue;
        };
        let view = leader.replica().view();
        let interval_ms = view.alerting().map_or(0, |alerting| alerting.interval_ms);
        drop(view);
        if interval_ms == 0 || since.elapsed() < Duration::from_millis(interval_ms) {
            continue;
        }
        let error = check(daemon.options()).await.err();
        if let Some(error) = &error {
            tracing::warn!(%error, "the check for alerts has failed");
        }
        leader.note_alert_check(error.map(|error| error.to_string()));
        since = Instant::now();
    }
}

async fn check(options: &Options) -> io::Result<()> {
    let mut command = Command::new(&options.minictl);
    command
        .args(crate::ui::minictl(options).iter().skip(1))
        .args(["internal", "check-alerts"])
        .env_remove("NOTIFY_SOCKET")
        .stdin(Stdio::null())
        .kill_on_drop(true);
    let output = timeout(CHECK_TIMEOUT, command.output()).await??;
    if output.status.success() {
        return Ok(());
    }
    let message = String::from_utf8_lossy(&output.stderr);
    Err(io::Error::other(format!(
        "{} ({})",
        message.trim(),
        output.status
    )))
}
