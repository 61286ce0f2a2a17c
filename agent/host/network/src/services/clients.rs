//! The rules that divert connections, in the namespace of each client.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::net::{IpAddr, Ipv4Addr};

use super::service::{Replica, Service};
use crate::conntrack::{self, Flow, FlowFilter};
use crate::error::{Error, Result};
use crate::model::Endpoint;
use crate::nft::clause::Clause;
use crate::nft::wire::Family;
use crate::nft::{Nft, Ruleset};
use crate::protocol::Protocol;
use crate::resolver;

const TABLE: &str = "mini-services";

/// A namespace, and the addresses of other services on its networks.
pub(super) struct Client<'a> {
    endpoint: &'a Endpoint,
    has_ipv6: bool,
    destinations: Vec<Destination>,
}

/// A [`Route`](super::service::Route) for one family of addresses.
#[derive(Clone, Hash)]
struct Destination {
    address: IpAddr,
    held: BTreeSet<u16>,
    targets: Vec<IpAddr>,
}

impl<'a> Client<'a> {
    /// Returns the clients by ID.
    pub(super) fn all(
        services: &[Service],
        endpoints: &'a [Endpoint],
        replicas: &[Replica<'_>],
    ) -> BTreeMap<String, Client<'a>> {
        let destinations: Vec<_> = services.iter().map(Destination::all).collect();
        let mut clients = BTreeMap::new();
        for endpoint in endpoints {
            let client = clients.entry(endpoint.id.clone()).or_insert(Client {
                endpoint,
                has_ipv6: false,
                destinations: Vec::new(),
            });
            client.has_ipv6 |= endpoint.ipv6.is_some();

            let own = replicas
                .iter()
                .find(|replica| replica.endpoint.id == endpoint.id);
            for (service, destinations) in services.iter().zip(&destinations) {
                let is_own = own.is_some_and(|own| own.service == service.name);
                if service.network_id == endpoint.network_id && !is_own {
                    client.destinations.extend_from_slice(destinations);
                }
            }
        }
        clients
    }

    /// Identifies its rules and its namespace; `None` if it needs no rules.
    pub(super) fn digest(&self) -> Option<u64> {
        let all = self.destinations.iter();
        let special: Vec<_> = all
            .filter(|to| to.is_diverted() || !to.held.is_empty())
            .collect();
        let mut hasher = DefaultHasher::new();
        (&self.endpoint.host_ifname, &special).hash(&mut hasher);
        (!special.is_empty()).then(|| hasher.finish())
    }

    /// Writes its rules, and returns the socket; `None` if no process is in its namespace.
    pub(super) fn write(&self) -> Result<Option<Nft>> {
        let write = || -> Result<Nft> {
            let mut nft = Nft::open()?;
            for family in [Family::Ip]
                .into_iter()
                .chain(self.has_ipv6.then_some(Family::Ip6))
            {
                nft.refill(&Ruleset::of_output(family, TABLE, self.rules(family)))?;
            }
            conntrack::forget(FlowFilter::All, |flow| self.is_misdirected(flow))?;
            Ok(nft)
        };
        resolver::inside(self.endpoint, || write().map_err(io::Error::other)).map_err(
            Error::system("divert the connections of", &self.endpoint.hostname),
        )
    }

    fn rules(&self, family: Family) -> Vec<Vec<Clause>> {
        // A connection that is older than its tracking looks new, but must stay where it is.
        let mut rules = vec![vec![Clause::TcpWithoutSyn, Clause::Accept]];
        for destination in &self.destinations {
            if destination.address.is_ipv4() != (family == Family::Ip) {
                continue;
            }
            let to = Clause::Destination(destination.address.into());
            // The client's kernel sends a dropped SYN again.
            for port in &destination.held {
                rules.push(vec![to.clone(), Clause::TcpTo(*port), Clause::Drop]);
            }
            if destination.is_diverted() {
                for (others, target) in destination.targets.iter().enumerate().rev() {
                    let share = Clause::OneIn(others as u32 + 1);
                    rules.push(vec![to.clone(), share, Clause::ToAddress(*target)]);
                }
            }
        }
        rules
    }

    /// UDP flows and unanswered connections would keep their target while the client keeps sending.
    fn is_misdirected(&self, flow: &Flow) -> bool {
        (flow.protocol == Protocol::Udp || !flow.answered)
            && self.destinations.iter().any(|to| {
                to.address == flow.destination.0 && !to.targets.contains(&flow.answered_by.0)
            })
    }
}

impl Destination {
    fn all(service: &Service) -> Vec<Destination> {
        let ipv6_of = |ip: &Ipv4Addr| service.addresses[ip].ipv6.map(IpAddr::V6);
        let mut all = Vec::new();
        for ip in service.addresses.keys() {
            let route = service.route(*ip);
            all.extend(ipv6_of(ip).map(|address| Destination {
                address,
                held: route.held.clone(),
                targets: route.targets.iter().filter_map(ipv6_of).collect(),
            }));
            all.push(Destination {
                address: (*ip).into(),
                held: route.held,
                targets: route.targets.into_iter().map(IpAddr::V4).collect(),
            });
        }
        all
    }

    fn is_diverted(&self) -> bool {
        self.targets.iter().any(|target| *target != self.address)
    }
}
