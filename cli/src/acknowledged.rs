//! Problems that the operator has acknowledged for a time. They send no alert and don't stop an
//! upgrade, but every view still shows them.

use api::v1::GetAlertingRequest;
use client::Client;
use diagnosis::{Problem, Subject};
use serde::{Deserialize, Serialize};
use spec::Timestamp;

use crate::failure::Failure;

/// The acknowledgements of a cluster or a host that have not expired.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Acknowledged(pub(crate) Vec<Acknowledgement>);

/// Covers the problems of one subject and kind.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Acknowledgement {
    /// The type of the subject, such as `node`.
    pub(crate) noun: String,
    /// The [name](name_of) of the subject.
    pub(crate) name: String,
    pub(crate) kind: String,
    pub(crate) until: Timestamp,
}

impl Acknowledged {
    pub(crate) fn of_cluster(client: &Client) -> Result<Self, Failure> {
        let stored = client.get_alerting(GetAlertingRequest {})?;
        Self::parse(&stored.acknowledged, jiff::Timestamp::now().into())
    }

    pub(crate) fn parse(json: &str, now: Timestamp) -> Result<Self, Failure> {
        if json.is_empty() {
            return Ok(Self::default());
        }

        let mut all: Self = serde_json::from_str(json)
            .map_err(|error| format!("the list of acknowledged problems is damaged: {error}"))?;
        all.0.retain(|entry| entry.until > now);
        Ok(all)
    }

    /// Returns until when a problem is acknowledged; `None` if it is not.
    pub(crate) fn until(&self, problem: &Problem) -> Option<Timestamp> {
        let entry = self.0.iter().find(|entry| entry.covers(problem))?;
        Some(entry.until)
    }
}

impl Acknowledgement {
    pub(crate) fn covers(&self, problem: &Problem) -> bool {
        self.noun == problem.subject.noun()
            && self.name == name_of(&problem.subject)
            && self.kind == problem.kind.name()
    }
}

/// Returns the word by which `alert ack` names a subject.
pub(crate) fn name_of(subject: &Subject) -> &str {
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
            let acknowledged = Acknowledged::parse(json, Timestamp::from_secs(second)).unwrap();
            let problem = Problem::new(subject, kind, "");
            assert_eq!(
                acknowledged.until(&problem).is_some(),
                is_covered,
                "{problem:?}"
            );
        }
    }
}
