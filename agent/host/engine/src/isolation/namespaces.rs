//! The namespaces of a container that the runtime does not create: those that we set up before the
//! start, and those of other containers.

use std::collections::BTreeMap;
use std::os::fd::OwnedFd;
use std::path::PathBuf;

use spec::mode::Sharing;

use crate::base::Base;
use crate::error::Result;
use crate::isolation::userns;
use crate::networking::attachment;
use crate::networking::attachment::{ContainerNetwork, hand_over, namespace_of};
use crate::oci::{Namespaces, SharedIpc};
use crate::record::{Record, records};
use crate::volume::mounted;

/// Creates or opens them, and connects the network. Their descriptors are added to `inherited`.
pub(crate) fn set_up(
    base: &Base,
    record: &Record,
    inherited: &mut Vec<OwnedFd>,
) -> Result<(ContainerNetwork, Namespaces)> {
    let mut user = None;
    let mut own_network = None;
    let mut idmapped = BTreeMap::new();
    let mut warnings = Vec::new();
    if let Some(created) = userns::create(record)? {
        idmapped = userns::mount_options(&base.layout, record, &created, &mut warnings);
        user = Some(hand_over(created.user, inherited));
        own_network = Some(created.network);
    }
    let mut network = attachment::set_up(base, record, own_network, inherited)?;
    network.warnings.extend(warnings);
    let namespaces = Namespaces {
        network: network.namespace.take(),
        pid: pid(base, record, inherited)?,
        ipc: ipc(base, record, inherited)?,
        user,
        idmapped,
    };
    Ok((network, namespaces))
}

fn pid(base: &Base, record: &Record, inherited: &mut Vec<OwnedFd>) -> Result<Option<PathBuf>> {
    let Sharing::Container(other) = &record.spec.container.pid.0 else {
        return Ok(None);
    };
    let owner = records::find(&base.layout, other)?;
    Ok(Some(hand_over(
        namespace_of(base, &owner, "pid")?,
        inherited,
    )))
}

fn ipc(base: &Base, record: &Record, inherited: &mut Vec<OwnedFd>) -> Result<Option<SharedIpc>> {
    let Sharing::Container(other) = &record.spec.container.ipc.0 else {
        return Ok(None);
    };
    let owner = records::find(&base.layout, other)?;
    let shm = mounted::clone_from(&namespace_of(base, &owner, "mnt")?, "/dev/shm")?;
    Ok(Some(SharedIpc {
        namespace: hand_over(namespace_of(base, &owner, "ipc")?, inherited),
        shm: hand_over(shm, inherited),
    }))
}
