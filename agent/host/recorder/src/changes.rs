//! Tells from the events of containers what has happened to them. Pure.

use std::collections::BTreeMap;

use engine::{Event, RESTART_LABEL};
use jiff::{SignedDuration, Timestamp};
use telemetry::ChangeKind;

/// The number of `SIGKILL`, as the events have it.
const SIGKILL: &str = "9";
/// An exit within this time after a signal is taken for its effect. A signal may also ask a program
/// to reload, and then says nothing about a crash on the next day.
const SIGNAL_TIME: SignedDuration = SignedDuration::from_mins(10);

/// Remembers the last thing that has happened to each container, by its ID.
#[derive(Debug, Default)]
pub(crate) struct ChangeTracker(BTreeMap<String, Phase>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Signalled(Timestamp),
    Killed,
    OutOfMemory,
    Ended,
}

impl ChangeTracker {
    /// Returns the change that an event of a container means.
    pub(crate) fn follow(&mut self, event: &Event) -> Option<ChangeKind> {
        let attribute = |name| event.attributes.get(name).map(String::as_str);
        let phase = self.0.get(&event.id).copied();
        let is_signalled =
            matches!(phase, Some(Phase::Signalled(time)) if event.time < time + SIGNAL_TIME);

        let (next, change) = match event.action.as_str() {
            "start" if phase == Some(Phase::Ended) || attribute(RESTART_LABEL).is_some() => {
                (None, Some(ChangeKind::Restarted))
            }
            "start" => (None, Some(ChangeKind::Started(None))),
            "pause" => (phase, Some(ChangeKind::Paused)),
            "unpause" => (phase, Some(ChangeKind::Unpaused)),
            // A container that is being stopped may fail its check first.
            "health_status: unhealthy" if !is_signalled => (phase, Some(ChangeKind::Unhealthy)),
            "kill" if phase == Some(Phase::Ended) || is_signalled => (phase, None),
            "kill" if attribute("signal") == Some(SIGKILL) => (Some(Phase::Killed), None),
            "kill" => (Some(Phase::Signalled(event.time)), None),
            // The numbers of the service have this kill.
            "oom" if phase.is_none() => (Some(Phase::OutOfMemory), None),
            "die" => {
                let code = attribute("exitCode").and_then(|code| code.parse().ok());
                let change = match phase {
                    Some(Phase::OutOfMemory) => None,
                    Some(Phase::Killed) => Some(ChangeKind::Killed),
                    _ if is_signalled => Some(ChangeKind::Stopped),
                    _ => code.map(ChangeKind::Exited),
                };
                (Some(Phase::Ended), change)
            }
            _ => return None,
        };

        match next {
            Some(next) => self.0.insert(event.id.clone(), next),
            None => self.0.remove(&event.id),
        };
        change
    }

    /// Forgets the containers that no longer exist.
    pub(crate) fn retain(&mut self, exists: impl Fn(&String) -> bool) {
        self.0.retain(|id, _| exists(id));
    }
}

#[cfg(test)]
mod tests {
    use ChangeKind::*;
    use engine::EventKind;

    use super::*;

    /// Follows events that are a minute apart. `kill:9` has a signal, and `die:1` an exit code.
    fn changes(events: &str) -> Vec<ChangeKind> {
        let mut tracker = ChangeTracker::default();
        let mut changes = Vec::new();
        for (minute, word) in (0..).zip(events.split(' ')) {
            let (action, number) = word.split_once(':').unwrap_or((word, ""));
            let event = Event {
                time: Timestamp::UNIX_EPOCH + SignedDuration::from_mins(minute),
                kind: EventKind::Container,
                action: action.replace("unhealthy", "health_status: unhealthy"),
                id: "web".to_owned(),
                attributes: BTreeMap::new(),
            };
            changes.extend(tracker.follow(&event.with("signal", number).with("exitCode", number)));
        }
        changes
    }

    #[test]
    fn a_container_that_is_being_stopped_does_not_become_unhealthy() {
        assert_eq!(changes("unhealthy kill:15 die:0"), [Unhealthy, Stopped]);
        assert_eq!(changes("kill:15 unhealthy die:0"), [Stopped]);
    }

    #[test]
    fn each_way_to_end_has_its_own_change() {
        assert_eq!(
            changes("start die:3 start"),
            [Started(None), Exited(3), Restarted]
        );
        assert_eq!(changes("kill:15 die:0 stop"), [Stopped]);
        assert_eq!(changes("kill:15 kill:9 die:137 stop"), [Stopped]);
        assert_eq!(changes("kill:9 die:137 start"), [Killed, Restarted]);
        assert_eq!(changes("oom die:137 start"), [Restarted]);
        assert_eq!(changes("pause unpause"), [Paused, Unpaused]);

        let long_after_a_reload = format!("kill:1 {}die:2", "exec ".repeat(10));
        assert_eq!(changes(&long_after_a_reload), [Exited(2)]);
    }
}
