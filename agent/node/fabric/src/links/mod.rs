//! The links of the fabric: a VXLAN link, and another one within the tunnel if a network is
//! encrypted; the [entries](plan) for them in the kernel's tables; the bridges of networks that
//! have endpoints here, and the kernel's settings for routing between them.
//!
//! A host without peers has only the bridges, so it needs no VXLAN and opens no port for it.
//!
//! Entries are replaced, never deleted and recreated, so packets in flight are not affected. The
//! programmed state is remembered, so only differences are sent. [`Links::resync`] checks
//! everything.

mod encrypted;
pub(crate) mod plan;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use ipnet::Ipv4Net;
use network::netlink::{Link, Route, Vxlan};
use network::transport::{ENCRYPTED_LINK, IPV6_MIN_MTU, TUNNEL_LINK, Transport, VXLAN_LINK};
use network::{Error, Networks, Problem, Result, sysctl};

use crate::ipv6::{self, Mirror};
use crate::key::PrivateKey;
use crate::model::{Fabric, Host};
use encrypted::Encrypted;
use plan::{Entry, LinkIndexes};

/// The links of this host's network namespace.
pub(crate) struct Links {
    networks: Networks,
    route: Route,
    /// This host's key for encrypted networks.
    key: PrivateKey,
    programmed: Option<Programmed>,
}

/// The links and routes as they were programmed.
struct Programmed {
    own: Host,
    /// `None` on a host without peers.
    plain: Option<Plain>,
    /// The encrypted transport, if it is needed and works.
    encrypted: Option<Encrypted>,
    /// Networks that are not routed, each with the reason.
    refused: Vec<(String, String)>,
    /// The problems of what has failed, which is tried again when everything is checked.
    problems: Vec<Problem>,
    /// The networks that were checked for overlaps, with this host's slices.
    checked: BTreeMap<String, Vec<Ipv4Net>>,
    entries: BTreeSet<Entry>,
}

/// The plain VXLAN link.
#[derive(Clone, Copy)]
struct Plain {
    /// The index of the link.
    link: u32,
    /// The index of the link that carries it.
    underlay: u32,
    ipv6: Ipv6,
}

/// Whether IPv6 packets go to other hosts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Ipv6 {
    /// No network has IPv6.
    Unneeded,
    Carried,
    /// Packets between hosts are too small for it.
    TooSmall,
}

impl Ipv6 {
    fn of(fabric: &Fabric, underlay_mtu: u32) -> Ipv6 {
        let mtu = Transport::of(fabric.encrypts()).mtu(underlay_mtu);
        match fabric.has_ipv6() {
            false => Ipv6::Unneeded,
            true if mtu < IPV6_MIN_MTU => Ipv6::TooSmall,
            true => Ipv6::Carried,
        }
    }
}

/// The problems of all encrypted networks when there is no tunnel.
fn without_tunnel(fabric: &Fabric, error: &Error) -> Vec<Problem> {
    let networks = fabric.networks.iter();
    let encrypted = networks.filter(|(_, network)| network.encrypted);
    let problems = encrypted.map(|(id, _)| Problem {
        network: Some(id.clone()),
        reason: format!(
            "packets of the encrypted network {id} can't be encrypted and go nowhere: {}",
            error.in_full()
        ),
    });
    let of_hosts = fabric.tunnels_plain().then(|| Problem {
        network: None,
        reason: format!(
            "packets to nodes on public paths can't be encrypted and go nowhere: {}",
            error.in_full()
        ),
    });
    problems.chain(of_hosts).collect()
}

/// Returns the MTU of the plain VXLAN link, whose frames may have to fit into the tunnel.
fn plain_mtu(fabric: &Fabric, underlay_mtu: u32) -> u32 {
    Transport::of(fabric.tunnels_plain()).mtu(underlay_mtu)
}

/// The link that carries packets between hosts.
struct Underlay {
    link: Link,
    /// Whether it has the host's address; behind NAT it has another one.
    has_address: bool,
}

impl Links {
    /// Opens the links of the calling thread's network namespace; nothing is changed yet.
    pub(crate) fn open(networks: &Networks, key: PrivateKey) -> Result<Links> {
        Ok(Links {
            networks: networks.clone(),
            route: Route::open()?,
            key,
            programmed: None,
        })
    }

    /// Programs the links for a fabric. What was programmed before and has not changed is not
    /// checked, unless a link is missing. Returns warnings for people, one sentence each.
    ///
    /// A failure that concerns one network or one host is one of the [problems](Self::problems),
    /// and does not stop the rest.
    pub(crate) fn program(&mut self, fabric: &Fabric) -> Result<Vec<String>> {
        // After an error the state is unknown, and found out by the next call.
        let programmed = match self.programmed.take() {
            Some(programmed) if self.is_current(&programmed, fabric)? => programmed,
            _ => self.find(fabric)?,
        };
        let mut programmed = self.update_slices(programmed, fabric)?;
        if let Some(plain) = programmed.plain {
            self.connect_peers(&mut programmed, plain, fabric)?;
        }

        let refused = programmed.refused.iter().map(|(_, reason)| reason.clone());
        let problems = programmed
            .problems
            .iter()
            .map(|problem| problem.reason.clone());
        let mut warnings: Vec<String> = refused.chain(problems).collect();
        if programmed
            .plain
            .is_some_and(|plain| plain.ipv6 == Ipv6::TooSmall)
        {
            warnings.push(format!(
                "packets between nodes are too small for IPv6, which needs {IPV6_MIN_MTU} bytes and what encloses them: \
                 networks that have IPv6 are reached only by IPv4"
            ));
        }
        self.programmed = Some(programmed);
        Ok(warnings)
    }

    /// Sets up the encrypted transport, and the entries that lead to the other hosts.
    fn connect_peers(
        &mut self,
        programmed: &mut Programmed,
        plain: Plain,
        fabric: &Fabric,
    ) -> Result<()> {
        if let Err(error) = self.encrypt(programmed, plain, fabric) {
            programmed.problems.extend(without_tunnel(fabric, &error));
        }

        let refused = programmed.refused.iter();
        let refused = refused.map(|(id, _)| id.as_str()).collect();
        let transports = match programmed.encrypted {
            Some(_) => &Transport::ALL[..],
            None => &Transport::ALL[..1],
        };
        let mut wanted = plan::entries(fabric, transports, &refused);
        if plain.ipv6 == Ipv6::Carried
            && let Some(part) = ipv6::part(fabric)
        {
            let entries = plan::entries(&part, transports, &refused);
            wanted.extend(Mirror::of(&part).entries(&entries));
        }

        let links = LinkIndexes {
            plain: plain.link,
            encrypted: programmed.encrypted.as_ref().map(Encrypted::indexes),
        };
        let changes = plan::changes(&wanted, &programmed.entries, links);
        let failed = self.route.apply_each(changes)?;
        programmed
            .problems
            .extend(failed.iter().map(|error| Problem {
                network: None,
                reason: format!(
                    "a route between the cluster's nodes is not as it should be: {}",
                    error.in_full()
                ),
            }));
        programmed.entries = wanted;
        Ok(())
    }

    /// [`program`](Self::program), but checks everything and repairs external changes.
    pub(crate) fn resync(&mut self, fabric: &Fabric) -> Result<Vec<String>> {
        self.programmed = None;
        self.program(fabric)
    }

    /// The networks that are not routed, since this host uses their ranges for something else; none
    /// while that is not known.
    pub(crate) fn refused(&self) -> Option<BTreeSet<String>> {
        let refused = self.programmed.as_ref()?.refused.iter();
        Some(refused.map(|(id, _)| id.clone()).collect())
    }

    /// This host's problems: networks that are not routed, and failures.
    pub(crate) fn problems(&self) -> Vec<Problem> {
        let all = self.programmed.iter().flat_map(|programmed| {
            let refused = programmed.refused.iter().map(|(id, reason)| Problem {
                network: Some(id.clone()),
                reason: reason.clone(),
            });
            refused.chain(programmed.problems.iter().cloned())
        });
        all.collect()
    }

    /// Takes this host out of the fabric. The definitions of networks stay, and bridges while they
    /// have endpoints.
    pub(crate) fn remove(&mut self) -> Result<()> {
        self.programmed = None;
        self.remove_transports()?;
        self.networks.sweep()
    }

    /// Deletes the links and the rules that lead to other hosts.
    fn remove_transports(&mut self) -> Result<()> {
        let rules = self.route.rules()?;
        self.route
            .apply_all(rules.iter().map(|rule| rule.delete()).collect())?;
        // Its routes and neighbours are deleted with the link.
        self.route.delete_link(VXLAN_LINK)?;
        self.unencrypt()
    }

    /// Whether all links are there, and as large as they can be.
    fn is_current(&mut self, programmed: &Programmed, fabric: &Fabric) -> Result<bool> {
        let are_transports_current = match programmed.plain {
            None => fabric.peers.is_empty(),
            Some(_) if fabric.peers.is_empty() => false,
            Some(plain) => self.are_transports_current(programmed, plain, fabric)?,
        };
        if !are_transports_current
            || programmed.own != fabric.own
            || !programmed.problems.is_empty()
        {
            return Ok(false);
        }

        let mut missing = BTreeSet::new();
        for bridge in fabric
            .networks
            .values()
            .filter_map(|network| network.bridge.as_deref())
        {
            if self.route.link(bridge)?.is_none() {
                missing.insert(bridge);
            }
        }
        Ok(missing.is_empty() || !self.networks.has_endpoints_on(&missing)?)
    }

    fn are_transports_current(
        &mut self,
        programmed: &Programmed,
        plain: Plain,
        fabric: &Fabric,
    ) -> Result<bool> {
        let link = self.route.link(VXLAN_LINK)?;
        let underlay = self.route.link_at(plain.underlay)?;
        let (Some(link), Some(underlay)) = (link, underlay) else {
            return Ok(false);
        };

        Ok(link.index == plain.link
            && link.up
            && link.mtu == plain_mtu(fabric, underlay.mtu)
            && plain.ipv6 == Ipv6::of(fabric, underlay.mtu)
            && self.is_encryption_current(programmed, fabric, underlay.mtu)?)
    }

    /// Sets up the plain VXLAN link, the bridges and the host's settings, and reads the entries
    /// that are there.
    fn find(&mut self, fabric: &Fabric) -> Result<Programmed> {
        let mut entries = BTreeSet::new();
        let plain = if fabric.peers.is_empty() {
            self.remove_transports()?;
            None
        } else {
            let plain = self.set_up_plain(fabric)?;
            entries.extend(self.entries(Transport::Plain, plain.link, None)?);
            entries.extend(self.route.rules()?.into_iter().map(Entry::Rule));
            if !fabric.encrypts() {
                self.unencrypt()?;
            }
            Some(plain)
        };

        Ok(Programmed {
            own: fabric.own.clone(),
            plain,
            encrypted: None,
            refused: Vec::new(),
            problems: self.networks.restore_overlays(&mut self.route)?,
            checked: BTreeMap::new(),
            entries,
        })
    }

    /// Sets up the plain VXLAN link, and lets the host forward for others.
    fn set_up_plain(&mut self, fabric: &Fabric) -> Result<Plain> {
        let own = fabric.own.address;
        let underlay = self.underlay(own)?;
        let wanted = Vxlan {
            id: Transport::Plain.vni(),
            port: Transport::Plain.port(),
            local: underlay.has_address.then_some(own),
            mac: Transport::Plain.mac_of(own),
            over: None,
        };
        let mtu = plain_mtu(fabric, underlay.link.mtu);
        let ipv6 = Ipv6::of(fabric, underlay.link.mtu);

        let link = self.set_up(Transport::Plain, &wanted, mtu, own, ipv6)?;
        self.networks.enable_forwarding(ipv6 == Ipv6::Carried)?;
        Ok(Plain {
            link,
            underlay: underlay.link.index,
            ipv6,
        })
    }

    /// The entries for a transport's link.
    fn entries(
        &mut self,
        transport: Transport,
        link: u32,
        over: Option<u32>,
    ) -> Result<BTreeSet<Entry>> {
        let neighbours = self.route.neighbours(link, over)?.into_iter();
        let neighbours = neighbours.map(|neighbour| Entry::Neighbour(transport, neighbour));
        let routes = self.route.routes_by(link)?.into_iter();
        let routes = routes.map(|route| Entry::Route(transport, route));
        Ok(neighbours.chain(routes).collect())
    }

    /// When networks or this host's slices have changed: updates the slices, and refuses networks
    /// that this host can't route.
    fn update_slices(&mut self, mut programmed: Programmed, fabric: &Fabric) -> Result<Programmed> {
        let slices = plan::slices(fabric, fabric.own.number);
        if programmed.checked != slices {
            let (here, problems) = self.networks.update_slices(&slices)?;
            programmed.problems.extend(problems);
            let used = self.networks.ranges_in_use(&mut self.route)?;
            programmed.refused = plan::overlaps(fabric, &here, &used);
            programmed.checked = slices;
        }
        Ok(programmed)
    }

    /// The link that carries packets between hosts: it has the host's address, or else the default
    /// route.
    fn underlay(&mut self, address: Ipv4Addr) -> Result<Underlay> {
        let mut ours = Vec::new();
        for name in [VXLAN_LINK, ENCRYPTED_LINK, TUNNEL_LINK] {
            ours.extend(self.route.link(name)?.map(|link| link.index));
        }
        let found = self.route.addresses()?.into_iter();
        let mut found = found.filter(|(link, local, _)| *local == address && !ours.contains(link));
        let by_address = found.next().map(|(link, ..)| link);
        let index = match by_address {
            Some(index) => Some(index),
            None => self.route.default_route()?.and_then(|route| route.link),
        };
        let link = match index {
            Some(index) => self.route.link_at(index)?,
            None => None,
        };
        let link = link.ok_or_else(|| Error::Invalid {
            what: "address of this host",
            value: address.to_string(),
            reason: "no link has it, and there is no default route: other hosts are not reached"
                .to_owned(),
        })?;
        Ok(Underlay {
            link,
            has_address: by_address.is_some(),
        })
    }

    /// Creates or changes the VXLAN link of a transport. Returns its index.
    fn set_up(
        &mut self,
        transport: Transport,
        wanted: &Vxlan,
        mtu: u32,
        own: Ipv4Addr,
        ipv6: Ipv6,
    ) -> Result<u32> {
        let name = transport.link();
        if let Some(link) = self.route.link(name)? {
            if link.kind != "vxlan" {
                return Err(Error::Invalid {
                    what: "link",
                    value: name.to_owned(),
                    reason: format!(
                        "a link of this name exists and is a {}: rename or delete it",
                        link.kind
                    ),
                });
            }
            if self.route.vxlan(name)?.as_ref() != Some(wanted) {
                self.route.delete_link(name)?;
            } else if link.mtu != mtu {
                self.route.set_mtu(name, mtu)?;
            }
        }
        if self.route.link(name)?.is_none() {
            self.route.create_vxlan(name, wanted, mtu)?;
        }
        let gone = || std::io::Error::from_raw_os_error(libc::ENODEV);
        let link = self.route.link(name)?;
        let link = link.ok_or_else(|| Error::system("look up link", name)(gone()))?;
        sysctl::answer_loopback(name)?;
        sysctl::routed(name)?;
        sysctl::any_source(name)?;
        self.set_address(&link, own)?;
        match ipv6 {
            Ipv6::Carried => sysctl::with_ipv6(name)?,
            Ipv6::Unneeded | Ipv6::TooSmall => sysctl::without_ipv6(name)?,
        }
        if !link.up || link.alias.as_deref() != Some(transport.alias()) {
            self.route.set_up_as(name, transport.alias())?;
        }
        if ipv6 == Ipv6::Carried {
            let own = BTreeSet::from([(ipv6::of_host(own), 128)]);
            self.route.set_ipv6(&link, &own)?;
        }
        Ok(link.index)
    }

    /// Makes `own` the only address of a link, and so the source of the packets that the host sends
    /// or masquerades there.
    fn set_address(&mut self, link: &Link, own: Ipv4Addr) -> Result<()> {
        self.route.add_address(link, own, 32)?;
        for (index, address, prefix_len) in self.route.addresses()? {
            if index == link.index && (address, prefix_len) != (own, 32) {
                self.route.delete_address(link, address, prefix_len)?;
            }
        }
        Ok(())
    }
}
