//! Problems that the operator has acknowledged for a time. They send no alert and don't stop an
//! upgrade, but every view still shows them.

use std::time::SystemTime;

use api::v1::GetAlertingRequest;
use diagnosis::{Problem, Subject};
use serde::{Deserialize, Serialize};
use spec::Timestamp;

use crate::Client;

/// Why the acknowledgements can't be read.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The request to the managers has failed.
    #[error(transparent)]
    Client(#[from] crate::Error),
    /// The stored list is not valid.
    #[error("the list of acknowledged problems is damaged")]
    Damaged(#[from] serde_json::Error),
}

/// The acknowledgements of a cluster or a host that have not expired.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Acknowledgements(pub Vec<Acknowledgement>);

/// Covers the problems of one subject and kind.
#[derive(Debug, Serialize, Deserialize)]
pub struct Acknowledgement {
    /// The type of the subject, such as `node`.
    pub noun: String,
    /// The [name](name_of) of the subject.
    pub name: String,
    /// The name of the kind of problem.
    pub kind: String,
    /// The time at which it expires.
    pub until: Timestamp,
}

impl Acknowledgements {
    /// Asks the managers for the acknowledgements of their cluster.
    pub fn of_cluster(client: &Client) -> Result<Self, Error> {
        let stored = client.get_alerting(GetAlertingRequest {})?;
        Self::parse(&stored.acknowledged, SystemTime::now().into())
    }

    /// Reads a stored list, and leaves out the expired entries.
    pub fn parse(json: &str, now: Timestamp) -> Result<Self, Error> {
        if json.is_empty() {
            return Ok(Self::default());
        }

        let mut all: Self = serde_json::from_str(json)?;
        all.0.retain(|entry| entry.until > now);
        Ok(all)
    }

    /// Returns until when a problem is acknowledged; `None` if it is not.
    pub fn until(&self, problem: &Problem) -> Option<Timestamp> {
        let entry = self.0.iter().find(|entry| entry.covers(problem))?;
        Some(entry.until)
    }
}

impl Acknowledgement {
    /// Whether it applies to a problem.
    pub fn covers(&self, problem: &Problem) -> bool {
        self.noun == problem.subject.noun()
            && self.name == name_of(&problem.subject)
            && self.kind == problem.kind.name()
    }
}

/// Returns the word by which `alert ack` names a subject.
pub fn name_of(subject: &Subject) -> &str {
    subject
        .object()
        .map_or(subject.noun(), |object| &object.name)
}

#[cfg(test)]
mod tests {
    use diagnosis::{Kind, Object};

    use super::*;

    #[test]
    fn an_acknowledgement_covers_one_subject_and_kind_until_it_expires() {
        let json = r#"[{"noun": "node", "name": "db", "kind": "disk", "until": 5000}]"#;
        let node = |name| Subject::Node(Object::new("1", name));
        for (subject, kind, second, is_covered) in [
            (node("db"), Kind::Disk, 4, true),
            (node("db"), Kind::Disk, 5, false),
            (node("db"), Kind::Network, 4, false),
            (node("web"), Kind::Disk, 4, false),
            (
                Subject::Service(Object::new("1", "db")),
                Kind::Disk,
                4,
                false,
            ),
        ] {
            let acknowledged = Acknowledgements::parse(json, Timestamp::from_secs(second)).unwrap();
            let problem = Problem::new(subject, kind, "");
            assert_eq!(
                acknowledged.until(&problem).is_some(),
                is_covered,
                "{problem:?}"
            );
        }
    }
}
