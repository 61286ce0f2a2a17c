//! The result of a check.

/// Something that is wrong.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Finding {
    /// `this host`, `the cluster`, the name of a node, or `service` and its name.
    pub(super) subject: String,
    /// The problem, and what to do.
    pub(super) problem: String,
    /// Nothing has to be done: it doesn't change the exit code, and is left out of the JSON.
    pub(super) is_note: bool,
}

impl Finding {
    pub(super) fn of(subject: &str, problem: impl Into<String>) -> Finding {
        Finding {
            subject: subject.to_owned(),
            problem: problem.into(),
            is_note: false,
        }
    }

    pub(super) fn note(text: impl Into<String>) -> Finding {
        Finding {
            is_note: true,
            ..Finding::of("note", text)
        }
    }
}
