//! Converts the types of `diagnosis` to messages, and back. Pure.

use diagnosis::ports::{Listener, Port, Transport};
use diagnosis::{Advice, Kind, Object, Problem, Subject};

use crate::v1::listed_problem::About;
use crate::v1::{ListedProblem, ProblemList, Socket, StatusReply, TaskSockets};

impl FromIterator<Problem> for ProblemList {
    fn from_iter<I: IntoIterator<Item = Problem>>(problems: I) -> Self {
        ProblemList {
            all: problems.into_iter().map(ListedProblem::from).collect(),
        }
    }
}

impl From<ProblemList> for Vec<Problem> {
    fn from(list: ProblemList) -> Self {
        list.all.into_iter().map(Problem::from).collect()
    }
}

impl From<Problem> for ListedProblem {
    fn from(problem: Problem) -> Self {
        let about = match problem.subject {
            Subject::Cluster => About::Cluster,
            Subject::Host => About::Host,
            Subject::Node(_) => About::Node,
            Subject::Service(_) => About::Service,
            Subject::Container(_) => About::Container,
        };
        let object = problem.subject.object();
        ListedProblem {
            about: about.into(),
            id: object.map(|object| object.id.clone()).unwrap_or_default(),
            name: object.map(|object| object.name.clone()).unwrap_or_default(),
            kind: problem.kind.name().to_owned(),
            is_notice: !problem.needs_action(),
            command: problem.command().map(str::to_owned),
            cause: problem.cause,
            advice: problem.advice.map(|advice| advice.text),
            affects: problem.affects,
        }
    }
}

impl From<ListedProblem> for Problem {
    fn from(listed: ListedProblem) -> Self {
        let object = Object::new(&listed.id, &listed.name);
        let subject = match listed.about() {
            About::Cluster => Subject::Cluster,
            About::Host => Subject::Host,
            About::Node => Subject::Node(object),
            About::Service => Subject::Service(object),
            About::Container => Subject::Container(object),
        };
        // A kind of a later version keeps its severity.
        let unknown = if listed.is_notice {
            Kind::Detail
        } else {
            Kind::Unchecked
        };
        let kind = Kind::named(&listed.kind).unwrap_or(unknown);
        Problem {
            advice: listed.advice.map(|text| Advice {
                text,
                command: listed.command,
            }),
            affects: listed.affects,
            ..Problem::new(subject, kind, listed.cause)
        }
    }
}

impl From<Listener> for Socket {
    fn from(listener: Listener) -> Self {
        Socket {
            address: listener.address.to_string(),
            port: listener.port.number.into(),
            udp: listener.port.transport == Transport::Udp,
        }
    }
}

impl TaskSockets {
    /// Returns the sockets that are well-formed.
    pub fn listeners(&self) -> Vec<Listener> {
        let listener = |socket: &Socket| {
            let transport = if socket.udp {
                Transport::Udp
            } else {
                Transport::Tcp
            };
            let number = socket.port.try_into().ok()?;
            Some(Listener {
                port: Port { transport, number },
                address: socket.address.parse().ok()?,
            })
        };
        self.listening.iter().filter_map(listener).collect()
    }
}

impl StatusReply {
    /// Returns the number of voting managers, and how many of them are reachable.
    pub fn voters(&self) -> (usize, usize) {
        let voters = self.managers.iter().filter(|manager| manager.voter);
        let reachable = voters.clone().filter(|manager| manager.reachable);
        (voters.count(), reachable.count())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_arrives_as_it_was_sent_and_an_unknown_one_keeps_its_severity() {
        for kind in Kind::ALL {
            let problem = Problem::new(Subject::Node(Object::new("id", "name")), *kind, "cause")
                .with_advice(Advice::run("run {}", "this"))
                .affecting(["web".to_owned()]);
            let mut listed = ListedProblem::from(problem.clone());
            assert_eq!(Problem::from(listed.clone()), problem);
            listed.kind = "later".to_owned();
            assert_eq!(Problem::from(listed).severity(), problem.severity());
        }
    }
}
