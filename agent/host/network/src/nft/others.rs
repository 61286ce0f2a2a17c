//! Reads the rules in other programs' tables, and inserts ours among them.

use super::expression::{Expressions, NF_ACCEPT, NF_DROP, NFT_GOTO, NFT_JUMP, NFT_RETURN};
use super::inspect::find;
use super::kernel::Nft;
use super::wire::{self, APPEND, Attributes, Batch, CREATE, DUMP, Family, Kind, attributes};
use crate::error::{Error, Result};
use crate::firewall::{Edit, Opening, Outcome, Rule};

/// `NFTNL_UDATA_RULE_COMMENT`: what `nft` and `iptables` show as a rule's comment.
const COMMENT: u8 = 0;

impl Nft {
    /// The rules of a table, chain by chain in their order.
    pub(crate) fn rules_of(&mut self, family: Family, table: &str) -> Result<Vec<Rule>> {
        let mut question = Attributes::default();
        question.put_str(1, table);
        let request = wire::request(Kind::GetRule, DUMP, Some(family), &question.bytes);
        let object = format_args!("rules of table {} {table}", family.name());
        let answers = self.ask(&request).map_err(Error::system("list", object))?;
        let rules = answers.iter().filter_map(|answer| read(answer, table));
        Ok(rules.collect())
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
        for opening in &edit.add {
            // Each goes behind those before it.
            let flags = match edit.before {
                None => CREATE | APPEND,
                Some(_) => CREATE,
            };
            batch.push(Kind::NewRule, flags, "rules", |a| {
                a.put_str(1, table).put_str(2, chain);
                a.nest(4, |list| *list = expressions(family, opening));
                if let Some(before) = edit.before {
                    a.put_u64(6, before);
                }
                a.put(7, &comment(&opening.note));
            });
        }
        for handle in &edit.remove {
            batch.push(Kind::DelRule, 0, "rules", |a| {
                a.put_str(1, table).put_str(2, chain).put_u64(3, *handle);
            });
        }
        self.commit("change", batch.finish())
    }
}

fn expressions(family: Family, opening: &Opening) -> Attributes {
    let mut expressions = Expressions::of(family);
    for clause in opening.clauses() {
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

fn read(message: &[u8], table: &str) -> Option<Rule> {
    let payload = message.get(wire::PAYLOAD.start..)?;
    if text(find(payload, 1)?) != table {
        return None;
    }
    Some(Rule {
        chain: text(find(payload, 2)?),
        handle: u64::from_be_bytes(find(payload, 3)?.try_into().ok()?),
        note: note(payload).unwrap_or_default(),
        outcome: outcome(find(payload, 4).unwrap_or_default()),
    })
}

/// The comment, which older versions of `iptables` write as an expression.
fn note(payload: &[u8]) -> Option<String> {
    let mut notes = find(payload, 7).unwrap_or_default();
    while let [kind, length, rest @ ..] = notes {
        let (value, next) = rest.split_at_checked(usize::from(*length))?;
        if *kind == COMMENT {
            return Some(text(value));
        }
        notes = next;
    }
    let mut expressions = attributes(find(payload, 4)?).map(|(_, expression)| expression);
    expressions.find_map(|expression| {
        let data = find(expression, 2)?;
        let is_note = text(find(expression, 1)?) == "match" && text(find(data, 1)?) == "comment";
        find(data, 3).filter(|_| is_note).map(text)
    })
}

/// What becomes of every packet that comes to a rule with these expressions.
fn outcome(expressions: &[u8]) -> Outcome {
    for (_, expression) in attributes(expressions) {
        let name = find(expression, 1).map(text).unwrap_or_default();
        let data = find(expression, 2).unwrap_or_default();
        match name.as_str() {
            "counter" | "log" => {}
            "reject" => return Outcome::Drops,
            "immediate" => return verdict(data),
            // An iptables target.
            "target" => match find(data, 1).map(text).as_deref() {
                Some("REJECT" | "DROP") => return Outcome::Drops,
                Some("LOG" | "NFLOG") => {}
                _ => return Outcome::Undecided,
            },
            _ => return Outcome::Undecided,
        }
    }
    Outcome::Undecided
}

fn verdict(immediate: &[u8]) -> Outcome {
    let verdict = find(immediate, 2).and_then(|data| find(data, 2));
    let verdict = verdict.unwrap_or_default();
    let code = find(verdict, 1).and_then(|code| code.try_into().ok());
    match code.map(i32::from_be_bytes) {
        Some(NF_DROP) => Outcome::Drops,
        Some(NF_ACCEPT) => Outcome::Accepts,
        Some(NFT_RETURN) => Outcome::Returns,
        Some(NFT_JUMP | NFT_GOTO) => {
            Outcome::JumpsTo(find(verdict, 2).map(text).unwrap_or_default())
        }
        _ => Outcome::Undecided,
    }
}

/// Up to its first zero.
fn text(bytes: &[u8]) -> String {
    let end = bytes.iter().position(|byte| *byte == 0);
    String::from_utf8_lossy(&bytes[..end.unwrap_or(bytes.len())]).into_owned()
}
