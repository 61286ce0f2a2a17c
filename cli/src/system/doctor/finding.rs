//! The result of a check.

/// The kind of a finding that has kept other checks from running.
pub(crate) const UNCHECKED: &str = "unchecked";

/// Something that is wrong.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Finding {
    /// `this host`, `the cluster`, the name of a node, or `service` and its name.
    pub(crate) subject: String,
    /// One word for each kind of problem. Unlike the text, they stay the same while it lasts.
    pub(crate) kinds: Vec<String>,
    /// The problem, and what to do.
    pub(crate) problem: String,
    /// Nothing has to be done: it doesn't change the exit code, and is left out of the JSON.
    pub(crate) is_note: bool,
}

impl Finding {
    pub(crate) fn of(subject: &str, kind: &str, problem: impl Into<String>) -> Finding {
        Finding {
            subject: subject.to_owned(),
            kinds: vec![kind.to_owned()],
            problem: problem.into(),
            is_note: false,
        }
    }

    pub(crate) fn note(text: impl Into<String>) -> Finding {
        Finding {
            is_note: true,
            ..Finding::of("note", "note", text)
        }
    }
}

/// Joins the subjects that have the same problem, as many nodes may have with one service.
pub(super) fn merged(findings: Vec<Finding>) -> Vec<Finding> {
    let mut merged: Vec<Finding> = Vec::new();
    for finding in findings {
        match merged.iter_mut().find(|it| it.problem == finding.problem) {
            Some(known) => known.subject += &format!(", {}", finding.subject),
            None => merged.push(finding),
        }
    }
    merged
}
