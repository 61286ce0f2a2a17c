//! The namespaces of a container that the runtime does not create: those that we set up before the
//! start, and those of other containers.

use std::collections::BTreeMap;
use std::os::fd::OwnedFd;
use std::path::PathBuf;

use spec::mode::Sharing;

use crate::container::Record;
use crate::container::records;
use crate::engine::Engine;
use crate::error::Result;
use crate::isolation::userns;
use crate::networking::attachment::{self, ContainerNetwork, hand_over, namespace_of};
use crate::oci::{Namespaces, SharedIpc};
use crate::volume::mounted;

/// Creates or opens them, and connects the network. Their descriptors are added to `inherited`.
pub(crate) fn set_up(
    engine: &Engine,
    record: &Record,
    inherited: &mut Vec<OwnedFd>,
) -> Result<(ContainerNetwork, Namespaces)> {
    let mut user = None;
    let mut own_network = None;
    let mut idmapped = BTreeMap::new();
    let mut warnings = Vec::new();
    if let Some(created) = userns::create(record)? {
        idmapped = userns::mount_options(&engine.layout, record, &created, &mut warnings);
        user = Some(hand_over(created.user, inherited));
        own_network = Some(created.network);
    }
    let mut network = attachment::set_up(engine, record, own_network, inherited)?;
    network.warnings.extend(warnings);
    let namespaces = Namespaces {
        network: network.namespace.take(),
        pid: pid(engine, record, inherited)?,
        ipc: ipc(engine, record, inherited)?,
        user,
        idmapped,
    };
    Ok((network, namespaces))
}

fn pid(engine: &Engine, record: &Record, inherited: &mut Vec<OwnedFd>) -> Result<Option<PathBuf>> {
    let Sharing::Container(other) = &record.spec.container.pid.0 else {
        return Ok(None);
    };
    let owner = records::find(&engine.layout, other)?;
    Ok(Some(hand_over(
        namespace_of(engine, &owner, "pid")?,
        inherited,
    )))
}

fn ipc(
    engine: &Engine,
    record: &Record,
    inherited: &mut Vec<OwnedFd>,
) -> Result<Option<SharedIpc>> {
    let Sharing::Container(other) = &record.spec.container.ipc.0 else {
        return Ok(None);
    };
    let owner = records::find(&engine.layout, other)?;
    let shm = mounted::clone_from(&namespace_of(engine, &owner, "mnt")?, "/dev/shm")?;
    Ok(Some(SharedIpc {
        namespace: hand_over(namespace_of(engine, &owner, "ipc")?, inherited),
        shm: hand_over(shm, inherited),
    }))
}
