//! Packing: netlink attributes and nf_tables messages in one batch (`linux/netfilter/nfnetlink.h`).

use std::ops::Range;

/// The netlink subsystem `NFNL_SUBSYS_NFTABLES`.
const SUBSYSTEM: u16 = 10;
const NFNL_MSG_BATCH_BEGIN: u16 = 0x10;
const NFNL_MSG_BATCH_END: u16 = 0x11;
const NLM_F_REQUEST: u16 = 0x1;
const NLM_F_ACK: u16 = 0x4;
/// The netlink flag `NLM_F_DUMP`.
pub(crate) const DUMP: u16 = 0x300;
/// The netlink flag `NLM_F_CREATE`.
pub(crate) const CREATE: u16 = 0x400;
/// `NLM_F_APPEND`, which puts a rule last in its chain.
pub(crate) const APPEND: u16 = 0x800;
const NLA_F_NESTED: u16 = 0x8000;

/// The family of the packets that the rules of a table see (`NFPROTO_*`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Family {
    /// IPv4 and IPv6 packets. Only other programs' tables have this family.
    Inet = 1,
    /// IPv4 packets.
    Ip = 2,
    /// Frames between the ports of a bridge.
    Bridge = 7,
    /// IPv6 packets.
    Ip6 = 10,
}

impl Family {
    /// The one of this number, if it sees packets that are routed.
    pub(crate) fn routed(number: u8) -> Option<Family> {
        [Family::Inet, Family::Ip, Family::Ip6]
            .into_iter()
            .find(|family| *family as u8 == number)
    }

    /// Returns the name of the family in `nft`.
    pub fn name(self) -> &'static str {
        match self {
            Family::Inet => "inet",
            Family::Ip => "ip",
            Family::Bridge => "bridge",
            Family::Ip6 => "ip6",
        }
    }

    /// How many registers of 4 bytes an address takes.
    pub(super) fn registers(self) -> u32 {
        match self {
            Family::Inet | Family::Ip | Family::Bridge => 1,
            Family::Ip6 => 4,
        }
    }
}

/// The nf_tables messages in use (`enum nf_tables_msg_types`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u16)]
pub(crate) enum Kind {
    NewTable = 0,
    GetTable = 1,
    DelTable = 2,
    NewChain = 3,
    GetChain = 4,
    DelChain = 5,
    NewRule = 6,
    GetRule = 7,
    DelRule = 8,
    NewSet = 9,
    NewSetElem = 12,
    GetSetElem = 13,
    DelSetElem = 14,
    GetGeneration = 16,
}

impl Kind {
    pub(crate) fn message_type(self) -> u16 {
        SUBSYSTEM << 8 | self as u16
    }
}

/// A growing buffer of attributes; numbers go big-endian, as nf_tables has them.
#[derive(Debug, Default)]
pub struct Attributes {
    /// The attributes as they are sent.
    pub bytes: Vec<u8>,
}

impl Attributes {
    /// Appends an attribute.
    pub fn put(&mut self, kind: u16, value: &[u8]) -> &mut Self {
        let length = u16::try_from(4 + value.len()).expect("an attribute of ours fits 64 KiB");
        self.bytes.extend_from_slice(&length.to_ne_bytes());
        self.bytes.extend_from_slice(&kind.to_ne_bytes());
        self.bytes.extend_from_slice(value);
        self.bytes.resize(self.bytes.len().next_multiple_of(4), 0);
        self
    }

    /// Appends a number in network byte order.
    pub fn put_u32(&mut self, kind: u16, value: u32) -> &mut Self {
        self.put(kind, &value.to_be_bytes())
    }

    /// Appends a number in network byte order.
    pub fn put_u64(&mut self, kind: u16, value: u64) -> &mut Self {
        self.put(kind, &value.to_be_bytes())
    }

    /// A string with its closing zero.
    pub fn put_str(&mut self, kind: u16, value: &str) -> &mut Self {
        let mut bytes = value.as_bytes().to_vec();
        bytes.push(0);
        self.put(kind, &bytes)
    }

    /// Appends an attribute that consists of others.
    pub fn nest(&mut self, kind: u16, fill: impl FnOnce(&mut Attributes)) -> &mut Self {
        let mut inner = Attributes::default();
        fill(&mut inner);
        self.put(kind | NLA_F_NESTED, &inner.bytes)
    }
}

/// Walks over the attributes of a received message.
pub fn attributes(mut bytes: &[u8]) -> impl Iterator<Item = (u16, &[u8])> {
    std::iter::from_fn(move || {
        let length = usize::from(u16::from_ne_bytes(bytes.get(..2)?.try_into().ok()?));
        let kind = u16::from_ne_bytes(bytes.get(2..4)?.try_into().ok()?) & 0x3fff;
        let value = bytes.get(4..length)?;
        bytes = bytes.get(length.next_multiple_of(4)..).unwrap_or_default();
        Some((kind, value))
    })
}

/// Messages that take effect together or not at all.
#[derive(Debug)]
pub(crate) struct Batch<'a> {
    pub(crate) bytes: Vec<u8>,
    pub(crate) family: Family,
    /// The name of the table that all messages are about.
    pub(crate) table: &'a str,
    sequence: u32,
    /// What each message is about, for errors: (sequence number, words).
    pub(crate) subjects: Vec<(u32, String)>,
}

impl<'a> Batch<'a> {
    /// A batch about a table.
    pub(crate) fn about(family: Family, table: &'a str) -> Batch<'a> {
        let mut batch = Batch {
            bytes: Vec::new(),
            family,
            table,
            sequence: 0,
            subjects: Vec::new(),
        };
        batch.message(NFNL_MSG_BATCH_BEGIN, NLM_F_REQUEST, 0, SUBSYSTEM, &[]);
        batch
    }

    /// Adds a message about the family; the first one asks to be acknowledged, which says that all
    /// took effect.
    pub(crate) fn push(
        &mut self,
        kind: Kind,
        flags: u16,
        subject: impl Into<String>,
        fill: impl FnOnce(&mut Attributes),
    ) {
        let acknowledge = if self.subjects.is_empty() {
            NLM_F_ACK
        } else {
            0
        };
        let mut attributes = Attributes::default();
        fill(&mut attributes);
        let flags = NLM_F_REQUEST | acknowledge | flags;
        let family = self.family as u8;
        let sequence = self.message(kind.message_type(), flags, family, 0, &attributes.bytes);
        self.subjects.push((sequence, subject.into()));
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.subjects.is_empty()
    }

    /// Closes the batch.
    pub(crate) fn finish(mut self) -> Batch<'a> {
        self.message(NFNL_MSG_BATCH_END, NLM_F_REQUEST, 0, SUBSYSTEM, &[]);
        self
    }

    fn message(
        &mut self,
        kind: u16,
        flags: u16,
        family: u8,
        resource: u16,
        attributes: &[u8],
    ) -> u32 {
        self.sequence += 1;
        write_message(
            &mut self.bytes,
            kind,
            flags,
            self.sequence,
            family,
            resource,
            attributes,
        );
        self.sequence
    }
}

/// Encodes one message outside a batch, such as a query. Without a family, it applies to all.
pub(crate) fn request(
    kind: Kind,
    flags: u16,
    family: Option<Family>,
    attributes: &[u8],
) -> Vec<u8> {
    let mut bytes = Vec::new();
    write_message(
        &mut bytes,
        kind.message_type(),
        NLM_F_REQUEST | flags,
        1,
        family.map_or(0, |family| family as u8),
        0,
        attributes,
    );
    bytes
}

/// Where the attributes of a received nf_tables message are: after `nlmsghdr` and `nfgenmsg`.
pub(crate) const PAYLOAD: Range<usize> = 20..usize::MAX;

pub(crate) fn write_message(
    out: &mut Vec<u8>,
    kind: u16,
    flags: u16,
    sequence: u32,
    family: u8,
    resource: u16,
    attributes: &[u8],
) {
    let length = u32::try_from(20 + attributes.len()).expect("a message of ours is small");
    out.extend_from_slice(&length.to_ne_bytes());
    out.extend_from_slice(&kind.to_ne_bytes());
    out.extend_from_slice(&flags.to_ne_bytes());
    out.extend_from_slice(&sequence.to_ne_bytes());
    out.extend_from_slice(&0u32.to_ne_bytes());
    out.push(family);
    out.push(0);
    out.extend_from_slice(&resource.to_be_bytes());
    out.extend_from_slice(attributes);
}
