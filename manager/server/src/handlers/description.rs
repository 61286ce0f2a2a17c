//! Checks the description that a node sends. It must not be too large, and its name and address
//! must be unique. The certificate only proves the node's ID, but name and address decide which
//! tasks, secrets and packets it gets.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use model::{Node, NodeDescription};
use prost::Message;
use store::View;
use tokio::sync::OwnedMutexGuard;
use tonic::Status;

use crate::leader;
use crate::manager::Manager;

/// The maximum size of a description without the ranges of its host, in bytes. Most of it are
/// labels.
const MAX_BYTES: usize = 16 << 10;
/// The maximum number of ranges of a host. Networks avoid them.
const MAX_RANGES: usize = 4096;
/// The maximum length of a host name, and so of an address (RFC 1035, section 2.3.4).
const MAX_NAME_LENGTH: usize = 255;

/// A value that only one node may have.
#[derive(Clone, Copy, Debug)]
pub(super) enum UniqueValue<'a> {
    Name(&'a str),
    Address(&'a str),
    TunnelKey(&'a [u8]),
}

impl UniqueValue<'_> {
    fn is_of(&self, node: &Node) -> bool {
        match self {
            // Constraints ignore case.
            UniqueValue::Name(name) => node.description.hostname.eq_ignore_ascii_case(name),
            UniqueValue::Address(address) => node.status.address.eq_ignore_ascii_case(address),
            UniqueValue::TunnelKey(key) => node.description.tunnel_key == *key,
        }
    }

    /// Whether several nodes may have it. Nodes on loopback only exist in tests.
    fn is_shared(&self) -> bool {
        match self {
            UniqueValue::Name(name) => name.is_empty(),
            UniqueValue::TunnelKey(key) => key.is_empty(),
            UniqueValue::Address(address) => {
                let address = address.parse::<IpAddr>();
                address.is_ok_and(|address| address.is_loopback())
            }
        }
    }
}

/// The part of a description that is stored, or why it is refused.
pub(super) fn check(mut description: NodeDescription) -> Result<NodeDescription, Status> {
    let mut ranges = std::mem::take(&mut description.used_ranges);
    let bytes = description.encoded_len();
    if bytes > MAX_BYTES {
        return Err(Status::invalid_argument(format!(
            "the description of this host is too large: {bytes} bytes; the maximum is {MAX_BYTES}; give `minid` fewer or shorter labels"
        )));
    }
    if description.hostname.len() > MAX_NAME_LENGTH
        || description.hostname.contains(char::is_control)
    {
        return Err(Status::invalid_argument(format!(
            "{:?} is not a valid node name: it must have at most {MAX_NAME_LENGTH} characters and no control characters",
            description.hostname
        )));
    }
    check_texts(&description)?;
    ranges.truncate(MAX_RANGES);
    description.used_ranges = ranges;
    Ok(description)
}

/// Refuses texts that would control the terminal that shows them.
fn check_texts(description: &NodeDescription) -> Result<(), Status> {
    let platform = &description.platform;
    let labels = description
        .labels
        .iter()
        .flat_map(|(name, value)| [name, value]);
    let mut texts = labels.chain([
        &description.version,
        &description.kernel,
        &platform.os,
        &platform.architecture,
    ]);
    if let Some(text) = texts.find(|text| text.contains(char::is_control)) {
        return Err(Status::invalid_argument(format!(
            "the description of this host must have no control characters: {text:?}"
        )));
    }
    Ok(())
}

/// An address as it is compared with others.
pub(super) fn address(text: &str) -> Result<String, Status> {
    let address = text.parse::<IpAddr>().map(|address| address.to_canonical());
    let is_no_host = |address: &IpAddr| {
        address.is_unspecified() || address.is_multicast() || *address == Ipv4Addr::BROADCAST
    };
    if text.len() > MAX_NAME_LENGTH
        || text.contains(char::is_control)
        || address.as_ref().is_ok_and(is_no_host)
    {
        return Err(Status::invalid_argument("this is not a valid host address"));
    }
    Ok(address.map_or_else(|_| text.to_owned(), |address| address.to_string()))
}

/// A reservation of a name or address, held while it is given to a node; `None` if several nodes
/// may have it.
pub(super) type Reservation = Option<OwnedMutexGuard<()>>;

/// Reserves a name or address for a node, or refuses it if another node has it. Hold the
/// reservation until the node is stored. Otherwise, two nodes that register at once could both get
/// it. With `takes_over`, the node may replace nodes that are down, for example after its host was
/// reinstalled. Checking whether they are down takes a second.
pub(super) async fn reserve(
    manager: &Manager,
    node_id: &str,
    own: UniqueValue<'_>,
    takes_over: bool,
) -> Result<Reservation, Status> {
    if own.is_shared() {
        return Ok(None);
    }
    let key = format!("{own:?}").to_ascii_lowercase();
    let lock = manager.sessions().reservation(key);
    let reservation = lock.lock_owned().await;
    // The view is read after the reservation, so that it includes what the previous holder stored.
    let holders = holders(&manager.replica().view(), node_id, own, takes_over);
    for holder in holders {
        if !takes_over || leader::is_there(manager, &holder.id).await {
            return Err(Status::already_exists(refusal(own, &holder)));
        }
    }
    Ok(Some(reservation))
}

/// Refuses to approve a node whose address or key another node has got while it waited.
pub(super) fn check_approval(view: &View, node: &Node) -> Result<(), Status> {
    if node.status.address.is_empty() {
        // Its first session is checked.
        return Ok(());
    }
    for own in [
        UniqueValue::Address(&node.status.address),
        UniqueValue::TunnelKey(&node.description.tunnel_key),
    ] {
        if !own.is_shared()
            && let Some(holder) = holders(view, &node.id, own, true).first()
        {
            return Err(Status::already_exists(refusal(own, holder)));
        }
    }
    Ok(())
}

/// Other nodes that have this name or address, and keep it.
fn holders(view: &View, node_id: &str, own: UniqueValue<'_>, takes_over: bool) -> Vec<Arc<Node>> {
    // A node that nobody has approved can't keep an address from one that is approved.
    let outranks_pending = !matches!(own, UniqueValue::Name(_))
        && view.nodes().get(node_id).is_some_and(|node| !node.pending);
    let others = view.nodes().iter().filter(|node| {
        let may_go =
            (takes_over && node.status.state().is_away()) || (outranks_pending && node.pending);
        node.id != node_id && own.is_of(node) && !may_go
    });
    others.cloned().collect()
}

fn refusal(own: UniqueValue<'_>, holder: &Node) -> String {
    let id = &holder.id;
    let name = &holder.description.hostname;
    let (taken, instead) = match own {
        UniqueValue::Name(name) => (
            format!("the name {name} belongs to node {id}"),
            "give this host another name (`name` in /etc/mini/minid.toml)",
        ),
        UniqueValue::Address(address) => (
            format!("the address {address} belongs to node {name} ({id})"),
            "give this host another address",
        ),
        UniqueValue::TunnelKey(_) => (
            format!("the WireGuard key of this host belongs to node {name} ({id})"),
            "reboot this host, which gives it a new key",
        ),
    };
    if holder.status.state().is_away() {
        format!(
            "{taken}, which is down: remove it with `minictl node rm {id}` if it is gone for good, or {instead}"
        )
    } else {
        format!("{taken}: {instead}")
    }
}

#[cfg(test)]
mod tests {
    use model::{AddressRange, NodeState};
    use store::{Change, State, Transaction};

    use super::*;

    #[test]
    fn the_description_of_a_node_is_bounded() {
        let label = |length: usize| NodeDescription {
            labels: [("disk".to_owned(), "x".repeat(length))].into(),
            ..NodeDescription::default()
        };
        assert!(check(label(1000)).is_ok());
        let refused = check(label(5 << 20)).expect_err("too much");
        assert!(refused.message().contains("labels"), "{refused}");
        let named = |hostname: &str| NodeDescription {
            hostname: hostname.to_owned(),
            ..NodeDescription::default()
        };
        assert!(check(named("node1.example.org")).is_ok());
        assert!(check(named("node1\x1b[2J")).is_err());
        assert!(check(named(&"n".repeat(MAX_NAME_LENGTH + 1))).is_err());
        let router = NodeDescription {
            used_ranges: vec![AddressRange::default(); MAX_RANGES * 100],
            ..NodeDescription::default()
        };
        let kept = check(router).expect("a host with many routes is a host");
        assert_eq!(kept.used_ranges.len(), MAX_RANGES);
    }

    #[test]
    fn a_node_gets_nothing_that_another_one_has() {
        use NodeState::{Disconnected, Down, Ready, Unknown};
        let mut state = State::default();
        for (id, node_state) in [
            ("up", Ready),
            ("off", Down),
            ("left", Disconnected),
            ("new", Unknown),
        ] {
            let mut node = Node {
                id: id.to_owned(),
                ..Node::default()
            };
            node.description.hostname = format!("{id}-host");
            node.status.state = node_state.into();
            node.status.address = format!("192.0.2.{}", id.len());
            let applied = state.apply(Transaction {
                changes: vec![Change::create(node)],
                ..Transaction::default()
            });
            assert_eq!(applied.reply.refusal, None);
        }
        let check = |node: &str, own: UniqueValue<'_>, takes_over: bool, expected: Option<&str>| {
            let found = holders(&state, node, own, takes_over);
            let found: Vec<&str> = found.iter().map(|node| node.id.as_str()).collect();
            assert_eq!(
                found,
                Vec::from_iter(expected),
                "{node} {own:?} {takes_over}"
            );
        };
        for takes_over in [false, true] {
            check("evil", UniqueValue::Name("up-host"), takes_over, Some("up"));
            check(
                "evil",
                UniqueValue::Address("192.0.2.2"),
                takes_over,
                Some("up"),
            );
            check("evil", UniqueValue::Name("UP-Host"), takes_over, Some("up"));
            check("up", UniqueValue::Name("up-host"), takes_over, None);
            check("evil", UniqueValue::Name("free"), takes_over, None);
            check(
                "evil",
                UniqueValue::Name("new-host"),
                takes_over,
                Some("new"),
            );
        }
        check("evil", UniqueValue::Name("off-host"), false, Some("off"));
        check("evil", UniqueValue::Name("left-host"), false, Some("left"));
        check("again", UniqueValue::Name("off-host"), true, None);
        check("again", UniqueValue::Name("left-host"), true, None);
    }

    #[test]
    fn an_address_has_one_spelling() {
        for (said, kept) in [
            ("192.0.2.1", "192.0.2.1"),
            ("::ffff:192.0.2.1", "192.0.2.1"),
            ("2001:DB8:0:0::1", "2001:db8::1"),
            ("node1.example.org", "node1.example.org"),
        ] {
            assert_eq!(address(said).expect("an address"), kept);
        }
        assert!(address(&"1".repeat(MAX_NAME_LENGTH + 1)).is_err());
    }
}
