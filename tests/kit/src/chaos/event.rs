//! What may happen to a cluster, and which requests may fail by it. Pure.

use std::fmt;

use crate::random::Random;

/// The services that are asked all the time; their names, and how they are published, asked and
/// ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Service {
    /// Balanced by connection. Connections stay open, and servers close them when told to end.
    Keep,
    /// Balanced by connection. Each request has a new connection, and servers die at once.
    Once,
    /// Balanced by request (mode `http`). Connections stay open, and servers die at once.
    Http,
}

/// All services under load.
pub const SERVICES: [Service; 3] = [Service::Keep, Service::Once, Service::Http];

impl Service {
    /// Returns the name of the service.
    pub fn name(self) -> &'static str {
        match self {
            Service::Keep => "keep",
            Service::Once => "once",
            Service::Http => "http",
        }
    }

    /// The port that every node answers for it.
    pub fn port(self) -> u16 {
        match self {
            Service::Keep => 3001,
            Service::Once => 3002,
            Service::Http => 3003,
        }
    }
}

/// The packets between two nodes that are lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wire {
    /// All packets.
    All,
    /// What tasks say to each other.
    Vxlan,
    /// Sessions, agreement and gossip.
    Control,
    /// Only the packets of gossip.
    Gossip,
}

/// How a node is when it joins again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Return {
    /// The node returns with everything that it had, including its address.
    AsItWas,
    /// The node returns with another address.
    AnotherAddress,
    /// Reinstalled: it has forgotten the cluster, which was never told.
    AnotherDisk,
}

/// A complete event. Afterwards the cluster must be back in its desired state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// The processes of so many tasks of a service, one after the other.
    KillTasks(Service, usize),
    /// A node's daemon, which is started again after so many milliseconds.
    KillDaemon(String, usize),
    /// The daemon of the node that leads, likewise.
    KillLeader(usize),
    /// A node's daemon stands still for so many seconds.
    Freeze(String, usize),
    /// A node without managers, its containers and its proxy die at once, and nothing is heard of
    /// it for so many seconds.
    LoseHost(String, usize),
    /// Two nodes lose what goes between them for so many seconds.
    Cut(Wire, String, String, usize),
    /// A node's table is flushed.
    Flush(String),
    /// A node's link to the other nodes is deleted.
    DeleteLink(String),
    /// A service has so many tasks from now on.
    Scale(Service, usize),
    /// Every task of a service is replaced.
    Update(Service),
    /// An update to something that never becomes healthy is rolled back.
    Broken(Service),
    /// A node is drained, and given tasks again.
    Drain(String),
    /// A node without managers leaves and joins again, while its old entry is still there.
    Rejoin(String, Return),
    /// A node without managers has another address for a time, without notice.
    Readdress(String),
    /// The firewall of a node forwards nothing for so many seconds, and is reloaded.
    Firewall(String, usize),
    /// The link of a node without managers is down for so many seconds.
    Unplug(String, usize),
    /// The resolver of a node is another one for a time, which never answers.
    Resolver(String),
    /// What started a container on a node ends, with everything in its control group.
    EndCaller(String),
}

impl Return {
    fn name(self) -> &'static str {
        match self {
            Return::AsItWas => "as it was",
            Return::AnotherAddress => "with another address",
            Return::AnotherDisk => "reinstalled",
        }
    }
}

impl Wire {
    /// Returns the name of the traffic that is lost.
    pub fn name(self) -> &'static str {
        match self {
            Wire::All => "everything",
            Wire::Vxlan => "VXLAN",
            Wire::Control => "control",
            Wire::Gossip => "gossip",
        }
    }

    /// The ports that it is, of either side: a protocol and its ports, each. All of IPv4 where
    /// there are none.
    pub fn ports(self) -> &'static [(&'static str, &'static str)] {
        match self {
            Wire::All => &[],
            Wire::Vxlan => &[("udp", "4789")],
            Wire::Control => &[("tcp", "{ 2377, 7946 }"), ("udp", "7946")],
            Wire::Gossip => &[("tcp", "7946"), ("udp", "7946")],
        }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Event::KillTasks(service, count) => {
                write!(f, "kill -9 of {count} of {}", service.name())
            }
            Event::KillDaemon(node, ms) => write!(f, "kill -9 of minid on {node}, back in {ms} ms"),
            Event::KillLeader(ms) => write!(f, "kill -9 of the leader, back in {ms} ms"),
            Event::Freeze(node, seconds) => write!(f, "minid on {node} stopped for {seconds} s"),
            Event::LoseHost(node, seconds) => write!(f, "{node} is lost for {seconds} s"),
            Event::Cut(wire, one, other, seconds) => {
                let wire = wire.name();
                write!(f, "{wire} lost between {one} and {other} for {seconds} s")
            }
            Event::Flush(node) => write!(f, "table of {node} flushed"),
            Event::DeleteLink(node) => write!(f, "mini-vx of {node} deleted"),
            Event::Scale(service, count) => write!(f, "{} scaled to {count}", service.name()),
            Event::Update(service) => write!(f, "update of {}", service.name()),
            Event::Broken(service) => write!(f, "broken update of {}, rolled back", service.name()),
            Event::Drain(node) => write!(f, "{node} drained"),
            Event::Rejoin(node, back) => write!(f, "{node} leaves and joins again {}", back.name()),
            Event::Readdress(node) => write!(f, "{node} has another address for a time"),
            Event::Firewall(node, seconds) => {
                write!(f, "firewall of {node} forwards nothing for {seconds} s")
            }
            Event::Unplug(node, seconds) => write!(f, "link of {node} down for {seconds} s"),
            Event::Resolver(node) => write!(f, "resolver of {node} changed"),
            Event::EndCaller(node) => write!(f, "a caller on {node} ends"),
        }
    }
}

/// The next event of a cluster of these managers and workers.
pub fn draw(random: &mut Random, managers: &[String], workers: &[String]) -> Event {
    let nodes = [managers, workers].concat();
    let service = *random.one_of(&SERVICES);
    let node = random.one_of(&nodes).clone();
    let worker = random.one_of(workers).clone();
    match random.below(26) {
        0 | 1 => Event::KillTasks(service, random.between(1, 3)),
        2 => Event::KillDaemon(node, random.between(0, 3000)),
        3 => Event::KillLeader(random.between(0, 3000)),
        4 => Event::Freeze(node, random.between(1, 20)),
        5 => Event::LoseHost(worker, random.between(2, 20)),
        number @ 6..=9 => {
            let wires = [Wire::All, Wire::Vxlan, Wire::Control, Wire::Gossip];
            let others: Vec<String> = nodes.into_iter().filter(|other| *other != node).collect();
            let other = random.one_of(&others).clone();
            Event::Cut(wires[number - 6], node, other, random.between(1, 20))
        }
        10 => Event::Flush(node),
        11 => Event::DeleteLink(node),
        12 | 13 => Event::Scale(service, random.between(2, 8)),
        14 => Event::Update(service),
        15 => Event::Broken(service),
        16 => Event::Drain(node),
        number @ 17..=19 => {
            let returns = [Return::AsItWas, Return::AnotherAddress, Return::AnotherDisk];
            Event::Rejoin(worker, returns[number - 17])
        }
        20 => Event::Readdress(worker),
        21 | 22 => Event::Firewall(node, random.between(1, 5)),
        23 => Event::Unplug(worker, random.between(1, 20)),
        24 => Event::Resolver(node),
        _ => Event::EndCaller(node),
    }
}

/// The failures that an event excuses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Excused {
    /// No failure is excused.
    Nothing,
    /// Requests in flight: this many per client may be cut short, reset or unanswered; none
    /// refused.
    OnTheirWay(usize),
    /// Any number of failures of any kind is excused.
    Everything,
}

/// What an event excuses of requests for `service` that came in by `entry`.
pub fn excused(event: &Event, service: Service, entry: &str) -> Excused {
    match event {
        Event::KillTasks(killed, count) if *killed == service && service != Service::Http => {
            Excused::OnTheirWay(*count)
        }
        Event::LoseHost(node, _)
        | Event::Rejoin(node, _)
        | Event::Readdress(node)
        | Event::Unplug(node, _)
            if node == entry =>
        {
            Excused::Everything
        }
        // Its tasks are cut off twice: when its address changes, and when it changes back.
        Event::Readdress(_) => Excused::OnTheirWay(2),
        Event::LoseHost(..) | Event::Rejoin(_, Return::AnotherDisk) | Event::Unplug(..) => {
            Excused::OnTheirWay(1)
        }
        Event::Cut(Wire::All | Wire::Vxlan, one, other, _) if one == entry || other == entry => {
            Excused::Everything
        }
        // Half of a connection's way is through the table of the node where its task is.
        Event::Flush(_) | Event::DeleteLink(_) => Excused::Everything,
        _ => Excused::Nothing,
    }
}
