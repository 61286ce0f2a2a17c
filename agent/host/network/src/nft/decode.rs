//! Decodes the expressions of other programs' rules (`linux/netfilter/nf_tables.h`), and the
//! extensions of iptables among them. Pure.

use super::attribute::*;
use super::clause::Is;
use super::expression::*;
use super::field::{Field, big_endian};
use super::inspect::find;
use super::others::text;
use super::wire::{Family, attributes};
use crate::firewall::{Condition, Outcome, Ranges};

/// Returns the conditions and the outcome of a rule in a table of this family.
pub(super) fn rule(expressions: &[u8], mut family: Family) -> (Vec<Condition>, Outcome) {
    let mut conditions = Vec::new();
    let mut register = Register::default();
    let mut was_load = false;
    for (_, expression) in attributes(expressions) {
        let name = find(expression, NFTA_EXPR_NAME)
            .map(text)
            .unwrap_or_default();
        let data = find(expression, NFTA_EXPR_DATA).unwrap_or_default();
        let is_load = matches!(name.as_str(), "meta" | "payload" | "ct");
        match name.as_str() {
            // Several loads in a row are a concatenation.
            _ if is_load && was_load => register = Register::default(),
            _ if is_load => {
                register = Register {
                    content: load(&name, data, family),
                    mask: None,
                }
            }
            "bitwise" => register.mask = value(data, NFTA_BITWISE_MASK),
            "cmp" => {
                if let (Some(Content::Field(Field::Family)), Some([number])) =
                    (register.content, value(data, NFTA_CMP_DATA))
                {
                    family = Family::routed(*number).unwrap_or(family);
                }
                conditions.extend(or_unknown(register.compare(data, family)));
            }
            "range" | "lookup" => {
                conditions.push(register.search(&name, data).unwrap_or(Condition::Unknown))
            }
            "match" => conditions.extend(or_unknown(extension(data))),
            // A limit with a flag matches what exceeds it.
            "limit" if number(data, NFTA_LIMIT_FLAGS) == Some(0) => {
                conditions.push(Condition::Usually)
            }
            "counter" | "log" => {}
            "reject" => return (conditions, Outcome::Drops),
            "immediate" => return (conditions, verdict(data)),
            "target" if find(data, NFTA_TARGET_NAME).map(text).as_deref() == Some("REJECT") => {
                return (conditions, Outcome::Drops);
            }
            _ => {
                register = Register::default();
                conditions.push(Condition::Unknown);
            }
        }
        was_load = is_load;
    }
    (conditions, Outcome::Undecided)
}

fn or_unknown(conditions: Option<Vec<Condition>>) -> Vec<Condition> {
    conditions.unwrap_or_else(|| vec![Condition::Unknown])
}

/// The value that the next comparison is about.
#[derive(Default)]
struct Register<'a> {
    content: Option<Content>,
    mask: Option<&'a [u8]>,
}

#[derive(Clone, Copy)]
enum Content {
    /// A field, or its first bytes.
    Field(Field),
    BothPorts,
    InLink,
    OutLink,
    State,
}

fn load(name: &str, data: &[u8], family: Family) -> Option<Content> {
    // `NFTA_CT_KEY` and `NFTA_PAYLOAD_BASE` have the same number as `NFTA_META_KEY`.
    let key = number(data, NFTA_META_KEY)?;
    let field =
        match (name, key) {
            ("meta", META_IIFNAME) => return Some(Content::InLink),
            ("meta", META_OIFNAME) => return Some(Content::OutLink),
            ("meta", META_NFPROTO) => Field::Family,
            ("meta", META_L4PROTO) => Field::Protocol,
            ("ct", CT_STATE) => return Some(Content::State),
            ("payload", header) => match (
                header,
                family,
                number(data, NFTA_PAYLOAD_OFFSET)?,
                number(data, NFTA_PAYLOAD_LEN)?,
            ) {
                (NETWORK_HEADER, Family::Ip, 9, 1) | (NETWORK_HEADER, Family::Ip6, 6, 1) => {
                    Field::Protocol
                }
                (NETWORK_HEADER, Family::Ip, 12, ..=4)
                | (NETWORK_HEADER, Family::Ip6, 8, ..=16) => Field::Source,
                (NETWORK_HEADER, Family::Ip, 16, ..=4)
                | (NETWORK_HEADER, Family::Ip6, 24, ..=16) => Field::Destination,
                (TRANSPORT_HEADER, _, 0, 2) => Field::SourcePort,
                (TRANSPORT_HEADER, _, 2, 2) => Field::Port,
                (TRANSPORT_HEADER, _, 0, 4) => return Some(Content::BothPorts),
                _ => return None,
            },
            _ => return None,
        };
    Some(Content::Field(field))
}

// enum nft_cmp_ops
const EQUAL: u32 = 0;
const UNEQUAL: u32 = 1;
const AT_MOST: u32 = 3;
const AT_LEAST: u32 = 5;

impl Register<'_> {
    fn compare(&self, data: &[u8], family: Family) -> Option<Vec<Condition>> {
        let operator = number(data, NFTA_CMP_OP)?;
        let bytes = value(data, NFTA_CMP_DATA)?;
        let is = is_unless(operator == UNEQUAL);
        let condition = match (self.content?, operator) {
            (Content::Field(field), EQUAL | UNEQUAL) => {
                Condition::Value(field, is, self.prefix(bytes, field.size(family))?)
            }
            (Content::Field(field), AT_MOST) => {
                Condition::Value(field, is, Ranges::between(0, big_endian(bytes)))
            }
            (Content::Field(field), AT_LEAST) => {
                Condition::Value(field, is, Ranges::between(big_endian(bytes), u128::MAX))
            }
            (Content::InLink, EQUAL | UNEQUAL) => Condition::InLink(is, link_pattern(bytes)),
            (Content::OutLink, EQUAL | UNEQUAL) => Condition::OutLink(is, link_pattern(bytes)),
            (Content::State, UNEQUAL) => {
                let states = u32::from_ne_bytes(self.mask?.try_into().ok()?);
                usually_if(states & STATE_NEW != 0)
            }
            (Content::BothPorts, EQUAL) => {
                let ports = [Field::SourcePort, Field::Port]
                    .into_iter()
                    .zip(bytes.chunks(2));
                return Some(
                    ports
                        .map(|(field, port)| {
                            Condition::Value(field, is, Ranges::only(big_endian(port)))
                        })
                        .collect(),
                );
            }
            _ => return None,
        };
        Some(vec![condition])
    }

    /// Returns the numbers of `size` bytes that begin with these bytes, as far as the mask goes.
    fn prefix(&self, bytes: &[u8], size: usize) -> Option<Ranges> {
        let mut first = bytes.to_vec();
        first.resize(size, 0);
        let mut free: Vec<u8> = match self.mask {
            Some(mask) => mask.iter().map(|byte| !byte).collect(),
            None => vec![0; bytes.len()],
        };
        free.resize(size, 0xff);

        let first = big_endian(&first);
        let free = big_endian(&free);
        (free.count_ones() == free.trailing_ones()).then(|| Ranges::between(first, first | free))
    }

    /// Decodes a range, or a lookup in a set.
    fn search(&self, name: &str, data: &[u8]) -> Option<Condition> {
        let (Content::Field(field), None) = (self.content?, self.mask) else {
            return None;
        };
        if name == "range" {
            let values = Ranges::between(
                big_endian(value(data, NFTA_RANGE_FROM_DATA)?),
                big_endian(value(data, NFTA_RANGE_TO_DATA)?),
            );
            return Some(Condition::Value(
                field,
                is_unless(number(data, NFTA_RANGE_OP)? == UNEQUAL),
                values,
            ));
        }
        let is = is_unless(number(data, NFTA_LOOKUP_FLAGS) == Some(LOOKUP_INVERTED));
        Some(Condition::InSet(
            field,
            is,
            text(find(data, NFTA_LOOKUP_SET)?),
        ))
    }
}

/// Decodes a match of iptables. Its data is a struct of `linux/netfilter/xt_*.h`.
fn extension(data: &[u8]) -> Option<Vec<Condition>> {
    let info = find(data, NFTA_MATCH_INFO)?;
    let short = |offset: usize| Some(u16::from_ne_bytes(*info.get(offset..)?.first_chunk()?));
    let range = |first, last| Some(Ranges::between(short(first)?.into(), short(last)?.into()));
    let ports = |inverted: u8| {
        Some(vec![
            Condition::Value(
                Field::SourcePort,
                is_unless(inverted & 1 != 0),
                range(0, 2)?,
            ),
            Condition::Value(Field::Port, is_unless(inverted & 2 != 0), range(4, 6)?),
        ])
    };

    match (
        text(find(data, NFTA_MATCH_NAME)?).as_str(),
        number(data, NFTA_MATCH_REV)?,
    ) {
        ("comment", _) => Some(Vec::new()),
        ("limit", _) => Some(vec![Condition::Usually]),
        ("udp", 0) => ports(*info.get(8)?),
        // It tests no option and no flags.
        ("tcp", 0) if short(8)? == 0 => ports(*info.get(11)?),
        // It tests only the state, without a negation.
        ("conntrack", 2 | 3) if short(146)? & 0x1fff == 1 && short(148)? == 0 => {
            Some(vec![usually_if(u32::from(short(150)?) & STATE_NEW != 0)])
        }
        ("multiport", 1) => {
            let field = *[Field::SourcePort, Field::Port].get(usize::from(*info.first()?))?;
            let mut values = Ranges::default();
            for index in 0..usize::from(*info.get(1)?) {
                let begins_range = *info.get(32 + index)? != 0;
                let last = index + usize::from(begins_range);
                values = values.union(&range(2 + 2 * index, 2 + 2 * last)?);
            }
            Some(vec![Condition::Value(
                field,
                is_unless(*info.get(47)? != 0),
                values,
            )])
        }
        _ => None,
    }
}

fn verdict(immediate: &[u8]) -> Outcome {
    let verdict =
        find(immediate, NFTA_IMMEDIATE_DATA).and_then(|data| find(data, NFTA_DATA_VERDICT));
    let verdict = verdict.unwrap_or_default();
    match number(verdict, NFTA_VERDICT_CODE).map(|code| code as i32) {
        Some(NF_DROP) => Outcome::Drops,
        Some(NF_ACCEPT) => Outcome::Accepts,
        Some(NFT_RETURN) => Outcome::Returns,
        Some(NFT_JUMP | NFT_GOTO) => Outcome::JumpsTo(
            find(verdict, NFTA_VERDICT_CHAIN)
                .map(text)
                .unwrap_or_default(),
        ),
        _ => Outcome::Undecided,
    }
}

/// A name without its closing zero is a prefix.
fn link_pattern(bytes: &[u8]) -> String {
    let suffix = if bytes.contains(&0) { "" } else { "*" };
    text(bytes) + suffix
}

fn is_unless(is_negated: bool) -> Is {
    if is_negated { Is::Other } else { Is::Same }
}

fn usually_if(matches_new: bool) -> Condition {
    if matches_new {
        Condition::Usually
    } else {
        Condition::Never
    }
}

fn number(data: &[u8], kind: u16) -> Option<u32> {
    Some(u32::from_be_bytes(*find(data, kind)?.first_chunk()?))
}

fn value(data: &[u8], kind: u16) -> Option<&[u8]> {
    find(find(data, kind)?, NFTA_DATA_VALUE)
}
