//! Patterns in the requests of a site that one of its settings would end. A visitor can imitate
//! them, so they are notices, and raise no alert.

use serde::{Deserialize, Serialize};

use crate::kind::Kind;
use crate::problem::{Advice, Problem, Subject};

/// The patterns that a proxy has seen lately.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Hints {
    /// No task had a file that an earlier version has served.
    pub lost_files: bool,
    /// One of several tasks has refused sessions of Socket.IO.
    pub lost_sessions: bool,
}

impl Hints {
    /// Returns the patterns that either has seen.
    #[must_use]
    pub fn or(self, other: Hints) -> Hints {
        Hints {
            lost_files: self.lost_files || other.lost_files,
            lost_sessions: self.lost_sessions || other.lost_sessions,
        }
    }

    /// Returns a notice for each pattern.
    pub fn notices(self, subject: &Subject) -> Vec<Problem> {
        let notice = |cause: &str, advice: &str| {
            Problem::new(subject.clone(), Kind::Incident, cause).with_advice(Advice::text(advice))
        };

        let mut notices = Vec::new();
        if self.lost_files {
            notices.push(notice(
                "visitors have asked for files that only an earlier version had, as pages do that stay open during an update",
                "set `keep-old: 15m` or more in its x-https, which helps from the next update on; if its tasks stop first, keep the earlier files in the new image",
            ));
        }
        if self.lost_sessions {
            notices.push(notice(
                "requests below /socket.io/ got status 400, as they do when they reach another replica than the one with their session",
                "add `sticky: true` to its x-https",
            ));
        }
        notices
    }
}
