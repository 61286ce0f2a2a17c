//! The rules by which other firewalls accept our traffic.

use std::borrow::Cow;

use spec::own_ports::{GOSSIP_PORT, IMAGE_PORT, RESOLVER_PORT};

use super::Ranges;
use super::policy::NamedPorts;
use super::requirements::{FirewallRequirements, Hook};
use super::rule::{Connections, TCP, UDP};
use crate::names::OUR_LINKS;
use crate::nft::clause::{Clause, Is};
use crate::nft::field::Field;
use crate::nft::wire::Family;
use crate::protocol::Protocol;
use crate::transport::{INNER_PORT, TUNNEL_PORT, Transport};

/// The prefix of our rules' comments.
pub(super) const OURS: &str = "mini: ";

/// Packets that a chain accepts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct AcceptRule {
    /// Its purpose, shown as the rule's comment.
    pub(crate) note: Cow<'static, str>,
    link: Link,
    /// The name of our links; a final `*` matches any suffix.
    name: Cow<'static, str>,
    port: Option<(Protocol, u16)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Link {
    /// The packets arrive on one of our links.
    In,
    /// The packets leave by one of our links.
    Out,
    Any,
}

/// What a chain has to accept, in this order.
pub(super) fn wanted(
    hook: Hook,
    family: Family,
    requirements: &FirewallRequirements,
) -> Vec<AcceptRule> {
    let accept_rule = |note: &'static str, link, port| AcceptRule {
        note: note.into(),
        link,
        name: OUR_LINKS.into(),
        port,
    };
    let port = |note, link, protocol, port| accept_rule(note, link, Some((protocol, port)));
    let mut wanted = Vec::new();
    match hook {
        Hook::Forward if family == Family::Ip6 && !requirements.ipv6 => {}
        Hook::Forward if requirements.endpoints || requirements.transport => wanted.extend([
            accept_rule("mini: from containers", Link::In, None),
            accept_rule("mini: to containers", Link::Out, None),
        ]),
        Hook::Forward => {}
        Hook::Input => {
            // Traffic between nodes and DNS queries use IPv4.
            let by_ipv4 = family != Family::Ip6;
            if requirements.endpoints && by_ipv4 {
                const NAMES: &str = "mini: names, asked for by containers";
                wanted.extend([
                    port(NAMES, Link::In, Protocol::Udp, RESOLVER_PORT),
                    port(NAMES, Link::In, Protocol::Tcp, RESOLVER_PORT),
                ]);
            }
            if (requirements.transport || requirements.node) && by_ipv4 {
                const GOSSIP: &str = "mini: gossip of the nodes";
                const IMAGES: &str = "mini: images, for other nodes";
                const NETWORKS: &str = "mini: networks of the cluster";
                wanted.extend([
                    port(GOSSIP, Link::Any, Protocol::Udp, GOSSIP_PORT),
                    port(GOSSIP, Link::Any, Protocol::Tcp, GOSSIP_PORT),
                    port(IMAGES, Link::Any, Protocol::Tcp, IMAGE_PORT),
                    // Our own table drops our VXLAN packets that don't come from a node.
                    port(NETWORKS, Link::Any, Protocol::Udp, Transport::Plain.port()),
                    port(NETWORKS, Link::Any, Protocol::Udp, TUNNEL_PORT),
                    port(NETWORKS, Link::In, Protocol::Udp, INNER_PORT),
                ]);
            }
            wanted.extend(requirements.ports.iter().map(|number| AcceptRule {
                note: format!("mini: published port {number}").into(),
                link: Link::Any,
                name: OUR_LINKS.into(),
                port: Some((Protocol::Tcp, *number)),
            }));
        }
    }
    let mut by_link = wanted.clone();
    by_link.retain(|accept_rule| {
        accept_rule.link != Link::Any && accept_rule.port != Some((Protocol::Udp, INNER_PORT))
    });
    for bridge in &requirements.bridges {
        wanted.extend(by_link.iter().map(|usual| AcceptRule {
            note: format!("{} on {bridge}", usual.note).into(),
            name: bridge.clone().into(),
            ..*usual
        }));
    }
    wanted
}

impl AcceptRule {
    /// Returns the clauses of the rule for nftables; `iptables` reads them too.
    pub(crate) fn clauses(&self) -> Vec<Clause> {
        let ours = || self.name.to_string();
        let link = match self.link {
            Link::In => Some(Clause::InLink(Is::Same, ours())),
            Link::Out => Some(Clause::OutLink(Is::Same, ours())),
            Link::Any => None,
        };
        let port = self.port.map(|(protocol, port)| match protocol {
            Protocol::Tcp => Clause::TcpTo(port),
            Protocol::Udp => Clause::UdpTo(port),
        });
        link.into_iter()
            .chain(port)
            .chain([Clause::Accept])
            .collect()
    }

    /// What it is for, for people.
    pub(super) fn purpose(&self) -> &str {
        self.note.strip_prefix(OURS).unwrap_or(&self.note)
    }

    /// Returns the number of the protocol and the port, if it is opened for other hosts.
    pub(super) fn public_port(&self) -> Option<(u8, u16)> {
        self.numbers().filter(|_| self.link == Link::Any)
    }

    /// Returns whether the administrator has said who may reach its port.
    pub(super) fn is_among(&self, named: &NamedPorts) -> bool {
        self.public_port()
            .is_some_and(|(protocol, port)| named.of_protocol(protocol).contains(port))
    }

    /// Returns the connections that it accepts.
    pub(super) fn connections(&self) -> Connections {
        let mut connections = Connections::default();
        let ours = (Is::Same, self.name.to_string());
        match self.link {
            Link::In => connections.in_links.push(ours),
            Link::Out => connections.out_links.push(ours),
            Link::Any => {}
        }
        if let Some((protocol, port)) = self.numbers() {
            connections.values = [
                (Field::Protocol, Ranges::only(protocol)),
                (Field::Port, Ranges::only(port)),
            ]
            .into();
        }
        connections
    }

    fn numbers(&self) -> Option<(u8, u16)> {
        self.port.map(|(protocol, port)| match protocol {
            Protocol::Tcp => (TCP, port),
            Protocol::Udp => (UDP, port),
        })
    }

    /// Returns the rule in the syntax of `nft`.
    pub(super) fn words(&self) -> String {
        let clauses = self.clauses();
        let words: Vec<String> = clauses.iter().map(Clause::to_string).collect();
        words.join(" ")
    }

    /// Returns the rule as arguments for `iptables-legacy`.
    pub(super) fn arguments(&self) -> Vec<String> {
        let ours = self.name.replace('*', "+");
        let mut arguments = match self.link {
            Link::In => vec!["-i".to_owned(), ours],
            Link::Out => vec!["-o".to_owned(), ours],
            Link::Any => vec![],
        };
        if let Some((protocol, port)) = self.port {
            let port = port.to_string();
            arguments.extend(["-p", &protocol.to_string(), "--dport", &port].map(str::to_owned));
        }
        let rest = ["-m", "comment", "--comment", &self.note, "-j", "ACCEPT"];
        arguments.extend(rest.map(str::to_owned));
        arguments
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_that_this_host_answers_itself_are_opened_by_every_family() {
        let requirements = FirewallRequirements {
            ports: [80, 443].into(),
            ..FirewallRequirements::default()
        };
        for family in [Family::Inet, Family::Ip, Family::Ip6] {
            let wanted = wanted(Hook::Input, family, &requirements);
            let words: Vec<String> = wanted.iter().map(AcceptRule::words).collect();
            assert_eq!(words, ["tcp dport 80 accept", "tcp dport 443 accept"]);
            assert_eq!(wanted[0].purpose(), "published port 80");
            assert_eq!(wanted[0].public_port(), Some((TCP, 80)));
        }
        assert_eq!(wanted(Hook::Forward, Family::Ip, &requirements), []);
    }
}
