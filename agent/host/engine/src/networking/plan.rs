//! Which networks a container joins and which ports it publishes.

use std::net::IpAddr;

use network::PortMapping;
use spec::network::{NetworkAttach, NetworkEndpoint};
use spec::port::{ExposedPort, PortSpec, Protocol};

use crate::error::{Error, Result};
use crate::record::Record;
use crate::record::request::RunSpec;

/// The network of a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum NetworkPlan {
    /// The container uses the host's network.
    Host,
    /// The container has only a loopback interface.
    None,
    /// The container shares the network of another container, given by name or ID.
    Container(String),
    /// The container is connected to these networks, the first one on eth0.
    Networks(Vec<NetworkEndpoint>),
}

/// The plan, or why the options contradict each other.
pub(crate) fn plan(spec: &RunSpec) -> Result<NetworkPlan> {
    let invalid = |text: &str| Err(Error::Invalid(text.to_owned()));
    let mut endpoints = Vec::new();
    for attach in &spec.networks {
        match attach {
            NetworkAttach::Network(endpoint) => endpoints.push(endpoint.clone()),
            _ if spec.networks.len() > 1 => {
                return invalid(
                    "--network none, host and container:NAME can't be combined with another --network",
                );
            }
            NetworkAttach::None => return without_endpoints(spec, NetworkPlan::None),
            NetworkAttach::Host => return without_endpoints(spec, NetworkPlan::Host),
            NetworkAttach::Container(container) => {
                let conflict = [
                    (!spec.ports.is_empty() || spec.publish_all, "-p and -P"),
                    (!spec.expose.is_empty(), "--expose"),
                    (spec.container.hostname.is_some(), "--hostname"),
                    (!spec.container.dns.is_empty(), "--dns"),
                    (!spec.container.extra_hosts.is_empty(), "--add-host"),
                ];
                if let Some((_, option)) = conflict.iter().find(|(given, _)| *given) {
                    return Err(Error::Invalid(format!(
                        "{option} can't be combined with --network container:{container}; set it for the container that owns the network"
                    )));
                }
                return without_endpoints(spec, NetworkPlan::Container(container.clone()));
            }
        }
    }
    if endpoints.is_empty() {
        endpoints.push(NetworkEndpoint::new(network::DEFAULT_NETWORK));
    }
    let first = &mut endpoints[0];
    first.aliases.extend(spec.network_aliases.iter().cloned());
    first.ip = first.ip.or(spec.ip);
    first.ip6 = first.ip6.or(spec.ip6);
    first.link_local_ips.extend(&spec.link_local_ips);
    // Docker's clients send links in both places.
    first.links.retain(|link| !spec.links.contains(link));
    first.links.extend(spec.links.iter().cloned());
    first.mac = first.mac.or(spec.mac_address);
    for (index, endpoint) in endpoints.iter().enumerate() {
        if endpoints[..index]
            .iter()
            .any(|other| other.network == endpoint.network)
        {
            return Err(Error::Invalid(format!(
                "--network {} is given twice",
                endpoint.network
            )));
        }
        if endpoint.aliases.iter().any(String::is_empty) {
            return Err(Error::Invalid(format!(
                "an alias on network {} is empty",
                endpoint.network
            )));
        }
        if endpoint.network == network::DEFAULT_NETWORK {
            if !endpoint.aliases.is_empty() {
                return invalid(
                    "--network-alias needs a user-defined network; create one with `minictl network create NAME`",
                );
            }
            if endpoint.ip.is_some() {
                return invalid(
                    "--ip needs a user-defined network with its own subnet; create one with `minictl network create --subnet 10.1.0.0/24 NAME`",
                );
            }
        }
    }
    Ok(NetworkPlan::Networks(endpoints))
}

/// The networks that an existing container joins. Its options were checked when they were set.
pub(crate) fn endpoints_of(record: &Record) -> Vec<NetworkEndpoint> {
    match plan(&record.spec) {
        Ok(NetworkPlan::Networks(endpoints)) => endpoints,
        _ => Vec::new(),
    }
}

fn without_endpoints(spec: &RunSpec, plan: NetworkPlan) -> Result<NetworkPlan> {
    if spec.mac_address.is_some() {
        return Err(Error::Invalid(
            "--mac-address can't be combined with --network none, host or container:NAME: the container has no interface of its own".to_owned(),
        ));
    }
    if spec.ip6.is_some() || !spec.link_local_ips.is_empty() || !spec.links.is_empty() {
        return Err(Error::Invalid(
            "--ip6, --link and --link-local-ip can't be combined with --network none, host or container:NAME".to_owned(),
        ));
    }
    if spec.network_aliases.is_empty() && spec.ip.is_none() {
        Ok(plan)
    } else {
        Err(Error::Invalid(
            "--network-alias and --ip need a user-defined network; set it with --network"
                .to_owned(),
        ))
    }
}

/// One step of publishing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Publish {
    /// Exactly these; host port 0 means any free port.
    All(Vec<PortMapping>),
    /// One port of the container on the first free one of several of the host.
    Any(Vec<PortMapping>),
}

/// The published ports: those of `-p`, and with `-P` all other exposed ports.
pub(crate) fn published(record: &Record) -> Vec<Publish> {
    let spec = &record.spec;
    let mut exact = Vec::new();
    let mut result = Vec::new();
    for port in &spec.ports {
        let container_port = port.container_ports.0;
        match port.choices() {
            None => exact.extend(mappings(port.host_ip, port.protocol, port.pairs())),
            Some(range) => result.push(Publish::Any(mappings(
                port.host_ip,
                port.protocol,
                range.map(|host_port| (host_port, container_port)),
            ))),
        }
    }
    if spec.publish_all {
        for exposed in &record.exposed {
            let own =
                (exposed.first..=exposed.last).filter(|port| !names(&spec.ports, exposed, *port));
            exact.extend(mappings(None, exposed.protocol, own.map(|port| (0, port))));
        }
    }
    if !exact.is_empty() {
        result.insert(0, Publish::All(exact));
    }
    result
}

/// Ports of the host, each with one of the container. A host publishes no SCTP.
fn mappings(
    host_ip: Option<IpAddr>,
    protocol: Protocol,
    pairs: impl Iterator<Item = (u16, u16)>,
) -> Vec<PortMapping> {
    let protocol = match protocol {
        Protocol::Tcp => network::Protocol::Tcp,
        Protocol::Udp => network::Protocol::Udp,
        Protocol::Sctp => return Vec::new(),
    };
    let mapping = |(host_port, container_port)| PortMapping {
        host_ip,
        host_port,
        container_port,
        protocol,
    };
    pairs.map(mapping).collect()
}

fn names(ports: &[PortSpec], exposed: &ExposedPort, port: u16) -> bool {
    ports.iter().any(|published| {
        let (first, last) = published.container_ports;
        published.protocol == exposed.protocol && (first..=last).contains(&port)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spec(networks: &[&str], change: impl Fn(&mut RunSpec)) -> RunSpec {
        let mut spec = RunSpec::new("i");
        spec.networks = networks.iter().map(|text| text.parse().unwrap()).collect();
        change(&mut spec);
        spec
    }

    #[test]
    fn networks_are_planned() {
        fn check(spec: &RunSpec, expected: Result<NetworkPlan, &str>) {
            match (plan(spec), expected) {
                (Ok(plan), Ok(expected)) => assert_eq!(plan, expected),
                (Err(error), Err(expected)) => {
                    assert!(error.to_string().contains(expected), "{error}")
                }
                (plan, expected) => panic!("{plan:?}, expected {expected:?}"),
            }
        }
        let named = |name: &str| NetworkEndpoint::new(name);
        check(
            &spec(&[], |_| {}),
            Ok(NetworkPlan::Networks(vec![named("bridge")])),
        );
        check(&spec(&["none"], |_| {}), Ok(NetworkPlan::None));
        check(
            &spec(&["host"], |s| s.ports = vec!["80:80".parse().unwrap()]),
            Ok(NetworkPlan::Host),
        );
        check(
            &spec(&["container:db"], |_| {}),
            Ok(NetworkPlan::Container("db".to_owned())),
        );
        check(
            &spec(&["a", "b"], |_| {}),
            Ok(NetworkPlan::Networks(vec![named("a"), named("b")])),
        );
        check(
            &spec(&["a"], |s| {
                s.network_aliases = vec!["x".to_owned()];
                s.ip = Some([10, 0, 0, 9].into());
            }),
            Ok(NetworkPlan::Networks(vec![NetworkEndpoint {
                network: "a".to_owned(),
                aliases: vec!["x".to_owned()],
                ip: Some([10, 0, 0, 9].into()),
                ..NetworkEndpoint::default()
            }])),
        );
        check(&spec(&["none", "a"], |_| {}), Err("can't be combined"));
        check(&spec(&["a", "a"], |_| {}), Err("twice"));
        check(
            &spec(&["a"], |s| s.network_aliases = vec![String::new()]),
            Err("alias on network a is empty"),
        );
        check(
            &spec(&["container:db"], |s| s.publish_all = true),
            Err("-p and -P"),
        );
        check(
            &spec(&["container:db"], |s| {
                s.container.hostname = Some("x".to_owned())
            }),
            Err("--hostname"),
        );
        check(
            &spec(&[], |s| s.network_aliases = vec!["x".to_owned()]),
            Err("user-defined"),
        );
        check(
            &spec(&[], |s| s.ip = Some([10, 0, 0, 9].into())),
            Err("user-defined"),
        );
        check(
            &spec(&["host"], |s| s.ip = Some([10, 0, 0, 9].into())),
            Err("user-defined"),
        );
    }

    #[test]
    fn ports_are_planned() {
        fn check(ports: &[&str], exposed: &[&str], all: bool, expected: &[&str]) {
            let mut record = crate::oci::test_record();
            record.spec.ports = ports.iter().map(|text| text.parse().unwrap()).collect();
            record.spec.publish_all = all;
            record.exposed = exposed.iter().map(|text| text.parse().unwrap()).collect();
            let shown: Vec<String> = published(&record)
                .iter()
                .map(|publish| match publish {
                    Publish::All(list) => list
                        .iter()
                        .map(ToString::to_string)
                        .collect::<Vec<_>>()
                        .join(" "),
                    Publish::Any(list) => format!("any of {}", list.len()),
                })
                .collect();
            assert_eq!(shown, expected, "{ports:?} {exposed:?} {all}");
        }
        check(&[], &["80"], false, &[]);
        check(&["8080:80"], &["80"], false, &["0.0.0.0:8080->80/tcp"]);
        check(
            &["8080:80"],
            &["80", "81"],
            true,
            &["0.0.0.0:8080->80/tcp 0.0.0.0:0->81/tcp"],
        );
        check(
            &[],
            &["80-81/udp"],
            true,
            &["0.0.0.0:0->80/udp 0.0.0.0:0->81/udp"],
        );
        check(
            &["8000-8002:80", "1:1"],
            &[],
            false,
            &["0.0.0.0:1->1/tcp", "any of 3"],
        );
    }
}
