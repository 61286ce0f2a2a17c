//! The next step for one replica of a service. Pure.
//!
//! A replica has one container, or two while it is being replaced. The order is Docker Compose's:
//! the new container is created first, so that a mistake in the files leaves the old one running.
//! Every step leaves a state from which this function goes on, so an interrupted `up` is completed
//! by the next one.

/// What is known of one container of a replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Observed {
    /// Whether it has the configuration and the image that are wanted.
    pub(crate) is_current: bool,
    /// Whether it runs, is paused, or is about to be restarted.
    pub(crate) is_active: bool,
    /// Whether it still has the temporary name of a successor.
    pub(crate) is_misnamed: bool,
    /// Whether it must be restarted because a dependency has changed.
    pub(crate) needs_restart: bool,
}

/// One step that brings a replica closer to the wanted state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Create,
    /// Create a new container beside the old one, under a temporary name.
    CreateSuccessor,
    /// Stop and remove the older container.
    RemoveOld,
    /// Remove the newest container.
    RemoveSuccessor,
    Rename,
    Start,
    Restart,
    Done,
}

/// `containers` are those of the replica, the oldest first. `start` says whether it is to run.
pub(crate) fn next(containers: &[Observed], start: bool) -> Step {
    match containers {
        [] => Step::Create,
        [only] if !only.is_current => Step::CreateSuccessor,
        [only] if only.is_misnamed => Step::Rename,
        [only] if start && !only.is_active => Step::Start,
        [only] if start && only.needs_restart => Step::Restart,
        [_] => Step::Done,
        [_, successor] if successor.is_current => Step::RemoveOld,
        // An `up` was killed, and the files have changed since.
        _ => Step::RemoveSuccessor,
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
            is_misnamed: has("misnamed"),
            needs_restart: has("stale"),
        }
    }

    #[test]
    fn each_state_has_one_next_step() {
        let table: &[(&[&str], bool, Step)] = &[
            (&[], true, Step::Create),
            (&["current"], true, Step::Start),
            (&["current"], false, Step::Done),
            (&["current active"], true, Step::Done),
            (&["current active stale"], true, Step::Restart),
            (&["current active stale"], false, Step::Done),
            // A change.
            (&["active"], true, Step::CreateSuccessor),
            (&["active", "current misnamed"], true, Step::RemoveOld),
            (&["current misnamed"], true, Step::Rename),
            // An `up` was killed, and perhaps the files have changed since.
            (&["", "current misnamed"], true, Step::RemoveOld),
            (&["current active", "misnamed"], true, Step::RemoveSuccessor),
            (&["misnamed"], true, Step::CreateSuccessor),
            (
                &["active", "current", "current"],
                true,
                Step::RemoveSuccessor,
            ),
        ];
        for (containers, start, expected) in table {
            let states: Vec<Observed> = containers.iter().map(|words| observed(words)).collect();
            assert_eq!(next(&states, *start), *expected, "{containers:?} {start}");
        }
    }
}
