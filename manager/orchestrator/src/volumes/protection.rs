//! Warns before the replication, the failover or the backups of a volume end.

use std::collections::{BTreeMap, BTreeSet};

use model::{Service, VolumePolicy};
use store::{Change, View};

use super::policy::of_service;
use crate::{data, plan};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Protection {
    Replication,
    Failover,
    Backups,
}

/// Returns a warning for each protection of a volume that some changes end. It compares the states
/// before and after, so it doesn't matter which command has made the changes.
pub fn ended_protection(view: &View, changes: &[Change]) -> Vec<String> {
    let before = in_force(view);
    if before.is_empty() {
        return Vec::new();
    }
    let ended = &before - &in_force(&plan::after(view, changes));
    let warning = |(volume, protection): &(String, Protection)| {
        let text = match protection {
            Protection::Replication => "is no longer replicated, so a lost node loses its data",
            Protection::Failover if ended.contains(&(volume.clone(), Protection::Replication)) => {
                return None;
            }
            Protection::Failover => "no longer fails over, so its tasks wait if its node is lost",
            Protection::Backups => {
                "is no longer backed up; its backups stay, but restoring one needs `x-backup` again"
            }
        };
        Some(format!("volume `{volume}` {text}"))
    };
    ended.iter().filter_map(warning).collect()
}

/// The names of the volumes that services protect, and how.
fn in_force(view: &View) -> BTreeSet<(String, Protection)> {
    let services = view.services().iter();
    let staying = services.filter(|service| !data::is_going(view, service));
    let mut all = BTreeSet::new();
    for (volume, policy) in staying.flat_map(|service| mounted_policies(service)) {
        let kinds = [
            (Protection::Replication, policy.replication.is_some()),
            (Protection::Failover, policy.fails_over()),
            (Protection::Backups, policy.backup.is_some()),
        ];
        let wanted = kinds.into_iter().filter(|(_, is_wanted)| *is_wanted);
        all.extend(wanted.map(|(protection, _)| (volume.clone(), protection)));
    }
    all
}

/// The policies of a service for those volumes that it still mounts.
fn mounted_policies(service: &Service) -> BTreeMap<String, &VolumePolicy> {
    let sources = data::sources(service);
    let mut policies = of_service(service);
    policies.retain(|volume, _| sources.contains(volume) || data::has_placeholder(volume));
    policies
}
