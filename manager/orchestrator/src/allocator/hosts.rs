//! Address ranges that the nodes' hosts use themselves. If a network of the cluster used such a
//! range, the host could no longer reach it, because its route would lead into the network.

use std::net::Ipv4Addr;

use ipnet::Ipv4Net;
use model::Node;
use store::View;

/// The prefix length of the range around a node's address that is used last. Other hosts of a
/// private cloud often have addresses there, and the node only has its default route to them.
const NEARBY_PREFIX: u8 = 16;
/// Most nodes that a line names.
const MAX_NAMED: usize = 3;

/// What the hosts of all nodes use.
pub(super) struct HostRanges<'a> {
    /// The ranges in use, each with a node that uses it.
    used: Vec<(Ipv4Net, &'a Node)>,
    /// The ranges in use, merged and sorted.
    joined: Vec<Ipv4Net>,
    /// The ranges around the nodes' addresses, also merged and sorted.
    around: Vec<Ipv4Net>,
}

/// The ranges that a node's host uses, including its own address.
pub(crate) fn host_ranges(node: &Node) -> impl Iterator<Item = Ipv4Net> {
    let reported = node.description.used_ranges.iter().filter_map(|range| {
        let length = u8::try_from(range.prefix_length).ok()?;
        Some(Ipv4Net::new(range.first.into(), length).ok()?.trunc())
    });
    reported.chain(address(node).map(Ipv4Net::from))
}

fn address(node: &Node) -> Option<Ipv4Addr> {
    let address = node.status.address.parse::<Ipv4Addr>().ok();
    address.filter(|address| !address.is_loopback())
}

impl<'a> HostRanges<'a> {
    pub(super) fn of(view: &'a View) -> Self {
        HostRanges::new(view.nodes().iter().map(AsRef::as_ref))
    }

    pub(super) fn new(nodes: impl Iterator<Item = &'a Node>) -> Self {
        let mut used = Vec::new();
        let mut around = Vec::new();
        // A node that nobody has approved can't reserve ranges.
        for node in nodes.filter(|node| !node.pending) {
            used.extend(host_ranges(node).map(|range| (range, node)));
            let wide = address(node).and_then(|address| Ipv4Net::new(address, NEARBY_PREFIX).ok());
            around.extend(wide.map(|range| range.trunc()));
        }
        HostRanges {
            joined: merge(used.iter().map(|(range, _)| *range).collect()),
            around: merge(around),
            used,
        }
    }

    /// A used range that overlaps this one.
    pub(super) fn overlapping(&self, range: Ipv4Net) -> Option<Ipv4Net> {
        find_range(&self.joined, range)
    }

    /// A range around a node's address that overlaps this one.
    pub(super) fn near(&self, range: Ipv4Net) -> Option<Ipv4Net> {
        find_range(&self.around, range)
    }

    /// Describes which nodes use addresses of a range, for messages: `10.0.0.0/16 on node4`. `None`
    /// if no node does.
    pub(super) fn users_of(&self, range: Ipv4Net) -> Option<String> {
        let first = self.overlapping(range)?;
        let users = self.used.iter().filter(|(used, _)| overlaps(*used, range));
        let mut names: Vec<&str> = users
            .map(|(_, node)| match node.description.hostname.as_str() {
                "" => node.id.as_str(),
                name => name,
            })
            .collect();
        names.sort_unstable();
        names.dedup();
        let more = match names.len().saturating_sub(MAX_NAMED) {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        names.truncate(MAX_NAMED);
        Some(format!("{first} on {}{more}", names.join(", ")))
    }
}

/// Whether two ranges have an address in common.
pub(crate) fn overlaps(one: Ipv4Net, other: Ipv4Net) -> bool {
    one.contains(&other) || other.contains(&one)
}

/// Sorts ranges, and drops those that are inside others.
fn merge(mut ranges: Vec<Ipv4Net>) -> Vec<Ipv4Net> {
    ranges.sort_by_key(|range| (range.network(), range.prefix_len()));
    ranges.dedup_by(|next, kept| kept.contains(&*next));
    ranges
}

/// The last of the merged ranges that overlaps this one.
fn find_range(joined: &[Ipv4Net], range: Ipv4Net) -> Option<Ipv4Net> {
    let after = joined.partition_point(|other| other.network() <= range.broadcast());
    let last = joined[..after].last()?;
    (last.broadcast() >= range.network()).then_some(*last)
}

#[cfg(test)]
mod tests {
    use model::AddressRange;

    use super::*;

    fn net(text: &str) -> Ipv4Net {
        text.parse().expect("a range")
    }

    fn node(name: &str, address: &str, used: &[&str]) -> Node {
        let mut node = Node::default();
        node.description.hostname = name.to_owned();
        node.status.address = address.to_owned();
        let ranges = used.iter().map(|range| net(range));
        node.description.used_ranges = ranges
            .map(|range| AddressRange {
                first: range.network().into(),
                prefix_length: range.prefix_len().into(),
            })
            .collect();
        node
    }

    #[test]
    fn the_ranges_of_hosts_are_found() {
        let nodes = [
            node("a", "10.0.1.5", &["10.0.1.0/24", "10.0.1.128/25"]),
            node("b", "10.0.2.5", &["10.0.2.0/24", "172.17.0.0/16"]),
            node("c", "127.0.0.1", &["172.17.3.0/24"]),
        ];
        let hosts = HostRanges::new(nodes.iter());
        let check = |range: &str, used: Option<&str>, users: Option<&str>, near: Option<&str>| {
            assert_eq!(hosts.overlapping(net(range)), used.map(net), "{range}");
            assert_eq!(hosts.users_of(net(range)).as_deref(), users, "{range}");
            assert_eq!(hosts.near(net(range)), near.map(net), "{range}");
        };
        let around = Some("10.0.0.0/16");
        check("10.0.0.0/24", None, None, around);
        check(
            "10.0.1.8/29",
            Some("10.0.1.0/24"),
            Some("10.0.1.0/24 on a"),
            around,
        );
        check(
            "10.0.0.0/20",
            Some("10.0.2.0/24"),
            Some("10.0.2.0/24 on a, b"),
            around,
        );
        check("10.1.0.0/20", None, None, None);
        check(
            "172.17.3.0/28",
            Some("172.17.0.0/16"),
            Some("172.17.0.0/16 on b, c"),
            None,
        );
        check("127.0.0.0/8", None, None, None);
    }
}
