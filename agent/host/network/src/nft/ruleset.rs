//! What the table says, as a pure function of the networks in use and their endpoints.
//!
//! Of a network of the cluster it holds only the ports that its endpoints publish on this host, and
//! those of the resolver. What keeps such networks apart, and their way out, is in tables of their
//! own ([`CLUSTER_TABLE`](super::table::CLUSTER_TABLE)). If one is encrypted, this table also drops
//! packets to it that would leave unencrypted, from before its first endpoint is there.
//!
//! | concern | where |
//! |---|---|
//! | published ports, from other hosts and from endpoints | `prerouting` -> `publish`: the maps say who has the port |
//! | published ports, from this host (its addresses, 127.0.0.1) | `output` -> `publish` |
//! | an endpoint that reaches itself or a sibling through a published port | `postrouting`, the second rule of a network |
//! | 127.0.0.1:port: the packet leaves by the bridge, so it needs a source that can be answered | `postrouting`, third |
//! | the way out | `postrouting`, first |
//! | bridges do not see each other, outsiders reach only published ports, `internal` | `forward` |
//! | packets that claim 127/8 and come from a wire, which `route_localnet` would let in | `guard` |
//! | packets of an encrypted network leave by their bridge or encrypted | `leave` |
//! | clients whose address an endpoint can't see | [`external`] |
//! | the metadata services of clouds | [`metadata`] |
//! | names: a gateway's port 53 is the resolver's | `ports`, as for every published port of one address |

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use ipnet::{IpNet, Ipv6Net};
use spec::own_ports::RESOLVER_PORT;

use super::clause::{Clause, Is};
use super::table::{Chain, Datum, Element, Hook, HookPoint, LOOPBACK, NAME, Set, Table, Type};
use super::wire::Family;
use super::{external, metadata};
use crate::model::{Driver, Endpoint, Network, PortMapping};
use crate::protocol::Protocol;
use crate::targets::{Target, targets};
use crate::transport::{ENCRYPTED_LINK, Transport};

/// Clients of these IPv6 addresses can't be routed to an endpoint.
const LINK_LOCAL: IpNet = IpNet::V6(Ipv6Net::new_assert(
    Ipv6Addr::new(0xfe80, 0, 0, 0, 0, 0, 0, 0),
    10,
));

pub(crate) const BRIDGES: &str = "bridges";
pub(crate) const INSIDE: &str = "inside";
pub(crate) const INTERNAL: &str = "internal";
pub(crate) const PORTS: &str = "ports";
pub(crate) const PORTS_ANY: &str = "ports_any";

/// Builds the table `ip mini`.
pub(crate) enum Ruleset {}

impl Ruleset {
    /// The table for these networks (those that are in use) and these endpoints.
    pub(crate) fn of(networks: &[Network], endpoints: &[Endpoint]) -> Table {
        Ruleset::of_family(Family::Ip, networks, endpoints)
    }

    fn of_family(family: Family, all: &[Network], endpoints: &[Endpoint]) -> Table {
        let named = all.iter().filter(|network| {
            family == Family::Ip && !network.default && !network.driver.is_direct()
        });
        let named: Vec<Element> = named.flat_map(resolver_ports).collect();
        let encrypted: Vec<Vec<Clause>> = all
            .iter()
            .filter(|network| network.encrypted)
            .map(encrypted)
            .collect();

        let local = all
            .iter()
            .filter(|network| network.driver == Driver::Bridge);
        let networks: Vec<&Network> = local.collect();
        let links = |keep: &dyn Fn(&Network) -> bool| {
            networks
                .iter()
                .filter(|network| keep(network))
                .map(|network| element(vec![Datum::Link(network.bridge.clone())], vec![]))
                .collect()
        };

        let mut of_address = Entries::new();
        let mut of_any = Entries::new();
        for (key, target) in published(family, endpoints) {
            let map = match key[0] {
                Datum::Address(_) => &mut of_address,
                _ => &mut of_any,
            };
            map.insert(key, port_value(target));
        }

        let named = named
            .into_iter()
            .map(|element| (element.key, element.value));
        of_address.extend(named);

        let publish = vec![
            vec![Clause::ToAddressAndPortOf(PORTS)],
            vec![Clause::ToPortOf(PORTS_ANY)],
        ];

        let inside = networks
            .iter()
            .filter(|network| !network.settings.isolated)
            .map(|network| {
                element(
                    vec![
                        Datum::Link(network.bridge.clone()),
                        Datum::Link(network.bridge.clone()),
                    ],
                    vec![],
                )
            });

        let mut guard = vec![
            vec![from_a_wire(), Clause::Destination(LOOPBACK), Clause::Drop],
            vec![from_a_wire(), Clause::Source(LOOPBACK), Clause::Drop],
        ];
        // The cluster's table keeps endpoints from forging its VXLAN packets, but it knows our
        // bridges only by their usual names.
        for name in networks
            .iter()
            .flat_map(|network| &network.settings.bridge_name)
        {
            guard.push(vec![
                Clause::InLink(Is::Same, name.clone()),
                Clause::UdpTo(Transport::Plain.port()),
                Clause::Drop,
            ]);
        }

        let mut table = Table {
            family,
            name: NAME,
            sets: vec![
                Set {
                    name: BRIDGES,
                    key: &[Type::Link],
                    value: &[],
                    timeout: None,
                    elements: links(&|_| true),
                },
                Set {
                    name: INSIDE,
                    key: &[Type::Link, Type::Link],
                    value: &[],
                    timeout: None,
                    elements: inside.collect(),
                },
                Set {
                    name: INTERNAL,
                    key: &[Type::Link],
                    value: &[],
                    timeout: None,
                    elements: links(&|network| network.internal),
                },
                port_map(
                    PORTS,
                    &[Type::Address, Type::Protocol, Type::Port],
                    of_address,
                ),
                port_map(PORTS_ANY, &[Type::Protocol, Type::Port], of_any),
            ],
            chains: vec![
                Chain {
                    name: "publish".into(),
                    hook: None,
                    rules: publish,
                },
                Chain {
                    name: "prerouting".into(),
                    hook: Some(Hook {
                        kind: "nat",
                        point: HookPoint::Prerouting,
                        priority: -100,
                    }),
                    rules: vec![vec![Clause::DestinationLocal, Clause::Jump("publish")]],
                },
                Chain {
                    name: "output".into(),
                    hook: Some(Hook {
                        kind: "nat",
                        point: HookPoint::Output,
                        priority: -100,
                    }),
                    rules: vec![vec![Clause::DestinationLocal, Clause::Jump("publish")]],
                },
                Chain {
                    name: "guard".into(),
                    hook: Some(Hook {
                        kind: "filter",
                        point: HookPoint::Prerouting,
                        priority: -300,
                    }),
                    rules: guard,
                },
                Chain {
                    name: "forward".into(),
                    hook: Some(Hook {
                        kind: "filter",
                        point: HookPoint::Forward,
                        priority: 0,
                    }),
                    rules: forwarded(&networks, family),
                },
                Chain {
                    name: "postrouting".into(),
                    hook: Some(Hook {
                        kind: "nat",
                        point: HookPoint::Postrouting,
                        priority: 100,
                    }),
                    rules: networks
                        .iter()
                        .flat_map(|network| outgoing(network, family))
                        .collect(),
                },
            ],
        };

        table.chains.push(external::chain(family));
        metadata::add_to(&mut table, all, endpoints);
        if !encrypted.is_empty() {
            table.chains.push(Chain {
                name: "leave".into(),
                hook: Some(Hook {
                    kind: "filter",
                    point: HookPoint::Postrouting,
                    priority: -150,
                }),
                rules: encrypted,
            });
        }
        table
    }

    /// The table `ip6 mini`, if a network that this host routes has IPv6. The host's own clients of
    /// published ports are left to the proxy, because the kernel can't translate `::1`.
    pub(crate) fn of_ipv6(networks: &[Network], endpoints: &[Endpoint]) -> Option<Table> {
        let mut networks = networks.to_vec();
        networks.retain(|network| match network.driver {
            Driver::Bridge => network.has_ipv6(),
            // It has none on a host whose kernel has none.
            Driver::Overlay => endpoints
                .iter()
                .any(|endpoint| endpoint.network_id == network.id && endpoint.ipv6.is_some()),
            Driver::Macvlan | Driver::Ipvlan => false,
        });
        if networks.is_empty() {
            return None;
        }

        let mut table = Ruleset::of_family(Family::Ip6, &networks, endpoints);
        table.chains.retain_mut(|chain| match &*chain.name {
            "prerouting" => {
                let unroutable = [Clause::Source(LINK_LOCAL), Clause::Destination(LINK_LOCAL)];
                chain
                    .rules
                    .splice(0..0, unroutable.map(|clause| vec![clause, Clause::Return]));
                true
            }
            name => !matches!(name, "output" | "guard" | "leave"),
        });
        Some(table)
    }

    /// The table for the namespace of an endpoint in which the resolver listens at `address`.
    pub(crate) fn of_resolver(address: SocketAddr) -> Table {
        let rules = [Clause::UdpTo(53), Clause::TcpTo(53)].map(|port| {
            vec![
                Clause::Destination(address.ip().into()),
                port,
                Clause::ToAddressAndPort(address),
            ]
        });
        Ruleset::of_output(Family::Ip, NAME, rules.into())
    }

    /// A table that translates the connections that a namespace opens.
    pub(crate) fn of_output(family: Family, name: &'static str, rules: Vec<Vec<Clause>>) -> Table {
        let hook = Hook {
            kind: "nat",
            point: HookPoint::Output,
            priority: -100,
        };
        let chain = Chain {
            name: "output".into(),
            hook: Some(hook),
            rules,
        };
        Table {
            family,
            name,
            sets: Vec::new(),
            chains: vec![chain],
        }
    }

    /// The set and the elements whose presence shows that the table includes a network.
    pub(crate) fn markers_of(network: &Network) -> (&'static str, Vec<Element>) {
        match network.driver {
            Driver::Bridge => {
                let bridge = Datum::Link(network.bridge.clone());
                (BRIDGES, vec![element(vec![bridge], vec![])])
            }
            Driver::Overlay => (PORTS, resolver_ports(network)),
            Driver::Macvlan | Driver::Ipvlan => (PORTS, Vec::new()),
        }
    }

    /// The map elements for one endpoint's published ports.
    pub(crate) fn ports_of(endpoint: &Endpoint) -> PortElements {
        let mut elements = PortElements::default();
        for port in &endpoint.ports {
            let map = match port.host() {
                Some(_) => &mut elements.ports,
                None => &mut elements.ports_any,
            };
            let target = SocketAddr::from((endpoint.ip, port.container_port));
            map.push(element(port_key(port), port_value(target)));
        }
        elements
    }
}

type Entries = BTreeMap<Vec<Datum>, Vec<Datum>>;

fn port_map(name: &'static str, key: &'static [Type], entries: Entries) -> Set {
    let elements = entries.into_iter().map(|(key, value)| element(key, value));
    Set {
        name,
        key,
        value: &[Type::Address, Type::Port],
        timeout: None,
        elements: elements.collect(),
    }
}

/// Returns the keys of the ports that the kernel translates in a family, each with its target.
fn published(family: Family, endpoints: &[Endpoint]) -> Vec<(Vec<Datum>, SocketAddr)> {
    let key = |port: &PortMapping| match family {
        Family::Ip6 => ipv6_port_key(port),
        _ => Some(port_key(port)),
    };
    let address = |target: &Target<'_>| match family {
        Family::Ip6 => Some(SocketAddr::from((
            target.endpoint.ipv6?,
            target.address.port(),
        ))),
        _ => Some(target.address.into()),
    };
    let ports = targets(endpoints, key).into_iter();
    ports
        .filter_map(|(key, target)| Some((key?, address(&target)?)))
        .collect()
}

fn port_key(port: &PortMapping) -> Vec<Datum> {
    key_at(port.host().map(IpAddr::V4), port)
}

/// Returns `None` for a port that takes no IPv6 clients from other hosts.
fn ipv6_port_key(port: &PortMapping) -> Option<Vec<Datum>> {
    match port.host_ip {
        Some(address) if address.is_ipv4() || address.is_loopback() => None,
        address => Some(key_at(
            address.filter(|address| !address.is_unspecified()),
            port,
        )),
    }
}

fn key_at(address: Option<IpAddr>, port: &PortMapping) -> Vec<Datum> {
    let rest = [Datum::Protocol(port.protocol), Datum::Port(port.host_port)];
    address
        .map(Datum::Address)
        .into_iter()
        .chain(rest)
        .collect()
}

fn port_value(target: SocketAddr) -> Vec<Datum> {
    vec![Datum::Address(target.ip()), Datum::Port(target.port())]
}

/// One endpoint's share of the two port maps.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct PortElements {
    /// The elements for the map [`PORTS`].
    pub(crate) ports: Vec<Element>,
    /// The elements for the map [`PORTS_ANY`].
    pub(crate) ports_any: Vec<Element>,
}

impl PortElements {
    /// The keys in both maps; they differ in their length, so none is taken for one of the other
    /// map.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &Vec<Datum>> {
        self.ports
            .iter()
            .chain(&self.ports_any)
            .map(|element| &element.key)
    }

    pub(crate) fn by_map(&self) -> [(&'static str, &[Element]); 2] {
        [(PORTS, &self.ports), (PORTS_ANY, &self.ports_any)]
    }
}

fn forwarded(bridges: &[&Network], family: Family) -> Vec<Vec<Clause>> {
    let mut rules = vec![
        vec![Clause::LinksIn(INSIDE), Clause::Accept],
        vec![Clause::InLinkIn(INTERNAL), Clause::Drop],
        vec![Clause::OutLinkIn(INTERNAL), Clause::Drop],
        vec![Clause::Established, Clause::Accept],
        // An untrackable packet would leave with an unroutable source.
        vec![Clause::InLinkIn(BRIDGES), Clause::Untrackable, Clause::Drop],
        vec![
            Clause::OutLinkIn(BRIDGES),
            Clause::Translated(false),
            Clause::Drop,
        ],
    ];
    // A client that claims the address of an endpoint would be masqueraded as a gateway.
    for network in bridges {
        for cidr in network.cidrs_of(family) {
            let from_elsewhere = Clause::InLink(Is::Other, network.bridge.clone());
            rules.push(vec![
                Clause::Source(cidr),
                from_elsewhere,
                Clause::Translated(true),
                Clause::Drop,
            ]);
        }
    }
    rules
}

fn outgoing(network: &Network, family: Family) -> Vec<Vec<Clause>> {
    let mut rules = Vec::new();
    if network.internal {
        return rules;
    }

    let bridge = |is| Clause::OutLink(is, network.bridge.clone());
    for cidr in network.cidrs_of(family) {
        if !network.settings.no_masquerade {
            rules.push(vec![Clause::Source(cidr), bridge(Is::Other)]);
        }
        rules.push(vec![
            Clause::Source(cidr),
            bridge(Is::Same),
            Clause::Translated(true),
        ]);
    }
    if family == Family::Ip {
        rules.push(vec![Clause::Source(LOOPBACK), bridge(Is::Same)]);
    }

    for rule in &mut rules {
        rule.push(Clause::Masquerade);
    }
    rules
}

/// Drops packets to an encrypted network, unless they leave by its bridge or the encrypted link.
fn encrypted(network: &Network) -> Vec<Clause> {
    let not_by = |link: &str| Clause::OutLink(Is::Other, link.to_owned());
    vec![
        Clause::Destination(network.subnet.into()),
        not_by(&network.bridge),
        not_by(ENCRYPTED_LINK),
        not_by("lo"),
        Clause::Drop,
    ]
}

fn resolver_ports(network: &Network) -> Vec<Element> {
    let gateways = network.ranges().into_iter();
    gateways
        .flat_map(|range| resolver_ports_at(range.1))
        .collect()
}

fn resolver_ports_at(gateway: Ipv4Addr) -> [Element; 2] {
    [Protocol::Tcp, Protocol::Udp].map(|protocol| {
        element(
            vec![
                Datum::Address(gateway.into()),
                Datum::Protocol(protocol),
                Datum::Port(53),
            ],
            vec![Datum::Address(gateway.into()), Datum::Port(RESOLVER_PORT)],
        )
    })
}

fn element(key: Vec<Datum>, value: Vec<Datum>) -> Element {
    Element { key, value }
}

fn from_a_wire() -> Clause {
    Clause::InLink(Is::Other, "lo".to_owned())
}
