//! Filters decide whether a node can run a task, and explain why not.

use ipnet::Ipv4Net;
use model::{Availability, NodeState, PortProtocol, Resources};

use super::group::{Group, HostPort};
use super::node_set::NodeInfo;
use crate::allocator;
use crate::constraint::architecture;

/// One requirement that a node must meet.
pub(super) trait Filter: Sync {
    /// Whether the node passes.
    fn check(&self, group: &Group, node: &NodeInfo) -> bool;

    /// Why it doesn't, to be read after `2 nodes: `.
    fn explain(&self, group: &Group, node: &NodeInfo) -> String;
}

/// Filters whose result doesn't depend on the tasks that are being placed. They run once for each
/// group.
pub(super) const STATIC_FILTERS: &[&dyn Filter] = &[
    &ReadyFilter,
    &ConstraintFilter,
    &PlatformFilter,
    &SpreadLabelFilter,
    &EncryptionFilter,
    &AddressRangeFilter,
    &ExternalVolumeFilter,
    &FolderFilter,
];

/// Filters whose result changes with each placed task. A node that fails one of them fails it until
/// something is freed.
pub(super) const CAPACITY_FILTERS: &[&dyn Filter] =
    &[&ResourceFilter, &HostPortFilter, &MaxReplicasFilter];

/// Whether a node passes them all.
pub(super) fn passes(filters: &[&dyn Filter], group: &Group, node: &NodeInfo) -> bool {
    filters.iter().all(|filter| filter.check(group, node))
}

/// The first filter that a node fails: its index, and the explanation.
pub(super) fn refusal(
    filters: &[&dyn Filter],
    group: &Group,
    node: &NodeInfo,
) -> Option<(usize, String)> {
    filters
        .iter()
        .enumerate()
        .find(|(_, filter)| !filter.check(group, node))
        .map(|(at, filter)| (at, filter.explain(group, node)))
}

/// The node is up and available.
pub(super) struct ReadyFilter;

impl Filter for ReadyFilter {
    fn check(&self, _: &Group, node: &NodeInfo) -> bool {
        node.node.as_ref().is_some_and(|node| {
            node.status.state() == NodeState::Ready
                && node.spec.availability() == Availability::Active
                && !node.pending
                && node.status.shutdown.is_none()
                && !node.status.unreachable
                && node.disk_fault().is_none()
        })
    }

    fn explain(&self, _: &Group, node: &NodeInfo) -> String {
        let why = match node.node.as_deref() {
            None => "removed".to_owned(),
            Some(node) if node.status.state() == NodeState::Unknown => "not seen yet".to_owned(),
            Some(node) if node.status.state() != NodeState::Ready => {
                node.status.state().to_string()
            }
            Some(node) if node.status.shutdown.is_some() => "shutting down".to_owned(),
            Some(node) if node.status.unreachable => "unreachable".to_owned(),
            Some(node) if node.pending => "waiting for approval".to_owned(),
            Some(node) => match node.disk_fault() {
                Some(fault) => format!("its disk is {fault}"),
                None => node.spec.availability().to_string(),
            },
        };
        format!("not available for scheduling ({why})")
    }
}

/// It is as the constraints want it.
struct ConstraintFilter;

impl Filter for ConstraintFilter {
    fn check(&self, group: &Group, node: &NodeInfo) -> bool {
        let (Ok(constraints), Some(node)) = (&group.constraints, &node.node) else {
            return false;
        };
        constraints
            .iter()
            .all(|constraint| constraint.matches(node))
    }

    fn explain(&self, group: &Group, node: &NodeInfo) -> String {
        match (&group.constraints, &node.node) {
            (Err(error), _) => error.to_string(),
            (Ok(constraints), Some(node)) => constraints
                .iter()
                .find(|constraint| !constraint.matches(node))
                .map(|constraint| format!("constraint `{constraint}` not satisfied"))
                .unwrap_or_default(),
            (Ok(_), None) => String::new(),
        }
    }
}

/// The image runs on it.
struct PlatformFilter;

impl Filter for PlatformFilter {
    fn check(&self, group: &Group, node: &NodeInfo) -> bool {
        let Some(node) = &node.node else {
            return false;
        };
        let has = &node.description.platform;
        group.platforms.is_empty()
            || group.platforms.iter().any(|wants| {
                let os = wants.os.is_empty() || wants.os.eq_ignore_ascii_case(&has.os);
                let wanted = architecture(&wants.architecture);
                os && (wanted.is_empty()
                    || wanted.eq_ignore_ascii_case(architecture(&has.architecture)))
            })
    }

    fn explain(&self, _: &Group, node: &NodeInfo) -> String {
        let has = node.node.as_deref().map(|node| &node.description.platform);
        let or_unknown = |word: &str| match word {
            "" => "unknown".to_owned(),
            word => word.to_owned(),
        };
        format!(
            "image does not run on {}/{}",
            or_unknown(has.map_or("", |has| &has.os)),
            or_unknown(architecture(has.map_or("", |has| &has.architecture))),
        )
    }
}

/// The node has the labels that tasks must be spread over.
struct SpreadLabelFilter;

impl Filter for SpreadLabelFilter {
    fn check(&self, group: &Group, node: &NodeInfo) -> bool {
        node.node.as_deref().is_some_and(|node| {
            group
                .hard()
                .all(|spread| !spread.over.value(node).is_empty())
        })
    }

    fn explain(&self, group: &Group, node: &NodeInfo) -> String {
        node.node
            .as_deref()
            .and_then(|node| {
                group
                    .hard()
                    .find(|spread| spread.over.value(node).is_empty())
            })
            .map(|spread| format!("no {} to spread over", spread.over))
            .unwrap_or_default()
    }
}

/// It can be on the networks.
struct EncryptionFilter;

impl Filter for EncryptionFilter {
    fn check(&self, group: &Group, node: &NodeInfo) -> bool {
        !group.encrypted || node.node.as_deref().is_some_and(allocator::can_encrypt)
    }

    fn explain(&self, _: &Group, _: &NodeInfo) -> String {
        "no WireGuard for an encrypted network: run `modprobe wireguard` on the node".to_owned()
    }
}

/// The node's host uses no addresses of the networks' ranges.
struct AddressRangeFilter;

impl AddressRangeFilter {
    fn taken(group: &Group, node: &NodeInfo) -> Option<(Ipv4Net, Ipv4Net)> {
        let mut subnets = group.subnets.iter();
        subnets.find_map(|subnet| {
            let mut used = node.ranges.iter();
            let used = used.find(|used| allocator::overlaps(**used, *subnet))?;
            Some((*used, *subnet))
        })
    }
}

impl Filter for AddressRangeFilter {
    fn check(&self, group: &Group, node: &NodeInfo) -> bool {
        AddressRangeFilter::taken(group, node).is_none()
    }

    fn explain(&self, group: &Group, node: &NodeInfo) -> String {
        let (used, subnet) = AddressRangeFilter::taken(group, node).unwrap_or_default();
        format!("host uses {used}, which overlaps the network's range {subnet}")
    }
}

/// The node has the volumes that are never created.
struct ExternalVolumeFilter;

impl ExternalVolumeFilter {
    fn missing<'a>(group: &'a Group, node: &NodeInfo) -> Option<&'a str> {
        let has = |name: &str| node.node.as_ref().is_some_and(|node| node.has_data(name));
        let mut names = group.external_volumes.iter().map(String::as_str);
        names.find(|name| !has(name))
    }
}

impl Filter for ExternalVolumeFilter {
    fn check(&self, group: &Group, node: &NodeInfo) -> bool {
        ExternalVolumeFilter::missing(group, node).is_none()
    }

    fn explain(&self, group: &Group, node: &NodeInfo) -> String {
        let name = ExternalVolumeFilter::missing(group, node).unwrap_or_default();
        format!("external volume `{name}` does not exist")
    }
}

/// The node has the folders of a project that the tasks write to.
struct FolderFilter;

impl FolderFilter {
    fn missing<'a>(group: &'a Group, node: &NodeInfo) -> Option<&'a str> {
        // The target of a move is judged as if it had the volumes already.
        let has = |name: &str, home: &str| {
            let node = node.node.as_ref();
            node.is_some_and(|node| node.id == home || node.has_data(name))
        };
        let (name, _) = group.folders.iter().find(|(name, home)| !has(name, home))?;
        Some(name)
    }
}

impl Filter for FolderFilter {
    fn check(&self, group: &Group, node: &NodeInfo) -> bool {
        FolderFilter::missing(group, node).is_none()
    }

    fn explain(&self, group: &Group, node: &NodeInfo) -> String {
        let name = FolderFilter::missing(group, node).unwrap_or_default();
        format!("its data is on another node; `minictl volume move {name}` takes it elsewhere")
    }
}

/// The node has room for the reservation.
struct ResourceFilter;

impl ResourceFilter {
    fn shortage(group: &Group, node: &NodeInfo, kept: Resources) -> Option<&'static str> {
        let has = node
            .node
            .as_ref()
            .map(|node| node.description.resources)
            .unwrap_or_default();
        shortage(group.needs, node.reserved.plus(kept), has)
    }
}

impl Filter for ResourceFilter {
    fn check(&self, group: &Group, node: &NodeInfo) -> bool {
        ResourceFilter::shortage(group, node, node.kept.closed).is_none()
    }

    fn explain(&self, group: &Group, node: &NodeInfo) -> String {
        ResourceFilter::shortage(group, node, Resources::default())
            .unwrap_or("its room is kept for a task whose volume fails over")
            .to_owned()
    }
}

/// Returns whether a node still has room for a failover with one more task of a group.
pub(super) fn leaves_room(group: &Group, node: &NodeInfo) -> bool {
    ResourceFilter::shortage(group, node, node.kept.closed.plus(node.kept.spare)).is_none()
}

/// Says which resource a node lacks for a further reservation; `None` if that fits.
pub(crate) fn shortage(
    needs: Resources,
    reserved: Resources,
    has: Resources,
) -> Option<&'static str> {
    let total = reserved.plus(needs);
    let lacks_cpus = needs.nano_cpus > 0 && total.nano_cpus > has.nano_cpus;
    let lacks_memory = needs.memory_bytes > 0 && total.memory_bytes > has.memory_bytes;

    match (lacks_cpus, lacks_memory) {
        (true, true) => Some("insufficient CPUs and memory"),
        (true, false) => Some("insufficient CPUs"),
        (false, true) => Some("insufficient memory"),
        (false, false) => None,
    }
}

/// No other task uses the same host ports.
struct HostPortFilter;

impl HostPortFilter {
    fn taken(group: &Group, node: &NodeInfo) -> Option<HostPort> {
        group.host_ports().find(|port| node.holds(*port))
    }
}

impl Filter for HostPortFilter {
    fn check(&self, group: &Group, node: &NodeInfo) -> bool {
        HostPortFilter::taken(group, node).is_none()
    }

    fn explain(&self, group: &Group, node: &NodeInfo) -> String {
        let (protocol, port) = HostPortFilter::taken(group, node).unwrap_or_default();
        let protocol = match PortProtocol::try_from(protocol) {
            Ok(PortProtocol::Udp) => "udp",
            Ok(PortProtocol::Sctp) => "sctp",
            _ => "tcp",
        };
        format!("host port {port}/{protocol} in use")
    }
}

/// The node has fewer tasks of the service than the maximum.
struct MaxReplicasFilter;

impl Filter for MaxReplicasFilter {
    fn check(&self, group: &Group, node: &NodeInfo) -> bool {
        group.max_per_node == 0 || u64::from(node.held(group)) < group.max_per_node
    }

    fn explain(&self, group: &Group, _: &NodeInfo) -> String {
        format!("max replicas per node ({}) reached", group.max_per_node)
    }
}
