//! The tasks of a service that are sent to, and where. Pure.

use model::{Endpoint, EndpointState, Network, ServiceEndpoints, VirtualAddress};
use serde_json::{Value, json};

fn state(endpoint: &Endpoint) -> &'static str {
    match endpoint.state() {
        EndpointState::Ready => "ready",
        EndpointState::Draining => "draining",
    }
}

fn all(of: Option<&ServiceEndpoints>) -> impl Iterator<Item = &Endpoint> {
    of.into_iter().flat_map(|of| &of.endpoints)
}

/// A virtual address of IPv4, and the one of IPv6 beside it where the network has such.
pub(super) fn virtual_addresses(of: &VirtualAddress, networks: &[Network]) -> Vec<String> {
    let network = networks.iter().find(|network| network.id == of.network_id);
    let ipv6 = network.and_then(|network| network.beside(of.address.parse().ok()?));
    let ipv6 = ipv6.map(|address| address.to_string());
    std::iter::once(of.address.clone()).chain(ipv6).collect()
}

/// For people: a line each; networks give ids their names.
pub(super) fn text(of: Option<&ServiceEndpoints>, networks: &[Network]) -> String {
    let mut lines: Vec<(&str, String)> = Vec::new();
    for endpoint in all(of) {
        let addresses = endpoint.addresses.iter().map(|on| {
            let network = networks.iter().find(|network| network.id == on.network_id);
            let name = network.map_or(on.network_id.as_str(), |network| &network.spec.name);
            format!("{} ({name})", on.address)
        });
        let addresses: Vec<String> = addresses.collect();
        let line = format!(
            " {:<15}{} {}\n",
            format!("{}:", endpoint.name),
            state(endpoint),
            addresses.join(" ")
        );
        lines.push((&endpoint.name, line));
    }
    lines.sort();
    if lines.is_empty() {
        String::new()
    } else {
        lines
            .into_iter()
            .fold("Sent to:\n".to_owned(), |page, (_, line)| page + &line)
    }
}

pub(super) fn object(of: Option<&ServiceEndpoints>) -> Value {
    let rows = all(of).map(|endpoint| {
        let addresses = endpoint.addresses.iter();
        let addresses =
            addresses.map(|on| json!({ "NetworkID": on.network_id, "Addr": on.address }));
        json!({
            "ID": endpoint.task_id,
            "Name": endpoint.name,
            "NodeID": endpoint.node_id,
            "State": state(endpoint),
            "Addresses": addresses.collect::<Vec<_>>(),
        })
    });
    rows.collect()
}

#[cfg(test)]
mod tests {
    use model::{EndpointAddress, NetworkSpec};

    use super::*;

    #[test]
    fn a_virtual_address_has_one_of_ipv6_beside_it() {
        let network = |ipv6: bool| Network {
            id: "n1".to_owned(),
            spec: NetworkSpec {
                ipv6,
                subnets: vec!["fd00:1::/64".to_owned()],
                ..NetworkSpec::default()
            },
            ..Network::default()
        };
        let vip = VirtualAddress {
            network_id: "n1".to_owned(),
            address: "10.0.1.2".to_owned(),
        };
        assert_eq!(virtual_addresses(&vip, &[]), ["10.0.1.2"]);
        assert_eq!(virtual_addresses(&vip, &[network(false)]), ["10.0.1.2"]);
        let both = virtual_addresses(&vip, &[network(true)]);
        assert_eq!(both, ["10.0.1.2", "fd00:1::a00:102"]);
    }

    #[test]
    fn endpoints_are_shown_with_their_addresses() {
        let endpoint = |name: &str, state: EndpointState| Endpoint {
            task_id: format!("id of {name}"),
            name: name.to_owned(),
            state: state.into(),
            addresses: vec![EndpointAddress {
                network_id: "n1".to_owned(),
                address: "10.0.1.2".to_owned(),
            }],
            ..Endpoint::default()
        };
        let known = ServiceEndpoints {
            endpoints: vec![
                endpoint("web.2", EndpointState::Draining),
                endpoint("web.1", EndpointState::Ready),
            ],
            ..ServiceEndpoints::default()
        };
        let network = Network {
            id: "n1".to_owned(),
            spec: NetworkSpec {
                name: "shop".to_owned(),
                ..NetworkSpec::default()
            },
            ..Network::default()
        };
        assert_eq!(
            text(Some(&known), &[network]),
            "Sent to:\n web.1:         ready 10.0.1.2 (shop)\n web.2:         draining 10.0.1.2 (shop)\n"
        );
        let rows = object(Some(&known));
        assert_eq!(rows[0]["State"], "draining");
        assert_eq!(rows[1]["Addresses"][0]["Addr"], "10.0.1.2");
        assert_eq!((text(None, &[]), object(None)), (String::new(), json!([])));
    }
}
