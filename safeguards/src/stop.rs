//! The rule for every planned stop of a task: withdraw it, drain it, signal it, kill it.
//! [`Drain::next`] says when the drain ends, and [`Program::gets_extension`] whether the kill can
//! wait.

use std::fmt;
use std::time::Duration;

/// The default of `x-drain-timeout`.
pub const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);
/// The default of `stop_grace_period`, as in Docker.
pub const GRACE_PERIOD: Duration = Duration::from_secs(10);
/// That default for a member of a group, which may first hand its role over to another one.
pub const MEMBER_GRACE_PERIOD: Duration = Duration::from_mins(1);
/// How long a transfer or a worker's job may take if the service sets no limit.
pub const MAX_EXTENSION: Duration = Duration::from_mins(5);

/// Says why a task is not withdrawn yet. It follows the task's name.
pub const AWAITS_TRANSFERS: &str =
    "serves until its uploads and downloads have ended (`x-drain-timeout` limits that)";

/// How long after the default timeout a drain looks for a pause between the requests of a pool.
const SEARCH_FOR_PAUSE: Duration = Duration::from_secs(5);
/// An answer counts as complete when nothing was added to it for this long.
const ANSWER_PAUSE: Duration = Duration::from_secs(5);
/// An answer that is still being written this long after its request may have further parts.
const SLOW_ANSWER: Duration = Duration::from_millis(500);
/// A request makes no progress when it has been silent for this long.
const REQUEST_PAUSE: Duration = Duration::from_secs(30);

/// Returns how long a page may load its files from the withdrawn task that has served it. Without
/// a successor, all other visitors wait meanwhile.
pub fn page_time(successor_serves: bool) -> Duration {
    Duration::from_secs(if successor_serves { 3 } else { 1 })
}

/// Whether the last task of a site serves on, after its stop has `waited` for its transfers. Once
/// it is withdrawn, all other visitors would have to wait for them.
pub fn waits_for_transfers(drain_timeout: Option<Duration>, waited: Duration) -> bool {
    waited < drain_timeout.unwrap_or(MAX_EXTENSION)
}

/// What the kernel knows about a TCP connection that a task has accepted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Connection {
    /// The time since the client last sent data.
    pub since_received: Duration,
    /// The time since the task last sent data.
    pub since_sent: Duration,
    /// Whether the client has sent data since the task last did.
    pub awaits_answer: bool,
    /// Whether the client has yet to receive data that the task has written.
    pub has_unsent_data: bool,
    /// Whether the client has closed its side.
    pub is_half_closed: bool,
    /// Whether it may come from the ingress, which keeps no idle connection to a withdrawn task.
    pub is_from_ingress: bool,
}

impl Connection {
    fn is_busy(&self) -> bool {
        let is_in_use = self.is_from_ingress || self.awaits_answer || self.is_being_answered();
        self.has_unsent_data || (is_in_use && !self.is_half_closed)
    }

    fn is_being_answered(&self) -> bool {
        self.since_sent < ANSWER_PAUSE && self.since_received > self.since_sent + SLOW_ANSWER
    }

    /// Whether it has carried one request or one answer for the whole drain, and still moves. On
    /// a pooled connection, data flows in both directions.
    fn is_transfer(&self, waited: Duration) -> bool {
        let is_one_way = self.since_sent.max(self.since_received) + SLOW_ANSWER >= waited;
        let moves = self.has_unsent_data
            || self.is_being_answered()
            || (self.awaits_answer && self.since_received < REQUEST_PAUSE);
        self.is_busy() && is_one_way && moves
    }
}

/// The connections of a draining task.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// The number of open connections.
    pub open: usize,
    /// How many of them have a request in flight.
    pub busy: usize,
    /// How many of those are long transfers that make progress.
    pub transfers: usize,
}

impl Traffic {
    /// Counts the connections of a task that has been draining for the time `waited`.
    pub fn of(connections: &[Connection], waited: Duration) -> Traffic {
        let mut traffic = Traffic::default();
        for connection in connections {
            traffic.open += 1;
            traffic.busy += usize::from(connection.is_busy());
            traffic.transfers += usize::from(connection.is_transfer(waited));
        }
        traffic
    }

    /// Describes connections of which only the number is known. All count as busy.
    pub fn opaque(open: usize) -> Traffic {
        Traffic {
            open,
            busy: open,
            transfers: 0,
        }
    }
}

/// The circumstances of a drain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Drain {
    /// The service's `x-drain-timeout`. If it is set, no drain takes longer.
    pub timeout: Option<Duration>,
    /// The time in which connections may still arrive.
    pub at_least: Duration,
    /// Whether another task takes the new connections, so that no client waits for this drain.
    pub successor_serves: bool,
}

/// What to do next with a draining task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DrainStep {
    /// Look again soon.
    Wait,
    /// Look again, but let the update go on: long transfers remain.
    Extension,
    /// Send the stop signal.
    Signal,
}

impl Drain {
    /// Decides the next step for a task that was withdrawn the time `waited` ago.
    pub fn next(&self, waited: Duration, traffic: Traffic) -> DrainStep {
        // A connection may only seem idle, so it is waited for if that costs the clients nothing.
        let awaited = if self.successor_serves {
            traffic.open
        } else {
            traffic.busy
        };
        if awaited == 0 && waited >= self.at_least {
            return DrainStep::Signal;
        }
        if waited < self.timeout.unwrap_or(DRAIN_TIMEOUT) {
            return DrainStep::Wait;
        }

        if self.timeout.is_some() || !self.successor_serves {
            DrainStep::Signal
        } else if traffic.transfers > 0 && waited < MAX_EXTENSION {
            DrainStep::Extension
        } else if traffic.busy > 0 && waited < DRAIN_TIMEOUT + SEARCH_FOR_PAUSE {
            DrainStep::Wait
        } else {
            DrainStep::Signal
        }
    }
}

/// What is known about a program that still runs at the end of its grace period.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Program {
    /// Whether it took no connections before it got the signal.
    pub is_worker: bool,
    /// Whether it has a handler for the signal now. Before the signal that says little: Node.js
    /// always has one, which only removes itself.
    pub handles_signal: bool,
}

impl Program {
    /// Whether it may run until [`MAX_EXTENSION`] after the signal, if it is replaced or scaled
    /// down.
    pub fn gets_extension(self, has_grace_period: bool) -> bool {
        self.is_worker && self.handles_signal && !has_grace_period
    }
}

/// Notices that a program has missed its stop signal because it was still starting. The kernel
/// discards a signal for which process 1 has no handler (pid_namespaces(7)), so a handler that
/// appears later has never been called.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HandlerWatch {
    had_handler: bool,
}

impl HandlerWatch {
    /// The time between two looks at the handler, during the grace period.
    pub const INTERVAL: Duration = Duration::from_millis(100);

    /// Begins to watch a program, just before it gets the signal.
    pub fn new(has_handler: bool) -> HandlerWatch {
        HandlerWatch {
            had_handler: has_handler,
        }
    }

    /// Whether the signal has to be sent again. A program that has kept its handler never gets a
    /// second one, which would make many workers drop their job.
    pub fn must_repeat_signal(&mut self, has_handler: bool) -> bool {
        let had_handler = std::mem::replace(&mut self.had_handler, has_handler);
        has_handler && !had_handler
    }
}

/// Work that a stop may have cut short. Its text follows the name of the task, and has the remedy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// The drain ended while requests were in flight.
    Requests {
        /// The number of busy connections.
        count: usize,
        /// How long the drain took.
        after: Duration,
    },
    /// The task got SIGKILL.
    Killed {
        /// The time since the stop signal.
        after: Duration,
        /// See [`Program::handles_signal`].
        handles_signal: bool,
    },
}

impl Loss {
    /// Returns the loss of a drain that ends now; `None` if the service has turned draining off.
    pub fn of_drain(drain: &Drain, waited: Duration, traffic: Traffic) -> Option<Loss> {
        (traffic.busy > 0 && drain.timeout != Some(Duration::ZERO)).then_some(Loss::Requests {
            count: traffic.busy,
            after: waited,
        })
    }

    /// Returns the loss of a kill; `None` if no grace period was wanted.
    pub fn of_kill(after: Duration, program: Program) -> Option<Loss> {
        (!after.is_zero()).then_some(Loss::Killed {
            after,
            handles_signal: program.handles_signal,
        })
    }
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Loss::Requests { count, after } => write!(
                f,
                "was stopped with {count} busy connection{} after a drain of {:.0} s; set a longer `x-drain-timeout`",
                if count == 1 { "" } else { "s" },
                after.as_secs_f64()
            ),
            Loss::Killed {
                after,
                handles_signal,
            } => {
                let seconds = after.as_secs_f64();
                write!(f, "was killed {seconds:.0} s after its stop signal")?;
                f.write_str(if handles_signal {
                    "; set a longer `stop_grace_period`"
                } else {
                    ", which it doesn't handle; set `init: true` (and start the program with `exec` in a shell), or a longer `stop_grace_period` if it was finishing its work"
                })?;
                f.write_str(" (a change only reaches the tasks that start afterwards)")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::DrainStep::{Extension, Signal, Wait};
    use super::*;

    /// A connection whose client and whose task last sent data so many seconds ago.
    fn connection(received: u64, sent: u64) -> Connection {
        Connection {
            since_received: Duration::from_secs(received),
            since_sent: Duration::from_secs(sent),
            awaits_answer: received < sent,
            ..Connection::default()
        }
    }

    #[test]
    fn a_signal_is_repeated_only_for_a_new_handler() {
        // Whether there is a handler before the signal and at each look; how often it is repeated.
        for (program, before, looks, expected) in [
            ("a worker at work", true, [true, true, true], 0),
            ("a shell", false, [false, false, false], 0),
            ("a handler that runs once", true, [false, false, false], 0),
            ("Python that starts", false, [false, true, true], 1),
            ("Node.js that starts", true, [false, true, true], 1),
        ] {
            let mut watch = HandlerWatch::new(before);
            let repeats = looks
                .into_iter()
                .filter(|has_handler| watch.must_repeat_signal(*has_handler));
            assert_eq!(repeats.count(), expected, "{program}");
        }
    }

    #[test]
    fn a_drain_waits_for_what_will_end() {
        let idle = connection(20, 20);
        let of_ingress = Connection {
            is_from_ingress: true,
            ..idle
        };
        let abandoned = Connection {
            is_half_closed: true,
            ..of_ingress
        };
        let pooled = connection(1, 2);
        let upload = connection(0, 999);
        let download = connection(999, 0);
        let stalled = connection(40, 999);
        // The timeout, the time waited, and the steps without and with a successor.
        for (connection, timeout, waited, expected) in [
            (None, None, 0, [Signal, Signal]),
            (Some(idle), None, 0, [Signal, Wait]),
            (Some(idle), None, 10, [Signal, Signal]),
            (Some(of_ingress), None, 9, [Wait, Wait]),
            (Some(abandoned), None, 0, [Signal, Wait]),
            (Some(pooled), None, 9, [Wait, Wait]),
            (Some(pooled), None, 10, [Signal, Wait]),
            (Some(pooled), None, 15, [Signal, Signal]),
            (Some(upload), None, 10, [Signal, Extension]),
            (Some(download), None, 299, [Signal, Extension]),
            (Some(download), None, 300, [Signal, Signal]),
            (Some(stalled), None, 50, [Signal, Signal]),
            (Some(upload), Some(60), 59, [Wait, Wait]),
            (Some(upload), Some(2), 2, [Signal, Signal]),
        ] {
            let waited = Duration::from_secs(waited);
            let steps = [false, true].map(|successor_serves| {
                let drain = Drain {
                    timeout: timeout.map(Duration::from_secs),
                    at_least: Duration::ZERO,
                    successor_serves,
                };
                drain.next(waited, Traffic::of(connection.as_slice(), waited))
            });
            assert_eq!(steps, expected, "{connection:?} {timeout:?} {waited:?}");
        }
    }
}
