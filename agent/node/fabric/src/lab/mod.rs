//! For tests that need the kernel: hosts made of network namespaces, on a switch.

mod balance;
#[path = "../../../../host/network/src/lab/kit.rs"]
mod kit;
mod overlays;

use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream, UdpSocket};
use std::os::fd::OwnedFd;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use network::netlink::Route;
use network::nft::Nft;
use network::nft::wire::Family;
use network::{Attachment, EndpointSpec, Netns, Networks, Options, PortMapping, Protocol};

use crate::PrivateKey;
pub(crate) use kit::in_own_netns;
use kit::*;

/// The key of every host.
const KEY: PrivateKey = PrivateKey([1; 32]);
