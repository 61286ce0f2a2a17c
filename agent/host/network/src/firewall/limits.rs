//! Builds the tables `mini-limits`, which close again what our other rules would open. Pure.
//!
//! | chain | drops |
//! |---|---|
//! | `ufw`, `firewalld` | connections to translated ports, which never pass an input chain |
//! | `ufw-route` | connections to ports of containers that `ufw route` allows only for others |
//! | `containers` | connections to this host that only our zone of firewalld would allow |
//! | `transit` | packets between other links, if forwarding is on only for our sake |
//!
//! An accept ends only its own chain, so these tables can't open anything.

use std::net::{Ipv4Addr, Ipv6Addr};

use ipnet::{IpNet, IpSubnets, Ipv4Subnets, Ipv6Subnets};
use spec::own_ports::RESOLVER_PORT;

use super::Ranges;
use super::policy::{NamedPorts, Statement, Verdict};
use super::requirements::FirewallRequirements;
use super::rule::{Connections, TCP, UDP};
use crate::names::OUR_LINKS;
use crate::nft::clause::{Clause, Is};
use crate::nft::field::Field;
use crate::nft::table::{Chain, Datum, Element, Hook, HookPoint, Set, Table, Type};
use crate::nft::wire::Family;
use crate::transport::TUNNEL_LINK;

/// The name of the tables.
pub(super) const TABLE: &str = "mini-limits";

/// The names of the sets for long lists of addresses. Any further list gets a rule for each range.
const LISTS: [&str; 8] = [
    "list1", "list2", "list3", "list4", "list5", "list6", "list7", "list8",
];
/// The most ranges of addresses that are not worth a set.
const SHORT_LIST: usize = 4;

/// The kinds of links that Docker, libvirt and VPNs make. If such a program starts after us, it
/// finds forwarding on, and we can't tell that it would have turned it on.
const GUEST_KINDS: [&str; 7] = [
    "bridge",
    "tun",
    "wireguard",
    "ovpn",
    "ovpn-dco",
    "xfrm",
    "ppp",
];

type Rules = Vec<Vec<Clause>>;

/// The table of one version of IP, while it is built.
pub(super) struct Limits {
    pub(super) table: Table,
    our_links: Vec<String>,
    subnets: Vec<IpNet>,
    lists: Vec<Ranges>,
}

impl Limits {
    /// Begins an empty table.
    pub(super) fn new(family: Family, requirements: &FirewallRequirements) -> Limits {
        let mut subnets = requirements.subnets.clone();
        subnets.retain(|subnet| subnet.addr().is_ipv6() == (family == Family::Ip6));
        Limits {
            table: Table {
                family,
                name: TABLE,
                sets: Vec::new(),
                chains: Vec::new(),
            },
            our_links: [&[OUR_LINKS.to_owned()], requirements.bridges.as_slice()].concat(),
            subnets,
            lists: Vec::new(),
        }
    }

    /// Applies the statements of an input chain to the address and the port that a client has
    /// dialled.
    pub(super) fn limit_published(
        &mut self,
        name: &'static str,
        statements: &[Statement],
        named: &NamedPorts,
    ) {
        let mut rules = Vec::new();
        for statement in statements {
            let connections = &statement.connections;
            if statement.verdict == Verdict::DenyByDefault {
                for protocol in [TCP, UDP] {
                    let ports = named.of_protocol(protocol).clone();
                    let mut closed = connections.clone();
                    closed
                        .values
                        .insert(Field::Protocol, Ranges::only(protocol));
                    closed.values.insert(Field::Port, ports);
                    rules.extend(self.rules(&as_dialled(&closed), Clause::Drop));
                }
            }

            let verdict = match statement.verdict {
                Verdict::Deny => Clause::Drop,
                Verdict::Allow | Verdict::DenyByDefault => Clause::Accept,
            };
            rules.extend(self.rules(&as_dialled(connections), verdict));
        }

        self.add_for_visitors(name, rules);
    }

    /// Closes the ports of containers that a forward chain names, except for the clients that it
    /// allows. `other_family` has its statements for the other version of IP.
    pub(super) fn limit_routed(&mut self, statements: &[Statement], other_family: &[Statement]) {
        let mut rules = Vec::new();
        for statement in statements
            .iter()
            .filter(|statement| statement.verdict == Verdict::Allow)
        {
            rules.extend(self.rules(&statement.connections, Clause::Accept));
        }

        let to_any_address = other_family.iter().filter(|statement| {
            !statement
                .connections
                .values
                .contains_key(&Field::Destination)
        });
        for statement in statements.iter().chain(to_any_address) {
            if statement.named_ports().is_some() {
                let mut closed = statement.connections.clone();
                closed.values.remove(&Field::Source);
                closed.values.remove(&Field::SourcePort);
                closed.in_links.clear();
                rules.extend(self.rules(&closed, Clause::Drop));
            }
        }

        self.add_for_visitors("ufw-route", rules);
    }

    /// Applies the statements to connections from containers to this host.
    pub(super) fn limit_containers(&mut self, statements: &[Statement]) {
        let from_elsewhere = self
            .our_links
            .iter()
            .map(|link| Clause::InLink(Is::Other, link.clone()));
        let mut rules = vec![
            from_elsewhere.chain([Clause::Accept]).collect(),
            vec![Clause::Established, Clause::Accept],
            vec![
                Clause::InLink(Is::Same, TUNNEL_LINK.to_owned()),
                Clause::Accept,
            ],
            vec![Clause::Translated(true), Clause::Accept],
            vec![Clause::UdpTo(RESOLVER_PORT), Clause::Accept],
            vec![Clause::TcpTo(RESOLVER_PORT), Clause::Accept],
        ];
        for icmp in [libc::IPPROTO_ICMP, libc::IPPROTO_ICMPV6] {
            rules.push(vec![
                self.between(Field::Protocol, (icmp as u128, icmp as u128)),
                Clause::Accept,
            ]);
        }

        for statement in statements {
            let verdict = match statement.verdict {
                Verdict::Allow => Clause::Accept,
                Verdict::Deny | Verdict::DenyByDefault => Clause::RejectPort,
            };
            rules.extend(self.rules(&statement.connections, verdict));
        }
        self.add("containers", HookPoint::Input, rules);
    }

    /// Keeps this host from routing for its neighbours. `uplink` is the link of the default route.
    pub(super) fn limit_transit(&mut self, uplink: Option<&str>) {
        let mut passing = vec![Clause::Established, Clause::Translated(true)];
        for link in &self.our_links {
            passing.push(Clause::InLink(Is::Same, link.clone()));
            passing.push(Clause::OutLink(Is::Same, link.clone()));
        }
        let mut rules: Rules = passing
            .into_iter()
            .map(|clause| vec![clause, Clause::Accept])
            .collect();

        // The uplink may be a bridge too. With br_netfilter, its own frames pass this chain.
        rules.extend(uplink.map(|link| {
            vec![
                Clause::InLink(Is::Same, link.to_owned()),
                Clause::OutLink(Is::Other, link.to_owned()),
                Clause::Drop,
            ]
        }));
        rules.extend(GUEST_KINDS.map(|kind| vec![Clause::InLinkKind(kind), Clause::Accept]));
        rules.push(vec![Clause::Drop]);
        self.add("transit", HookPoint::Forward, rules);
    }

    /// Adds a chain for new connections to translated ports, from other hosts and from containers
    /// of other networks. In the routing mesh, the node that the client has dialled decides: the
    /// next one translates nothing.
    fn add_for_visitors(&mut self, name: &'static str, mut rules: Rules) {
        let Some(last_drop) = rules
            .iter()
            .rposition(|rule| rule.ends_with(&[Clause::Drop]))
        else {
            return;
        };
        rules.truncate(last_drop + 1);

        let links = self.our_links.iter().cloned();
        let mut exempt = vec![vec![Clause::Established], vec![Clause::Translated(false)]];
        // Neighbours reach each other anyway, and the addresses of their services are translated
        // too. Our other tables drop a packet that claims such a source on another link.
        for subnet in &self.subnets {
            exempt.push(vec![Clause::Source(*subnet), Clause::Destination(*subnet)]);
        }
        exempt.push(links.map(|link| Clause::OutLink(Is::Other, link)).collect());
        for rule in &mut exempt {
            rule.push(Clause::Accept);
        }
        self.add(name, HookPoint::Forward, [exempt, rules].concat());
    }

    fn add(&mut self, name: &'static str, point: HookPoint, rules: Rules) {
        let hook = Hook {
            kind: "filter",
            point,
            priority: -1,
        };
        self.table.chains.push(Chain {
            name: name.into(),
            hook: Some(hook),
            rules,
        });
    }

    /// Returns the rules that give these connections a verdict, or none if they are uncertain.
    fn rules(&mut self, connections: &Connections, verdict: Clause) -> Rules {
        if connections.is_uncertain {
            return Vec::new();
        }
        let in_links = connections
            .in_links
            .iter()
            .map(|(is, name)| Clause::InLink(*is, name.clone()));
        let out_links = connections
            .out_links
            .iter()
            .map(|(is, name)| Clause::OutLink(*is, name.clone()));
        let mut rules: Rules = vec![in_links.chain(out_links).collect()];

        for (field, values) in &connections.values {
            let alternatives = self.alternatives(*field, values);
            let mut longer = Vec::new();
            for rule in &rules {
                longer.extend(alternatives.chunks(1).map(|clause| [rule, clause].concat()));
            }
            rules = longer;
        }
        for rule in &mut rules {
            rule.push(verdict.clone());
        }
        rules
    }

    /// Returns clauses of which one matches if a field has one of these values.
    fn alternatives(&mut self, field: Field, values: &Ranges) -> Vec<Clause> {
        if field == Field::Source
            && values.iter().len() > SHORT_LIST
            && let Some(name) = self.list(values)
        {
            return vec![Clause::SourceIn(name)];
        }
        values
            .iter()
            .map(|range| self.between(field, range))
            .collect()
    }

    fn between(&self, field: Field, (first, last): (u128, u128)) -> Clause {
        let bytes =
            |number: u128| number.to_be_bytes()[16 - field.size(self.table.family)..].into();
        Clause::Between(field, bytes(first), bytes(last))
    }

    /// Returns the name of a set with these addresses, unless all names are taken.
    fn list(&mut self, addresses: &Ranges) -> Option<&'static str> {
        if let Some(index) = self.lists.iter().position(|list| list == addresses) {
            return Some(LISTS[index]);
        }
        let name = LISTS.get(self.lists.len())?;

        let subnets = addresses.iter().flat_map(|(first, last)| -> IpSubnets {
            if self.table.family == Family::Ip6 {
                Ipv6Subnets::new(Ipv6Addr::from(first), Ipv6Addr::from(last), 0).into()
            } else {
                Ipv4Subnets::new(Ipv4Addr::from(first as u32), Ipv4Addr::from(last as u32), 0)
                    .into()
            }
        });
        let elements = subnets
            .map(|subnet| Element {
                key: vec![Datum::Range(subnet)],
                value: Vec::new(),
            })
            .collect();

        self.table.sets.push(Set {
            name,
            key: &[Type::Range],
            value: &[],
            timeout: None,
            elements,
        });
        self.lists.push(addresses.clone());
        Some(name)
    }
}

/// Makes the conditions on the destination refer to the one before its translation.
fn as_dialled(connections: &Connections) -> Connections {
    let mut dialled = connections.clone();
    for (field, original) in [
        (Field::Destination, Field::OriginalDestination),
        (Field::Port, Field::OriginalPort),
    ] {
        if let Some(values) = dialled.values.remove(&field) {
            dialled.values.insert(original, values);
        }
    }
    dialled
}
