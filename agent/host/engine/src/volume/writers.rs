//! Lets only the owner of a volume write to it. Every start of a container passes [`admit`],
//! whoever asks for it. The rule itself is [`safeguards::writer::judge`].

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use safeguards::writer::{Owner, Verdict, WriteAccess, Writer, judge};
use sys::files::Durable;

use crate::base::Base;
use crate::error::{Error, Result};
use crate::record::{MountKind, Record, exit_file, orphan, records, running};
use crate::state::lock::Lock;
use crate::state::{json, lock};
use crate::volume::{self, Volumes};
use crate::{
    COMPOSE_PROJECT_LABEL, COMPOSE_SERVICE_LABEL, SERVICE_NAME_LABEL, STACK_LABEL, TASK_LABEL,
};

/// The permission for a container to start with its volumes.
#[derive(Debug, Default)]
pub(crate) struct Admission {
    /// Keeps other writers waiting. It must be held until the container counts as running.
    pub(crate) guard: Option<Lock>,
    /// The lease that the container runs under, if it needs one.
    pub(crate) lease_file: Option<PathBuf>,
}

impl Admission {
    /// Notes for [`Volumes::unleased_writers`] whether a container starts under a lease.
    pub(crate) fn note_lease(&self, base: &Base, record: &Record) -> Result<()> {
        let mark = base.layout.leased_mark(&record.id);
        if self.lease_file.is_some() && !record.spec.of_cluster {
            json::write_bytes(&mark, &[], Durable::No)
        } else {
            json::remove(&mark)
        }
    }
}

/// A container of a service that runs, or is being started, and can write to a volume.
#[derive(Debug, Clone)]
pub struct ActiveWriter {
    /// The name of the volume.
    pub volume: String,
    /// The container.
    pub record: Record,
    /// The service that the container belongs to.
    pub writer: Writer,
}

/// Checks that a container may write to its volumes now.
///
/// # Errors
/// Another application, or another version of its own, writes to one of them. Or one of them fails
/// over, and this node has no lease for it.
pub(crate) fn admit(base: &Base, record: &Record) -> Result<Admission> {
    let mut admission = Admission {
        lease_file: lease_file(base, record)?,
        ..Admission::default()
    };
    let own = writers(base, record)?;
    if own.is_empty() {
        return Ok(admission);
    }

    admission.guard = Lock::wait(&base.layout.run_containers())?;
    for other in Volumes::new(base).active_writers()? {
        let Some((volume, writer)) = own.iter().find(|(volume, _)| *volume == other.volume) else {
            continue;
        };

        let verdict = if record.created >= other.record.created {
            judge(writer, &other.writer)
        } else {
            judge(&other.writer, writer)
        };
        if let Verdict::Refused(conflict) = verdict {
            return Err(refusal(volume, conflict.explain(&other.writer)));
        }
    }
    Ok(admission)
}

impl Volumes<'_> {
    /// Lists the containers of projects and of the cluster that can write to named volumes now.
    ///
    /// # Errors
    /// The record of a running container can't be read, so it may be a writer.
    pub fn active_writers(&self) -> Result<Vec<ActiveWriter>> {
        let mut active = Vec::new();
        for record in running(self.base)? {
            for (volume, writer) in writers(self.base, &record)? {
                active.push(ActiveWriter {
                    volume,
                    record: record.clone(),
                    writer,
                });
            }
        }
        Ok(active)
    }

    /// Finds the containers that are no tasks, and have been writing to a volume since before it
    /// needed a lease. Returns the name of one for each such volume, by the name of that.
    pub fn unleased_writers(&self) -> Result<BTreeMap<String, String>> {
        let leased = self.leased()?;
        let mut found = BTreeMap::new();
        if leased.is_empty() {
            return Ok(found);
        }

        for record in running(self.base)? {
            if record.spec.of_cluster || json::exists(&self.base.layout.leased_mark(&record.id))? {
                continue;
            }
            for name in written(&record) {
                if leased.contains(&self.get(name)?.id()) {
                    found.insert(name.clone(), record.name.clone());
                }
            }
        }
        Ok(found)
    }

    /// Makes every container that writes to one of the volumes with these IDs run under the lease
    /// of that volume, until the next call. This lasts through a reboot.
    pub fn set_leased(&self, ids: &BTreeSet<String>) -> Result<()> {
        let path = self.base.layout.leased_volumes();
        match self.leased() {
            Ok(known) if known == *ids => Ok(()),
            _ if ids.is_empty() => json::remove(&path),
            _ => json::write(&path, ids, Durable::Yes),
        }
    }

    /// The directory with the leases of volumes. Each is named by the ID of its volume.
    pub fn leases(&self) -> PathBuf {
        self.base.layout.volume_leases()
    }

    /// Returns the IDs of the volumes that need a lease, and that no task writes to without one.
    pub fn fenced(&self) -> Result<BTreeSet<String>> {
        let mut fenced = self.leased()?;
        if fenced.is_empty() {
            return Ok(fenced);
        }
        for record in running(self.base)? {
            if record.spec.of_cluster && record.spec.lease_file.is_none() {
                for name in written(&record) {
                    fenced.remove(&self.get(name)?.id());
                }
            }
        }
        Ok(fenced)
    }

    fn leased(&self) -> Result<BTreeSet<String>> {
        Ok(json::read(&self.base.layout.leased_volumes())?.unwrap_or_default())
    }
}

/// The containers that run, or are being started.
fn running(base: &Base) -> Result<Vec<Record>> {
    let mut running = Vec::new();
    for id in records::ids(&base.layout)? {
        if may_run(base, &id)? {
            running.extend(records::read(&base.layout, &id)?);
        }
    }
    Ok(running)
}

/// Whether a container has a process, or a start of it is under way.
fn may_run(base: &Base, id: &str) -> Result<bool> {
    let layout = &base.layout;
    if !layout.run_container(id).exists() {
        return Ok(orphan::find(layout, id)?.is_some());
    }
    Ok(exit_file::read(layout, id)?.is_none()
        && (lock::is_held(&layout.monitor_lock(id))?
            || running::status(&base.runtime, id).is_some()))
}

/// The named volumes that a container can write to.
fn written(record: &Record) -> impl Iterator<Item = &String> {
    let writable = record.mounts.iter().filter(|mount| !mount.read_only);
    writable.filter_map(|mount| match &mount.kind {
        MountKind::Volume { name, anonymous } if !anonymous => Some(name),
        _ => None,
    })
}

/// The volumes that a container writes to for a service, each with that service.
fn writers(base: &Base, record: &Record) -> Result<Vec<(String, Writer)>> {
    let mut writers = Vec::new();
    for name in written(record) {
        let writer = match record.spec.write_access.get(name) {
            Some(WriteAccess::Service(writer)) => Some(writer.clone()),
            Some(WriteAccess::ByHand) => None,
            None => writer_by_labels(base, record, name)?,
        };
        writers.extend(writer.map(|writer| (name.clone(), writer)));
    }
    Ok(writers)
}

/// Finds the service of a container that another tool has created, such as Docker Compose. Its file
/// is unknown, so a volume that its application has not created counts as external.
fn writer_by_labels(base: &Base, record: &Record, name: &str) -> Result<Option<Writer>> {
    let labels = &record.spec.container.labels;
    let is_task = labels.contains_key(TASK_LABEL);
    let (owner_label, service_label) = if is_task {
        (STACK_LABEL, SERVICE_NAME_LABEL)
    } else {
        (COMPOSE_PROJECT_LABEL, COMPOSE_SERVICE_LABEL)
    };
    let Some(service) = labels.get(service_label) else {
        return Ok(None);
    };

    let application = labels.get(owner_label);
    let owner = match (application, is_task) {
        (Some(stack), true) => Owner::Stack(stack.clone()),
        (Some(project), false) => Owner::Project(project.clone()),
        (None, true) => Owner::Cluster,
        (None, false) => return Ok(None),
    };

    let volume = volume::get(&base.layout.volumes(), name)?;
    Ok(Some(Writer {
        owner,
        service: service.clone(),
        external: volume.is_some_and(|volume| volume.labels.get(owner_label) != application),
        version: None,
    }))
}

/// The lease of a container. The managers give a task its own. Any other container runs under the
/// lease of a volume that it writes to; one is enough, because all leases of a lost node expire
/// before any of its volumes fails over.
fn lease_file(base: &Base, record: &Record) -> Result<Option<PathBuf>> {
    if record.spec.of_cluster || written(record).next().is_none() {
        return Ok(record.spec.lease_file.clone());
    }

    let leased = Volumes::new(base).leased()?;
    let mut lease = None;
    for name in written(record).filter(|_| !leased.is_empty()) {
        let id = Volumes::new(base).get(name)?.id();
        if !leased.contains(&id) {
            continue;
        }

        let file = Volumes::new(base).leases().join(id);
        if sys::lease::remaining(&file).is_none() {
            let why = "it fails over, and this node has no lease for it, so another node may have taken it over; mount it read-only, or wait until minid reaches the managers";
            return Err(refusal(name, why.to_owned()));
        }
        lease = Some(file);
    }
    Ok(lease)
}

fn refusal(volume: &str, why: String) -> Error {
    Error::State {
        operation: "write to",
        object: format!("volume {volume}"),
        why,
    }
}
