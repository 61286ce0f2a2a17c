//! The difference between two tables, as one batch. Pure.

use std::collections::BTreeMap;

use super::table::{Chain, Element, Set, Table, add_elements, delete_elements};
use super::wire::Batch;

/// The messages that turn the kernel's table `from` into `to`; empty if they are equal. If a
/// difference can't be applied in place (a set's type, a chain's hook), they replace the whole
/// table.
pub(crate) fn delta(from: &Table, to: &Table) -> Batch<'static> {
    let chains = Difference::of(&from.chains, &to.chains);
    let shape = |table: &Table| {
        let sets = table.sets.iter();
        sets.map(|set| (set.name, set.key, set.value, set.timeout))
            .collect::<Vec<_>>()
    };
    let hooked = |chain: &&Chain| chain.hook.is_some();
    if (from.family, from.name) != (to.family, to.name)
        || shape(from) != shape(to)
        || chains.moved
        || chains.new.iter().any(hooked)
        || chains.gone.iter().any(hooked)
    {
        return to.replace();
    }
    let mut batch = Batch::about(to.family, to.name);
    for chain in &chains.new {
        chain.create(&mut batch);
    }
    // Delete elements first: a key may be deleted and added again, and elements may refer to
    // chains.
    let both = || from.sets.iter().zip(&to.sets);
    for (old, new) in both() {
        delete_elements(&mut batch, old.name, without(old, new));
    }
    for (old, new) in both() {
        add_elements(&mut batch, new.name, without(new, old));
    }
    for chain in &chains.changed {
        chain.clear(&mut batch);
        chain.fill(&mut batch);
    }
    for chain in &chains.new {
        chain.fill(&mut batch);
    }
    // They may jump to each other, so delete all their rules first.
    for chain in &chains.gone {
        chain.clear(&mut batch);
    }
    for chain in &chains.gone {
        chain.delete(&mut batch);
    }
    batch.finish()
}

fn without<'a>(set: &'a Set, other: &'a Set) -> impl Iterator<Item = &'a Element> {
    set.elements.difference(&other.elements)
}

struct Difference<'a> {
    new: Vec<&'a Chain>,
    /// The chains that have changed, in their new form.
    changed: Vec<&'a Chain>,
    gone: Vec<&'a Chain>,
    /// Whether the hook of a chain has changed.
    moved: bool,
}

impl<'a> Difference<'a> {
    fn of(from: &'a [Chain], to: &'a [Chain]) -> Difference<'a> {
        let by_name = |chains: &'a [Chain]| {
            let named = chains.iter().map(|chain| (&*chain.name, chain));
            named.collect::<BTreeMap<_, _>>()
        };
        let old = by_name(from);
        let new = by_name(to);
        let mut difference = Difference {
            new: Vec::new(),
            changed: Vec::new(),
            gone: Vec::new(),
            moved: false,
        };
        for (name, chain) in &new {
            match old.get(name) {
                None => difference.new.push(chain),
                Some(before) => {
                    difference.moved |= before.hook != chain.hook;
                    if before.rules != chain.rules {
                        difference.changed.push(chain);
                    }
                }
            }
        }
        let gone = old.iter().filter(|(name, _)| !new.contains_key(*name));
        difference.gone = gone.map(|(_, chain)| *chain).collect();
        difference
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::{btree_map, btree_set};
    use proptest::prelude::*;

    use super::super::clause::Clause;
    use super::super::replay::Replay;
    use super::super::table::{Datum, Hook, HookPoint, Type};
    use super::super::wire::Family;
    use super::*;

    const CHAINS: [&str; 4] = ["a", "b", "c", "d"];

    fn set(name: &'static str, value: &'static [Type], elements: Vec<Element>) -> Set {
        Set {
            name,
            key: &[Type::Port],
            value,
            timeout: None,
            elements: elements.into_iter().collect(),
        }
    }

    /// Small tables that have much in common: a set of ports, a map from ports to chains that are
    /// there, and rules.
    fn tables() -> impl Strategy<Value = Table> {
        let chains = btree_map(0..CHAINS.len(), 1..4u16, 0..4);
        let parts = (btree_set(1..9u16, 0..6), btree_set(1..9u16, 0..6), chains);
        parts.prop_map(|(ports, mapped, chains)| {
            let ports = ports.iter().map(|port| Element {
                key: vec![Datum::Port(*port)],
                value: vec![],
            });
            let mapped = mapped.iter().zip(chains.keys().cycle());
            let mapped = mapped.map(|(port, chain)| Element {
                key: vec![Datum::Port(*port)],
                value: vec![Datum::Goto(CHAINS[*chain].into())],
            });
            let input = Chain {
                name: "input".into(),
                hook: Some(Hook {
                    kind: "filter",
                    point: HookPoint::Input,
                    priority: 0,
                }),
                rules: vec![vec![Clause::PortIn("ports"), Clause::Accept]; chains.len()],
            };
            let jumped_to = chains.iter().map(|(chain, port)| Chain {
                name: CHAINS[*chain].into(),
                hook: None,
                rules: vec![vec![Clause::TcpTo(*port), Clause::Drop]],
            });
            Table {
                family: Family::Ip,
                name: "test",
                sets: vec![
                    set("ports", &[], ports.collect()),
                    set("mapped", &[Type::Verdict], mapped.collect()),
                ],
                chains: std::iter::once(input).chain(jumped_to).collect(),
            }
        })
    }

    proptest! {
        #[test]
        fn a_difference_makes_the_whole(from in tables(), to in tables()) {
            let mut changed = Replay::default();
            changed.apply(&from.replace());
            changed.apply(&delta(&from, &to));
            let mut whole = Replay::default();
            whole.apply(&to.replace());
            prop_assert_eq!(changed, whole);
            prop_assert!(delta(&to, &to).is_empty());
        }
    }
}
