//! VXLAN links: Ethernet frames carried to other hosts in UDP packets.

use std::net::Ipv4Addr;

use netlink_packet_core::{NLM_F_CREATE, NLM_F_EXCL};
use netlink_packet_route::RouteNetlinkMessage;
use netlink_packet_route::link::{InfoData, InfoKind, InfoVxlan, LinkAttribute, LinkInfo};

use super::links::{by_name, is_gone};
use super::{MacAddr, Route};
use crate::error::{Error, Result};

/// A VXLAN link that learns nothing: it carries frames only to hosts that it has [forwarding
/// entries](super::Neighbour::Fdb) for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Vxlan {
    /// The VXLAN network identifier (VNI).
    pub id: u32,
    /// UDP port of all hosts.
    pub port: u16,
    /// The source of what it sends; none for that of the route.
    pub local: Option<Ipv4Addr>,
    /// The link's own Ethernet address.
    pub mac: MacAddr,
    /// The index of the link that carries all its packets, regardless of routes. Deleting that link
    /// deletes this one.
    pub over: Option<u32>,
}

impl Route {
    /// Makes the link, which is not up yet.
    pub fn create_vxlan(&mut self, name: &str, vxlan: &Vxlan, mtu: u32) -> Result<()> {
        let mut data = vec![
            InfoVxlan::Id(vxlan.id),
            InfoVxlan::Port(vxlan.port),
            InfoVxlan::Learning(false),
        ];
        data.extend(vxlan.local.map(InfoVxlan::Local));
        data.extend(vxlan.over.map(InfoVxlan::Link));
        let mut message = by_name(name);
        message.attributes.extend([
            LinkAttribute::Address(vxlan.mac.0.to_vec()),
            LinkAttribute::Mtu(mtu),
            LinkAttribute::LinkInfo(vec![
                LinkInfo::Kind(InfoKind::Vxlan),
                LinkInfo::Data(InfoData::Vxlan(data)),
            ]),
        ]);
        self.apply(
            RouteNetlinkMessage::NewLink(message),
            NLM_F_CREATE | NLM_F_EXCL,
        )
        .map_err(Error::system("create vxlan link", name))
    }

    /// The settings of the VXLAN link with this name; `None` if it is missing or has learning
    /// enabled.
    pub fn vxlan(&mut self, name: &str) -> Result<Option<Vxlan>> {
        match self.get(RouteNetlinkMessage::GetLink(by_name(name))) {
            Ok(answer) => Ok(answer.and_then(read)),
            Err(error) if is_gone(&error) => Ok(None),
            Err(error) => Err(Error::system("look up link", name)(error)),
        }
    }
}

fn read(answer: RouteNetlinkMessage) -> Option<Vxlan> {
    let RouteNetlinkMessage::NewLink(message) = answer else {
        return None;
    };
    let mut mac = None;
    let mut data = None;
    for attribute in message.attributes {
        match attribute {
            LinkAttribute::Address(bytes) => mac = bytes.try_into().ok().map(MacAddr),
            LinkAttribute::LinkInfo(infos) => {
                data = infos.into_iter().find_map(|info| match info {
                    LinkInfo::Data(InfoData::Vxlan(data)) => Some(data),
                    _ => None,
                });
            }
            _ => {}
        }
    }
    let mut vxlan = Vxlan {
        id: 0,
        port: 0,
        local: None,
        mac: mac?,
        over: None,
    };
    for one in data? {
        match one {
            InfoVxlan::Id(id) => vxlan.id = id,
            InfoVxlan::Port(port) => vxlan.port = port,
            InfoVxlan::Link(index) if index != 0 => vxlan.over = Some(index),
            InfoVxlan::Local(address) => vxlan.local = Some(address),
            InfoVxlan::Learning(true) => return None,
            _ => {}
        }
    }
    Some(vxlan)
}
