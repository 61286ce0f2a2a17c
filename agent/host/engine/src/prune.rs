//! Removes unused objects.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use spec::network::NetworkAttach;

use crate::base::Base;
use crate::container::lifecycle::remove;
use crate::error::{Error, Result};
use crate::events::{self, Event, EventKind};
use crate::image::Images;
use crate::image::upkeep::ImagePrune;
use crate::prune_condition::PruneCondition;
use crate::record::{Status, observe, records};
use crate::state::layout::Layout;
use crate::volume::{self, Volumes};
use crate::{COMPOSE_PROJECT_LABEL, STACK_LABEL, journal};

/// The kinds of objects that a prune removes.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PruneSpec {
    /// Containers that don't run.
    pub containers: bool,
    /// Networks that no container uses.
    pub networks: bool,
    /// Anonymous volumes that no container uses.
    pub volumes: bool,
    /// Whether unused volumes with a name are removed too.
    pub all_volumes: bool,
    /// Images without a name that no container uses.
    pub images: bool,
    /// Whether unused images with a name are removed too.
    pub all_images: bool,
    /// Remove only objects that meet all of these.
    pub conditions: Vec<PruneCondition>,
}

impl PruneSpec {
    /// Whether an object stays because it does not meet the conditions.
    pub fn keeps(&self, created: Timestamp, labels: &BTreeMap<String, String>) -> bool {
        let mut conditions = self.conditions.iter();
        conditions.any(|condition| condition.objection(Some(created), labels).is_some())
    }
}

/// The objects that a prune has removed.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PruneReport {
    /// The IDs of the removed containers.
    pub containers: Vec<String>,
    /// The names of the removed networks.
    pub networks: Vec<String>,
    /// The names of the removed volumes.
    pub volumes: Vec<String>,
    /// The references and IDs of the removed images.
    pub images: Vec<String>,
    /// The space that was freed, in bytes.
    pub space: u64,
}

/// Removes unused objects. Anything that is used in the meantime stays.
pub(crate) fn prune(base: &Base, spec: &PruneSpec) -> Result<PruneReport> {
    let mut report = PruneReport::default();
    if spec.containers {
        containers(base, spec, &mut report)?;
        events::record(base, Event::prune(EventKind::Container, report.space));
    }
    if spec.networks {
        networks(base, spec, &mut report)?;
        events::record(base, Event::prune(EventKind::Network, 0));
    }
    if spec.volumes || spec.all_volumes {
        let before = report.space;
        volumes(base, spec, &mut report)?;
        events::record(base, Event::prune(EventKind::Volume, report.space - before));
    }
    if spec.images || spec.all_images {
        let images = Images::new(base).prune(&ImagePrune {
            all: spec.all_images,
            conditions: &spec.conditions,
            ..ImagePrune::default()
        })?;
        report.images = images.removed;
        report.space += images.space;
    }
    Ok(report)
}

fn containers(base: &Base, spec: &PruneSpec, report: &mut PruneReport) -> Result<()> {
    let layout = &base.layout;
    for record in records::all(layout)? {
        let state = observe::state(layout, &base.runtime, &record)?;
        if !matches!(state.status, Status::Created | Status::Exited)
            || record.spec.build_step
            || spec.keeps(record.created, &record.labels)
            || is_moving(base, &record.labels)?
        {
            continue;
        }
        let space = size(base, layout, &record.id)?;
        match remove::remove(base, &record.id, false, false) {
            Ok(()) => {
                report.containers.push(record.id);
                report.space += space;
            }
            // Another command has removed, started or protected it.
            Err(Error::NotFound { .. } | Error::State { .. }) => {}
            Err(error) => return Err(error),
        }
    }
    base.networks.sweep()?;
    Ok(())
}

fn size(base: &Base, layout: &Layout, id: &str) -> Result<u64> {
    let upper = base
        .store()?
        .snapshot(id)?
        .map_or(0, |snapshot| volume::size(&snapshot.upper));
    Ok(upper + volume::size(&layout.container(id)))
}

fn networks(base: &Base, spec: &PruneSpec, report: &mut PruneReport) -> Result<()> {
    let used: BTreeSet<String> = records::all(&base.layout)?
        .iter()
        .flat_map(|record| record.spec.networks.clone())
        .filter_map(|attach| match attach {
            NetworkAttach::Network(endpoint) => Some(endpoint.network),
            _ => None,
        })
        .collect();
    for network in base.networks.list()? {
        // Networks of the cluster are removed by the cluster.
        if network.default
            || spec.keeps(network.created, &network.labels)
            || network.driver == network::Driver::Overlay
            || used.contains(&network.name)
            || used.iter().any(|id| network.id.starts_with(id.as_str()))
        {
            continue;
        }
        match base.networks.remove(&network.name) {
            Ok(()) => {
                events::record(base, Event::network("destroy", &network));
                report.networks.push(network.name);
            }
            Err(network::Error::InUse { .. } | network::Error::NetworkNotFound(_)) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

fn volumes(base: &Base, spec: &PruneSpec, report: &mut PruneReport) -> Result<()> {
    let volumes = base.layout.volumes();
    let used = records::all(&base.layout)?;
    for volume in volume::readable(&volumes)?.0 {
        if used.iter().any(|record| volume.is_used_by(record))
            || !(spec.all_volumes || volume.is_anonymous())
            || spec.keeps(volume.created, &volume.labels)
            // In a project, the same mount is a folder, which no prune removes either.
            || volume.labels.contains_key(spec::PROJECT_PATH_LABEL)
            || belongs_to_new_container(base, &volume)
            || is_moving(base, &volume.labels)?
            || Volumes::new(base).needed()?.contains(&volume.id())
        {
            continue;
        }
        let space = volume::size(&volume::data(&volumes, &volume.name));
        // Removing the others has taken time, in which a container may have begun to use this one.
        if Volumes::new(base).delete_if_unused(&volume.name)? {
            report.space += space;
            report.volumes.push(volume.name);
        }
    }
    report.space += volume::sweep(&volumes)?;
    Ok(())
}

/// An anonymous volume is created before the record of its container.
fn belongs_to_new_container(base: &Base, volume: &volume::Volume) -> bool {
    volume
        .anonymous_of
        .as_deref()
        .is_some_and(|id| base.layout.container(id).exists())
}

/// Whether an object belongs to a project that is becoming a stack. The way back needs its stopped
/// containers, and what the stack has written.
fn is_moving(base: &Base, labels: &BTreeMap<String, String>) -> Result<bool> {
    let Some(name) = labels
        .get(COMPOSE_PROJECT_LABEL)
        .or(labels.get(STACK_LABEL))
    else {
        return Ok(false);
    };
    Ok(journal::moving_projects(&base.config.data_root)?.contains(name))
}
