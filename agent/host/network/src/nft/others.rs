//! Reads the rules in other programs' tables, and inserts ours among them.

use std::collections::BTreeMap;

use super::attribute::*;
use super::decode;
use super::expression::Expressions;
use super::field::{Field, big_endian};
use super::inspect::find;
use super::kernel::Nft;
use super::wire::{self, APPEND, Attributes, Batch, CREATE, DUMP, Family, Kind, attributes};
use crate::error::{Error, Result};
use crate::firewall::{AcceptRule, Condition, Edit, Ranges, Rule};

/// `NFTNL_UDATA_RULE_COMMENT`: what `nft` and `iptables` show as a rule's comment.
const COMMENT: u8 = 0;

impl Nft {
    /// The rules of a table, chain by chain in their order.
    pub(crate) fn rules_of(&mut self, family: Family, table: &str) -> Result<Vec<Rule>> {
        let mut question = Attributes::default();
        question.put_str(NFTA_RULE_TABLE, table);
        let request = wire::request(Kind::GetRule, DUMP, Some(family), &question.bytes);
        let object = format_args!("rules of table {} {table}", family.name());
        let answers = self.ask(&request).map_err(Error::system("list", object))?;
        let rules = answers
            .iter()
            .filter_map(|answer| read(answer, family, table));
        Ok(rules.collect())
    }

    /// Replaces the names of sets in the conditions of rules by their values. Sets of addresses
    /// are read only `with_addresses`.
    pub(crate) fn resolve_sets(
        &mut self,
        family: Family,
        table: &str,
        rules: &mut [Rule],
        with_addresses: bool,
    ) -> Result<()> {
        let mut sets = BTreeMap::new();
        for condition in rules.iter_mut().flat_map(|rule| &mut rule.conditions) {
            if let Condition::InSet(field, is, name) = condition
                && (with_addresses || !matches!(field, Field::Source | Field::Destination))
            {
                if !sets.contains_key(name) {
                    sets.insert(name.clone(), self.values_of(family, table, name)?);
                }
                *condition = Condition::Value(*field, *is, sets[name].clone());
            }
        }
        Ok(())
    }

    fn values_of(&mut self, family: Family, table: &str, set: &str) -> Result<Ranges> {
        let object = format_args!("set {set} of table {} {table}", family.name());
        let elements = self
            .elements(family, table, set)
            .map_err(Error::system("read", object))?;

        // In a set of ranges, an element with a flag is the first number after a range.
        let keys = |is_end: bool| {
            let chosen = elements
                .iter()
                .filter(move |element| (element.flags != 0) == is_end);
            chosen.map(|element| big_endian(&element.key))
        };
        let ends: Vec<u128> = keys(true).collect();
        let ranges =
            keys(false).map(
                |first| match ends.get(ends.partition_point(|end| *end <= first)) {
                    Some(end) => (first, end - 1),
                    None if ends.is_empty() => (first, first),
                    None => (first, u128::MAX),
                },
            );
        Ok(ranges.collect())
    }

    /// Changes a chain atomically.
    pub(crate) fn edit(
        &mut self,
        family: Family,
        table: &str,
        chain: &str,
        edit: &Edit,
    ) -> Result<()> {
        let mut batch = Batch::about(family, table);
        for accept_rule in &edit.add {
            // Each goes behind those before it.
            let flags = match edit.before {
                None => CREATE | APPEND,
                Some(_) => CREATE,
            };
            batch.push(Kind::NewRule, flags, "rules", |a| {
                a.put_str(NFTA_RULE_TABLE, table)
                    .put_str(NFTA_RULE_CHAIN, chain);
                a.nest(NFTA_RULE_EXPRESSIONS, |list| {
                    *list = expressions(family, accept_rule)
                });
                if let Some(before) = edit.before {
                    a.put_u64(NFTA_RULE_POSITION, before);
                }
                a.put(NFTA_RULE_USERDATA, &comment(&accept_rule.note));
            });
        }
        for handle in &edit.remove {
            batch.push(Kind::DelRule, 0, "rules", |a| {
                a.put_str(NFTA_RULE_TABLE, table)
                    .put_str(NFTA_RULE_CHAIN, chain)
                    .put_u64(NFTA_RULE_HANDLE, *handle);
            });
        }
        self.commit("change", batch.finish())
    }
}

fn expressions(family: Family, accept_rule: &AcceptRule) -> Attributes {
    let mut expressions = Expressions::of(family);
    for clause in accept_rule.clauses() {
        clause.encode(&mut expressions);
    }
    expressions.list
}

fn comment(note: &str) -> Vec<u8> {
    let mut bytes = vec![COMMENT, note.len() as u8 + 1];
    bytes.extend(note.as_bytes());
    bytes.push(0);
    bytes
}

fn read(message: &[u8], family: Family, table: &str) -> Option<Rule> {
    let payload = message.get(wire::PAYLOAD.start..)?;
    if text(find(payload, NFTA_RULE_TABLE)?) != table {
        return None;
    }
    let (conditions, outcome) = decode::rule(
        find(payload, NFTA_RULE_EXPRESSIONS).unwrap_or_default(),
        family,
    );
    Some(Rule {
        chain: text(find(payload, NFTA_RULE_CHAIN)?),
        handle: u64::from_be_bytes(find(payload, NFTA_RULE_HANDLE)?.try_into().ok()?),
        note: note(payload).unwrap_or_default(),
        conditions,
        outcome,
    })
}

/// The comment, which older versions of `iptables` write as an expression.
fn note(payload: &[u8]) -> Option<String> {
    let mut notes = find(payload, NFTA_RULE_USERDATA).unwrap_or_default();
    while let [kind, length, rest @ ..] = notes {
        let (value, next) = rest.split_at_checked(usize::from(*length))?;
        if *kind == COMMENT {
            return Some(text(value));
        }
        notes = next;
    }
    let mut expressions =
        attributes(find(payload, NFTA_RULE_EXPRESSIONS)?).map(|(_, expression)| expression);
    expressions.find_map(|expression| {
        let data = find(expression, NFTA_EXPR_DATA)?;
        let is_note = text(find(expression, NFTA_EXPR_NAME)?) == "match"
            && text(find(data, NFTA_MATCH_NAME)?) == "comment";
        find(data, NFTA_MATCH_INFO).filter(|_| is_note).map(text)
    })
}

/// Up to its first zero.
pub(super) fn text(bytes: &[u8]) -> String {
    let end = bytes.iter().position(|byte| *byte == 0);
    String::from_utf8_lossy(&bytes[..end.unwrap_or(bytes.len())]).into_owned()
}
