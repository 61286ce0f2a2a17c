//! Chooses subnets and addresses. Pure.

use std::net::{Ipv4Addr, Ipv6Addr};

use ipnet::{IpNet, Ipv4Net};
use spec::subnet::Subnet;

/// Subnets for the predefined network, in order of preference: /16 of private ranges that few
/// others use, then /20.
pub(crate) fn default_pool() -> impl Iterator<Item = Ipv4Net> {
    sixteens().chain(user_pool())
}

/// Subnets for user-made networks: /20 (4,093 endpoints) out of the same ranges, without the first
/// choice of the predefined network; then out of the one that most hosts use.
pub(crate) fn user_pool() -> impl Iterator<Item = Ipv4Net> {
    let last = Ipv4Net::new_assert(Ipv4Addr::new(192, 168, 0, 0), 16);
    sixteens()
        .skip(1)
        .chain([last])
        .flat_map(|net| net.subnets(20).into_iter().flatten())
}

fn sixteens() -> impl Iterator<Item = Ipv4Net> {
    let ten = (88..96).map(|second| Ipv4Addr::new(10, second, 0, 0));
    let one_seven_two = (20..32).map(|second| Ipv4Addr::new(172, second, 0, 0));
    ten.chain(one_seven_two)
        .map(|address| Ipv4Net::new_assert(address, 16))
}

/// The first subnet that overlaps none of those taken.
pub(crate) fn first_free(
    mut pool: impl Iterator<Item = Ipv4Net>,
    taken: &[IpNet],
) -> Option<Ipv4Net> {
    pool.find(|candidate| {
        let candidate = IpNet::V4(*candidate);
        taken.iter().all(|other| !overlap(&candidate, other))
    })
}

/// Whether two subnets share an address.
pub(crate) fn overlap(a: &IpNet, b: &IpNet) -> bool {
    a.contains(b) || b.contains(a)
}

/// The first range that overlaps one in use, with the range that it overlaps and its owner.
pub(crate) fn collision(
    mut ranges: impl Iterator<Item = IpNet>,
    used: &[(IpNet, String)],
) -> Option<(IpNet, IpNet, &str)> {
    ranges.find_map(|range| {
        let (other, owner) = used.iter().find(|(other, _)| overlap(&range, other))?;
        Some((range, *other, owner.as_str()))
    })
}

/// Above this number, a host's ranges are merged into wider ones.
const MANY: usize = 64;
/// The private IPv4 ranges. Only they matter: a host may have hundreds of thousands of routes to
/// other addresses.
const PRIVATE: [([u8; 4], u8); 4] = [
    ([10, 0, 0, 0], 8),
    ([100, 64, 0, 0], 10),
    ([172, 16, 0, 0], 12),
    ([192, 168, 0, 0], 16),
];

/// The private ranges among these, sorted and without nested ones. If there are many, they are
/// merged into wider ones.
pub(crate) fn summary(mut ranges: Vec<Ipv4Net>) -> Vec<Ipv4Net> {
    let private = PRIVATE.map(|(first, length)| Ipv4Net::new_assert(first.into(), length));
    ranges.retain(|range| {
        let mut private = private.iter();
        private.any(|private| overlap(&(*range).into(), &(*private).into()))
    });
    ranges.sort_by_key(|range| (range.network(), range.prefix_len()));
    ranges.dedup_by(|next, kept| kept.contains(&*next));
    for length in [24, 16] {
        if ranges.len() <= MANY {
            break;
        }
        let widened = ranges.into_iter().map(|range| {
            Ipv4Net::new_assert(range.network(), range.prefix_len().min(length)).trunc()
        });
        ranges = Ipv4Net::aggregate(&widened.collect());
    }
    ranges
}

/// Whether a route is so wide that it means "everything" (a default route, or the halves that VPNs
/// put over it) and says nothing of what is in use.
pub(crate) fn is_catch_all(route: &IpNet) -> bool {
    route.prefix_len() < 4
}

/// Every usable address once, starting after `last`, so that a released address is reused last.
pub(crate) fn candidates(
    subnet: Ipv4Net,
    gateway: Ipv4Addr,
    last: Option<Ipv4Addr>,
) -> impl Iterator<Item = Ipv4Addr> {
    let (first, size) = usable(subnet);
    let start = match last.map(u32::from) {
        Some(last) if (first..first.saturating_add(size)).contains(&last) => last - first + 1,
        _ => 0,
    };
    (0..size)
        .map(move |step| Ipv4Addr::from(first + (start + step) % size))
        .filter(move |address| *address != gateway)
}

/// Returns the usable addresses of several ranges, each address with its gateway: first what is
/// left of the range of `last`, then the next ranges.
pub(crate) fn candidates_of(
    ranges: &[(Ipv4Net, Ipv4Addr)],
    last: Option<Ipv4Addr>,
) -> impl Iterator<Item = (Ipv4Addr, Ipv4Addr)> {
    let of_last = |(range, _): &(Ipv4Net, Ipv4Addr)| last.is_some_and(|last| range.contains(&last));
    let first = ranges.iter().position(of_last).unwrap_or_default();
    let (before, after) = ranges.split_at(first);
    after
        .iter()
        .chain(before)
        .flat_map(move |(range, gateway)| {
            candidates(*range, *gateway, last).map(|address| (address, *gateway))
        })
}

/// Moves recently released addresses to the end of the candidates, in the order of `released`.
pub(crate) fn released_last(
    candidates: impl Iterator<Item = (Ipv4Addr, Ipv4Addr)>,
    released: &[Ipv4Addr],
) -> Vec<(Ipv4Addr, Ipv4Addr)> {
    let mut candidates: Vec<_> = candidates.collect();
    candidates
        .sort_by_cached_key(|(address, _)| released.iter().position(|other| other == address));
    candidates
}

/// The automatic addresses of an IPv6 subnet. The one at `offset` comes first, so that an endpoint
/// that keeps its IPv4 address also keeps this one.
pub(crate) fn ipv6_candidates(subnet: &Subnet, offset: u32) -> impl Iterator<Item = Ipv6Addr> {
    let range = match subnet.ip_range.unwrap_or(subnet.cidr) {
        IpNet::V6(range) => Some(range),
        IpNet::V4(_) => None,
    };
    let preferred = range.map(|range| range.network() | Ipv6Addr::from(u128::from(offset)));
    let others = range.into_iter().flat_map(|range| range.hosts());
    let all = preferred.into_iter().chain(others);
    all.filter(|address| subnet.offers((*address).into()))
}

/// The first address after the network's own, and how many there are up to the broadcast address
/// (without it).
fn usable(subnet: Ipv4Net) -> (u32, u32) {
    let first = u32::from(subnet.network()).saturating_add(1);
    (first, u32::from(subnet.broadcast()).saturating_sub(first))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    fn net(text: &str) -> Ipv4Net {
        text.parse().unwrap()
    }

    #[test]
    fn pools_go_round_what_is_taken() {
        let check = |taken: &[&str], default: &str, user: &str| {
            let taken: Vec<IpNet> = taken.iter().map(|t| net(t).into()).collect();
            assert_eq!(
                first_free(default_pool(), &taken),
                Some(net(default)),
                "{taken:?}"
            );
            assert_eq!(
                first_free(user_pool(), &taken),
                Some(net(user)),
                "{taken:?}"
            );
        };
        check(&[], "10.88.0.0/16", "10.89.0.0/20");
        check(&["192.168.0.0/24"], "10.88.0.0/16", "10.89.0.0/20");
        check(&["10.88.7.0/24"], "10.89.0.0/16", "10.89.0.0/20");
        check(
            &["10.88.0.0/16", "10.89.0.0/20", "10.89.16.5/32"],
            "10.90.0.0/16",
            "10.89.32.0/20",
        );
        check(&["10.0.0.0/8"], "172.20.0.0/16", "172.20.0.0/20");
        check(
            &["10.0.0.0/8", "172.16.0.0/12", "192.168.1.0/24"],
            "192.168.16.0/20",
            "192.168.16.0/20",
        );
        let all = ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16"].map(|range| net(range).into());
        assert_eq!(first_free(user_pool(), &all), None);
    }

    #[test]
    fn a_host_is_summed_up() {
        let check = |ranges: Vec<Ipv4Net>, expected: &[&str]| {
            let expected: Vec<Ipv4Net> = expected.iter().map(|range| net(range)).collect();
            assert_eq!(summary(ranges), expected);
        };
        let few = [
            "192.168.7.0/24",
            "10.0.1.0/24",
            "10.0.0.0/24",
            "10.0.0.5/32",
            "192.0.2.0/24",
        ];
        check(
            few.map(net).to_vec(),
            &["10.0.0.0/24", "10.0.1.0/24", "192.168.7.0/24"],
        );
        let many = (0..200).map(|third| Ipv4Net::new_assert([10, 0, third, 7].into(), 32));
        check(
            many.collect(),
            &["10.0.0.0/17", "10.0.128.0/18", "10.0.192.0/21"],
        );
        let scattered = (0..200).map(|second| Ipv4Net::new_assert([10, second, 1, 7].into(), 32));
        check(
            scattered.collect(),
            &["10.0.0.0/9", "10.128.0.0/10", "10.192.0.0/13"],
        );
    }

    #[test]
    fn addresses_go_round() {
        let check = |subnet: &str, gateway: &str, last: Option<&str>, expected: &[&str]| {
            let gateway = gateway.parse().unwrap();
            let found: Vec<String> =
                candidates(net(subnet), gateway, last.map(|l| l.parse().unwrap()))
                    .map(|a| a.to_string())
                    .collect();
            assert_eq!(found, expected);
        };
        check(
            "10.1.0.0/29",
            "10.1.0.1",
            None,
            &["10.1.0.2", "10.1.0.3", "10.1.0.4", "10.1.0.5", "10.1.0.6"],
        );
        check(
            "10.1.0.0/29",
            "10.1.0.1",
            Some("10.1.0.4"),
            &["10.1.0.5", "10.1.0.6", "10.1.0.2", "10.1.0.3", "10.1.0.4"],
        );
        check(
            "10.1.0.0/29",
            "10.1.0.6",
            Some("10.9.9.9"),
            &["10.1.0.1", "10.1.0.2", "10.1.0.3", "10.1.0.4", "10.1.0.5"],
        );
        check("10.1.0.0/30", "10.1.0.1", Some("10.1.0.2"), &["10.1.0.2"]);
        check("10.1.0.0/31", "10.1.0.1", None, &[]);
        check("10.1.0.0/32", "10.1.0.0", None, &[]);
    }

    #[test]
    fn slices_are_used_one_after_the_other() {
        let ranges = [("10.1.0.0/30", "10.1.0.1"), ("10.1.0.8/29", "10.1.0.9")]
            .map(|(range, gateway)| (net(range), gateway.parse().unwrap()));
        let check = |last: &str, expected: &[&str]| {
            let found: Vec<String> = candidates_of(&ranges, last.parse().ok())
                .map(|(address, gateway)| format!("{address} by {gateway}"))
                .collect();
            assert_eq!(found, expected, "{last}");
        };
        let one = "10.1.0.2 by 10.1.0.1";
        let others = [10, 11, 12, 13, 14];
        let others = others.map(|last| format!("10.1.0.{last} by 10.1.0.9"));
        let others: Vec<&str> = others.iter().map(String::as_str).collect();
        check("", &[&[one], &others[..]].concat());
        check("10.1.0.2", &[&[one], &others[..]].concat());
        check("10.1.0.10", &[&others[1..], &others[..1], &[one]].concat());
    }

    #[test]
    fn released_addresses_come_last() {
        let check = |released: &[u8], expected: &[u8]| {
            let address = |last: &u8| Ipv4Addr::new(10, 1, 0, *last);
            let released: Vec<Ipv4Addr> = released.iter().map(address).collect();
            let range = [(net("10.1.0.0/29"), address(&1))];
            let found = released_last(candidates_of(&range, Some(address(&4))), &released);
            let found: Vec<u8> = found.iter().map(|(a, _)| a.octets()[3]).collect();
            assert_eq!(found, expected, "{released:?}");
        };
        check(&[], &[5, 6, 2, 3, 4]);
        check(&[6, 99], &[5, 2, 3, 4, 6]);
        check(&[2, 6], &[5, 3, 4, 2, 6]);
        check(&[6, 5, 4, 3, 2], &[6, 5, 4, 3, 2]);
    }

    proptest! {
        #[test]
        fn candidates_are_usable_and_complete(address: u32, prefix in 20u8..=32, last: u32) {
            let subnet = Ipv4Net::new(Ipv4Addr::from(address), prefix).unwrap().trunc();
            let gateway = subnet.hosts().next().unwrap();
            let all: Vec<Ipv4Addr> = candidates(subnet, gateway, Some(Ipv4Addr::from(last))).collect();
            let set: BTreeSet<_> = all.iter().collect();
            prop_assert_eq!(set.len(), all.len());
            prop_assert!(all.iter().all(|a| Subnet::new(subnet).allows((*a).into())));
            let expected = (1u64 << (32 - prefix)).saturating_sub(3);
            prop_assert_eq!(all.len() as u64, expected);
        }
    }
}
