//! Reading back: whether the kernel still holds a table as it was written.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use super::attribute::*;
use super::kernel::Nft;
use super::table::{Set, Table, tag};
use super::wire::{self, Attributes, DUMP, Family, Kind, attributes};
use crate::error::{Error, Result};

/// How often a read is tried if concurrent changes interrupt it.
const TRIES: u32 = 5;

impl Nft {
    /// The generation of the ruleset, which changes with every change to any table.
    pub fn generation(&mut self) -> Result<u32> {
        let request = wire::request(Kind::GetGeneration, NLM_F_ACK, None, &[]);
        let answers = self
            .ask(&request)
            .map_err(Error::system("read", "nftables generation"))?;
        let payload = answers.first().and_then(|a| a.get(wire::PAYLOAD.start..));
        let number = payload.and_then(|payload| find(payload, NFTA_GEN_ID));
        let number = number.and_then(|bytes| bytes.try_into().ok());
        number.map(u32::from_be_bytes).ok_or_else(|| {
            Error::system("read", "nftables generation")(io::Error::other("no answer"))
        })
    }

    /// Whether the kernel holds this table: all elements and all rules in their order, and no
    /// others. What rules put into sets is left out, and so are chains and sets that other programs
    /// added.
    pub fn holds(&mut self, table: &Table) -> Result<bool> {
        for _ in 0..TRIES {
            let before = self.generation()?;
            let held = self.reads_as(table);
            if self.generation()? == before {
                return held.map_err(Error::system(
                    "read",
                    format_args!("table {} {}", table.family.name(), table.name),
                ));
            }
        }
        Ok(false)
    }

    fn reads_as(&mut self, table: &Table) -> io::Result<bool> {
        if self.rules(table.family, table.name)? != expected_rules(table) {
            return Ok(false);
        }
        for set in table.sets.iter().filter(|set| set.timeout.is_none()) {
            match self.elements(table.family, table.name, set.name) {
                Ok(elements) if elements == expected_elements(set) => {}
                Ok(_) => return Ok(false),
                Err(error) if error.raw_os_error() == Some(libc::ENOENT) => return Ok(false),
                Err(error) => return Err(error),
            }
        }
        Ok(true)
    }

    /// The tags of each chain's rules.
    fn rules(&mut self, family: Family, table: &str) -> io::Result<BTreeMap<String, Vec<Vec<u8>>>> {
        let mut question = Attributes::default();
        question.put_str(NFTA_RULE_TABLE, table);
        let request = wire::request(Kind::GetRule, DUMP, Some(family), &question.bytes);
        let mut rules: BTreeMap<String, Vec<Vec<u8>>> = BTreeMap::new();
        for answer in self.ask(&request)? {
            let payload = answer.get(wire::PAYLOAD.start..).unwrap_or_default();
            if find(payload, NFTA_RULE_TABLE).map(text).as_deref() != Some(table) {
                continue;
            }
            let chain = find(payload, NFTA_RULE_CHAIN).map(text).unwrap_or_default();
            let tag = find(payload, NFTA_RULE_USERDATA)
                .unwrap_or_default()
                .to_vec();
            rules.entry(chain).or_default().push(tag);
        }
        Ok(rules)
    }

    pub(super) fn elements(
        &mut self,
        family: Family,
        table: &str,
        set: &str,
    ) -> io::Result<BTreeSet<WireElement>> {
        let mut question = Attributes::default();
        question
            .put_str(NFTA_SET_ELEM_LIST_TABLE, table)
            .put_str(NFTA_SET_ELEM_LIST_SET, set);
        let request = wire::request(Kind::GetSetElem, DUMP, Some(family), &question.bytes);
        let mut held = BTreeSet::new();
        for answer in self.ask(&request)? {
            let payload = answer.get(wire::PAYLOAD.start..).unwrap_or_default();
            held.extend(read_list(
                find(payload, NFTA_SET_ELEM_LIST_ELEMENTS).unwrap_or_default(),
            ));
        }
        Ok(held)
    }
}

const NLM_F_ACK: u16 = 4;

/// An element as it is on the wire.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct WireElement {
    pub(super) key: Vec<u8>,
    pub(super) flags: u32,
    value: Vec<u8>,
    /// Number and chain of a verdict.
    verdict: Option<(Vec<u8>, String)>,
}

fn read_list(list: &[u8]) -> impl Iterator<Item = WireElement> {
    attributes(list).map(|(_, element)| {
        let data = find(element, NFTA_SET_ELEM_DATA).unwrap_or_default();
        let flags = find(element, NFTA_SET_ELEM_FLAGS).and_then(|flags| flags.try_into().ok());
        WireElement {
            key: find(element, NFTA_SET_ELEM_KEY)
                .and_then(|key| find(key, NFTA_DATA_VALUE))
                .unwrap_or_default()
                .to_vec(),
            flags: flags.map_or(0, u32::from_be_bytes),
            value: find(data, NFTA_DATA_VALUE).unwrap_or_default().to_vec(),
            verdict: find(data, NFTA_DATA_VERDICT).map(|verdict| {
                let code = find(verdict, NFTA_VERDICT_CODE)
                    .unwrap_or_default()
                    .to_vec();
                (
                    code,
                    find(verdict, NFTA_VERDICT_CHAIN)
                        .map(text)
                        .unwrap_or_default(),
                )
            }),
        }
    })
}

fn expected_elements(set: &Set) -> BTreeSet<WireElement> {
    let mut list = Attributes::default();
    for element in &set.elements {
        element.list(&mut list);
    }
    read_list(&list.bytes).collect()
}

fn expected_rules(table: &Table) -> BTreeMap<String, Vec<Vec<u8>>> {
    let chains = table.chains.iter().filter(|chain| !chain.rules.is_empty());
    chains
        .map(|chain| {
            let tags = chain.rules.iter().map(|rule| tag(rule, table.family));
            (chain.name.to_string(), tags.collect())
        })
        .collect()
}

/// The value of an attribute of this kind.
pub(super) fn find(bytes: &[u8], wanted: u16) -> Option<&[u8]> {
    attributes(bytes)
        .find(|(kind, _)| *kind == wanted)
        .map(|(_, value)| value)
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes.strip_suffix(&[0]).unwrap_or(bytes)).into_owned()
}
