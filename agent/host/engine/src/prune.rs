//! Removes unused objects.

use std::collections::{BTreeMap, BTreeSet};

use images::Image;
use jiff::Timestamp;
use spec::filter::{Filter, has_label};
use spec::network::NetworkAttach;

use crate::container::Status;
use crate::container::records;
use crate::docker::moment::parse_moment;
use crate::engine::Engine;
use crate::error::{Error, Result};
use crate::events::{Event, EventKind};
use crate::image::upkeep::ImagePrune;
use crate::lifecycle::remove;
use crate::state::layout::Layout;
use crate::volume;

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

/// A condition that an object must meet to be removed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PruneCondition {
    /// It is older than this.
    CreatedBefore(Timestamp),
    /// It has the label `KEY` or `KEY=VALUE`.
    HasLabel(String),
    /// It does not have that label.
    LacksLabel(String),
}

impl PruneCondition {
    /// Reads the filters `until`, `label` and `label!`, and skips others. Ages count back from
    /// `now`.
    ///
    /// # Errors
    /// A filter is in doubt. A label without a key usually comes from a variable that is not set.
    pub fn parse_all(filters: &[Filter], now: Timestamp) -> Result<Vec<Self>> {
        let until = spec::filter::only(filters, &["until"])?
            .map(|text| parse_moment(text, now))
            .transpose()?;
        let mut conditions: Vec<_> = until.map(Self::CreatedBefore).into_iter().collect();
        for Filter { key, value } in filters {
            conditions.push(match key.as_str() {
                "label" | "label!" if value.is_empty() || value.starts_with('=') => {
                    return Err(Error::Invalid(format!(
                        "invalid filter {key}={value}: use {key}=KEY or {key}=KEY=VALUE"
                    )));
                }
                "label" => Self::HasLabel(value.clone()),
                "label!" => Self::LacksLabel(value.clone()),
                _ => continue,
            });
        }
        Ok(conditions)
    }

    /// Says why an image stays, if it does not meet all of `conditions`.
    pub(crate) fn keeps_image(conditions: &[PruneCondition], image: &Image) -> Option<String> {
        let created = image.config.created().as_deref();
        let created = created.and_then(|text| text.parse().ok());
        let labels = image.config.labels_of_config().cloned().unwrap_or_default();
        let labels = labels.into_iter().collect();
        conditions
            .iter()
            .find_map(|condition| condition.objection(created, &labels))
    }

    /// Says why an object does not meet the condition.
    pub fn objection(
        &self,
        created: Option<Timestamp>,
        labels: &BTreeMap<String, String>,
    ) -> Option<String> {
        match (self, created) {
            (Self::CreatedBefore(_), None) => Some("its age is unknown".to_owned()),
            (Self::CreatedBefore(until), Some(created)) => {
                (created >= *until).then(|| format!("it was created after {until:.0}"))
            }
            (Self::HasLabel(label), _) => {
                (!has_label(labels, label)).then(|| format!("it does not have the label {label}"))
            }
            (Self::LacksLabel(label), _) => {
                has_label(labels, label).then(|| format!("it has the label {label}"))
            }
        }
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
pub(crate) fn prune(engine: &Engine, spec: &PruneSpec) -> Result<PruneReport> {
    let mut report = PruneReport::default();
    if spec.containers {
        containers(engine, spec, &mut report)?;
        engine.record_event(Event::prune(EventKind::Container, report.space));
    }
    if spec.networks {
        networks(engine, spec, &mut report)?;
        engine.record_event(Event::prune(EventKind::Network, 0));
    }
    if spec.volumes || spec.all_volumes {
        let before = report.space;
        volumes(engine, spec, &mut report)?;
        engine.record_event(Event::prune(EventKind::Volume, report.space - before));
    }
    if spec.images || spec.all_images {
        let images = engine.prune_images(&ImagePrune {
            all: spec.all_images,
            conditions: &spec.conditions,
            ..ImagePrune::default()
        })?;
        report.images = images.removed;
        report.space += images.space;
    }
    Ok(report)
}

fn containers(engine: &Engine, spec: &PruneSpec, report: &mut PruneReport) -> Result<()> {
    let layout = &engine.layout;
    for record in records::all(layout)? {
        let state = records::observe(layout, &engine.runtime, &record.id)?;
        if !matches!(state.status, Status::Created | Status::Exited)
            || record.spec.build_step
            || spec.keeps(record.created, &record.labels)
        {
            continue;
        }
        let space = size(engine, layout, &record.id)?;
        match remove::remove(engine, &record.id, false, false) {
            Ok(()) => {
                report.containers.push(record.id);
                report.space += space;
            }
            // Another command has removed, started or protected it.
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

fn networks(engine: &Engine, spec: &PruneSpec, report: &mut PruneReport) -> Result<()> {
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
            || spec.keeps(network.created, &network.labels)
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

fn volumes(engine: &Engine, spec: &PruneSpec, report: &mut PruneReport) -> Result<()> {
    let volumes = engine.layout.volumes();
    let used = records::all(&engine.layout)?;
    for volume in volume::readable(&volumes)?.0 {
        if used.iter().any(|record| volume.is_used_by(record))
            || !(spec.all_volumes || volume.is_anonymous())
            || spec.keeps(volume.created, &volume.labels)
            || belongs_to_new_container(engine, &volume)
            || engine.needed_volumes()?.contains(&volume.id())
        {
            continue;
        }
        let space = volume::size(&volume::data(&volumes, &volume.name));
        // Removing the others has taken time, in which a container may have begun to use this one.
        if engine.delete_volume_if_unused(&volume.name)? {
            report.space += space;
            report.volumes.push(volume.name);
        }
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
