#![forbid(unsafe_code)]
//! Waits until services have converged or are removed, and shows the progress. Interrupting the
//! command doesn't stop the change.

mod assessment;
mod changes;
mod plain;
mod progress;
mod stops;
mod target;
mod tree;
mod wait_state;

use std::io::{IsTerminal, stderr};
use std::time::Duration;

use nix::sys::signal::Signal;
use tokio::time::Instant;
use tonic::{Code, Status};

use client::Client;
use console::screen::Screen;
use console::signals::Signals;
use console::{print_error, print_stderr};

use assessment::{Assessment, Phase, assess};
pub use changes::ChangeWatcher;
use plain::PlainOutput;
use progress::Progress;
use stops::StopTracker;
use target::Snapshot;
pub use target::Target;
pub use wait_state::OwnDeployment;
use wait_state::WaitState;

/// The minimum time between two checks.
const MIN_INTERVAL: Duration = Duration::from_millis(60);
/// The longest time between two checks. Time alone can change a result.
pub const MAX_INTERVAL: Duration = Duration::from_secs(1);
/// The time between two checks while only the record of a deployment is missing. No event
/// announces it.
const RECORD_INTERVAL: Duration = Duration::from_millis(100);
/// How long the cluster may be unreachable.
const UNREACHABLE_TIMEOUT: Duration = Duration::from_secs(60);

/// How long to wait, and whether to show progress.
#[derive(Debug, Clone, Copy, Default)]
pub struct WaitOptions {
    /// The longest time to wait.
    pub limit: Option<Duration>,
    /// Whether to hide the progress.
    pub quiet: bool,
}

/// The result of waiting. The texts are reasons or advice for the user.
#[derive(Debug, Clone, PartialEq)]
pub enum WaitOutcome {
    /// All tasks run as they should, or the object is gone if it was to be removed.
    Converged,
    /// The canaries run, and the rollout waits for the user.
    Held(Vec<String>),
    /// It won't converge without a change.
    Failed(Vec<String>),
    /// It was rolled back.
    RolledBack(Vec<String>),
    /// A later change came before its result was known.
    Replaced(Vec<String>),
    /// The time limit has passed.
    TimedOut {
        /// How long the command has waited.
        after: Duration,
        /// What was still missing.
        reasons: Vec<String>,
    },
    /// A signal has ended the waiting.
    Interrupted,
}

/// Why the result of waiting is not known.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The managers don't answer, or refuse the request.
    #[error(transparent)]
    Client(#[from] client::Error),
    /// The object, such as `stack shop`, was removed by somebody else.
    #[error("{0} was removed")]
    Removed(String),
    /// Signals can't be watched.
    #[error(transparent)]
    Signals(#[from] std::io::Error),
}

/// Waits until the result for a target is known, and shows the progress on standard error.
///
/// # Errors
/// The managers don't answer for a minute, or the target was removed meanwhile.
pub fn wait_for(
    client: &Client,
    target: &Target,
    options: WaitOptions,
) -> Result<WaitOutcome, Error> {
    client.run(async {
        let signals = Signals::watch()?;
        let mut incoming = signals.stream()?;
        let mut view = ProgressView::new(options.quiet);
        let begun = Instant::now();
        let limit = options.limit.map(|limit| begun + limit);
        let mut changes = ChangeWatcher::default();
        let mut silent_since = None;
        let mut last = Vec::new();
        loop {
            let looked = Instant::now();
            let mut longest = MAX_INTERVAL;
            // An answer can take seconds, while the managers have no leader.
            let found = tokio::select! {
                found = target.fetch(client) => found,
                signal = incoming.next() => {
                    if is_interrupt(signal?) {
                        view.end();
                        return Ok(WaitOutcome::Interrupted);
                    }
                    continue;
                }
            };
            match found {
                Ok(None) if target.is_removal() => {
                    view.show(&Progress::default(), begun.elapsed());
                    view.end();
                    return Ok(WaitOutcome::Converged);
                }
                Ok(None) => {
                    view.end();
                    return Err(Error::Removed(target.to_string()));
                }
                Ok(Some(Snapshot {
                    progress,
                    wait_state,
                    tasks,
                })) => {
                    view.stops.note(tasks);
                    silent_since = None;
                    // The services are then those of another deployment.
                    let is_other = match wait_state {
                        WaitState::Ended(WaitOutcome::Replaced(_)) => true,
                        WaitState::Ended(WaitOutcome::RolledBack(_)) => !view.live,
                        _ => false,
                    };
                    if !is_other {
                        view.show(&progress, begun.elapsed());
                    }
                    let assessment = assess(&progress);
                    match assessment.phase {
                        // No event announces the next phase either.
                        _ if progress.release.is_some() => longest = RECORD_INTERVAL,
                        Phase::InProgress => {}
                        Phase::Unproven => longest = longest.min(progress.unproven()),
                        _ => longest = RECORD_INTERVAL,
                    }
                    if let Some(ended) =
                        end(wait_state, &assessment).filter(|_| !target.is_removal())
                    {
                        view.end();
                        return Ok(ended);
                    }
                    last = assessment.reasons;
                }
                Err(status) if passes(&status) => {
                    let since = *silent_since.get_or_insert(looked);
                    if since.elapsed() > UNREACHABLE_TIMEOUT {
                        view.end();
                        return Err(client.error(&status).into());
                    }
                    view.note(status.message());
                    changes = ChangeWatcher::default();
                }
                Err(status) => {
                    view.end();
                    return Err(client.error(&status).into());
                }
            }
            let next = changes.wait_for_change(client, looked + MIN_INTERVAL, looked + longest);
            let over = async {
                match limit {
                    Some(limit) => tokio::time::sleep_until(limit).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                () = next => {}
                () = over => {
                    view.end();
                    return Ok(WaitOutcome::TimedOut { after: begun.elapsed(), reasons: last });
                }
                signal = incoming.next() => {
                    if is_interrupt(signal?) {
                        view.end();
                        return Ok(WaitOutcome::Interrupted);
                    }
                }
            }
        }
    })
}

/// The outcome, if it is known. A record decides it; the services only add details to a failure.
fn end(wait_state: WaitState, assessment: &Assessment) -> Option<WaitOutcome> {
    match (wait_state, live_end(assessment)) {
        (WaitState::Live, live) | (WaitState::Pending, live @ Some(WaitOutcome::Held(_))) => live,
        (WaitState::Ended(WaitOutcome::Failed(recorded)), Some(WaitOutcome::Failed(live))) => {
            let is_new = |reason: &String| {
                let (_, why) = reason.split_once(": ").unwrap_or_default();
                !live.iter().any(|known| known.contains(why))
            };
            let mut reasons: Vec<String> = recorded.into_iter().filter(is_new).collect();
            reasons.extend(live);
            Some(WaitOutcome::Failed(reasons))
        }
        (WaitState::Pending, _) => None,
        (WaitState::Ended(recorded), _) => Some(recorded),
    }
}

/// The outcome that the present state of the services shows, if its phase is final.
fn live_end(assessment: &Assessment) -> Option<WaitOutcome> {
    let reasons = || assessment.reasons.clone();
    match assessment.phase {
        Phase::InProgress | Phase::Unproven => None,
        Phase::Converged => Some(WaitOutcome::Converged),
        Phase::Held => Some(WaitOutcome::Held(reasons())),
        Phase::Failed => Some(WaitOutcome::Failed(reasons())),
        Phase::RolledBack => Some(WaitOutcome::RolledBack(reasons())),
    }
}

/// Whether the signal interrupts waiting.
fn is_interrupt(signal: Signal) -> bool {
    use Signal::{SIGHUP, SIGINT, SIGQUIT, SIGTERM};
    matches!(signal, SIGINT | SIGTERM | SIGHUP | SIGQUIT)
}

/// Whether the error may be temporary.
fn passes(status: &Status) -> bool {
    matches!(
        status.code(),
        Code::Unavailable | Code::Unknown | Code::DeadlineExceeded | Code::Cancelled
    )
}

/// Prints the outcome. Returns the exit code for services: 0 or 1. `what` is what the command
/// waited for, `left` what continues after an interrupt: `the update`.
pub fn report(what: &str, left: &str, ended: &WaitOutcome) -> i32 {
    if let WaitOutcome::Held(ways) = ended {
        for way in ways {
            print_stderr(&format!("{way}\n"));
        }
    }
    for line in &messages(what, left, ended) {
        print_error(line);
    }
    match ended {
        WaitOutcome::Converged | WaitOutcome::Held(_) => 0,
        WaitOutcome::Failed(_)
        | WaitOutcome::RolledBack(_)
        | WaitOutcome::Replaced(_)
        | WaitOutcome::TimedOut { .. } => 1,
        WaitOutcome::Interrupted => 128 + Signal::SIGINT as i32,
    }
}

/// The messages for an outcome other than success.
fn messages(what: &str, left: &str, ended: &WaitOutcome) -> Vec<String> {
    let (reasons, last) = match ended {
        WaitOutcome::Converged | WaitOutcome::Held(_) => return Vec::new(),
        WaitOutcome::Failed(reasons) => (reasons.as_slice(), format!("{what} failed")),
        WaitOutcome::RolledBack(reasons) => (reasons.as_slice(), format!("{what} was rolled back")),
        WaitOutcome::Replaced(reasons) => (
            reasons.as_slice(),
            format!("{what} was superseded by a later change, before its result was known"),
        ),
        WaitOutcome::TimedOut { after, reasons } => (
            reasons.as_slice(),
            format!(
                "{what} timed out after {} s; {left} continues",
                after.as_secs_f64().round()
            ),
        ),
        WaitOutcome::Interrupted => (&[][..], format!("stopped watching; {left} continues")),
    };
    reasons.iter().cloned().chain([last]).collect()
}

/// Prints the outcome of a stack, which has more exit codes.
pub fn report_stack(what: &str, left: &str, ended: &WaitOutcome) -> i32 {
    let code = report(what, left, ended);
    match ended {
        WaitOutcome::RolledBack(_) => 3,
        WaitOutcome::Replaced(_) => 4,
        WaitOutcome::TimedOut { .. } => 2,
        _ => code,
    }
}

/// Shows the progress on standard error.
#[derive(Debug)]
struct ProgressView {
    quiet: bool,
    live: bool,
    screen: Screen,
    plain: PlainOutput,
    stops: StopTracker,
    /// The last connection error that was printed.
    last_note: String,
}

impl ProgressView {
    fn new(quiet: bool) -> Self {
        ProgressView {
            quiet,
            live: stderr().is_terminal(),
            screen: Screen::default(),
            plain: PlainOutput::default(),
            stops: StopTracker::default(),
            last_note: String::new(),
        }
    }

    fn show(&mut self, progress: &Progress, passed: Duration) {
        self.last_note.clear();
        if self.quiet {
            return;
        }
        if self.live {
            let (rows, columns) = Screen::room();
            let lines = tree::lines(progress, passed, rows, columns);
            print_stderr(&self.screen.redraw(&lines, columns));
        } else {
            let lines = self.plain.lines(progress, passed);
            print_stderr(
                &lines
                    .iter()
                    .map(|line| format!("{line}\n"))
                    .collect::<String>(),
            );
        }
    }

    /// Prints a connection error, once.
    fn note(&mut self, what: &str) {
        if self.quiet || self.last_note == what {
            return;
        }
        let erased = if self.live {
            self.screen.erase()
        } else {
            String::new()
        };
        print_stderr(&format!("{erased}the cluster does not answer: {what}\n"));
        self.last_note = what.to_owned();
    }

    /// The last picture stays, and what has become of the old tasks follows it.
    fn end(&mut self) {
        self.screen = Screen::default();
        for warning in self.stops.warnings() {
            console::warn(&warning);
        }
        if !self.quiet {
            print_stderr(&self.stops.notes().collect::<String>());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_outcome_has_a_message_and_an_exit_code() {
        fn check(ended: &WaitOutcome, code: i32, expected: &[&str]) {
            let messages = messages("stack shop", "the deployment", ended);
            assert_eq!(messages, expected);
            assert_eq!(report_stack("", "", ended), code);
        }
        let reasons = || vec!["web: failed".to_owned()];
        check(&WaitOutcome::Converged, 0, &[]);
        let failed = ["web: failed", "stack shop failed"];
        check(&WaitOutcome::Failed(reasons()), 1, &failed);
        let returned = ["web: failed", "stack shop was rolled back"];
        check(&WaitOutcome::RolledBack(reasons()), 3, &returned);
        let late = WaitOutcome::TimedOut {
            after: Duration::from_millis(6_040),
            reasons: Vec::new(),
        };
        check(
            &late,
            2,
            &["stack shop timed out after 6 s; the deployment continues"],
        );
        let stopped = ["stopped watching; the deployment continues"];
        check(&WaitOutcome::Interrupted, 130, &stopped);
    }
}
