//! Macvlan and ipvlan: an endpoint's link is a child of an interface of the host. It is created in
//! the endpoint's namespace, and ends with it. The parent's settings are never changed.

use std::io::ErrorKind;
use std::time::{Duration, Instant};

use spec::network_driver::DriverOptions;

use crate::error::{Error, Result};
use crate::model::Endpoint;
use crate::netlink::{Link, Route};

/// How long the kernel may take to destroy the namespace of an earlier endpoint.
const DESTROY_TIMEOUT: Duration = Duration::from_secs(10);

/// The interface of the host that carries a network.
pub(crate) fn parent(settings: &DriverOptions, route: &mut Route) -> Result<Link> {
    let Some(name) = &settings.parent else {
        let why = "name an interface of the host, as in --opt parent=eth0";
        return Err(Error::invalid("parent", "", why));
    };
    let why = "the host has no such interface; a VLAN must be created first, with `ip link add`";
    route
        .link(name)?
        .ok_or_else(|| Error::invalid("parent", name, why))
}

/// Repeats `configure` while an earlier child of the same parent still has the addresses.
pub(crate) fn when_free(mut configure: impl FnMut() -> Result<()>) -> Result<()> {
    let deadline = Instant::now() + DESTROY_TIMEOUT;
    loop {
        match configure() {
            Err(Error::System { source, .. })
                if source.kind() == ErrorKind::AddrInUse && Instant::now() < deadline =>
            {
                std::thread::sleep(Duration::from_millis(10))
            }
            done => return done,
        }
    }
}

/// Deletes the link of an endpoint in its namespace, if it has one of this kind.
pub(crate) fn unplug(inside: &mut Route, endpoint: &Endpoint) -> Result<()> {
    for link in inside.links()? {
        if *link.alias.as_ref().unwrap_or(&link.name) == endpoint.host_ifname {
            inside.delete_link(&link.name)?;
        }
    }
    Ok(())
}
