//! The rules of other firewalls, as far as they concern the first packet of a connection.

use std::collections::BTreeMap;

use super::Ranges;
use crate::nft::clause::Is;
use crate::nft::field::Field;
use crate::nft::wire::Family;

/// A rule of another firewall.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Rule {
    pub(crate) chain: String,
    /// Identifies it in its table.
    pub(crate) handle: u64,
    /// The comment of the rule.
    pub(crate) note: String,
    pub(crate) conditions: Vec<Condition>,
    pub(crate) outcome: Outcome,
}

/// What a rule does with a packet that meets all its conditions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// The packet goes on to the next rule.
    Undecided,
    /// The packet has passed this firewall.
    Accepts,
    /// The packet leaves the chain, for the one that it came from or for the policy.
    Returns,
    /// The packet is dropped or rejected.
    Drops,
    /// The packet goes on in this chain.
    JumpsTo(String),
}

/// One condition of a rule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Condition {
    /// A field has (or doesn't have) one of these values.
    Value(Field, Is, Ranges),
    /// A field is (or is not) in a set of the table that has not been read.
    InSet(Field, Is, String),
    /// The input link has (or doesn't have) this name. A final `*` matches any suffix.
    InLink(Is, String),
    /// The same for the output link.
    OutLink(Is, String),
    /// A condition that an ordinary new connection meets, such as a rate limit.
    Usually,
    /// A condition that a new connection never meets.
    Never,
    /// A condition that is not understood.
    Unknown,
}

impl Field {
    fn all_values(self, family: Family) -> Ranges {
        match self {
            Field::Family => Ranges::only(family as u8),
            Field::Protocol => Ranges::only(TCP).union(&Ranges::only(UDP)),
            _ => Ranges::between(0, u128::MAX >> (128 - 8 * self.size(family))),
        }
    }
}

pub(super) const TCP: u8 = libc::IPPROTO_TCP as u8;
pub(super) const UDP: u8 = libc::IPPROTO_UDP as u8;

/// A set of new TCP and UDP connections of one version of IP. The default is all of them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Connections {
    /// The fields that are limited to some values.
    pub(super) values: BTreeMap<Field, Ranges>,
    pub(super) in_links: Vec<(Is, String)>,
    pub(super) out_links: Vec<(Is, String)>,
    /// Whether a condition that is not understood limits the set further.
    pub(super) is_uncertain: bool,
}

impl Connections {
    /// Returns the connections that also meet these conditions, or `None` if there are none.
    pub(super) fn meeting(&self, conditions: &[Condition], family: Family) -> Option<Connections> {
        let mut narrowed = self.clone();
        for condition in conditions {
            match condition {
                Condition::Value(field, is, values) => {
                    let all = field.all_values(family);
                    let before = narrowed.values.get(field).unwrap_or(&all);
                    let left = match is {
                        Is::Same => before.intersection(values),
                        Is::Other => before.without(values),
                    };
                    if left.is_empty() {
                        return None;
                    }
                    if left != all {
                        narrowed.values.insert(*field, left);
                    }
                }
                Condition::InLink(is, name) => narrowed.in_links.push((*is, name.clone())),
                Condition::OutLink(is, name) => narrowed.out_links.push((*is, name.clone())),
                Condition::Usually => {}
                Condition::Never => return None,
                Condition::InSet(..) | Condition::Unknown => narrowed.is_uncertain = true,
            }
        }
        Some(narrowed)
    }

    pub(super) fn protocols(&self) -> impl Iterator<Item = u8> {
        let protocols = self.values.get(&Field::Protocol);
        [TCP, UDP]
            .into_iter()
            .filter(move |one| protocols.is_none_or(|some| some.contains(*one)))
    }

    /// Returns the name of the link on which all these connections arrive.
    pub(super) fn in_link(&self) -> Option<&str> {
        let named = self.in_links.iter().find(|(is, _)| *is == Is::Same);
        named.map(|(_, name)| name.as_str())
    }

    /// Returns whether all of `other` are certainly among these connections.
    pub(super) fn include(&self, other: &Connections) -> bool {
        let has_values = self.values.iter().all(|(field, values)| {
            other
                .values
                .get(field)
                .is_some_and(|wanted| wanted.without(values).is_empty())
        });
        has_values
            && !self.is_uncertain
            && self
                .in_links
                .iter()
                .all(|link| other.in_links.contains(link))
            && self
                .out_links
                .iter()
                .all(|link| other.out_links.contains(link))
    }
}
