//! Rules that say in which routing table a packet is looked up (`ip-rule(8)`).

use std::fmt;
use std::net::IpAddr;

use netlink_packet_core::{NLM_F_CREATE, NLM_F_EXCL};
use netlink_packet_route::route::RouteProtocol;
use netlink_packet_route::rule::{RuleAction, RuleAttribute, RuleFlags, RuleHeader, RuleMessage};
use netlink_packet_route::{AddressFamily, RouteNetlinkMessage};

use super::{OURS, Request, Route};
use crate::error::{Error, Result};

/// A rule of ours.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rule {
    /// Whether it is for IPv6 instead of IPv4.
    pub ipv6: bool,
    /// Rules are tried in ascending order of priority.
    pub priority: u32,
    /// Packets of this source alone.
    pub source: Option<IpAddr>,
    /// Packets whose mark is this, in the bits of the mask.
    pub mark: Option<(u32, u32)>,
    /// Whether it is for all packets except those.
    pub invert: bool,
    /// What it does with them.
    pub action: Action,
}

/// What a rule does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Action {
    /// Look the packet up in a routing table; if there is no route, the next rule is tried.
    Lookup(u32),
    /// Continue with the rule of this priority.
    Goto(u32),
    /// Nothing: a target for [`Goto`](Action::Goto).
    Nop,
}

impl Rule {
    /// Adds it, unless it is there.
    pub fn put(&self) -> Request {
        Request {
            message: RouteNetlinkMessage::NewRule(self.message()),
            flags: NLM_F_CREATE | NLM_F_EXCL,
            ignored: &[libc::EEXIST],
            operation: "add rule",
            object: self.to_string(),
        }
    }

    /// Returns the request that deletes the rule.
    pub fn delete(&self) -> Request {
        Request {
            message: RouteNetlinkMessage::DelRule(self.message()),
            flags: 0,
            ignored: &[libc::ENOENT],
            operation: "delete rule",
            object: self.to_string(),
        }
    }

    fn message(&self) -> RuleMessage {
        let mut header = RuleHeader::default();
        header.family = family(self.ipv6);
        let mut attributes = vec![
            RuleAttribute::Priority(self.priority),
            RuleAttribute::Protocol(RouteProtocol::from(OURS)),
        ];
        if let Some(source) = self.source {
            header.src_len = if self.ipv6 { 128 } else { 32 };
            attributes.push(RuleAttribute::Source(source));
        }
        if let Some((mark, mask)) = self.mark {
            attributes.extend([RuleAttribute::FwMark(mark), RuleAttribute::FwMask(mask)]);
        }
        if self.invert {
            header.flags = RuleFlags::Invert;
        }
        header.action = match self.action {
            Action::Lookup(table) => {
                attributes.push(RuleAttribute::Table(table));
                RuleAction::ToTable
            }
            Action::Goto(priority) => {
                attributes.push(RuleAttribute::Goto(priority));
                RuleAction::Goto
            }
            Action::Nop => RuleAction::Nop,
        };
        let mut message = RuleMessage::default();
        message.header = header;
        message.attributes = attributes;
        message
    }
}

impl fmt::Display for Rule {
    /// Formats the rule as `ip rule` shows it, with a note if it is for IPv6.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.ipv6 {
            f.write_str("ipv6 ")?;
        }
        write!(f, "{}:", self.priority)?;
        if self.invert {
            f.write_str(" not")?;
        }
        match self.source {
            Some(source) => write!(f, " from {source}")?,
            None => f.write_str(" from all")?,
        }
        if let Some((mark, mask)) = self.mark {
            write!(f, " fwmark {mark:#x}/{mask:#x}")?;
        }
        match self.action {
            Action::Lookup(table) => write!(f, " lookup {table}"),
            Action::Goto(priority) => write!(f, " goto {priority}"),
            Action::Nop => f.write_str(" nop"),
        }
    }
}

impl Route {
    /// Lists our routing rules, for IPv4 and IPv6.
    pub fn rules(&mut self) -> Result<Vec<Rule>> {
        let mut found = Vec::new();
        for ipv6 in [false, true] {
            let mut message = RuleMessage::default();
            message.header.family = family(ipv6);
            let answers = self
                .dump(RouteNetlinkMessage::GetRule(message))
                .map_err(Error::system("list", "rules"))?;
            let rules = answers.into_iter().filter_map(read);
            // For a family that it does not know, the kernel returns the rules of all families.
            found.extend(rules.filter(|rule| rule.ipv6 == ipv6));
        }
        Ok(found)
    }
}

fn family(ipv6: bool) -> AddressFamily {
    if ipv6 {
        AddressFamily::Inet6
    } else {
        AddressFamily::Inet
    }
}

fn read(answer: RouteNetlinkMessage) -> Option<Rule> {
    let RouteNetlinkMessage::NewRule(message) = answer else {
        return None;
    };
    let mut rule = Rule {
        ipv6: message.header.family == AddressFamily::Inet6,
        priority: 0,
        source: None,
        mark: None,
        invert: message.header.flags.contains(RuleFlags::Invert),
        action: Action::Nop,
    };
    let mut ours = false;
    let mut mark = None;
    let mut mask = u32::MAX;
    let mut table = 0;
    let mut target = 0;
    for attribute in &message.attributes {
        match attribute {
            RuleAttribute::Priority(priority) => rule.priority = *priority,
            RuleAttribute::Source(source) => rule.source = Some(*source),
            RuleAttribute::FwMark(value) => mark = Some(*value),
            RuleAttribute::FwMask(value) => mask = *value,
            RuleAttribute::Table(number) => table = *number,
            RuleAttribute::Goto(priority) => target = *priority,
            RuleAttribute::Protocol(protocol) => ours = u8::from(*protocol) == OURS,
            _ => {}
        }
    }
    rule.mark = mark.map(|mark| (mark, mask));
    rule.action = match message.header.action {
        RuleAction::ToTable => Action::Lookup(table),
        RuleAction::Goto => Action::Goto(target),
        _ => Action::Nop,
    };
    ours.then_some(rule)
}
