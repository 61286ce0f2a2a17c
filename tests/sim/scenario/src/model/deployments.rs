//! A deployment reports its own result, and the last good one can be restored.

use std::collections::BTreeMap;

use super::line::Line;
use crate::action::{Action, Outcome, Reply};
use crate::file::{File, Version, WEB};
use crate::observation::{Container, Observation, Owner};
use crate::violation::{Kind, Violation};

/// How the deployments of each stack have ended.
#[derive(Default)]
pub(super) struct Deployments {
    stacks: BTreeMap<String, Standing>,
    /// The standing of each stack at the last backup of the managers.
    saved: BTreeMap<String, Standing>,
}

#[derive(Clone, Copy)]
enum Standing {
    /// The last deployment has succeeded, with this version.
    Good(Version),
    /// Only broken versions were deployed since this good one.
    BrokenAfter(Version),
    /// The model can't tell which deployment was the last good one.
    Unknown,
}

impl Deployments {
    /// Whether the last deployment of a stack is known to have succeeded.
    pub(super) fn has_succeeded(&self, stack: &str) -> bool {
        matches!(self.stacks.get(stack), Some(Standing::Good(_)))
    }

    pub(super) fn check_replies(&mut self, line: &Line) -> Vec<Violation> {
        let mut found = Vec::new();
        for (action, reply) in &line.commands {
            match action {
                _ if reply.outcome == Outcome::Refused => {}
                Action::Deploy {
                    stack, file, prune, ..
                } => {
                    found.extend(check_success(line, stack, file, *prune, reply));
                    found.extend(self.check_failure(line, stack, file, reply));
                    let is_done = reply.outcome == Outcome::Done && line.only_command().is_some();
                    self.note(stack, file.version, is_done);
                }
                Action::DeployEach(stack, files) => {
                    for file in files {
                        self.note(stack, file.version, false);
                    }
                }
                Action::RemoveStack(stack) => {
                    self.stacks.insert(stack.clone(), Standing::Unknown);
                }
                Action::SaveManagers => self.saved = self.stacks.clone(),
                Action::RestoreManagers => self.stacks = self.saved.clone(),
                _ => {}
            }
        }
        found
    }

    fn note(&mut self, stack: &str, version: Version, is_done: bool) {
        let standing = match self.stacks.get(stack) {
            Some(Standing::Good(good) | Standing::BrokenAfter(good)) if version.is_broken => {
                Standing::BrokenAfter(*good)
            }
            _ if is_done && !version.is_broken => Standing::Good(version),
            _ => Standing::Unknown,
        };
        self.stacks.insert(stack.to_owned(), standing);
    }

    /// A good version does not fail on a cluster in good order, where nothing else has its volume.
    fn check_failure(
        &self,
        line: &Line,
        stack: &str,
        file: &File,
        reply: &Reply,
    ) -> Option<Violation> {
        line.only_command()?;
        let before = &line.before;
        let volume = file.volume_name(stack);
        let is_own = |container: &Container| {
            container.owner == Owner::Stack(stack.to_owned())
                && (container.service == WEB || container.service == file.writer)
        };
        let mut hosts = before.hosts.iter();
        let is_unhindered = before.is_calm()
            && before
                .services
                .iter()
                .all(|service| is_own(&service.template))
            && before.containers().all(|(_, container)| is_own(container))
            && hosts.any(|host| host.live(&volume).is_some())
            && (before.problems.is_empty()
                || matches!(self.stacks.get(stack), Some(Standing::BrokenAfter(_))));
        (is_unhindered && !file.version.is_broken && reply.outcome == Outcome::Failed).then(|| {
            let detail = format!("version {} is good: {}", file.version, reply.error);
            Violation::new(Kind::FalseFailure, stack, detail)
        })
    }

    /// A rollback after broken deployments restores the last good one.
    pub(super) fn check(&self, line: &Line, now: &Observation) -> Option<Violation> {
        let (Action::Rollback(stack), reply) = line.only_command()? else {
            return None;
        };
        let Standing::BrokenAfter(good) = *self.stacks.get(stack)? else {
            return None;
        };
        // Another stack or a project may have taken the volume meanwhile.
        let owner = Owner::Stack(stack.clone());
        let before = &line.before;
        let mut services = before.services.iter();
        let is_alone = services.all(|service| service.template.owner == owner)
            && before.containers().all(|(_, other)| other.owner == owner);
        let version = version_of(now, stack)?;
        let is_restored = reply.outcome != Outcome::Refused && version == good;
        (is_alone && before.is_calm() && !is_restored).then(|| {
            let detail = format!(
                "version {good} was good, and the stack has {version}: {:?} {}",
                reply.outcome, reply.error
            );
            Violation::new(Kind::LastGoodLost, stack, detail)
        })
    }

    pub(super) fn accept(&mut self, line: &Line, now: &Observation) {
        for (action, reply) in &line.commands {
            if let Action::Rollback(stack) = action
                && reply.outcome != Outcome::Refused
            {
                let is_done = reply.outcome == Outcome::Done && line.only_command().is_some();
                let restored = version_of(now, stack).filter(|found| is_done && !found.is_broken);
                let standing = restored.map_or(Standing::Unknown, Standing::Good);
                self.stacks.insert(stack.clone(), standing);
            }
        }
    }
}

/// When a deployment reports success, its version runs, and what it replaces is gone.
fn check_success(
    line: &Line,
    stack: &str,
    file: &File,
    prune: bool,
    reply: &Reply,
) -> Option<Violation> {
    if reply.outcome != Outcome::Done {
        return None;
    }
    let version = file.version;
    if version.is_broken {
        let detail = format!("version {version} is reported as deployed");
        return Some(Violation::new(Kind::FalseSuccess, stack, detail));
    }
    let owner = Owner::Stack(stack.to_owned());
    let running = reply.running.as_ref()?.iter();
    let own: Vec<&Container> = running.filter(|found| found.owner == owner).collect();
    // The managers need some time to notice that a host has gone.
    let mut actions = line.commands.iter().map(|(action, _)| action);
    let loses_host = actions.any(|action| matches!(action, Action::SetLink(..)));
    if !loses_host && !own.iter().any(|found| found.version == version) {
        let detail = format!("version {version} is reported as deployed, and does not run");
        return Some(Violation::new(Kind::FalseSuccess, stack, detail));
    }
    let old = own.iter().find(|found| {
        if found.service == WEB || found.service == file.writer {
            found.version.number < version.number
        } else {
            prune && found.version.number <= version.number
        }
    })?;
    let detail = format!("version {version} is reported as deployed while {old} runs");
    Some(Violation::new(Kind::OldTasksRemain, stack, detail))
}

/// Returns the version that the managers want for a stack.
fn version_of(now: &Observation, stack: &str) -> Option<Version> {
    let mut templates = now.services.iter().map(|service| &service.template);
    let web = templates.find(|found| found.owner.name() == stack && found.service == WEB)?;
    Some(web.version)
}
