//! Types that the `nft` tool has no name for. They are declared with `typeof` and an expression, so
//! that `nft` can parse its own listing.

use super::table::{Set, Type};
use super::wire::Family;

// `enum udata_set_typeof_type`, `enum expr_types`, `enum proto_desc_id` and the like, of nftables.
const EXPRESSION: u8 = 0;
const DETAILS: u8 = 1;
const PAYLOAD: u32 = 7;
const META: u32 = 9;
const CT: u32 = 12;
const CONCATENATION: u32 = 13;
const NUMBER: u32 = 23;
const ANY_PORTS: u32 = 11;
const IPV4: u32 = 12;
const IPV6: u32 = 13;
const ETHERNET: u32 = 17;
const EITHER_DIRECTION: u32 = u32::MAX;

impl Set {
    /// Whether one of its types has no name.
    pub(super) fn is_by_expression(&self) -> bool {
        let mut types = self.key.iter().chain(self.value);
        types.any(|t| matches!(t, Type::Index | Type::Zone))
    }
}

impl Type {
    /// An expression of this type, as `nft` writes it.
    pub(super) fn expression(self, family: Family) -> &'static str {
        match self {
            Type::Address | Type::Range if family == Family::Ip6 => "ip6 daddr",
            Type::Address | Type::Range => "ip daddr",
            Type::Ethernet => "ether saddr",
            Type::Protocol => "meta l4proto",
            Type::Port => "th dport",
            Type::Mark => "meta mark",
            Type::Link => "meta iifname",
            Type::Index => "numgen random mod 2",
            Type::Zone => "ct zone",
            Type::Verdict => "verdict",
        }
    }

    /// Returns an expression of this type, encoded as a note in a set.
    fn note(self, family: Family) -> Vec<u8> {
        match self {
            Type::Address | Type::Range if family == Family::Ip6 => of(PAYLOAD, &[IPV6, 9]),
            Type::Address | Type::Range => of(PAYLOAD, &[IPV4, 12]),
            Type::Ethernet => of(PAYLOAD, &[ETHERNET, 2]),
            Type::Protocol => of(META, &[16]),
            Type::Port => of(PAYLOAD, &[ANY_PORTS, 2]),
            Type::Mark => of(META, &[3]),
            Type::Link => of(META, &[6]),
            Type::Index => of(NUMBER, &[1, 2, 0]),
            Type::Zone => of(CT, &[17, EITHER_DIRECTION]),
            Type::Verdict => Vec::new(),
        }
    }
}

/// What a note of these types says.
pub(super) fn note(types: &[Type], family: Family) -> Vec<u8> {
    if let [one] = types {
        return one.note(family);
    }
    let parts = (0..)
        .zip(types)
        .flat_map(|(index, one)| put(index, &one.note(family)));
    let parts: Vec<u8> = parts.collect();
    [
        put(EXPRESSION, &CONCATENATION.to_ne_bytes()),
        put(DETAILS, &parts),
    ]
    .concat()
}

fn of(expression: u32, details: &[u32]) -> Vec<u8> {
    let details = (0..)
        .zip(details)
        .flat_map(|(index, number)| put(index, &number.to_ne_bytes()));
    let details: Vec<u8> = details.collect();
    [
        put(EXPRESSION, &expression.to_ne_bytes()),
        put(DETAILS, &details),
    ]
    .concat()
}

/// Encodes one part of a note: kind, length, value.
pub(super) fn put(kind: u8, value: &[u8]) -> Vec<u8> {
    [&[kind, value.len() as u8], value].concat()
}
