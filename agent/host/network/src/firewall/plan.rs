//! Decides where our rules belong in another firewall's chain, and what to change. Pure.

use super::accept_rule::OURS;
use super::policy::DEPTH;
use super::{AcceptRule, Outcome, Rule};

/// A change of a chain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Edit {
    /// The handles of the rules to remove.
    pub(crate) remove: Vec<u64>,
    /// The rule before which the new ones go; none for the end of the chain.
    pub(crate) before: Option<u64>,
    pub(crate) add: Vec<AcceptRule>,
}

/// The edit after which a chain accepts what is wanted and has none of our other rules; `None` if
/// it already does. `rules` are those of the whole table. `drops` is the chain's policy.
pub(super) fn edit(
    rules: &[Rule],
    chain: &str,
    drops: bool,
    wanted: Vec<AcceptRule>,
) -> Option<Edit> {
    let own: Vec<&Rule> = rules.iter().filter(|rule| rule.chain == chain).collect();
    let (place, add) = match dropping_place(rules, chain, drops) {
        Some(place) => (before_it_is_logged(&own, place), wanted),
        None => (0, Vec::new()),
    };
    let is_ours = |rule: &&&Rule| rule.note.starts_with(OURS);
    let ours: Vec<u64> = own.iter().filter(is_ours).map(|rule| rule.handle).collect();
    let standing = own[..place].iter().rev().take(add.len()).rev();
    let stands = ours.len() == add.len()
        && standing
            .map(|rule| rule.note.as_str())
            .eq(add.iter().map(|accept_rule| &*accept_rule.note));
    (!stands).then(|| Edit {
        remove: ours,
        before: own.get(place).map(|rule| rule.handle),
        add,
    })
}

/// Returns the position at which a chain drops the packets that no rule allows, if it does.
pub(super) fn dropping_place(rules: &[Rule], chain: &str, drops: bool) -> Option<usize> {
    match end(rules, chain, DEPTH) {
        ChainEnd::Accepts => None,
        ChainEnd::Drops(place) => Some(place),
        ChainEnd::Returns(place) => drops.then_some(place),
    }
}

/// What a chain does with packets that no rule matches, and the position of the rule that does it.
#[derive(Debug, PartialEq, Eq)]
enum ChainEnd {
    Accepts,
    Drops(usize),
    Returns(usize),
}

fn end(rules: &[Rule], chain: &str, depth: usize) -> ChainEnd {
    let mut length = 0;
    for (place, rule) in rules.iter().filter(|rule| rule.chain == chain).enumerate() {
        match &rule.outcome {
            // Even if this chain ends in a drop, the rules of its caller still get packets.
            Outcome::Returns if depth < DEPTH => return ChainEnd::Returns(place),
            _ if !rule.conditions.is_empty() => {}
            Outcome::Undecided => {}
            Outcome::Accepts => return ChainEnd::Accepts,
            Outcome::Drops => return ChainEnd::Drops(place),
            Outcome::Returns => return ChainEnd::Returns(place),
            Outcome::JumpsTo(other) if depth > 0 => match end(rules, other, depth - 1) {
                ChainEnd::Accepts => return ChainEnd::Accepts,
                ChainEnd::Drops(_) => return ChainEnd::Drops(place),
                ChainEnd::Returns(_) => {}
            },
            Outcome::JumpsTo(_) => {}
        }
        length = place + 1;
    }
    ChainEnd::Returns(length)
}

/// ufw logs packets just before it drops them. Our rules go first, so that accepted packets aren't
/// logged.
fn before_it_is_logged(own: &[&Rule], place: usize) -> usize {
    let logs = |rule: &&Rule| matches!(&rule.outcome, Outcome::JumpsTo(chain) if chain.contains("-after-logging-"));
    own[..place].iter().position(logs).unwrap_or(place)
}

#[cfg(test)]
mod tests {
    use super::super::accept_rule::wanted;
    use super::super::{FirewallRequirements, Hook};
    use super::*;
    use crate::nft::wire::Family;

    /// Rules as `chain: words`: `open`, `drop`, `accept`, `return`, `to CHAIN`, or one of ours by
    /// its note.
    fn rules(lines: &[&str]) -> Vec<Rule> {
        let read = |(index, line): (usize, &&str)| {
            let (chain, words) = line.split_once(": ").unwrap();
            let outcome = match words {
                "accept" => Outcome::Accepts,
                "drop" => Outcome::Drops,
                "return" => Outcome::Returns,
                _ => match words.strip_prefix("to ") {
                    Some(other) => Outcome::JumpsTo(other.to_owned()),
                    None => Outcome::Undecided,
                },
            };
            Rule {
                chain: chain.to_owned(),
                handle: 100 + index as u64,
                note: words.to_owned(),
                conditions: Vec::new(),
                outcome,
            }
        };
        lines.iter().enumerate().map(read).collect()
    }

    fn needed(endpoints: bool) -> Vec<AcceptRule> {
        let requirements = FirewallRequirements {
            endpoints,
            ..FirewallRequirements::default()
        };
        wanted(Hook::Forward, Family::Ip, &requirements)
    }

    const FROM: &str = "f: mini: from containers";
    const TO: &str = "f: mini: to containers";

    #[test]
    fn rules_stand_before_the_rest_is_dropped() {
        // The place of the new rules: `None` when nothing is to be done, otherwise the handle
        // behind them.
        let check = |lines: &[&str], drops: bool, expected: Option<(&[u64], Option<u64>)>| {
            let found = edit(&rules(lines), "f", drops, needed(true));
            let expected = expected.map(|(remove, before)| Edit {
                remove: remove.to_vec(),
                before,
                add: needed(true),
            });
            assert_eq!(found, expected, "{lines:?} {drops}");
        };
        check(&[], false, None);
        check(&["f: open"], false, None);
        check(&["f: accept", "f: drop"], true, None);
        check(&["f: to a", "a: accept"], true, None);
        check(&["f: to a", "a: return", "a: drop"], false, None);
        check(&["f: return", "f: open"], true, Some((&[], Some(100))));
        check(&[], true, Some((&[], None)));
        // What Docker leaves: the administrator's rules in DOCKER-USER still apply.
        let docker = ["f: to DOCKER-USER", "f: open", "DOCKER-USER: open"];
        check(&docker, true, Some((&[], None)));
        // An explicit last rule, as on many images of cloud providers.
        check(&["f: open", "f: drop"], false, Some((&[], Some(101))));
        // ufw that refuses, and firewalld.
        let refuses = [
            "f: to before",
            "f: to reject",
            "before: open",
            "reject: drop",
        ];
        check(&refuses, false, Some((&[], Some(101))));
        // ufw that drops: before it is logged.
        let ufw = ["f: to before", "f: to ufw-after-logging-forward", "f: open"];
        check(&ufw, true, Some((&[], Some(101))));
        // The kernel refuses cycles of chains, but one must not make us loop.
        check(&["f: to a", "a: to b", "b: to a"], false, None);

        check(&["f: open", FROM, TO], true, None);
        check(&["f: open", FROM, TO, "f: drop"], false, None);
        check(&[FROM, TO, "f: open"], true, Some((&[100, 101], None)));
        check(&["f: open", TO], true, Some((&[101], None)));
        check(
            &[FROM, TO, FROM, TO],
            true,
            Some((&[100, 101, 102, 103], None)),
        );
    }

    #[test]
    fn unneeded_rules_are_removed() {
        let check = |lines: &[&str], drops: bool, endpoints: bool, expected: &[u64]| {
            let found = edit(&rules(lines), "f", drops, needed(endpoints));
            assert_eq!(found.map_or(vec![], |edit| edit.remove), expected);
        };
        check(&["f: open", FROM, TO], true, true, &[]);
        check(&["f: open", FROM, TO], true, false, &[101, 102]);
        check(&["f: open", FROM, TO], false, true, &[101, 102]);
        check(&["f: open"], true, false, &[]);
    }
}
