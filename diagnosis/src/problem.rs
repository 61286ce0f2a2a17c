//! One entry of the list of problems.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::kind::{Kind, Severity};

/// Something that is wrong, or worth a notice. It is displayed as its cause and its advice.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Problem {
    /// What has the problem.
    pub subject: Subject,
    /// What sort of problem it is.
    pub kind: Kind,
    /// What is wrong, as one line that follows the subject: `is down after exit code 1`.
    pub cause: String,
    /// The advice on what to do. It is `None` if there is nothing to do, or if the cause is the
    /// message of an error that says it already.
    pub advice: Option<Advice>,
    /// The IDs of the containers and services that suffer from it, apart from the subject.
    pub affects: Vec<String>,
}

/// What has a problem.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Subject {
    /// The cluster as a whole.
    Cluster,
    /// The host on which the list was gathered.
    Host,
    /// A node of the cluster.
    Node(Object),
    /// A service of the cluster, or of a compose project. The ID and the name of the latter are
    /// both `PROJECT/SERVICE`.
    Service(Object),
    /// A container of the host.
    Container(Object),
}

/// Identifies a node, a service or a container.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Object {
    /// The ID of the object.
    pub id: String,
    /// The name of the object.
    pub name: String,
}

/// What a person can do about a problem.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Advice {
    /// The advice in words, including its command.
    pub text: String,
    /// The shell command that ends the problem, if there is one. It has no placeholders. Commands
    /// that only show more, such as `minictl logs`, are in the text alone.
    pub command: Option<String>,
}

impl Problem {
    /// Creates a problem without advice. Control characters in the cause become spaces, because it
    /// may quote the output of a container.
    pub fn new(subject: Subject, kind: Kind, cause: impl AsRef<str>) -> Problem {
        Problem {
            subject,
            kind,
            cause: cause.as_ref().trim_end().replace(char::is_control, " "),
            advice: None,
            affects: Vec::new(),
        }
    }

    /// Sets the advice.
    #[must_use]
    pub fn with_advice(self, advice: Advice) -> Problem {
        Problem {
            advice: Some(advice),
            ..self
        }
    }

    /// Sets the IDs of the containers and services that suffer from it.
    #[must_use]
    pub fn affecting(self, ids: impl IntoIterator<Item = String>) -> Problem {
        Problem {
            affects: ids.into_iter().collect(),
            ..self
        }
    }

    /// Returns whether a person has to act on it.
    pub fn severity(&self) -> Severity {
        self.kind.severity()
    }

    /// Returns whether it is more than a notice.
    pub fn needs_action(&self) -> bool {
        self.severity() == Severity::Problem
    }

    /// Returns whether the object with this ID is its subject, or suffers from it.
    pub fn concerns(&self, id: &str) -> bool {
        self.subject.id() == Some(id) || self.affects.iter().any(|affected| affected == id)
    }

    /// Returns the command that ends it, if there is one.
    pub fn command(&self) -> Option<&str> {
        self.advice.as_ref()?.command.as_deref()
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.advice {
            Some(advice) => write!(f, "{}; {}", self.cause, advice.text),
            None => f.write_str(&self.cause),
        }
    }
}

impl Subject {
    /// Returns the ID of a node, a service or a container.
    pub fn id(&self) -> Option<&str> {
        self.object().map(|object| object.id.as_str())
    }

    /// Returns the node, the service or the container.
    pub fn object(&self) -> Option<&Object> {
        match self {
            Subject::Cluster | Subject::Host => None,
            Subject::Node(object) | Subject::Service(object) | Subject::Container(object) => {
                Some(object)
            }
        }
    }

    /// Returns the word for its type, such as `service`.
    pub fn noun(&self) -> &'static str {
        match self {
            Subject::Cluster => "cluster",
            Subject::Host => "host",
            Subject::Node(_) => "node",
            Subject::Service(_) => "service",
            Subject::Container(_) => "container",
        }
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Subject::Cluster => f.write_str("the cluster"),
            Subject::Host => f.write_str("this host"),
            Subject::Node(node) => f.write_str(&node.name),
            Subject::Service(service) => write!(f, "service {}", service.name),
            Subject::Container(container) => write!(f, "container {}", container.name),
        }
    }
}

impl Object {
    /// Creates one from an ID and a name.
    pub fn new(id: &str, name: &str) -> Object {
        Object {
            id: id.to_owned(),
            name: name.to_owned(),
        }
    }
}

impl Advice {
    /// Creates advice that no single command carries out.
    pub fn text(text: impl Into<String>) -> Advice {
        Advice {
            text: text.into(),
            command: None,
        }
    }

    /// Creates the advice to run a command. It takes the place of `{}` in the sentence, so the
    /// command that people read is the one that programs get.
    pub fn run(sentence: &str, command: impl Into<String>) -> Advice {
        let command = command.into();
        Advice {
            text: sentence.replacen("{}", &format!("`{command}`"), 1),
            command: Some(command),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_problem_is_one_line_with_its_command() {
        let subject = Subject::Container(Object::new("1", "web"));
        let problem = Problem::new(subject, Kind::Failing, "says\n\x1b[2Jno\n")
            .with_advice(Advice::run("try {} first", "minictl start web"))
            .affecting(["2".to_owned()]);
        assert_eq!(
            problem.to_string(),
            "says  [2Jno; try `minictl start web` first"
        );
        assert_eq!(problem.command(), Some("minictl start web"));
        let concerned = ["1", "2", "3"].map(|id| problem.concerns(id));
        assert_eq!(concerned, [true, true, false]);
    }
}
