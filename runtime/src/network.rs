//! The interfaces of a container's network namespace: loopback, and those that `linux.netDevices`
//! moves there.

use std::fs::File;
use std::net::IpAddr;
use std::os::fd::AsFd;

use nix::errno::Errno;
use nix::net::if_::{if_nameindex, if_nametoindex};
use oci_spec::runtime::Linux;

use crate::error::{Error, Result};
use crate::sys::clone;
use crate::sys::netlink::{Address, Netlink};

/// The index of the loopback interface in every network namespace.
const LOOPBACK: u32 = 1;

/// An interface of the host that moves to the container.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct NetDevice {
    host_name: String,
    /// Its name in the container. The kernel replaces `%d` with a free number.
    name: String,
}

/// Checks the devices of a specification, and sorts them by their names on the host.
pub(crate) fn plan(linux: &Linux) -> Result<Vec<NetDevice>> {
    let mut devices = Vec::new();
    for (host_name, device) in linux.net_devices().iter().flatten() {
        let name = device.name().as_ref().filter(|name| !name.is_empty());
        let name = name.unwrap_or(host_name);
        if !is_interface_name(name) {
            return Err(Error::invalid(format!(
                "linux.netDevices: {name:?} is not a valid interface name"
            )));
        }
        devices.push(NetDevice {
            host_name: host_name.clone(),
            name: name.clone(),
        });
    }
    devices.sort();
    Ok(devices)
}

fn is_interface_name(name: &str) -> bool {
    (1..libc::IFNAMSIZ).contains(&name.len())
        && ![".", ".."].contains(&name)
        && !name.contains(|letter: char| letter.is_whitespace() || "/:\0".contains(letter))
}

/// Brings up the loopback interface of this process's network namespace.
pub(crate) fn set_loopback_up() -> Result<()> {
    Netlink::open()
        .and_then(|netlink| netlink.set_up(LOOPBACK))
        .map_err(Error::sys("bring up", "the loopback interface"))
}

/// Gives the loopback interface of this thread's network namespace another address.
pub(crate) fn add_loopback_address(ip: IpAddr) -> Result<()> {
    Netlink::open()
        .and_then(|netlink| netlink.add_address(LOOPBACK, &Address::single(ip)))
        .map_err(Error::sys("add the address", ip))
}

/// Brings up the loopback interface in the network namespace of process `pid`.
pub(crate) fn set_loopback_up_for(pid: i32) -> Result<()> {
    in_namespace_of(pid, |_| set_loopback_up())
}

/// Does `work` on a thread in the network namespace of a process. It gets that namespace.
fn in_namespace_of(pid: i32, work: impl FnOnce(&File) -> Result<()> + Send) -> Result<()> {
    let path = format!("/proc/{pid}/ns/net");
    let namespace = File::open(&path).map_err(Error::sys("open", &path))?;
    clone::in_thread(|| {
        clone::enter(namespace.as_fd(), libc::CLONE_NEWNET)
            .map_err(Error::sys("join the namespace", "net"))?;
        work(&namespace)
    })
}

/// Moves interfaces to the network namespace of process `pid`. They keep their permanent global
/// addresses, and are brought up.
pub(crate) fn move_devices(devices: &[NetDevice], pid: i32) -> Result<()> {
    if devices.is_empty() {
        return Ok(());
    }
    let failed = |device: &NetDevice| {
        let NetDevice { host_name, name } = device;
        let what = format!("{host_name} into the container as {name}");
        Error::sys("move network device", what)
    };
    // All are looked up first, because a virtual interface is lost if the container fails after it
    // has moved.
    let find =
        |device: &NetDevice| if_nametoindex(device.host_name.as_str()).map_err(failed(device));
    let indexes = devices.iter().map(find).collect::<Result<Vec<_>>>()?;
    let host = Netlink::open().map_err(Error::sys("open", "a netlink socket"))?;
    in_namespace_of(pid, |namespace| {
        for (device, index) in devices.iter().zip(indexes) {
            move_here(&host, index, namespace, &device.name).map_err(failed(device))?;
        }
        Ok(())
    })
}

/// Moves the interface `index` of `host` to `namespace`, which is that of this thread.
fn move_here(host: &Netlink, index: u32, namespace: &File, name: &str) -> Result<(), Errno> {
    // The kernel would move it first, and notice the conflict afterwards.
    if if_nametoindex(name).is_ok() {
        return Err(Errno::EEXIST);
    }
    let addresses = host.addresses(index)?;
    let before = interfaces()?;
    host.move_to(index, namespace.as_fd(), name)?;
    // It gets another index if its own is in use here.
    let index = interfaces()?
        .into_iter()
        .find(|index| !before.contains(index));
    let index = index.ok_or(Errno::ENODEV)?;
    let here = Netlink::open()?;
    for address in &addresses {
        here.add_address(index, address)?;
    }
    here.set_up(index)
}

fn interfaces() -> Result<Vec<u32>, Errno> {
    Ok(if_nameindex()?.iter().map(|found| found.index()).collect())
}
