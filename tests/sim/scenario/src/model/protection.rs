//! Protection never ends without a warning, and a node with a copy is ready to run it.

use std::collections::BTreeMap;

use super::data::Data;
use super::line::Line;
use crate::action::{Action, Outcome, Stage};
use crate::observation::{Host, Observation, Role};
use crate::violation::{Kind, Violation};

/// The protection that the operator believes each volume to have.
#[derive(Default)]
pub(super) struct Protection {
    volumes: BTreeMap<String, Belief>,
}

#[derive(Default)]
struct Belief {
    is_replicated: bool,
    fails_over: bool,
    is_backed_up: bool,
}

impl Protection {
    pub(super) fn fails_over(&self, volume: &str) -> bool {
        let belief = self.volumes.get(volume);
        belief.is_some_and(|belief| belief.fails_over)
    }

    pub(super) fn note(&mut self, line: &Line) {
        self.volumes.retain(|volume, _| !line.warns_about(volume));
        for (action, reply) in &line.commands {
            match action {
                _ if reply.outcome == Outcome::Refused => {}
                // The operator was told that changes after the backup are lost.
                Action::RestoreManagers => self.volumes.clear(),
                Action::Deploy { stack, file, .. } => {
                    let belief = self.volumes.entry(file.volume_name(stack)).or_default();
                    belief.fails_over = false;
                    if reply.outcome == Outcome::Done && line.only_command().is_some() {
                        belief.is_replicated |= file.copies > 0;
                        belief.is_backed_up |= file.backup;
                        belief.fails_over = file.copies > 0 && file.failover;
                    }
                }
                Action::Rollback(_) | Action::DeployEach(..) => {
                    for belief in self.volumes.values_mut() {
                        belief.fails_over = false;
                    }
                }
                _ => {}
            }
        }
    }

    pub(super) fn check(&self, now: &Observation, data: &Data, stage: Stage) -> Vec<Violation> {
        let mut found = Vec::new();
        for (home, task) in now.containers() {
            let Some(volume) = task.volume().filter(|_| task.is_task() && home.answers()) else {
                continue;
            };
            let (Some(belief), Some(rows)) = (self.volumes.get(volume), data.rows(volume)) else {
                continue;
            };
            let is_reported = now.reports(volume);
            if belief.is_backed_up
                && !is_reported
                && !now.users(volume).any(|user| user.has_backups)
            {
                let detail = format!("{task} writes, and {volume} has no schedule for backups");
                found.push(Violation::new(Kind::BackupsEndedSilently, volume, detail));
            }
            if !belief.is_replicated
                || !home.live(volume).is_some_and(|live| live.starts_with(rows))
            {
                continue;
            }
            let is_current = |host: &&Host| {
                let mut replicas = host.rows(volume, &Role::Replica);
                host.node != home.node && replicas.any(|copy| copy.starts_with(rows))
            };
            let holders: Vec<&Host> = now.hosts.iter().filter(is_current).collect();
            // The product takes minutes to report an old copy, and a lab does not wait that long.
            let can_tell = stage == Stage::Simulation || now.is_calm();
            if holders.is_empty() && !is_reported && can_tell {
                let detail = format!("{task} writes, and no copy of {volume} follows");
                found.push(Violation::new(
                    Kind::ReplicationEndedSilently,
                    volume,
                    detail,
                ));
            }
            let is_settled = now.users(volume).all(|user| user.template == *task);
            let is_ready = |host: &&Host| host.images.contains(&task.version.image());
            if let Some(host) = holders
                .iter()
                .find(|host| host.is_well() && !is_ready(host))
                && is_settled
                && !is_reported
                && !now.is_registry_away
            {
                let detail = format!("{} has a copy of {volume}, but not the image", host.node);
                found.push(Violation::new(Kind::CopyWithoutImage, volume, detail));
            }
        }
        found
    }

    /// Nobody expects protection for a volume that no service uses.
    pub(super) fn accept(&mut self, now: &Observation) {
        self.volumes
            .retain(|volume, _| now.users(volume).next().is_some());
    }
}
