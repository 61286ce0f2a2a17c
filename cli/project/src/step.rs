//! The next step for one replica of a service. Pure.
//!
//! A replica has one container, or two while it is being replaced. Every step leaves a state from
//! which this function goes on, so an interrupted `up` is completed by the next one.

/// What is known of one container of a replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Observed {
    /// Whether it has the configuration and the image that are wanted.
    pub(crate) is_current: bool,
    /// Whether it runs, is paused, or is about to be restarted.
    pub(crate) is_active: bool,
    /// Whether it was ever started.
    pub(crate) has_run: bool,
    /// Whether it has yet to take over the names and ports of its predecessor.
    pub(crate) is_on_standby: bool,
    /// Whether it still has the temporary name of a successor.
    pub(crate) is_misnamed: bool,
    /// Whether it must be restarted because a dependency has changed.
    pub(crate) needs_restart: bool,
}

/// What is wanted of a replica.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Goal {
    /// Whether to start its container if that doesn't run.
    pub(crate) start: bool,
    /// Whether the old and the new container may run at the same time.
    pub(crate) start_first: bool,
}

/// One step that brings a replica closer to the wanted state. "Old" is the only container of the
/// replica, or the earlier of two.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Create,
    /// Create a new container beside the old one, under a temporary name.
    CreateSuccessor {
        on_standby: bool,
    },
    /// Start the new one, wait until it is ready, and let it take over. If that fails, remove it.
    Switch,
    /// Stop the old one and start the new one. If that fails, remove it and start the old one
    /// again.
    Swap,
    /// Let the old one finish its connections, then stop and remove it.
    Retire,
    /// Remove the new one.
    Discard,
    /// End the standby of a container whose predecessor is gone.
    TakeOver,
    Rename,
    Start,
    Restart,
    Done,
}

impl Step {
    /// Whether it starts a process, and so has to wait for the conditions of `depends_on`.
    pub(crate) fn starts(self) -> bool {
        matches!(
            self,
            Step::Switch | Step::Swap | Step::Start | Step::Restart
        )
    }
}

/// `containers` are those of the replica, the oldest first.
pub(crate) fn next(containers: &[Observed], goal: Goal) -> Step {
    match containers {
        [] => Step::Create,
        [only] => alone(only, goal),
        [old, new] => replacing(old, new, goal),
        _ => Step::Discard,
    }
}

fn alone(only: &Observed, goal: Goal) -> Step {
    if only.is_on_standby {
        Step::TakeOver
    } else if !only.is_current {
        Step::CreateSuccessor {
            on_standby: only.is_active && goal.start && goal.start_first,
        }
    } else if only.is_misnamed {
        Step::Rename
    } else if goal.start && !only.is_active {
        Step::Start
    } else if goal.start && only.needs_restart {
        Step::Restart
    } else {
        Step::Done
    }
}

fn replacing(old: &Observed, new: &Observed, goal: Goal) -> Step {
    let has_taken_over = new.has_run && !new.is_on_standby;
    if has_taken_over {
        Step::Retire
    } else if !new.is_current {
        Step::Discard
    } else if goal.start && !new.is_on_standby {
        // Also if the old one is down: an interrupted swap may have stopped it, and needs it if the
        // new one fails.
        Step::Swap
    } else if goal.start && old.is_active {
        Step::Switch
    } else {
        Step::Retire
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads words such as `current active`.
    fn observed(words: &str) -> Observed {
        let has = |word| words.split(' ').any(|other| other == word);
        Observed {
            is_current: has("current"),
            is_active: has("active"),
            has_run: has("active") || has("exited"),
            is_on_standby: has("standby"),
            is_misnamed: has("misnamed"),
            needs_restart: has("stale"),
        }
    }

    #[test]
    fn each_state_has_one_next_step() {
        let successor = |on_standby| Step::CreateSuccessor { on_standby };
        let table: &[(&[&str], &str, Step)] = &[
            (&[], "start", Step::Create),
            (&["current"], "start", Step::Start),
            (&["current exited"], "start", Step::Start),
            (&["current exited"], "", Step::Done),
            (&["current active"], "start", Step::Done),
            (&["current active stale"], "start", Step::Restart),
            // A change.
            (&["active"], "start first", successor(true)),
            (&["active"], "start", successor(false)),
            (&["exited"], "start first", successor(false)),
            (&["active", "current standby"], "start", Step::Switch),
            (&["active", "current"], "start", Step::Swap),
            (&["active", "current"], "", Step::Retire),
            (&["active", "current active"], "start", Step::Retire),
            (&["exited", "current"], "start", Step::Swap),
            (&["current active misnamed"], "start", Step::Rename),
            // An `up` was killed, and perhaps the files have changed since.
            (&["active", "current active standby"], "start", Step::Switch),
            (
                &["current active", "active standby"],
                "start",
                Step::Discard,
            ),
            (&["current exited", ""], "start", Step::Discard),
            (&["current active", "active"], "start", Step::Retire),
            (&["exited", "current active standby"], "start", Step::Retire),
            (
                &["current active standby misnamed"],
                "start",
                Step::TakeOver,
            ),
            (&["active", "current", "current"], "start", Step::Discard),
        ];
        for (containers, goal, expected) in table {
            let states: Vec<Observed> = containers.iter().map(|words| observed(words)).collect();
            let goal = Goal {
                start: goal.contains("start"),
                start_first: goal.contains("first"),
            };
            assert_eq!(next(&states, goal), *expected, "{containers:?} {goal:?}");
        }
    }
}
