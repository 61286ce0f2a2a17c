//! The few requests of rtnetlink(7) that a runtime needs for network interfaces.

use std::net::IpAddr;
use std::os::fd::{AsRawFd, BorrowedFd, OwnedFd};

use nix::errno::Errno;
use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, recv, send, socket,
};

/// The size of `nlmsghdr`.
const HEADER: usize = 16;
/// The size of `ifaddrmsg`: family, prefix length, flags, scope, and the index of the interface.
const ADDRESS_HEADER: usize = 8;

/// A socket for the network namespace that it was opened in.
#[derive(Debug)]
pub(crate) struct Netlink(OwnedFd);

/// An IP address of an interface, as the kernel has described it.
#[derive(Debug)]
pub(crate) struct Address(Vec<u8>);

impl Address {
    /// Describes a single address, which can be used at once.
    pub(crate) fn single(ip: IpAddr) -> Address {
        let (family, octets) = match ip {
            IpAddr::V4(ip) => (libc::AF_INET, ip.octets().to_vec()),
            IpAddr::V6(ip) => (libc::AF_INET6, ip.octets().to_vec()),
        };
        let prefix_length = 8 * octets.len() as u8;

        let mut bytes = vec![family as u8, prefix_length, libc::IFA_F_NODAD as u8];
        bytes.resize(ADDRESS_HEADER, 0);
        bytes.extend(attribute(libc::IFA_LOCAL, &octets));
        Address(bytes)
    }
}

impl Netlink {
    pub(crate) fn open() -> Result<Netlink, Errno> {
        let flags = SockFlag::SOCK_CLOEXEC;
        let route = SockProtocol::NetlinkRoute;
        socket(AddressFamily::Netlink, SockType::Raw, flags, route).map(Netlink)
    }

    /// Brings an interface up.
    pub(crate) fn set_up(&self, index: u32) -> Result<(), Errno> {
        let link = link(index, libc::IFF_UP.cast_unsigned());
        self.change(libc::RTM_SETLINK, 0, &link)
    }

    /// Moves an interface to another network namespace, and renames it. The kernel takes it down
    /// and removes its addresses.
    pub(crate) fn move_to(
        &self,
        index: u32,
        namespace: BorrowedFd<'_>,
        name: &str,
    ) -> Result<(), Errno> {
        let mut link = link(index, 0);
        let namespace = namespace.as_raw_fd().to_ne_bytes();
        link.extend(attribute(libc::IFLA_NET_NS_FD, &namespace));
        link.extend(attribute(libc::IFLA_IFNAME, format!("{name}\0").as_bytes()));
        self.change(libc::RTM_SETLINK, 0, &link)
    }

    /// The permanent addresses with global scope of an interface.
    pub(crate) fn addresses(&self, index: u32) -> Result<Vec<Address>, Errno> {
        let all = self.request(libc::RTM_GETADDR, libc::NLM_F_DUMP, &[0; ADDRESS_HEADER])?;
        let wanted = |address: &Vec<u8>| match address.first_chunk::<ADDRESS_HEADER>() {
            Some([_, _, flags, scope, of @ ..]) => {
                u32::from_ne_bytes(*of) == index
                    && u32::from(*flags) & libc::IFA_F_PERMANENT != 0
                    && *scope == libc::RT_SCOPE_UNIVERSE
            }
            None => false,
        };
        Ok(all.into_iter().filter(wanted).map(Address).collect())
    }

    /// Gives an interface an address, such as that of another one.
    pub(crate) fn add_address(&self, index: u32, address: &Address) -> Result<(), Errno> {
        let (header, attributes) = address.0.split_at(ADDRESS_HEADER);
        let mut request = [&header[..4], &index.to_ne_bytes()].concat();
        for attribute in split(attributes, |bytes| Some(u16_at(bytes, 0)?.into())) {
            // The label contains the old name of the interface.
            if u16_at(attribute, 2) != Some(libc::IFA_LABEL) {
                request.extend(attribute);
                request.resize(request.len().next_multiple_of(4), 0);
            }
        }
        let flags = libc::NLM_F_CREATE | libc::NLM_F_REPLACE;
        self.change(libc::RTM_NEWADDR, flags, &request)
    }

    fn change(&self, kind: u16, flags: i32, body: &[u8]) -> Result<(), Errno> {
        self.request(kind, flags | libc::NLM_F_ACK, body).map(drop)
    }

    /// Sends a request, and returns the bodies of the answers.
    fn request(&self, kind: u16, flags: i32, body: &[u8]) -> Result<Vec<Vec<u8>>, Errno> {
        let mut message = ((HEADER + body.len()) as u32).to_ne_bytes().to_vec();
        message.extend(kind.to_ne_bytes());
        message.extend(((flags | libc::NLM_F_REQUEST) as u16).to_ne_bytes());
        message.resize(HEADER, 0);
        message.extend(body);
        send(self.0.as_raw_fd(), &message, MsgFlags::empty())?;
        let mut answers = Vec::new();
        // The kernel fits its packets to the reader's buffer, if that has at least this size.
        let mut packet = vec![0; 8192];
        loop {
            let length = recv(self.0.as_raw_fd(), &mut packet, MsgFlags::empty())?;
            for answer in split(&packet[..length], |bytes| i32_at(bytes, 0)?.try_into().ok()) {
                let body = answer.get(HEADER..).ok_or(Errno::EBADMSG)?;
                match (u16_at(answer, 4).map(i32::from), i32_at(body, 0)) {
                    (Some(libc::NLMSG_DONE | libc::NLMSG_ERROR), Some(0)) => return Ok(answers),
                    (Some(libc::NLMSG_DONE | libc::NLMSG_ERROR), code) => {
                        return Err(code.map_or(Errno::EBADMSG, |code| Errno::from_raw(-code)));
                    }
                    _ => answers.push(body.to_vec()),
                }
            }
        }
    }
}

/// An `ifinfomsg` that sets these flags of an interface.
fn link(index: u32, flags: u32) -> Vec<u8> {
    [0, index, flags, flags].map(u32::to_ne_bytes).concat()
}

fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let length = (4 + value.len()) as u16;
    let mut bytes = [&length.to_ne_bytes(), &kind.to_ne_bytes(), value].concat();
    bytes.resize(bytes.len().next_multiple_of(4), 0);
    bytes
}

/// Splits messages or attributes. Each begins with its length, and is padded to four bytes.
fn split(mut bytes: &[u8], length: fn(&[u8]) -> Option<usize>) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let item = bytes.get(..length(bytes).filter(|length| *length > 0)?)?;
        bytes = bytes.get(item.len().next_multiple_of(4)..).unwrap_or(&[]);
        Some(item)
    })
}

fn u16_at(bytes: &[u8], offset: usize) -> Option<u16> {
    Some(u16::from_ne_bytes(*bytes.get(offset..)?.first_chunk()?))
}

fn i32_at(bytes: &[u8], offset: usize) -> Option<i32> {
    Some(i32::from_ne_bytes(*bytes.get(offset..)?.first_chunk()?))
}
