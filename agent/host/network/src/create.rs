//! Creates a network of this host: checks its options, and chooses its subnets.

use std::net::IpAddr;

use ipnet::IpNet;
use spec::network_driver::DriverOptions;
use spec::subnet::Subnet;

use crate::error::{Error, Result};
use crate::model::{Network, NetworkSpec, ipv4_range};
use crate::netlink::Route;
use crate::networks::{Networks, used_by};
use crate::transport::IPV6_MIN_MTU;
use crate::{direct, ipam, names, owner};

impl Networks {
    /// Makes a network. Only its definition is written: the bridge comes with the first endpoint.
    ///
    /// # Errors
    /// [`Error::NameTaken`] if the name is in use, and [`Error::NoSubnetLeft`] if no subnet is
    /// free.
    pub fn create(&self, spec: &NetworkSpec) -> Result<Network> {
        names::check_network_name(&spec.name)?;
        let settings = self.read_options(spec)?;
        // Concurrent callers must not choose the same subnet.
        let _lock = self.state.lock()?;
        for subnet in &spec.subnets {
            self.free_range(subnet.cidr, "")?;
        }
        if self.list()?.iter().any(|network| network.name == spec.name) {
            return Err(Error::NameTaken(spec.name.clone()));
        }
        let mut taken = self.taken("", spec.driver)?;
        taken.extend(used_by(&self.default_network()?));
        let subnets = choose_subnets(spec, taken)?;
        let first = subnets.iter().find_map(ipv4_range);
        let (subnet, gateway) = first.ok_or_else(|| Error::NoSubnetLeft(spec.name.clone()))?;
        let id = names::random_id()?;
        let network = Network {
            name: spec.name.clone(),
            bridge: match &settings.bridge_name {
                Some(name) => self.free_bridge_name(name).map(|()| name.clone())?,
                None if spec.driver.is_direct() => String::new(),
                None => names::bridge_of(&id),
            },
            id,
            driver: spec.driver,
            subnet,
            subnets,
            slices: Vec::new(),
            gateway,
            internal: spec.internal,
            ipv6: None,
            attachable: false,
            encrypted: false,
            mtu: settings.mtu,
            labels: spec.labels.clone(),
            options: spec.options.clone(),
            settings,
            created: jiff::Timestamp::now(),
            default: false,
        };
        if let Some(mtu @ ..IPV6_MIN_MTU) = network.mtu.filter(|_| network.has_ipv6()) {
            return Err(Error::invalid("mtu", mtu, "IPv6 needs at least 1280"));
        }
        if self.state.define(&network)? {
            Ok(network)
        } else {
            Err(Error::NameTaken(spec.name.clone()))
        }
    }

    fn read_options(&self, spec: &NetworkSpec) -> Result<DriverOptions> {
        let driver = spec.driver;
        let mut settings = DriverOptions::default();
        for (key, value) in &spec.options {
            if !settings.set(driver, key, value)? {
                let why = format!("the {driver} driver doesn't support it");
                return Err(Error::invalid("network option", key, &why));
            }
        }
        if driver.is_direct() {
            if self.rootless.is_some() {
                let why = format!("{driver} networks need root; use a bridge and publish ports");
                return Err(Error::Rootless(why));
            }
            direct::parent(&settings, &mut Route::open()?)?;
        }
        Ok(settings)
    }

    /// Fails if the name is in use. The bridge of a removed network is deleted. The lock is held.
    fn free_bridge_name(&self, name: &str) -> Result<()> {
        if let Some(rootless) = &self.rootless {
            return rootless.inside(|networks| networks.free_bridge_name(name));
        }
        let refuse = |why| Err(Error::invalid("bridge name", name, why));
        if name.starts_with(names::OUR_LINKS.trim_end_matches('*')) {
            return refuse("names that begin with mini are reserved");
        }
        if self.list()?.iter().any(|network| network.bridge == name) {
            return refuse("another network has it");
        }
        let mut route = Route::open()?;
        match route.link(name)? {
            None => Ok(()),
            Some(link) if names::is_our_bridge(&link) => {
                owner::check(&[link], &self.state)?;
                self.end_these(|lingering| lingering.network.bridge == name)?;
                route.delete_link(name)
            }
            Some(_) => refuse(
                "the host has such an interface; to join its network, use macvlan with it as the parent",
            ),
        }
    }
}

/// The requested subnets, and a free one for each family that has none.
fn choose_subnets(spec: &NetworkSpec, mut taken: Vec<(IpNet, String)>) -> Result<Vec<Subnet>> {
    let mut subnets = spec.subnets.clone();
    if !subnets.iter().any(|subnet| subnet.cidr.addr().is_ipv4()) {
        if spec.driver.is_direct() {
            let why = "it needs the IPv4 subnet of the parent's network; set it with --subnet";
            return Err(Error::invalid("network", &spec.name, why));
        }
        let taken: Vec<IpNet> = taken.iter().map(|(cidr, _)| *cidr).collect();
        let free = ipam::first_free(ipam::user_pool(), &taken);
        subnets.splice(..0, free.map(Subnet::new));
    }
    if spec.ipv6 && !subnets.iter().any(|subnet| subnet.cidr.addr().is_ipv6()) {
        subnets.push(Subnet::new(names::random_ipv6_subnet()?));
    }
    for Subnet { cidr, .. } in &mut subnets {
        *cidr = cidr.trunc();
        check_range(*cidr)?;
        if let Some((subnet, other, owner)) = ipam::collision([*cidr].into_iter(), &taken) {
            return Err(Error::Overlap {
                subnet,
                other,
                owner: owner.to_owned(),
            });
        }
        taken.push((*cidr, "the same network".to_owned()));
    }
    Ok(subnets)
}

fn check_range(cidr: IpNet) -> Result<()> {
    let (is_special, example) = match cidr.addr() {
        IpAddr::V4(first) => (
            first.is_link_local() || first.octets()[0] == 0,
            "10.100.0.0/24",
        ),
        IpAddr::V6(first) => (
            first.is_unicast_link_local() || first.octets()[0] == 0,
            "fd00:100::/64",
        ),
    };
    let longest = cidr.max_prefix_len() - 3;
    let why = if !(8..=longest).contains(&cidr.prefix_len()) {
        format!("use a prefix from /8 to /{longest}, such as {example}")
    } else if is_special || cidr.addr().is_loopback() || cidr.addr().is_multicast() {
        format!("the range is reserved; use a private one, such as {example}")
    } else {
        return Ok(());
    };
    Err(Error::invalid("subnet", cidr, &why))
}
