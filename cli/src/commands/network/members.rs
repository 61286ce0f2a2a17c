//! The members of a cluster network: nodes with their slices, services with addresses and tasks.

use api::v1::NetworkReply;
use model::{EndpointState, Network, ServiceEndpoints};
use serde_json::{Map, Value, json};

use crate::commands::service::spec::port;

/// What Docker does not show of the nodes.
pub(super) fn peers(reply: &NetworkReply) -> Value {
    let peers = reply.peers.iter().filter_map(|shown| {
        let peer = shown.peer.as_ref()?;
        Some(json!({
            "ID": peer.node_id,
            "Number": peer.number,
            "Subnets": shown.slices,
        }))
    });
    peers.collect()
}

pub(super) fn services(reply: &NetworkReply) -> Value {
    let Some(network) = &reply.network else {
        return json!({});
    };
    let services = reply.services.iter();
    let services: Map<String, Value> = services
        .map(|service| (service.name.clone(), service_on(service, network)))
        .collect();
    Value::Object(services)
}

fn service_on(service: &ServiceEndpoints, network: &Network) -> Value {
    let network_id = network.id.as_str();
    let mut networks = service.networks.iter();
    let here = networks.find(|network| network.network_id == network_id);
    let ports: Vec<String> = if service.published_by == network_id {
        service.ports.iter().map(port::shown).collect()
    } else {
        Vec::new()
    };
    let tasks = service.endpoints.iter().filter_map(|endpoint| {
        let addresses = endpoint.addresses.iter();
        let mut addresses = addresses.filter(|address| address.network_id == network_id);
        // The second one is the IPv6 address, if there is one.
        let address = addresses.next()?;
        let ipv6 = addresses.next();
        Some(json!({
            "Name": endpoint.name,
            "ID": endpoint.task_id,
            "IP": address.address,
            "IPv6": ipv6.map_or("", |address| &address.address),
            "NodeID": endpoint.node_id,
            "State": match endpoint.state() {
                EndpointState::Ready => "ready",
                EndpointState::Draining => "draining",
            },
        }))
    });
    let vip = here.map_or("", |network| &network.vip);
    let ipv6 = vip.parse().ok().and_then(|vip| network.beside(vip));
    json!({
        "VIP": vip,
        "VIPv6": ipv6.map_or_else(String::new, |ipv6| ipv6.to_string()),
        "Names": here.map_or(&[][..], |network| &network.names),
        "Ports": ports,
        "Tasks": tasks.collect::<Vec<_>>(),
    })
}

#[cfg(test)]
mod tests {
    use api::v1::NetworkPeer;
    use model::{Endpoint, EndpointAddress, NetworkSpec, Peer, PortSpec, ServiceNetwork};

    use super::*;

    #[test]
    fn nodes_and_services_on_a_network_are_shown() {
        let on = |network: &str, vip: &str| ServiceNetwork {
            network_id: network.to_owned(),
            vip: vip.to_owned(),
            names: vec!["web".to_owned()],
        };
        let address = |network: &str, address: &str| EndpointAddress {
            network_id: network.to_owned(),
            address: address.to_owned(),
        };
        let service = ServiceEndpoints {
            name: "web".to_owned(),
            networks: vec![on("other", "10.0.1.2"), on("net", "10.0.0.2")],
            ports: vec![PortSpec {
                target: 80,
                published: 8080,
                ..PortSpec::default()
            }],
            published_by: "net".to_owned(),
            endpoints: vec![Endpoint {
                hostname: String::new(),
                container_name: String::new(),
                task_id: "t".to_owned(),
                name: "web.1".to_owned(),
                node_id: "n".to_owned(),
                version: None,
                role: model::EndpointRole::Active.into(),
                state: EndpointState::Draining.into(),
                addresses: vec![
                    address("net", "10.0.0.242"),
                    address("net", "fd00::a00:f2"),
                    address("other", "10.0.1.242"),
                ],
            }],
            ..ServiceEndpoints::default()
        };
        let reply = NetworkReply {
            network: Some(Network {
                id: "net".to_owned(),
                spec: NetworkSpec {
                    ipv6: true,
                    subnets: vec!["fd00::/64".to_owned()],
                    ..NetworkSpec::default()
                },
                ..Network::default()
            }),
            peers: vec![NetworkPeer {
                peer: Some(Peer {
                    encrypts_public: false,
                    node_id: "n".to_owned(),
                    hostname: "asburn".to_owned(),
                    number: 3,
                    address: "192.0.2.3".to_owned(),
                    tunnel_key: Vec::new(),
                }),
                slices: vec!["10.0.0.240/28".to_owned()],
            }],
            services: vec![service],
        };
        assert_eq!(
            peers(&reply),
            json!([{
                "ID": "n",
                "Number": 3,
                "Subnets": ["10.0.0.240/28"],
            }])
        );
        let shown = &services(&reply)["web"];
        assert_eq!(
            (&shown["VIP"], &shown["Ports"], &shown["Names"]),
            (
                &json!("10.0.0.2"),
                &json!(["*:8080->80/tcp"]),
                &json!(["web"])
            )
        );
        assert_eq!(shown["VIPv6"], "fd00::a00:2");
        assert_eq!(
            shown["Tasks"],
            json!([{
                "Name": "web.1",
                "ID": "t",
                "IP": "10.0.0.242",
                "IPv6": "fd00::a00:f2",
                "NodeID": "n",
                "State": "draining",
            }])
        );
    }
}
