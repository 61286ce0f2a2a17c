//! The addresses of a service on one network, and where each of them leads. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, Ipv6Addr};

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use crate::model::Endpoint;

/// How long connections wait for a replica to listen where earlier ones did.
const LISTEN_TIMEOUT: SignedDuration = SignedDuration::from_secs(60);
/// How long they wait for the next replica after the last one has ended.
const GRACE_PERIOD: SignedDuration = SignedDuration::from_secs(5);
/// The first port that the kernel chooses at random in a new namespace.
const FIRST_RANDOM_PORT: u16 = 32768;

/// An endpoint that belongs to a service.
#[derive(Debug, Clone)]
pub struct Replica<'a> {
    /// The endpoint.
    pub endpoint: &'a Endpoint,
    /// The name of the service, which is unique on the host.
    pub service: String,
    /// The name of the replica, which its successors have too.
    pub name: String,
    /// Its names on the network, even if it is on standby.
    pub aliases: Vec<String>,
    /// The role that its owner has given it.
    pub role: Role,
    /// Whether it passes its health check, or has none.
    pub is_healthy: bool,
}

/// Whether a replica is meant to take new connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// Not yet: its predecessor does.
    Standby,
    /// As soon as it can.
    Serving,
    /// No longer.
    Leaving,
}

/// The state of all services. It lasts until the next boot.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Services {
    pub(crate) services: Vec<Service>,
    /// A digest of the rules of each client that has any; `None` while they are being written.
    pub(super) written: BTreeMap<String, Option<u64>>,
}

/// A service on one network.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Service {
    pub(crate) name: String,
    pub(crate) network_id: String,
    /// The TCP ports on which a ready replica was last seen listening.
    ports: BTreeSet<u16>,
    pub(crate) addresses: BTreeMap<Ipv4Addr, Address>,
}

/// Describes the last replica that had an address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Address {
    pub(crate) ipv6: Option<Ipv6Addr>,
    pub(crate) replica: String,
    pub(crate) aliases: Vec<String>,
    /// Tells the runs of a replica apart.
    connected: Timestamp,
    pub(crate) stage: Stage,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Stage {
    Standby,
    /// It is not healthy yet, or some ports of its service are still `closed`.
    Starting {
        closed: BTreeSet<u16>,
    },
    Ready,
    Leaving,
    /// It ended a moment ago, and may be about to be replaced.
    Ended {
        at: Timestamp,
    },
    Vacant,
}

/// Says where new connections to an address go.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Route {
    /// The TCP ports at which they wait.
    pub(super) held: BTreeSet<u16>,
    /// The replicas that share the others.
    pub(super) targets: Vec<Ipv4Addr>,
}

/// Reads the TCP ports on which a replica listens. That is slow, so it is only called on demand.
type PortReader<'a> = &'a dyn Fn(&Endpoint) -> BTreeSet<u16>;

/// Brings the services up to date with the endpoints of the host, of which some are `replicas`.
pub(super) fn update(
    services: &mut Vec<Service>,
    endpoints: &[Endpoint],
    replicas: &[Replica<'_>],
    ports_of: PortReader<'_>,
    now: Timestamp,
) {
    for replica in replicas {
        if !services.iter().any(|service| service.has(replica)) {
            services.push(Service {
                name: replica.service.clone(),
                network_id: replica.endpoint.network_id.clone(),
                ..Service::default()
            });
        }
    }
    services.retain_mut(|service| {
        let own: Vec<_> = replicas.iter().filter(|one| service.has(one)).collect();
        let neighbours = endpoints
            .iter()
            .filter(|one| one.network_id == service.network_id);
        let neighbours: Vec<_> = neighbours.collect();
        service.learn_ports(&own, ports_of);
        service.follow(&own, &neighbours, ports_of, now);
        !neighbours.is_empty() && !service.addresses.is_empty()
    });
}

impl Service {
    /// Returns where one of its addresses leads: to the replicas that are closest to being ready,
    /// and among these to the one that had the address, or to its successor.
    pub(super) fn route(&self, ip: Ipv4Addr) -> Route {
        let rank = |(other_ip, other): (&Ipv4Addr, &Address)| {
            let readiness = match &other.stage {
                Stage::Ready => 0,
                Stage::Starting { closed } => 1 + closed.len(),
                _ => return None,
            };
            Some((
                readiness,
                *other_ip != ip,
                other.replica != self.addresses[&ip].replica,
            ))
        };

        let mut route = Route::default();
        let Some(best) = self.addresses.iter().filter_map(rank).min() else {
            if self.addresses.values().any(Address::is_departing) {
                route.held.clone_from(&self.ports);
            }
            return route;
        };
        for (target, address) in self.addresses.iter().filter(|one| rank(*one) == Some(best)) {
            route.targets.push(*target);
            if let Stage::Starting { closed } = &address.stage {
                route.held.extend(closed);
            }
        }
        route
    }

    /// Returns whether this is a replica of it that doesn't listen yet, while another one does.
    pub(super) fn lags_behind(&self, replica: &Replica<'_>) -> bool {
        let mut addresses = self.addresses.values();
        self.has(replica)
            && matches!(self.stage_of(replica), Some(Stage::Starting { closed }) if !closed.is_empty())
            && addresses.any(|other| other.stage == Stage::Ready)
    }

    /// Returns whether a stage may end by itself.
    pub(super) fn is_changing(&self) -> bool {
        let mut stages = self.addresses.values().map(|address| &address.stage);
        stages.any(|stage| matches!(stage, Stage::Starting { .. } | Stage::Ended { .. }))
    }

    fn has(&self, replica: &Replica<'_>) -> bool {
        self.name == replica.service && self.network_id == replica.endpoint.network_id
    }

    /// Returns the stage that this run of a replica was last seen in.
    fn stage_of(&self, replica: &Replica<'_>) -> Option<&Stage> {
        let address = self.addresses.get(&replica.endpoint.ip)?;
        (address.connected == replica.endpoint.connected).then_some(&address.stage)
    }

    /// Notes the ports of a replica that has served, whenever one comes or begins to leave.
    fn learn_ports(&mut self, replicas: &[&Replica<'_>], ports_of: PortReader<'_>) {
        let has_changed = replicas.iter().any(|replica| match self.stage_of(replica) {
            Some(stage) => replica.role == Role::Leaving && *stage != Stage::Leaving,
            None => true,
        });
        if !has_changed {
            return;
        }

        let found = replicas
            .iter()
            .filter(|replica| match self.stage_of(replica) {
                Some(Stage::Starting { closed }) => closed.is_empty(),
                stage => matches!(stage, Some(Stage::Ready) | None),
            })
            .map(|replica| ports_of(replica.endpoint))
            .find(|ports| !ports.is_empty());
        if let Some(ports) = found {
            let fixed: BTreeSet<u16> = ports.range(..FIRST_RANDOM_PORT).copied().collect();
            self.ports = if fixed.is_empty() { ports } else { fixed };
        }
    }

    fn follow(
        &mut self,
        replicas: &[&Replica<'_>],
        neighbours: &[&Endpoint],
        ports_of: PortReader<'_>,
        now: Timestamp,
    ) {
        let mut addresses = self.addresses.clone();
        // Another endpoint gets a reserved address if it asks for it, or if the subnet is full.
        addresses.retain(|ip, _| neighbours.iter().all(|endpoint| endpoint.ip != *ip));
        for address in addresses.values_mut() {
            if neighbours
                .iter()
                .any(|endpoint| endpoint.ipv6 == address.ipv6)
            {
                address.ipv6 = None;
            }
            address.stage = match address.stage {
                Stage::Ended { at } if now.duration_since(at).abs() < GRACE_PERIOD => {
                    Stage::Ended { at }
                }
                Stage::Leaving if !self.ports.is_empty() => Stage::Ended { at: now },
                _ => Stage::Vacant,
            };
        }

        for replica in replicas {
            let address = Address {
                ipv6: replica.endpoint.ipv6,
                replica: replica.name.clone(),
                aliases: replica.aliases.clone(),
                connected: replica.endpoint.connected,
                stage: self.next_stage(replica, ports_of, now),
            };
            addresses.insert(replica.endpoint.ip, address);
        }
        self.addresses = addresses;
    }

    fn next_stage(&self, replica: &Replica<'_>, ports_of: PortReader<'_>, now: Timestamp) -> Stage {
        let mut closed = match (replica.role, self.stage_of(replica)) {
            (Role::Standby, _) => return Stage::Standby,
            (Role::Leaving, _) => return Stage::Leaving,
            // A standby only ends when the replica has shown that it works.
            (Role::Serving, Some(Stage::Ready | Stage::Standby)) => return Stage::Ready,
            (Role::Serving, Some(Stage::Starting { closed })) => closed.clone(),
            (Role::Serving, _) => self.ports.clone(),
        };
        if now.duration_since(replica.endpoint.connected).abs() >= LISTEN_TIMEOUT {
            closed.clear();
        }
        if !closed.is_empty() {
            closed = &closed - &ports_of(replica.endpoint);
        }

        if closed.is_empty() && replica.is_healthy {
            Stage::Ready
        } else {
            Stage::Starting { closed }
        }
    }
}

impl Address {
    /// Returns whether its replica is being stopped, or just has been.
    pub(crate) fn is_departing(&self) -> bool {
        matches!(self.stage, Stage::Leaving | Stage::Ended { .. })
    }
}
