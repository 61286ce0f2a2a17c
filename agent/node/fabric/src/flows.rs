//! The flows of backends in connection tracking: how many are open, and which are deleted.

use std::collections::BTreeSet;
use std::fs;
use std::net::IpAddr;

use network::conntrack::{self, Flow, FlowFilter};
use network::netlink::Route;
use network::{Protocol, Result};

use crate::reset;

/// How many connections these addresses of this host serve: TCP connections that can still carry
/// data, and UDP flows in which something was sent in the last seconds.
pub fn open(addresses: &BTreeSet<IpAddr>) -> Result<usize> {
    let lifetime = number("nf_conntrack_udp_timeout_stream").unwrap_or(UDP_LIFETIME);
    conntrack::count(FlowFilter::AnsweredBy(addresses), |flow| {
        is_open(flow, lifetime)
    })
}

/// Deletes the flows to dead backends, except connections that both sides have closed: the kernel
/// replaces these when their client connects again. The clients' next packets go to another
/// backend, which may reset the connection.
pub(crate) fn forget_dead(addresses: &BTreeSet<IpAddr>) -> Result<()> {
    if addresses.is_empty() {
        return Ok(());
    }
    let is_kept = |flow: &Flow| flow.tcp_state == Some(TCP_TIME_WAIT);
    conntrack::forget(FlowFilter::AnsweredBy(addresses), |flow| !is_kept(flow))
}

/// Deletes the flows to backends whose host is gone, and lets their clients know. The tables must
/// no longer lead to these addresses.
pub(crate) fn reset_lost(addresses: &BTreeSet<IpAddr>) -> Result<()> {
    if addresses.is_empty() {
        return Ok(());
    }

    let mut flows = conntrack::take(FlowFilter::AnsweredBy(addresses), |_| true)?;
    flows.retain(|flow| flow.protocol == Protocol::Tcp && is_open(flow, 0));
    reset::provoke(&flows)
}

/// Deletes the UDP flows of endpoints that have moved to another host with their addresses. The
/// answers in them would go to the old host for as long as any are sent.
pub(crate) fn forget_moved(addresses: &BTreeSet<IpAddr>) -> Result<()> {
    if addresses.is_empty() {
        return Ok(());
    }
    conntrack::forget(FlowFilter::Udp, |flow| addresses.contains(&flow.source.0))
}

/// Forgets the flows of backends that have ended, and may still deliver what they had written.
/// Connections that the backend has not closed, or whose client has not acknowledged that, are
/// kept.
pub(crate) fn forget_ended(addresses: &BTreeSet<IpAddr>) -> Result<()> {
    if addresses.is_empty() {
        return Ok(());
    }
    conntrack::forget(FlowFilter::AnsweredBy(addresses), |flow| !may_deliver(flow))
}

fn may_deliver(flow: &Flow) -> bool {
    let kept = [TCP_ESTABLISHED, TCP_FIN_WAIT, TCP_TIME_WAIT];
    flow.tcp_state.is_some_and(|state| kept.contains(&state))
}

/// Deletes the flows to backends that are just gone, except connections in which both sides have
/// sent something: their last packets may still be on their way.
pub(crate) fn forget_unanswered(addresses: &BTreeSet<IpAddr>) -> Result<()> {
    if addresses.is_empty() {
        return Ok(());
    }
    let is_theirs = |flow: &Flow| addresses.contains(&flow.answered_by.0);
    conntrack::forget(FlowFilter::Unanswered, is_theirs)?;
    conntrack::forget(FlowFilter::Udp, is_theirs)
}

/// Deletes the flows to published ports of this host that have no backend, since the port or the
/// address came after their first packet: UDP flows, and unanswered connections. These last for two
/// minutes, and a client that uses the same port again would be refused.
pub(crate) fn forget_unpublished(ports: &BTreeSet<(Protocol, u16)>) -> Result<()> {
    if ports.is_empty() {
        return Ok(());
    }
    let addresses = Route::open()?.all_addresses()?.into_iter();
    let local: BTreeSet<IpAddr> = addresses.map(|(_, address, _)| address).collect();
    let is_untranslated = |flow: &Flow| {
        ports.contains(&(flow.protocol, flow.destination.1))
            && flow.answered_by == flow.destination
            && local.contains(&flow.destination.0)
    };
    conntrack::forget(FlowFilter::Unanswered, is_untranslated)?;
    conntrack::forget(FlowFilter::Udp, is_untranslated)
}

/// A warning when the kernel will soon have no room for further flows.
pub(crate) fn warn_if_full() -> Option<String> {
    let count = number("nf_conntrack_count")?;
    let most = number("nf_conntrack_max")?;
    warning(count, most)
}

fn warning(count: u32, most: u32) -> Option<String> {
    let near = most > 0 && u64::from(count) * 10 >= u64::from(most) * 9;
    near.then(|| {
        format!(
            "connection tracking uses {count} of at most {most} flows, and packets of further ones are dropped: raise the limit with `sysctl -w net.netfilter.nf_conntrack_max={}`",
            u64::from(most) * 2
        )
    })
}

/// The timeout in seconds, if the kernel's setting can't be read.
const UDP_LIFETIME: u32 = 120;
/// A UDP flow is open if something was sent in the last so many seconds.
const UDP_RECENT: u32 = 5;

// linux/netfilter/nf_conntrack_tcp.h
const TCP_SYN_RECV: u8 = 2;
const TCP_ESTABLISHED: u8 = 3;
const TCP_FIN_WAIT: u8 = 4;
const TCP_CLOSE_WAIT: u8 = 5;
const TCP_TIME_WAIT: u8 = 7;

fn is_open(flow: &Flow, lifetime: u32) -> bool {
    match flow.protocol {
        Protocol::Tcp => flow
            .tcp_state
            .is_some_and(|state| (TCP_SYN_RECV..=TCP_CLOSE_WAIT).contains(&state)),
        Protocol::Udp => flow.assured && flow.remaining + UDP_RECENT >= lifetime,
    }
}

fn number(setting: &str) -> Option<u32> {
    let text = fs::read_to_string(format!("/proc/sys/net/netfilter/{setting}")).ok()?;
    text.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    #[test]
    fn open_flows_are_counted() {
        fn check(tcp_state: Option<u8>, assured: bool, remaining: u32, expected: bool) {
            let flow = Flow {
                protocol: if tcp_state.is_some() {
                    Protocol::Tcp
                } else {
                    Protocol::Udp
                },
                source: (IpAddr::V4(Ipv4Addr::LOCALHOST), 40000),
                destination: (IpAddr::V4(Ipv4Addr::LOCALHOST), 80),
                answered_by: (IpAddr::V4(Ipv4Addr::LOCALHOST), 80),
                tcp_state,
                answered: true,
                assured,
                remaining,
            };
            assert_eq!(is_open(&flow, 120), expected, "{flow:?}");
        }
        // Asked, answered, open, half closed, both closed, over.
        for (state, open) in [(1, false), (2, true), (3, true), (4, true), (5, true)] {
            check(Some(state), false, 10, open);
        }
        for state in [6, 7, 8] {
            check(Some(state), true, 120, false);
        }
        check(None, true, 120, true);
        check(None, true, 115, true);
        check(None, true, 114, false);
        check(None, false, 120, false);
    }

    #[test]
    fn when_it_is_crowded() {
        fn check(count: u32, most: u32, expected: bool) {
            assert_eq!(
                warning(count, most).is_some(),
                expected,
                "{count} of {most}"
            );
        }
        check(0, 0, false);
        check(899, 1000, false);
        check(900, 1000, true);
        check(1000, 1000, true);
        check(u32::MAX, u32::MAX, true);
    }
}
