//! What the product promises. The model does not predict what a command does, because any command
//! may be refused. It remembers what was asked for, answered and written, and compares that with
//! what it sees.

mod data;
mod deployments;
mod line;
mod problems;
mod protection;
mod schemas;
#[cfg(test)]
mod tests;
mod writers;

use crate::action::{Action, Outcome, Reply, Stage};
use crate::observation::{Node, Observation};
use crate::violation::{Kind, Violation};
use line::Line;

/// The memory of one run. For each line, call `note`, then `check` as often as needed, and then
/// `accept`.
pub(crate) struct Model {
    stage: Stage,
    line: Line,
    writers: writers::Writers,
    data: data::Data,
    protection: protection::Protection,
    deployments: deployments::Deployments,
}

impl Model {
    pub(crate) fn new(stage: Stage, first: Observation) -> Model {
        Model {
            stage,
            line: Line {
                index: 0,
                before: first,
                commands: Vec::new(),
            },
            writers: writers::Writers::default(),
            data: data::Data::default(),
            protection: protection::Protection::default(),
            deployments: deployments::Deployments::default(),
        }
    }

    /// Takes note of the commands of a line, and returns what is wrong with their replies.
    pub(crate) fn note(&mut self, index: usize, commands: Vec<(Action, Reply)>) -> Vec<Violation> {
        self.line.index = index;
        self.line.commands = commands;
        self.writers.note(&self.line);
        self.protection.note(&self.line);
        let mut found = self.data.note(&self.line);
        found.extend(self.deployments.check_replies(&self.line));
        found.extend(check_clone(&self.line));
        found.extend(schemas::check_reply(&self.line));
        found
    }

    /// Returns what is wrong with the state after the line.
    pub(crate) fn check(&self, now: &Observation) -> Vec<Violation> {
        let line = &self.line;
        let mut found = check_hosts(line, now);
        found.extend(self.writers.check(now, &self.protection));
        found.extend(self.data.check(line, now, &self.deployments));
        found.extend(self.protection.check(now, &self.data, self.stage));
        found.extend(problems::check(now, &self.deployments));
        found.extend(self.deployments.check(line, now));
        found.extend(schemas::check(now));
        found
    }

    /// Takes the state as it is, so that one fault is not reported again after every line.
    pub(crate) fn accept(&mut self, now: Observation) {
        self.data.accept(&self.line, &now);
        self.protection.accept(&now);
        self.deployments.accept(&self.line, &now);
        self.line.before = now;
    }

    pub(crate) fn last_observation(&self) -> &Observation {
        &self.line.before
    }

    /// Returns the host on which a task has last written to a volume.
    pub(crate) fn home(&self, volume: &str) -> Option<Node> {
        self.data.home(volume)
    }
}

/// A node is one host.
fn check_clone(line: &Line) -> Option<Violation> {
    let (Action::Clone(node), reply) = line.only_command()? else {
        return None;
    };
    (reply.outcome != Outcome::Done)
        .then(|| Violation::new(Kind::CloneUnnoticed, &node.to_string(), reply.error.clone()))
}

/// A command acts on the host that was named.
fn check_hosts(line: &Line, now: &Observation) -> Vec<Violation> {
    let mut found = Vec::new();
    for (action, reply) in &line.commands {
        let Action::CreateOverSsh(named, volume) = action else {
            continue;
        };
        for host in &now.hosts {
            let has_it = host.live(volume).is_some();
            let is_wrong = if host.node == *named {
                reply.outcome == Outcome::Done && !has_it
            } else {
                has_it
            };
            if is_wrong {
                let verb = if has_it { "is" } else { "is not" };
                let detail = format!("a volume created on {named} {verb} on {}", host.node);
                found.push(Violation::new(Kind::WrongHost, "ssh", detail));
            }
        }
    }
    found
}
