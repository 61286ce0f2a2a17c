//! The answer of `why`, and how it is printed. Pure.

use std::fmt;

use diagnosis::{Kind, Problem, Subject};

/// The entries of a list of problems that concern one subject.
#[derive(Debug)]
pub(crate) struct Report {
    /// The object and its state, such as `container web: Up 2 minutes`.
    pub(super) title: String,
    pub(super) subject: Subject,
    /// The name of its project or stack in the history, or else its own; `None` for a host.
    pub(super) application: Option<String>,
    pub(super) entries: Vec<Problem>,
    /// The last lines of its log. They are printed only if it doesn't work.
    pub(super) log: Vec<String>,
}

impl Report {
    /// Selects the entries that are about a subject, or from which it suffers.
    pub(crate) fn of(subject: Subject, list: &[Problem]) -> Report {
        let concerns = |problem: &&Problem| match subject.id() {
            Some(id) => problem.concerns(id),
            None => problem.subject == subject,
        };
        Report {
            title: subject.to_string(),
            entries: list.iter().filter(concerns).cloned().collect(),
            subject,
            application: None,
            log: Vec::new(),
        }
    }

    /// Returns whether the subject has no problem, and is neither stopped nor still starting.
    pub(super) fn is_well(&self) -> bool {
        let explains = |entry: &Problem| {
            entry.needs_action() || matches!(entry.kind, Kind::Stopped | Kind::Starting)
        };
        !self.entries.iter().any(explains)
    }

    /// Returns whether it is well, and nothing unusual is in its history either.
    pub(super) fn is_uneventful(&self) -> bool {
        let mut kinds = self.entries.iter().map(|entry| entry.kind);
        self.is_well() && !kinds.any(|kind| matches!(kind, Kind::Incident | Kind::RolledBack))
    }

    fn has_incident(&self) -> bool {
        let mut kinds = self.entries.iter().map(|entry| entry.kind);
        kinds.any(|kind| kind == Kind::Incident)
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.title)?;
        if self.is_well() {
            let but = if self.has_incident() {
                " at the moment, but:"
            } else {
                ""
            };
            writeln!(f, "  no problem found{but}")?;
        }
        let (problems, notices): (Vec<_>, Vec<_>) =
            self.entries.iter().partition(|entry| entry.needs_action());
        for (label, entries) in [("problem", problems), ("note", notices)] {
            for entry in entries {
                write!(f, "{label:>9}: ")?;
                if entry.subject != self.subject {
                    write!(f, "{}: ", entry.subject)?;
                }
                writeln!(f, "{}", entry.cause)?;
                if let Some(advice) = &entry.advice {
                    writeln!(f, "     next: {}", advice.text)?;
                }
            }
        }
        if !self.is_well() && !self.log.is_empty() {
            writeln!(f, "  last lines of its log:")?;
            for line in &self.log {
                // The output of a container must not control the terminal.
                writeln!(f, "    {}", line.trim_end().replace(char::is_control, " "))?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use diagnosis::{Advice, Object};

    use super::*;

    #[test]
    fn a_report_has_what_concerns_its_subject_and_a_log_only_if_that_helps() {
        let container = |name| Subject::Container(Object::new(name, name));
        let list = [
            Problem::new(container("web"), Kind::Detail, "is private"),
            Problem::new(container("db"), Kind::Failing, "is down"),
            Problem::new(Subject::Host, Kind::Disk, "is full")
                .with_advice(Advice::text("make room"))
                .affecting(["web".to_owned()]),
        ];
        let print = |list: &[Problem]| {
            let log = vec!["last \x1b[2Jwords\n".to_owned()];
            Report {
                log,
                ..Report::of(container("web"), list)
            }
            .to_string()
        };
        assert_eq!(
            print(&list[..2]),
            "container web\n  no problem found\n     note: is private\n"
        );
        let expected = "\
container web
  problem: this host: is full
     next: make room
     note: is private
  last lines of its log:
    last  [2Jwords
";
        assert_eq!(print(&list), expected);
    }
}
