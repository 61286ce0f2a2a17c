//! Removes unused objects.

use std::collections::BTreeSet;

use spec::network::NetworkAttach;

use crate::container::Status;
use crate::engine::Engine;
use crate::error::{Error, Result};
use crate::events::Event;
use crate::image_upkeep::ImagePrune;
use crate::layout::Layout;
use crate::records;
use crate::remove::{self, uses};
use crate::volume;

/// What to remove.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PruneSpec {
    /// Containers that don't run.
    pub containers: bool,
    /// Networks that no container uses.
    pub networks: bool,
    /// Anonymous volumes that no container uses.
    pub volumes: bool,
    /// Named ones too.
    pub all_volumes: bool,
    /// Images without a name that no container uses.
    pub images: bool,
    /// Named ones too.
    pub all_images: bool,
}

/// What was removed.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PruneReport {
    /// Ids.
    pub containers: Vec<String>,
    /// Names.
    pub networks: Vec<String>,
    /// Names.
    pub volumes: Vec<String>,
    /// References and ids.
    pub images: Vec<String>,
    /// Bytes.
    pub space: u64,
}

/// Removes unused objects. Anything that is used in the meantime stays.
pub(crate) fn prune(engine: &Engine, spec: &PruneSpec) -> Result<PruneReport> {
    let mut report = PruneReport::default();
    if spec.containers {
        containers(engine, &mut report)?;
    }
    if spec.networks {
        networks(engine, &mut report)?;
    }
    if spec.volumes || spec.all_volumes {
        volumes(engine, spec.all_volumes, &mut report)?;
    }
    if spec.images || spec.all_images {
        let images = engine.prune_images(&ImagePrune {
            all: spec.all_images,
            ..ImagePrune::default()
        })?;
        report.images = images.removed;
        report.space += images.space;
    }
    Ok(report)
}

fn containers(engine: &Engine, report: &mut PruneReport) -> Result<()> {
    let layout = &engine.layout;
    for record in records::all(layout)? {
        let state = records::observe(layout, &engine.runtime, &record.id)?;
        if !matches!(state.status, Status::Created | Status::Exited) || record.spec.build_step {
            continue;
        }
        let space = size(engine, layout, &record.id)?;
        match remove::remove(engine, &record.id, false, false) {
            Ok(()) => {
                report.containers.push(record.id);
                report.space += space;
            }
            // Another command has removed or started it.
            Err(Error::NotFound { .. } | Error::State { .. }) => {}
            Err(error) => return Err(error),
        }
    }
    engine.networks.sweep()?;
    Ok(())
}

fn size(engine: &Engine, layout: &Layout, id: &str) -> Result<u64> {
    let upper = engine
        .store()?
        .snapshot(id)?
        .map_or(0, |snapshot| volume::size(&snapshot.upper));
    Ok(upper + volume::size(&layout.container(id)))
}

fn networks(engine: &Engine, report: &mut PruneReport) -> Result<()> {
    let used: BTreeSet<String> = records::all(&engine.layout)?
        .iter()
        .flat_map(|record| record.spec.networks.clone())
        .filter_map(|attach| match attach {
            NetworkAttach::Network(endpoint) => Some(endpoint.network),
            _ => None,
        })
        .collect();
    for network in engine.networks.list()? {
        // Networks of the cluster are removed by the cluster.
        if network.default
            || network.driver == network::Driver::Overlay
            || used.contains(&network.name)
            || used.iter().any(|id| network.id.starts_with(id.as_str()))
        {
            continue;
        }
        match engine.networks.remove(&network.name) {
            Ok(()) => {
                engine.record_event(Event::network("destroy", &network));
                report.networks.push(network.name);
            }
            Err(network::Error::InUse { .. } | network::Error::NetworkNotFound(_)) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

fn volumes(engine: &Engine, all: bool, report: &mut PruneReport) -> Result<()> {
    let volumes = engine.layout.volumes();
    let used = records::all(&engine.layout)?;
    for volume in volume::readable(&volumes)?.0 {
        let anonymous = volume.anonymous_of.is_some();
        if used.iter().any(|record| uses(record, &volume.name))
            || !(all || anonymous)
            || belongs_to_new_container(engine, &volume)
        {
            continue;
        }
        report.space += volume::size(&volume.path);
        engine.delete_volume(&volume.name)?;
        report.volumes.push(volume.name);
    }
    report.space += volume::sweep(&volumes)?;
    Ok(())
}

/// An anonymous volume is created before the record of its container.
fn belongs_to_new_container(engine: &Engine, volume: &volume::Volume) -> bool {
    volume
        .anonymous_of
        .as_deref()
        .is_some_and(|id| engine.layout.container(id).exists())
}
