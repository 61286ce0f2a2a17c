//! What the link of a host does to packets: delay, loss and a smaller MTU. Pure.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The link between a host and the switch. The default is a perfect one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct Link {
    /// How long a packet takes, in either direction. The round trip between two hosts is twice the
    /// sum of their delays.
    pub delay: Duration,
    /// The longest random time that is added to the delay. Packets keep their order.
    pub jitter: Duration,
    /// The share of the packets that the host sends which are lost, from 0 to 1.
    pub loss: f64,
    /// The size of the largest IP packet that passes, in bytes. The host is not told, as on a path
    /// that drops ICMP. Larger packets are fragmented if they allow it, and otherwise dropped.
    pub mtu: Option<u16>,
}

/// The places of the preset with three continents, and the links of their hosts. The round trips
/// are 220 ms between the first two, 100 ms between the first and the last, and 160 ms between the
/// last two.
pub const CITIES: [(&str, Link); 3] = [
    ("Ashburn", Link::distant(40)),
    ("Singapore", Link::distant(70)),
    ("Falkenstein", Link::distant(10)),
];

const ETHERNET_HEADER: usize = 14;
const IPV4: [u8; 2] = [0x08, 0x00];
/// The size of an IPv4 header without options, and the bits of its flags (RFC 791, section 3.1).
const IP_HEADER: usize = 20;
const DONT_FRAGMENT: u16 = 0x4000;
const MORE_FRAGMENTS: u16 = 0x2000;

impl Link {
    const fn distant(delay_ms: u64) -> Link {
        Link {
            delay: Duration::from_millis(delay_ms),
            jitter: Duration::from_millis(1),
            loss: 0.0,
            mtu: None,
        }
    }

    /// Returns whether the link leaves packets alone.
    pub fn is_perfect(&self) -> bool {
        *self == Link::default()
    }

    /// Returns the Ethernet frames that a frame becomes under the link's MTU.
    pub(crate) fn fit(&self, frame: &[u8]) -> Vec<Vec<u8>> {
        match self.mtu.map(usize::from) {
            Some(mtu) if frame.len() > ETHERNET_HEADER + mtu => fragments(frame, mtu),
            _ => vec![frame.to_vec()],
        }
    }
}

impl fmt::Display for Link {
    /// Writes the notation of `minictl lab up --link`, which is empty for a perfect link.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = [
            (!self.delay.is_zero()).then(|| format!("delay={:?}", self.delay)),
            (!self.jitter.is_zero()).then(|| format!("jitter={:?}", self.jitter)),
            (self.loss > 0.0).then(|| format!("loss={}%", (self.loss * 1e6).round() / 1e4)),
            self.mtu.map(|mtu| format!("mtu={mtu}")),
        ];
        let parts: Vec<String> = parts.into_iter().flatten().collect();
        f.write_str(&parts.join(","))
    }
}

/// Splits an IPv4 packet as a router does (RFC 791, section 3.2). Returns nothing for packets that
/// must not be split, and for those with IP options.
fn fragments(frame: &[u8], mtu: usize) -> Vec<Vec<u8>> {
    let Some((head, payload)) = frame.split_at_checked(ETHERNET_HEADER + IP_HEADER) else {
        return Vec::new();
    };
    let ip = &head[ETHERNET_HEADER..];
    let flags = u16::from_be_bytes([ip[6], ip[7]]);
    if head[12..ETHERNET_HEADER] != IPV4 || ip[0] != 0x45 || flags & DONT_FRAGMENT != 0 {
        return Vec::new();
    }
    // Offsets count units of eight bytes.
    let size = (mtu - IP_HEADER) / 8 * 8;
    let parts = payload.chunks(size).enumerate().map(|(index, part)| {
        let mut flags = flags + (index * size / 8) as u16;
        if (index + 1) * size < payload.len() {
            flags |= MORE_FRAGMENTS;
        }
        let mut fragment = [head, part].concat();
        let ip = &mut fragment[ETHERNET_HEADER..][..IP_HEADER];
        ip[2..4].copy_from_slice(&((IP_HEADER + part.len()) as u16).to_be_bytes());
        ip[6..8].copy_from_slice(&flags.to_be_bytes());
        ip[10..12].fill(0);
        let sum = checksum(ip);
        ip[10..12].copy_from_slice(&sum.to_be_bytes());
        fragment
    });
    parts.collect()
}

/// Computes the checksum of an IP header (RFC 1071).
fn checksum(header: &[u8]) -> u16 {
    let words = header.chunks(2);
    let mut sum: u32 = words
        .map(|word| u32::from(u16::from_be_bytes([word[0], word[1]])))
        .sum();
    while sum > 0xffff {
        sum = (sum & 0xffff) + (sum >> 16);
    }
    !(sum as u16)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(flags: u16, payload: usize) -> Vec<u8> {
        let mut frame = vec![0; ETHERNET_HEADER + IP_HEADER + payload];
        frame[12..15].copy_from_slice(&[0x08, 0x00, 0x45]);
        frame[20..22].copy_from_slice(&flags.to_be_bytes());
        frame
    }

    #[test]
    fn a_packet_above_the_mtu_is_split_or_dropped() {
        let link = Link {
            mtu: Some(1400),
            ..Link::default()
        };
        let check = |flags: u16, payload: usize, expected: &[(u16, usize)]| {
            let frames = link.fit(&frame(flags, payload));
            let found: Vec<(u16, usize)> = frames
                .iter()
                .map(|frame| (u16::from_be_bytes([frame[20], frame[21]]), frame.len() - 34))
                .collect();
            assert_eq!(found, expected);
        };
        check(DONT_FRAGMENT, 1380, &[(DONT_FRAGMENT, 1380)]);
        check(DONT_FRAGMENT, 1381, &[]);
        check(0, 1480, &[(MORE_FRAGMENTS, 1376), (172, 104)]);
        let more = MORE_FRAGMENTS;
        check(more + 185, 1480, &[(more + 185, 1376), (more + 357, 104)]);
        for fragment in link.fit(&frame(0, 1480)) {
            assert_eq!(checksum(&fragment[14..34]), 0);
        }
    }

    #[test]
    fn the_cities_are_as_far_apart_as_the_real_ones() {
        let round_trip =
            |a: usize, b: usize| (CITIES[a].1.delay + CITIES[b].1.delay).as_millis() * 2;
        assert_eq!(
            [round_trip(0, 1), round_trip(0, 2), round_trip(1, 2)],
            [220, 100, 160]
        );
    }
}
