//! A table of sets, maps and chains, and the messages that put it into the kernel.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

use ipnet::{IpNet, Ipv4Net};

use super::attribute::*;
use super::clause::{Clause, link_name};
use super::expression::{Expressions, NF_ACCEPT, NFT_GOTO, NFT_JUMP, verdict};
use super::typed;
use super::wire::{APPEND, Attributes, Batch, CREATE, Family, Kind};
use crate::netlink::MacAddr;
use crate::protocol::Protocol;

/// The name of the table for this host's own networks, and of a switch's.
pub const NAME: &str = "mini";

/// The name of the tables for networks that this host shares with others.
pub const CLUSTER_TABLE: &str = "mini-cluster";

/// The loopback range.
pub const LOOPBACK: IpNet = IpNet::V4(Ipv4Net::new_assert(Ipv4Addr::new(127, 0, 0, 0), 8));

/// What a table of ours holds. Equal tables have equal text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Table {
    /// The family of the packets that the table sees.
    pub family: Family,
    /// The name of the table.
    pub name: &'static str,
    /// Its sets and maps.
    pub sets: Vec<Set>,
    /// The chains of the table.
    pub chains: Vec<Chain>,
}

/// A named set or map.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Set {
    /// The name of the set or map.
    pub name: &'static str,
    /// What keys are made of.
    pub key: &'static [Type],
    /// Empty for a set, otherwise what the map's values are made of.
    pub value: &'static [Type],
    /// Seconds after which elements that rules have added expire. Such a set starts empty, and only
    /// the kernel fills it.
    pub timeout: Option<u32>,
    /// What is in it.
    pub elements: BTreeSet<Element>,
}

/// An element of a set, or a key with its value in a map.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Element {
    /// The key of the element.
    pub key: Vec<Datum>,
    /// Its value in a map; empty in a set.
    pub value: Vec<Datum>,
}

/// One component of a key or value.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Datum {
    /// An address of the table's family.
    Address(IpAddr),
    /// A range of the table's family, the only component of its key.
    Range(IpNet),
    /// A protocol: TCP or UDP.
    Protocol(Protocol),
    /// A port of TCP or UDP.
    Port(u16),
    /// A link's name.
    Link(String),
    /// An Ethernet address.
    Ethernet(MacAddr),
    /// The number of one among several.
    Index(u32),
    /// A packet's mark.
    Mark(u32),
    /// A zone of connection tracking.
    Zone(u16),
    /// Continue in another chain and come back.
    Jump(Cow<'static, str>),
    /// Continue in another chain.
    Goto(Cow<'static, str>),
}

/// The type of a component: see [`Datum`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Type {
    /// An address.
    Address,
    /// A range of addresses.
    Range,
    /// A protocol: TCP or UDP.
    Protocol,
    /// A port.
    Port,
    /// A link's name.
    Link,
    /// An Ethernet address.
    Ethernet,
    /// A number.
    Index,
    /// A packet's mark.
    Mark,
    /// A zone of connection tracking.
    Zone,
    /// Where to go on: [`Datum::Jump`] or [`Datum::Goto`].
    Verdict,
}

/// A chain and its rules.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Chain {
    /// The name of the chain.
    pub name: Cow<'static, str>,
    /// `None` for a chain that is only jumped to.
    pub hook: Option<Hook>,
    /// Its rules, each in the order in which its parts are tried.
    pub rules: Vec<Vec<Clause>>,
}

/// Where the kernel calls a chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Hook {
    /// The type of the chain: `filter` or `nat`.
    pub kind: &'static str,
    /// When a packet comes to it.
    pub point: HookPoint,
    /// The priority of the chain. Of several chains at one point, the lowest comes first.
    pub priority: i32,
}

/// A point on a packet's way at which the kernel calls chains (`enum nf_inet_hooks`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u32)]
pub enum HookPoint {
    /// It has just come by a link.
    Prerouting = 0,
    /// It is for this host.
    Input = 1,
    /// It is passed on to another link.
    Forward = 2,
    /// This host sends it.
    Output = 3,
    /// It is about to leave by a link.
    Postrouting = 4,
}

/// Elements in one message: far below the 64 KiB that an attribute can hold.
const CHUNK: usize = 400;

impl Table {
    /// The messages that atomically replace the kernel's table with this one.
    pub(crate) fn replace(&self) -> Batch<'static> {
        self.replace_with(|batch, set| add_elements(batch, set.name, &set.elements))
    }

    /// Returns the messages that replace the kernel's table, with a message for each element, since
    /// the kernel says of each message whether it refuses it. Also returns the index of the set and
    /// the element for the sequence number of each such message.
    pub(super) fn replace_one_by_one(&self) -> (Batch<'static>, BTreeMap<u32, (usize, &Element)>) {
        let mut singles = BTreeMap::new();
        let mut index = 0..;
        let batch = self.replace_with(|batch, set| {
            let index = index.next().unwrap_or_default();
            for element in &set.elements {
                add_elements(batch, set.name, [element]);
                let sent = batch.subjects.last().map(|(sequence, _)| *sequence);
                singles.extend(sent.map(|sequence| (sequence, (index, element))));
            }
        });
        (batch, singles)
    }

    /// The messages that create a table without sets, or else replace the rules of its chains.
    pub(super) fn refill(&self) -> Batch<'static> {
        let mut batch = Batch::about(self.family, self.name);
        new_table(&mut batch);
        for chain in &self.chains {
            chain.create(&mut batch);
            chain.clear(&mut batch);
            chain.fill(&mut batch);
        }
        batch.finish()
    }

    fn replace_with<'a>(&'a self, mut fill: impl FnMut(&mut Batch<'_>, &'a Set)) -> Batch<'static> {
        let mut batch = Batch::about(self.family, self.name);
        // Create the table first, so that deleting it can't fail. The batch is atomic.
        new_table(&mut batch);
        delete_table(&mut batch);
        new_table(&mut batch);
        for (index, set) in self.sets.iter().enumerate() {
            set.create(&mut batch, index);
        }
        for chain in &self.chains {
            chain.create(&mut batch);
        }
        for set in &self.sets {
            fill(&mut batch, set);
        }
        for chain in &self.chains {
            chain.fill(&mut batch);
        }
        batch.finish()
    }
}

/// The messages that delete a table.
pub(crate) fn removal(family: Family, name: &'static str) -> Batch<'static> {
    let mut batch = Batch::about(family, name);
    new_table(&mut batch);
    delete_table(&mut batch);
    batch.finish()
}

fn new_table(batch: &mut Batch<'_>) {
    let name = batch.table;
    batch.push(Kind::NewTable, CREATE, "all", |a| {
        a.put_str(NFTA_TABLE_NAME, name)
            .put_u32(NFTA_TABLE_FLAGS, 0);
    });
}

fn delete_table(batch: &mut Batch<'_>) {
    let name = batch.table;
    batch.push(Kind::DelTable, 0, "all", |a| {
        a.put_str(NFTA_TABLE_NAME, name);
    });
}

/// Adds elements to a set or map; those that are there already stay.
pub(crate) fn add_elements<'a>(
    batch: &mut Batch<'_>,
    set: &str,
    elements: impl IntoIterator<Item = &'a Element>,
) {
    elements_message(batch, Kind::NewSetElem, CREATE, set, elements);
}

/// Deletes elements, all of which must be there.
pub(crate) fn delete_elements<'a>(
    batch: &mut Batch<'_>,
    set: &str,
    elements: impl IntoIterator<Item = &'a Element>,
) {
    elements_message(batch, Kind::DelSetElem, 0, set, elements);
}

fn elements_message<'a>(
    batch: &mut Batch<'_>,
    kind: Kind,
    flags: u16,
    set: &str,
    elements: impl IntoIterator<Item = &'a Element>,
) {
    let elements: Vec<&Element> = elements.into_iter().collect();
    let table = batch.table;
    for chunk in elements.chunks(CHUNK) {
        batch.push(kind, flags, format!("elements of {set}"), |a| {
            a.put_str(NFTA_SET_ELEM_LIST_TABLE, table)
                .put_str(NFTA_SET_ELEM_LIST_SET, set)
                .nest(NFTA_SET_ELEM_LIST_ELEMENTS, |list| {
                    for element in chunk {
                        element.list(list);
                    }
                });
        });
    }
}

/// The flag `NFT_SET_ELEM_INTERVAL_END`, which marks the end of a range.
pub(super) const ENDS: u32 = 1;

impl Element {
    /// Appends the element to a message's list; a range is two, its beginning and what follows its
    /// end.
    pub(crate) fn list(&self, list: &mut Attributes) {
        for (key, flags) in self.ends() {
            list.nest(NFTA_LIST_ELEM, |element| {
                element.nest(NFTA_SET_ELEM_KEY, |value| {
                    value.put(NFTA_DATA_VALUE, &key);
                });
                match self.value.as_slice() {
                    [] => {}
                    [Datum::Jump(chain)] => {
                        element.nest(NFTA_SET_ELEM_DATA, |value| {
                            verdict(value, NFT_JUMP, Some(chain))
                        });
                    }
                    [Datum::Goto(chain)] => {
                        element.nest(NFTA_SET_ELEM_DATA, |value| {
                            verdict(value, NFT_GOTO, Some(chain))
                        });
                    }
                    data => {
                        element.nest(NFTA_SET_ELEM_DATA, |value| {
                            value.put(NFTA_DATA_VALUE, &bytes(data));
                        });
                    }
                }
                if flags != 0 {
                    element.put_u32(NFTA_SET_ELEM_FLAGS, flags);
                }
            });
        }
    }

    /// The keys that the kernel has for it, with their flags.
    pub(super) fn ends(&self) -> Vec<(Vec<u8>, u32)> {
        let mut ends = vec![(bytes(&self.key), 0)];
        let after = match self.key.as_slice() {
            [Datum::Range(IpNet::V4(net))] => u32::from(net.broadcast())
                .checked_add(1)
                .map(|after| after.to_be_bytes().to_vec()),
            [Datum::Range(IpNet::V6(net))] => u128::from(net.broadcast())
                .checked_add(1)
                .map(|after| after.to_be_bytes().to_vec()),
            _ => None,
        };
        ends.extend(after.map(|after| (after, ENDS)));
        ends
    }
}

/// Encodes data as in the kernel's registers: each component of several begins on a word of 4
/// bytes.
pub(super) fn bytes(data: &[Datum]) -> Vec<u8> {
    let mut all = Vec::with_capacity(4 * data.len());
    for datum in data {
        if data.len() > 1 {
            all.resize(all.len().next_multiple_of(4), 0);
        }
        datum.write(&mut all);
    }
    if data.len() > 1 {
        all.resize(all.len().next_multiple_of(4), 0);
    }
    all
}

impl Datum {
    fn write(&self, out: &mut Vec<u8>) {
        match self {
            Datum::Address(address) => out.extend(octets(*address)),
            Datum::Range(net) => out.extend(octets(net.network())),
            Datum::Protocol(Protocol::Tcp) => out.push(libc::IPPROTO_TCP as u8),
            Datum::Protocol(Protocol::Udp) => out.push(libc::IPPROTO_UDP as u8),
            Datum::Port(port) => out.extend(port.to_be_bytes()),
            Datum::Link(name) => out.extend(link_name(name)),
            Datum::Ethernet(mac) => out.extend(mac.0),
            Datum::Index(number) | Datum::Mark(number) => out.extend(number.to_ne_bytes()),
            Datum::Zone(zone) => out.extend(zone.to_ne_bytes()),
            // A verdict is not encoded as bytes: see `Element::list`.
            Datum::Jump(_) | Datum::Goto(_) => {}
        }
    }
}

/// The address in network byte order.
pub(super) fn octets(address: IpAddr) -> Vec<u8> {
    match address {
        IpAddr::V4(address) => address.octets().to_vec(),
        IpAddr::V6(address) => address.octets().to_vec(),
    }
}

impl Type {
    fn length(self, family: Family) -> u32 {
        match self {
            Type::Protocol => 1,
            Type::Port | Type::Zone => 2,
            Type::Address | Type::Range => 4 * family.registers(),
            Type::Index | Type::Mark => 4,
            Type::Ethernet => 6,
            Type::Link | Type::Verdict => 16,
        }
    }

    /// The number by which the `nft` tool knows the type (for listings alone; the kernel looks at
    /// that of verdicts only).
    fn number(self, family: Family) -> u32 {
        match self {
            Type::Address | Type::Range if family == Family::Ip6 => 8,
            Type::Address | Type::Range => 7,
            Type::Ethernet => 9,
            Type::Protocol => 12,
            // Plain numbers.
            Type::Index | Type::Zone => 4,
            Type::Port => 13,
            Type::Mark => 19,
            Type::Link => 41,
            Type::Verdict => 0xffff_ff00,
        }
    }
}

fn length(types: &[Type], family: Family) -> u32 {
    let length = |one: &Type| one.length(family);
    match types {
        [one] => length(one),
        several => several.iter().map(|t| length(t).next_multiple_of(4)).sum(),
    }
}

/// `nft` numbers a concatenation by six bits a component.
fn numbers(types: &[Type], family: Family) -> u32 {
    match types {
        [one] => one.number(family),
        several => several
            .iter()
            .fold(0, |number, t| number << 6 | t.number(family)),
    }
}

impl Set {
    const INTERVAL: u32 = 4;
    const MAP: u32 = 8;
    const TIMEOUT: u32 = 16;
    const BY_RULES: u32 = 32;
    /// How many elements rules may put into a set.
    const ROOM: u32 = 65535;

    pub(super) fn create(&self, batch: &mut Batch<'_>, index: usize) {
        let table = batch.table;
        let family = batch.family;
        let ranges = self.key == [Type::Range];
        let flag = |set: bool, flag: u32| if set { flag } else { 0 };
        let flags = flag(ranges, Set::INTERVAL)
            | flag(!self.value.is_empty(), Set::MAP)
            | flag(self.timeout.is_some(), Set::TIMEOUT | Set::BY_RULES);
        batch.push(Kind::NewSet, CREATE, format!("set {}", self.name), |a| {
            a.put_str(NFTA_SET_TABLE, table)
                .put_str(NFTA_SET_NAME, self.name)
                .put_u32(NFTA_SET_FLAGS, flags);
            a.put_u32(NFTA_SET_KEY_TYPE, numbers(self.key, family));
            a.put_u32(NFTA_SET_KEY_LEN, length(self.key, family));
            if !self.value.is_empty() {
                a.put_u32(NFTA_SET_DATA_TYPE, numbers(self.value, family));
                if self.value != [Type::Verdict] {
                    a.put_u32(NFTA_SET_DATA_LEN, length(self.value, family));
                }
            }
            if let Some(seconds) = self.timeout {
                a.nest(NFTA_SET_DESC, |description| {
                    description.put_u32(NFTA_SET_DESC_SIZE, Set::ROOM);
                });
                a.put_u64(NFTA_SET_TIMEOUT, 1000 * u64::from(seconds));
            }
            a.put_u32(NFTA_SET_ID, index as u32 + 1);
            // For listings: what `nft` shall read in the host's byte order
            // (`NFTNL_UDATA_SET_KEYBYTEORDER` and `..DATA..`), and of what types it shall take it
            // to be (`NFTNL_UDATA_SET_KEY_TYPEOF` and `..DATA..`).
            let mut native = Vec::new();
            if self.key == [Type::Link] {
                native.extend([[0, 4].as_slice(), &1u32.to_ne_bytes()].concat());
            }
            if matches!(self.value, [Type::Mark | Type::Zone]) {
                native.extend([[1, 4].as_slice(), &1u32.to_ne_bytes()].concat());
            }
            if self.is_by_expression() {
                native.extend(typed::put(3, &typed::note(self.key, family)));
                native.extend(typed::put(4, &typed::note(self.value, family)));
            }
            if !native.is_empty() {
                a.put(NFTA_SET_USERDATA, &native);
            }
        });
    }
}

impl Chain {
    pub(super) fn create(&self, batch: &mut Batch<'_>) {
        let table = batch.table;
        batch.push(
            Kind::NewChain,
            CREATE,
            format!("chain {}", self.name),
            |a| {
                a.put_str(NFTA_CHAIN_TABLE, table)
                    .put_str(NFTA_CHAIN_NAME, &self.name);
                if let Some(hook) = self.hook {
                    a.nest(NFTA_CHAIN_HOOK, |h| {
                        h.put_u32(NFTA_HOOK_HOOKNUM, hook.point as u32)
                            .put(NFTA_HOOK_PRIORITY, &hook.priority.to_be_bytes());
                    });
                    a.put_u32(NFTA_CHAIN_POLICY, NF_ACCEPT as u32)
                        .put_str(NFTA_CHAIN_TYPE, hook.kind);
                }
            },
        );
    }

    /// Appends all rules. Each carries its own text, which identifies it.
    pub(super) fn fill(&self, batch: &mut Batch<'_>) {
        let table = batch.table;
        let family = batch.family;
        for rule in &self.rules {
            batch.push(
                Kind::NewRule,
                CREATE | APPEND,
                format!("rule {:?} of chain {}", words(rule, family), self.name),
                |a| {
                    let mut expressions = Expressions::of(family);
                    for clause in rule {
                        clause.encode(&mut expressions);
                    }
                    a.put_str(NFTA_RULE_TABLE, table)
                        .put_str(NFTA_RULE_CHAIN, &self.name);
                    a.nest(NFTA_RULE_EXPRESSIONS, |list| *list = expressions.list);
                    a.put(NFTA_RULE_USERDATA, &tag(rule, family));
                },
            );
        }
    }

    /// Deletes all rules.
    pub(super) fn clear(&self, batch: &mut Batch<'_>) {
        let table = batch.table;
        let subject = format!("rules of chain {}", self.name);
        batch.push(Kind::DelRule, 0, subject, |a| {
            a.put_str(NFTA_RULE_TABLE, table)
                .put_str(NFTA_RULE_CHAIN, &self.name);
        });
    }

    /// Deletes the chain, which must be empty and not the target of any jump.
    pub(super) fn delete(&self, batch: &mut Batch<'_>) {
        let table = batch.table;
        batch.push(Kind::DelChain, 0, format!("chain {}", self.name), |a| {
            a.put_str(NFTA_CHAIN_TABLE, table)
                .put_str(NFTA_CHAIN_NAME, &self.name);
        });
    }
}

/// A rule's tag: its text, as user data of a type that the `nft` tool ignores.
pub(super) fn tag(rule: &[Clause], family: Family) -> Vec<u8> {
    const OURS: u8 = 0x6d;
    const ROOM: usize = 200;
    let text = words(rule, family);
    let text = &text.as_bytes()[..text.len().min(ROOM)];
    [&[OURS, text.len() as u8], text].concat()
}

pub(super) fn words(rule: &[Clause], family: Family) -> String {
    let clauses: Vec<String> = rule.iter().map(Clause::to_string).collect();
    let text = clauses.join(" ");
    match family {
        Family::Inet | Family::Ip | Family::Bridge => text,
        Family::Ip6 => text
            .replace("ip saddr", "ip6 saddr")
            .replace("ip daddr", "ip6 daddr"),
    }
}
