//! Only its owner writes to a volume.

use std::collections::BTreeSet;

use super::line::Line;
use super::protection::Protection;
use crate::action::{Action, Outcome, VolumeAction};
use crate::observation::{Container, Host, Observation, Owner};
use crate::violation::{Kind, Violation};

/// The second writers that the operator was told about.
#[derive(Default)]
pub(super) struct Writers {
    /// The volumes that a project was warned about.
    shared_by_projects: BTreeSet<String>,
    /// Whether the operator has accepted that tasks may go on running on a lost host.
    accepts_duplicates: bool,
}

impl Writers {
    pub(super) fn note(&mut self, line: &Line) {
        for (action, reply) in &line.commands {
            match action {
                _ if reply.outcome == Outcome::Refused => {}
                Action::ProjectUp(name, _, file) | Action::ProjectRun(name, _, file) => {
                    let volume = file.volume_name(name);
                    if reply.warns_about(&volume) {
                        self.shared_by_projects.insert(volume);
                    }
                }
                Action::Volume(
                    _,
                    VolumeAction::Failover(_)
                    | VolumeAction::RestoreSnapshot(_)
                    | VolumeAction::RestoreBackup
                    | VolumeAction::RestoreById(_),
                ) => self.accepts_duplicates |= !reply.warnings.is_empty(),
                Action::RemoveNode(node) => {
                    self.accepts_duplicates |= !line.before.host(*node).answers();
                }
                // The command says that nodes which find no manager keep their tasks.
                Action::RestoreManagers => {
                    self.accepts_duplicates |= !line.before.hosts.iter().all(Host::answers);
                }
                _ => {}
            }
        }
    }

    pub(super) fn check(&self, now: &Observation, protection: &Protection) -> Vec<Violation> {
        let mut found = Vec::new();
        for overlap in &now.overlaps {
            found.extend(self.on_one_host(&overlap.first, &overlap.second));
        }
        let running: Vec<(&Host, &Container)> = now.containers().collect();
        for (index, &(host, first)) in running.iter().enumerate() {
            let Some(volume) = first.volume() else {
                continue;
            };
            for &(other_host, second) in &running[index + 1..] {
                if second.volume() != Some(volume) {
                    continue;
                }
                if host.node == other_host.node {
                    found.extend(self.on_one_host(first, second));
                    continue;
                }
                // Two hosts may each have a volume of their own with this name.
                let origin = |host: &Host| host.live(volume)?.first().copied();
                let is_same_volume = origin(host).is_some() && origin(host) == origin(other_host);
                let is_fenced =
                    (first.is_task() && second.is_task()) || protection.fails_over(volume);
                if is_same_volume && is_fenced && !self.accepts_duplicates {
                    let detail = format!(
                        "{first} writes on {}, and {second} on {}",
                        host.node, other_host.node
                    );
                    found.push(Violation::new(Kind::TwoHostsWrite, volume, detail));
                }
            }
        }
        found
    }

    fn on_one_host(&self, first: &Container, second: &Container) -> Option<Violation> {
        let mount = first.mount.as_ref()?;
        if mount.is_shared || second.mount.as_ref()?.is_shared {
            return None;
        }
        let kind = match (&first.owner, &second.owner) {
            _ if first.is_of_same_service(second) => Kind::TwoVersionsWrite,
            (one, other) if one == other => Kind::FormerServiceWrites,
            (Owner::Stack(_), Owner::Stack(_)) => Kind::TwoStacksWrite,
            (Owner::Project(_), Owner::Project(_)) => {
                if self.shared_by_projects.contains(&mount.volume) {
                    return None;
                }
                Kind::TwoProjectsWriteSilently
            }
            _ => Kind::StackAndProjectWrite,
        };
        let detail = format!("{first} and {second} write at the same time");
        Some(Violation::new(kind, &mount.volume, detail))
    }
}
