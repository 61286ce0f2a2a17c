//! Works out what the administrator has said about new connections, as one flat list. Pure.
//!
//! A firewall's default says nothing about a port that was published on purpose. But as soon as a
//! rule allows somebody to reach a port by its number, the default applies to everybody else.

use super::rule::{Connections, TCP};
use super::{Condition, Outcome, Ranges, Rule};
use crate::nft::field::Field;
use crate::nft::wire::Family;

/// How deep chains may lead into each other: more than the kernel allows.
pub(super) const DEPTH: usize = 16;

/// A verdict on some connections. The first statement that matches a connection decides.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Statement {
    pub(super) connections: Connections,
    pub(super) verdict: Verdict,
    /// The chain of the rule.
    pub(super) chain: String,
    /// The zone of firewalld that the connections are in.
    pub(super) zone: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    Allow,
    Deny,
    /// The firewall refuses the connections only because no rule has allowed them.
    DenyByDefault,
}

/// Lists the verdicts of a chain and of the chains that it leads to, without our own rules.
pub(super) fn statements(rules: &[Rule], chain: &str, family: Family) -> Vec<Statement> {
    let mut walk = Walk {
        rules,
        family,
        zone: None,
        statements: Vec::new(),
    };
    walk.follow(chain, &Connections::default(), DEPTH);
    walk.statements
}

struct Walk<'a> {
    rules: &'a [Rule],
    family: Family,
    /// The zone that was entered last. Its target follows its chain.
    zone: Option<&'a str>,
    statements: Vec<Statement>,
}

impl Walk<'_> {
    fn follow(&mut self, chain: &str, arriving: &Connections, depth: usize) {
        let mut some_returned = false;
        for rule in self.rules.iter().filter(|rule| rule.chain == chain) {
            if rule.note.starts_with(super::accept_rule::OURS) {
                continue;
            }
            let Some(mut connections) = arriving.meeting(&rule.conditions, self.family) else {
                continue;
            };
            connections.is_uncertain |= some_returned && rule.conditions.is_empty();

            let verdict = match &rule.outcome {
                Outcome::Accepts => Verdict::Allow,
                Outcome::Drops => Verdict::Deny,
                Outcome::Returns if rule.conditions.is_empty() => return,
                Outcome::Returns => {
                    some_returned = true;
                    continue;
                }
                Outcome::JumpsTo(other) if depth > 0 => {
                    if chain.starts_with("filter_INPUT_") {
                        let zone = other.strip_prefix("filter_IN_");
                        self.zone = zone
                            .filter(|zone| !zone.starts_with("policy_"))
                            .or(self.zone);
                    }
                    self.follow(other, &connections, depth - 1);
                    continue;
                }
                Outcome::JumpsTo(_) | Outcome::Undecided => continue,
            };

            self.statements.push(Statement {
                connections,
                verdict,
                chain: chain.to_owned(),
                zone: self.zone.map(str::to_owned),
            });
            if rule.conditions.is_empty() {
                return;
            }
        }
    }
}

/// Lists the verdicts of ufw in a `direction`, which is `input` or `forward`. `drops` says whether
/// it refuses by default.
pub(super) fn of_ufw(
    rules: &[Rule],
    direction: &str,
    family: Family,
    drops: bool,
) -> Vec<Statement> {
    let program = if family == Family::Ip6 { "ufw6" } else { "ufw" };
    let chain = format!("{program}-before-{direction}");
    let mut statements = statements(rules, &chain, family);
    statements.extend(drops.then(|| Statement {
        connections: Connections::default(),
        verdict: Verdict::DenyByDefault,
        chain,
        zone: None,
    }));
    statements
}

/// Lists the verdicts of firewalld on connections to this host. The target of a zone is a denial
/// only if the zone drops or blocks, and is not the default zone.
pub(super) fn of_firewalld(rules: &[Rule], family: Family) -> Vec<Statement> {
    let mut statements = statements(rules, "filter_INPUT", family);
    let default_zone = statements.last().and_then(|last| last.zone.clone());
    for statement in &mut statements {
        let is_ordinary = |zone: &String| has_default_target(rules, zone);
        if statement.verdict == Verdict::Deny
            && statement.is_target()
            && (statement.zone == default_zone || statement.zone.as_ref().is_some_and(is_ordinary))
        {
            statement.verdict = Verdict::DenyByDefault;
        }
    }
    statements
}

/// The target `default` differs from `REJECT` only by a rule for ICMP (firewalld.zone(5)).
fn has_default_target(rules: &[Rule], zone: &str) -> bool {
    rules
        .iter()
        .filter(|rule| rule.chain.strip_prefix("filter_IN_") == Some(zone))
        .any(|rule| matches!(rule.conditions[..], [Condition::Value(Field::Protocol, ..)]))
}

impl Statement {
    /// Returns whether this is the last word of a zone of firewalld. Since version 2, it stands
    /// outside of the zone's chain.
    pub(super) fn is_target(&self) -> bool {
        self.zone.is_some()
            && (self.chain.starts_with("filter_INPUT")
                || self.chain.strip_prefix("filter_IN_") == self.zone.as_deref())
    }

    /// Returns the ports that this statement allows other hosts to reach, if it names any.
    pub(super) fn named_ports(&self) -> Option<&Ranges> {
        // Firewalls come with rules for the discovery of services, which nobody has chosen.
        let multicast = [(0xe000_0000, 0xefff_ffff), (0xff << 120, u128::MAX)];
        let values = &self.connections.values;
        let is_multicast = values.get(&Field::Destination).is_some_and(|addresses| {
            addresses
                .without(&multicast.into_iter().collect())
                .is_empty()
        });
        let is_from_containers = self
            .connections
            .in_link()
            .is_some_and(|link| link.starts_with("mini"));

        let counts = self.verdict == Verdict::Allow && !is_multicast && !is_from_containers;
        values.get(&Field::Port).filter(|_| counts)
    }
}

/// The ports for which the administrator has said who may reach them. A rule for IPv4 clients
/// excludes those with IPv6 too.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct NamedPorts {
    tcp: Ranges,
    udp: Ranges,
}

impl NamedPorts {
    pub(super) fn of<'a>(statements: impl IntoIterator<Item = &'a Statement>) -> NamedPorts {
        let mut named = NamedPorts::default();
        for statement in statements {
            let Some(ports) = statement.named_ports() else {
                continue;
            };
            for protocol in statement.connections.protocols() {
                let known = if protocol == TCP {
                    &mut named.tcp
                } else {
                    &mut named.udp
                };
                *known = known.union(ports);
            }
        }
        named
    }

    pub(super) fn of_protocol(&self, protocol: u8) -> &Ranges {
        if protocol == TCP {
            &self.tcp
        } else {
            &self.udp
        }
    }
}
