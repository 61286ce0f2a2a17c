//! Decides which settings firewalld needs. Its rules are read from the kernel, which takes no
//! process, and changed only by `firewall-cmd`.
//!
//! Our links are in a zone of their own, which comes before the zones of sources: a packet of the
//! routing mesh has the address of its client. A new zone needs a reload, which would discard the
//! administrator's runtime settings. If there are any, the zone `trusted` stands in until the next
//! reload. Ports are opened by rich rules that come after all of the administrator's.

mod command;

use std::collections::BTreeSet;

use super::policy::{self, NamedPorts, Statement, Verdict};
use super::requirements::{FirewallRequirements, Hook};
use super::rule::TCP;
use super::{Rule, accept_rule};
use crate::nft::field::Field;
use crate::nft::wire::Family;
pub(super) use command::{carry_out, create_zone, read_record};

const ZONE: &str = "mini";
const STAND_IN: &str = "trusted";

/// An option of `firewall-cmd` for a zone.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Setting {
    zone: String,
    /// The option without `--add-` or `--remove-`.
    option: String,
}

pub(super) type Settings = BTreeSet<Setting>;

impl Setting {
    /// Stands for our zone in the record.
    fn own_zone() -> Setting {
        Setting {
            zone: ZONE.to_owned(),
            option: "zone".to_owned(),
        }
    }

    fn interface(zone: &str, link: &str) -> Setting {
        Setting {
            zone: zone.to_owned(),
            option: format!("interface={}", link.replace('*', "+")),
        }
    }

    fn port(zone: &str, protocol: u8, port: u128) -> Setting {
        let protocol = if protocol == TCP { "tcp" } else { "udp" };
        Setting {
            zone: zone.to_owned(),
            option: format!(
                "rich-rule=rule priority=32749 port port={port} protocol={protocol} accept"
            ),
        }
    }

    /// Returns the setting of ours that would lead to a statement.
    fn behind(statement: &Statement) -> Option<Setting> {
        let zone = statement.zone.as_deref()?;
        let connections = &statement.connections;
        if statement.is_target() {
            return Some(Setting::interface(zone, connections.in_link()?));
        }
        let (port, last) = connections.values.get(&Field::Port)?.iter().next()?;
        let protocol = connections.protocols().next()?;
        let is_alike = statement.verdict == Verdict::Allow
            && statement.chain.ends_with("_post")
            && port == last;
        is_alike.then(|| Setting::port(zone, protocol, port))
    }
}

/// The changes of firewalld's settings.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Update {
    pub(super) creates_zone: bool,
    add: Settings,
    remove: Settings,
}

/// The active zones of a running firewalld.
#[derive(Debug)]
pub(super) struct Zones {
    ipv4: Vec<Statement>,
    ipv6: Vec<Statement>,
    added: Settings,
    pub(super) named: NamedPorts,
}

impl Zones {
    pub(super) fn of(rules: &[Rule], added: &Settings) -> Zones {
        let ipv4 = policy::of_firewalld(rules, Family::Ip);
        let ipv6 = policy::of_firewalld(rules, Family::Ip6);

        // Our rules are for all clients of a zone, unlike a source limit with a late priority.
        let all = || ipv4.iter().chain(&ipv6);
        let is_for_whole_zone = |statement: &Statement| {
            let mut clients = statement.connections.clone();
            clients.values.remove(&Field::Protocol);
            clients.values.remove(&Field::Port);
            all().any(|other| other.is_target() && other.connections.values == clients.values)
        };
        let named = NamedPorts::of(
            all().filter(|statement| !(is_added(statement, added) && is_for_whole_zone(statement))),
        );
        Zones {
            ipv4,
            ipv6,
            added: added.clone(),
            named,
        }
    }

    /// Returns the statements as they would be if we had put our links into no zone.
    pub(super) fn statements(&self, family: Family) -> Vec<Statement> {
        let all = if family == Family::Ip6 {
            &self.ipv6
        } else {
            &self.ipv4
        };
        let trusts_our_links = |statement: &Statement| {
            statement.is_target()
                && (statement.zone.as_deref() == Some(ZONE) || is_added(statement, &self.added))
        };
        all.iter()
            .filter(|statement| !trusts_our_links(statement))
            .cloned()
            .collect()
    }

    /// Returns the changes that are needed. Our links stay in their zone without containers, so
    /// that only the very first container waits for `firewall-cmd`.
    pub(super) fn update(&self, requirements: &FirewallRequirements) -> Update {
        let has_zone = self.added.contains(&Setting::own_zone());
        let mut wanted = Settings::new();

        let mut links: Vec<&str> = requirements.bridges.iter().map(String::as_str).collect();
        if !self.is_own_zone_loaded() && (has_zone || requirements.has_links()) {
            links.push(crate::OUR_LINKS);
        }
        for link in links {
            let is_assigned_by_hand = self.targets().any(|target| {
                target.connections.in_link() == Some(link) && !is_added(target, &self.added)
            });
            if !is_assigned_by_hand {
                wanted.insert(Setting::interface(STAND_IN, link));
            }
        }

        for accept_rule in accept_rule::wanted(Hook::Input, Family::Inet, requirements) {
            if let Some((protocol, port)) = accept_rule.public_port()
                && !accept_rule.is_among(&self.named)
            {
                let refusing = self
                    .targets()
                    .filter(|target| target.verdict == Verdict::DenyByDefault);
                let zones = refusing.filter_map(|target| target.zone.as_deref());
                wanted.extend(zones.map(|zone| Setting::port(zone, protocol, port.into())));
            }
        }

        let present: Settings = self
            .ipv4
            .iter()
            .chain(&self.ipv6)
            .filter_map(Setting::behind)
            .collect();
        let mut remove = &self.added - &wanted;
        remove.remove(&Setting::own_zone());
        Update {
            creates_zone: !has_zone && requirements.has_links(),
            add: &wanted - &present,
            remove,
        }
    }

    /// Returns the problem if a zone of sources takes packets of our links, because ours has not
    /// been loaded yet. Unless this host is a node, only the addresses of endpoints matter.
    pub(super) fn reload_problem(
        &self,
        requirements: &FirewallRequirements,
        endpoints: &[u32],
    ) -> Option<String> {
        if self.is_own_zone_loaded() {
            return None;
        }
        let capturing = self.targets().find(|target| {
            target
                .connections
                .values
                .get(&Field::Source)
                .is_some_and(|sources| {
                    (requirements.transport && target.verdict == Verdict::DenyByDefault)
                        || (target.verdict != Verdict::Allow
                            && endpoints.iter().any(|address| sources.contains(*address)))
                })
        })?;
        Some(format!(
            "zone {} of firewalld may refuse packets of containers until zone {ZONE} is loaded; to save the runtime settings and load it, run `firewall-cmd --runtime-to-permanent && firewall-cmd --reload`",
            capturing.zone.as_deref()?
        ))
    }

    fn is_own_zone_loaded(&self) -> bool {
        self.targets()
            .any(|target| target.zone.as_deref() == Some(ZONE))
    }

    /// Returns the targets of the zones, without the base chain's last rule, which is not reached.
    fn targets(&self) -> impl Iterator<Item = &Statement> {
        let all = self.ipv4.iter().chain(&self.ipv6);
        all.filter(|statement| statement.is_target() && statement.chain != "filter_INPUT")
    }
}

fn is_added(statement: &Statement, added: &Settings) -> bool {
    Setting::behind(statement).is_some_and(|setting| added.contains(&setting))
}
