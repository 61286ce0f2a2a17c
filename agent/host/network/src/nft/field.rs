//! The fields of a packet that rules compare with numbers.

use std::fmt;

use super::wire::Family;

/// A numeric property of a packet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Field {
    /// The version of IP (`NFPROTO_*`).
    Family,
    /// The transport protocol (`IPPROTO_*`).
    Protocol,
    /// The source address.
    Source,
    /// The destination address.
    Destination,
    /// The destination address before it was translated.
    OriginalDestination,
    /// The source port.
    SourcePort,
    /// The destination port.
    Port,
    /// The destination port before it was translated.
    OriginalPort,
}

impl Field {
    /// Returns the size of the field in bytes.
    pub(crate) fn size(self, family: Family) -> usize {
        match self {
            Field::Family | Field::Protocol => 1,
            Field::SourcePort | Field::Port | Field::OriginalPort => 2,
            _ if family == Family::Ip6 => 16,
            _ => 4,
        }
    }
}

impl fmt::Display for Field {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Field::Family => "meta nfproto",
            Field::Protocol => "meta l4proto",
            Field::Source => "ip saddr",
            Field::Destination => "ip daddr",
            Field::OriginalDestination => "ct original ip daddr",
            Field::SourcePort => "th sport",
            Field::Port => "th dport",
            Field::OriginalPort => "ct original proto-dst",
        })
    }
}

/// Reads the value of a field, which is in network byte order.
pub(super) fn big_endian(bytes: &[u8]) -> u128 {
    bytes
        .iter()
        .fold(0, |number, byte| (number << 8) | u128::from(*byte))
}
