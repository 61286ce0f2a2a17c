//! Decides what has to change so that our packets pass all firewalls, and no others do. Pure.

use spec::own_ports::VXLAN_PORT;

use super::firewalld::{self, Zones};
use super::limits::Limits;
use super::policy::{self, NamedPorts, Statement, Verdict};
use super::requirements::{FirewallRequirements, Hook};
use super::rule::UDP;
use super::survey::{OtherTable, Place, Survey};
use super::{AcceptRule, Edit, accept_rule, plan};
use crate::nft::table::Table;
use crate::nft::wire::Family;

/// The edit of one chain.
#[derive(Debug)]
pub(super) struct Change {
    pub(super) place: Place,
    pub(super) hook: Hook,
    pub(super) chain: String,
    pub(super) edit: Edit,
}

/// Returns the edits of other programs' chains.
pub(super) fn edits(survey: &Survey, requirements: &FirewallRequirements) -> Vec<Change> {
    let mut changes = Vec::new();
    for table in &survey.tables {
        for entry in &table.entries {
            let mut wanted = accept_rule::wanted(entry.hook, table.family, requirements);
            if table.is_firewalld() {
                wanted.clear();
            }
            if wanted
                .iter()
                .any(|accept_rule| accept_rule.public_port().is_some())
            {
                let named = named_ports(survey, table.name());
                // Rules written by hand often ask for a new connection, which our untracked VXLAN
                // packets never are. Our own table takes those only from nodes.
                let is_exempt = |accept_rule: &AcceptRule| {
                    !table.is_ufw() && accept_rule.public_port() == Some((UDP, VXLAN_PORT))
                };
                wanted
                    .retain(|accept_rule| is_exempt(accept_rule) || !accept_rule.is_among(&named));
            }

            let edit = plan::edit(&table.rules, &entry.chain, entry.drops, wanted);
            changes.extend(edit.map(|edit| Change {
                place: table.place.clone(),
                hook: entry.hook,
                chain: entry.chain.clone(),
                edit,
            }));
        }
    }
    changes
}

/// Returns the accept rules of a change for which its chain has no rule of its own.
pub(super) fn lacking(survey: &Survey, change: &Change) -> Vec<AcceptRule> {
    let mut lacking = change.edit.add.clone();
    for table in survey
        .tables
        .iter()
        .filter(|table| table.place == change.place)
    {
        for statement in statements(table, &change.chain) {
            if statement.verdict == Verdict::Allow {
                lacking.retain(|accept_rule| {
                    !statement.connections.include(&accept_rule.connections())
                });
            }
        }
    }
    lacking
}

/// Returns the zones of firewalld, if it runs.
pub(super) fn zones(survey: &Survey) -> Option<Zones> {
    let table = survey.tables.iter().find(|table| table.is_firewalld())?;
    Some(firewalld::Zones::of(&table.rules, &survey.added))
}

/// Returns our table of limits for one version of IP. It has no chains if it is not needed.
pub(super) fn limits(
    survey: &Survey,
    zones: Option<&Zones>,
    requirements: &FirewallRequirements,
    family: Family,
) -> Table {
    let mut limits = Limits::new(family, requirements);

    // A firewall that refuses to forward by default has decided already what this host routes.
    let is_decided = survey
        .tables
        .iter()
        .any(|table| table.families().any(|own| own == family) && refuses(table, Hook::Forward));
    if requirements.own_forwarding.contains(&family) && !is_decided {
        limits.limit_transit(requirements.uplink.as_deref());
    }
    if !requirements.has_links() || (family == Family::Ip6 && !requirements.ipv6) {
        return limits.table;
    }

    if let Some(ufw) = survey.tables.iter().find(|table| table.is_ufw()) {
        let (own, other): (Vec<_>, Vec<_>) = survey
            .tables
            .iter()
            .filter(|table| table.name() == ufw.name() && table.family != Family::Inet)
            .partition(|table| table.family == family);
        let said = |tables: &[&OtherTable], hook, direction| -> Vec<Statement> {
            tables
                .iter()
                .flat_map(|table| {
                    policy::of_ufw(&table.rules, direction, table.family, refuses(table, hook))
                })
                .collect()
        };

        let input = said(&own, Hook::Input, "input");
        let named = NamedPorts::of(input.iter().chain(&said(&other, Hook::Input, "input")));
        limits.limit_published("ufw", &input, &named);
        if refuses(ufw, Hook::Forward) {
            limits.limit_routed(
                &said(&own, Hook::Forward, "forward"),
                &said(&other, Hook::Forward, "forward"),
            );
        }
    }
    if let Some(zones) = zones {
        let statements = zones.statements(family);
        limits.limit_published("firewalld", &statements, &zones.named);
        limits.limit_containers(&statements);
    }
    limits.table
}

/// Returns whether a table drops the packets at a hook that no rule allows.
fn refuses(table: &OtherTable, hook: Hook) -> bool {
    table.entries.iter().any(|entry| {
        entry.hook == hook
            && plan::dropping_place(&table.rules, &entry.chain, entry.drops).is_some()
    })
}

/// Returns the ports that the input chains of the tables of one firewall name.
fn named_ports(survey: &Survey, firewall: &str) -> NamedPorts {
    let mut all = Vec::new();
    for table in survey
        .tables
        .iter()
        .filter(|table| table.name() == firewall)
    {
        for entry in table
            .entries
            .iter()
            .filter(|entry| entry.hook == Hook::Input)
        {
            all.extend(statements(table, &entry.chain));
        }
    }
    NamedPorts::of(&all)
}

fn statements(table: &OtherTable, chain: &str) -> Vec<Statement> {
    table
        .families()
        .flat_map(|family| policy::statements(&table.rules, chain, family))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::super::legacy;
    use super::*;
    use crate::nft::clause::Clause;

    /// The part of `iptables -S` with ufw 0.36.2 that leads to the administrator's rules.
    const UFW: &str = "\
-P INPUT DROP
-P FORWARD DROP
-A INPUT -j ufw-before-input
-A INPUT -j ufw-after-logging-input
-A ufw-before-input -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
-A ufw-before-input -m conntrack --ctstate INVALID -j DROP
-A ufw-before-input -p icmp -m icmp --icmp-type 8 -j ACCEPT
-A ufw-before-input -j ufw-not-local
-A ufw-before-input -d 224.0.0.251/32 -p udp -m udp --dport 5353 -j ACCEPT
-A ufw-before-input -j ufw-user-input
-A ufw-not-local -m addrtype --dst-type LOCAL -j RETURN
-A ufw-not-local -j DROP
";

    /// Checks which ports of the ingress are opened, and which translated connections are dropped.
    fn check(rule: &str, opened: &[u16], dropped: &[&str]) {
        let listing = format!("{UFW}-A ufw-user-input {rule}");
        let survey = Survey {
            tables: vec![legacy::table(Family::Ip, "iptables", &listing)],
            ..Survey::default()
        };
        let requirements = FirewallRequirements {
            endpoints: true,
            ports: [80, 443].into(),
            ..FirewallRequirements::default()
        };

        let edit = &edits(&survey, &requirements)[0].edit;
        let ports: Vec<u16> = edit
            .add
            .iter()
            .filter_map(|accept_rule| Some(accept_rule.public_port()?.1))
            .collect();
        assert_eq!((edit.before, &ports[..]), (Some(2), opened), "{rule}");

        let chains = limits(&survey, None, &requirements, Family::Ip).chains;
        let drops: Vec<String> = chains
            .iter()
            .flat_map(|chain| &chain.rules)
            .filter_map(|rule| rule.strip_suffix(&[Clause::Drop]))
            .map(|rule| {
                rule.iter()
                    .map(Clause::to_string)
                    .collect::<Vec<_>>()
                    .join(" ")
            })
            .collect();
        assert_eq!(drops, dropped, "{rule}");
    }

    #[test]
    fn only_what_the_administrator_has_narrowed_is_closed() {
        check("-s 192.0.2.1/32 -j ACCEPT", &[80, 443], &[]);
        check(
            "-s 192.0.2.0/25 -j DROP",
            &[80, 443],
            &["ip saddr 192.0.2.0-192.0.2.127"],
        );
        check("! -i eth1 -j DROP", &[80, 443], &["iifname != \"eth1\""]);
        let web = ["meta l4proto 6 ct original proto-dst 80"];
        check(
            "-s 192.0.2.1/32 -p tcp -m tcp --dport 80 -j ACCEPT",
            &[443],
            &web,
        );
        check(
            "-p tcp -m tcp --dport 80 -m set --match-set office src -j ACCEPT",
            &[443],
            &web,
        );
        check(
            "-p udp -m multiport --dports 80:82,83 -j REJECT --reject-with icmp-port-unreachable",
            &[80, 443],
            &["meta l4proto 17 ct original proto-dst 80-83"],
        );
    }
}
