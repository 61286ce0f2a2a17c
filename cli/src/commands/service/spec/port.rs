//! `--publish 8080:80`, and how published ports are shown.

use model::{PortProtocol, PortSpec};
use spec::port::{ExposedPort, PublishedPorts};

use crate::failure::Failure;

/// The ports of one `--publish`: a range means several ports.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Ports(pub(super) Vec<PortSpec>);

pub(super) fn ports(text: &str) -> Result<Ports, Failure> {
    let ports: PublishedPorts = text.parse()?;
    Ok(Ports(PortSpec::all_of(&ports)?))
}

/// Puts a port where none asks for the same.
pub(super) fn put_port(ports: &mut Vec<PortSpec>, port: &PortSpec) {
    if !ports.iter().any(|known| port.repeats(known)) {
        ports.push(port.clone());
    }
}

/// Whether `--publish-rm` with this port of the container takes a port away.
pub(super) fn leads_to(port: &PortSpec, target: &ExposedPort) -> bool {
    let targets = u32::from(target.first)..=u32::from(target.last);
    targets.contains(&port.target) && port.protocol() == PortProtocol::from(target.protocol)
}

/// As people read it: `*:8080->80/tcp`, as Docker writes it.
pub(crate) fn shown(port: &PortSpec) -> String {
    let protocol = word(port.protocol());
    match port.published {
        0 => format!("{}/{protocol}", port.target),
        published => {
            let address = port.written_address().unwrap_or_else(|| "*".to_owned());
            format!("{address}:{published}->{}/{protocol}", port.target)
        }
    }
}

/// The protocol in a word.
pub(crate) fn word(protocol: PortProtocol) -> &'static str {
    match protocol {
        PortProtocol::Tcp => "tcp",
        PortProtocol::Udp => "udp",
        PortProtocol::Sctp => "sctp",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_are_published_where_they_can_be() {
        fn check(text: &str, expected: Result<&str, &str>) {
            let read = ports(text).map(|ports| {
                let ports = ports.0.iter();
                let ports = ports.map(|port| format!("{} {:?}", shown(port), port.mode()));
                ports.collect::<Vec<_>>().join(", ")
            });
            match (&read, expected) {
                (Ok(read), Ok(expected)) => assert_eq!(read, expected, "{text}"),
                (Err(error), Err(named)) => {
                    assert!(error.message().contains(named), "{text}: {error}")
                }
                _ => panic!("{text}: {read:?}, expected {expected:?}"),
            }
        }
        check("80", Ok("80/tcp Ingress"));
        check("0.0.0.0:8080:80", Ok("0.0.0.0:8080->80/tcp Ingress"));
        check("[::]:8080:80", Ok("[::]:8080->80/tcp Ingress"));
        check(
            "8000-8001:90-91/udp",
            Ok("*:8000->90/udp Ingress, *:8001->91/udp Ingress"),
        );
        check(
            "host-ip=10.0.0.7,published=8080,target=80,mode=host",
            Ok("10.0.0.7:8080->80/tcp Host"),
        );
        check("10.0.0.7:8080:80", Err("use mode host"));
        check("8080:80:", Err("not a valid port"));
    }

    #[test]
    fn a_target_stands_for_one_protocol() {
        fn check(target: &str, port: &str, expected: bool) {
            let port = &ports(port).unwrap().0[0];
            let target = target.parse().unwrap();
            assert_eq!(leads_to(port, &target), expected, "{target}");
        }
        check("80", "8080:80", true);
        check("80/tcp", "8080:80", true);
        check("80", "8080:80/udp", false);
        check("8080", "8080:80", false);
    }
}
