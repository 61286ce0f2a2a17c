//! Notifications of network changes in the kernel, which avoid polling.

use std::os::fd::{AsFd, AsRawFd, BorrowedFd, RawFd};

use libc::{NETLINK_NETFILTER, NETLINK_ROUTE};
use netlink_sys::Socket;
use nix::errno::Errno;
use nix::sys::socket::{MsgFlags, recv};

use crate::error::{Error, Result};

/// The multicast group `NFNLGRP_NFTABLES` of linux/netfilter/nfnetlink.h.
const TABLES: u32 = 7;
/// `RTNLGRP_LINK` and `RTNLGRP_IPV4_IFADDR` of linux/rtnetlink.h.
const LINKS: u32 = 1;
const ADDRESSES: u32 = 5;
/// These two, and the groups of IPv4 routes, of IPv6 addresses and routes, and of the settings of
/// both (`RTNLGRP_*_NETCONF`).
const ROUTING: [u32; 7] = [LINKS, ADDRESSES, 7, 9, 11, 24, 25];

/// Watches one kind of object in the network namespace that it was opened in. Its descriptor is
/// readable if there were changes since the last [`drain`](Monitor::drain), including our own.
pub struct Monitor(Socket);

impl Monitor {
    /// Watches nftables.
    pub fn tables() -> Result<Monitor> {
        Monitor::open(NETLINK_NETFILTER, &[TABLES])
    }

    /// Watches links.
    pub fn links() -> Result<Monitor> {
        Monitor::open(NETLINK_ROUTE, &[LINKS])
    }

    /// Watches IPv4 addresses.
    pub fn addresses() -> Result<Monitor> {
        Monitor::open(NETLINK_ROUTE, &[ADDRESSES])
    }

    /// Watches links, addresses, routes and forwarding.
    pub(crate) fn routing() -> Result<Monitor> {
        Monitor::open(NETLINK_ROUTE, &ROUTING)
    }

    fn open(protocol: i32, groups: &[u32]) -> Result<Monitor> {
        const WHAT: &str = "changes of the network";
        let socket = Socket::new(protocol).map_err(Error::system("watch", WHAT))?;
        socket
            .bind_auto()
            .and_then(|_| {
                groups
                    .iter()
                    .try_for_each(|group| socket.add_membership(*group))
            })
            .and_then(|()| socket.set_nonblocking(true))
            .map_err(Error::system("watch", WHAT))?;
        Ok(Monitor(socket))
    }

    /// Discards all notifications. Returns whether there were any.
    pub fn drain(&self) -> bool {
        let mut changed = false;
        // Notifications are longer than this. The kernel drops the rest, which we don't need.
        let mut message = [0; 64];
        loop {
            match recv(self.0.as_raw_fd(), &mut message, MsgFlags::empty()) {
                Ok(_) => changed = true,
                Err(Errno::EINTR) => {}
                // There were more than the socket can hold.
                Err(Errno::ENOBUFS) => changed = true,
                Err(_) => return changed,
            }
        }
    }
}

impl AsFd for Monitor {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

impl AsRawFd for Monitor {
    fn as_raw_fd(&self) -> RawFd {
        self.0.as_raw_fd()
    }
}

impl std::fmt::Debug for Monitor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Monitor").field(&self.0.as_raw_fd()).finish()
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;
    use crate::lab::in_own_netns;

    #[test]
    fn changes_are_noticed_whoever_makes_them() {
        in_own_netns(|| {
            let tables = Monitor::tables().unwrap();
            let links = Monitor::links().unwrap();
            let addresses = Monitor::addresses().unwrap();
            let check = |program: &str, words: &str, changed: (bool, bool)| {
                let done = Command::new(program).args(words.split(' ')).output();
                assert!(done.unwrap().status.success(), "{program} {words}");
                assert_eq!(
                    (tables.drain(), links.drain()),
                    changed,
                    "{program} {words}"
                );
            };
            assert!(!tables.drain() && !links.drain());
            check("nft", "add table ip someone", (true, false));
            check("ip", "link add some0 type bridge", (false, true));
            check("ip", "link show", (false, false));
            check("nft", "flush ruleset", (true, false));
            assert!(!addresses.drain());
            check("ip", "addr add 192.0.2.1/24 dev some0", (false, false));
            assert!(addresses.drain());
            check("ip", "link del some0", (false, true));
        });
    }
}
