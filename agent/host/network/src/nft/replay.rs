//! For tests: applies batches to tables without a kernel. As strict as the kernel about missing
//! objects.

use std::collections::{BTreeMap, BTreeSet};

use super::attribute::*;
use super::wire::{Batch, Kind, PAYLOAD, attributes};
use crate::netlink::split_message;

/// The chains and sets of one table.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Replay {
    /// The tags of each chain's rules.
    chains: BTreeMap<String, Vec<Vec<u8>>>,
    sets: BTreeMap<String, BTreeMap<Key, Vec<u8>>>,
}

/// The key of an element, with its flags.
type Key = (Vec<u8>, Vec<u8>);

impl Replay {
    pub(crate) fn apply(&mut self, batch: &Batch<'_>) {
        let mut rest = batch.bytes.as_slice();
        while let Some((message, next)) = split_message(rest) {
            rest = next;
            let kind = u16::from_ne_bytes([message[4], message[5]]);
            let payload = &message[PAYLOAD.start..];
            let is = |wanted: Kind| wanted.message_type() == kind;
            let chain = || text(find(payload, NFTA_RULE_CHAIN).unwrap_or_default());
            let named = || text(find(payload, NFTA_CHAIN_NAME).unwrap_or_default());
            if is(Kind::DelTable) {
                *self = Replay::default();
            } else if is(Kind::NewChain) {
                assert_eq!(self.chains.insert(named(), vec![]), None, "{}", named());
            } else if is(Kind::DelChain) {
                let rules = self.chains.remove(&named()).unwrap();
                assert_eq!(rules.len(), 0, "{}", named());
            } else if is(Kind::DelRule) {
                self.chains.get_mut(&chain()).unwrap().clear();
            } else if is(Kind::NewRule) {
                let rules = self.chains.get_mut(&chain()).unwrap();
                rules.push(find(payload, NFTA_RULE_USERDATA).unwrap().to_vec());
            } else if is(Kind::NewSet) {
                let name = text(find(payload, NFTA_SET_NAME).unwrap());
                assert_eq!(self.sets.insert(name, BTreeMap::new()), None);
            } else if is(Kind::NewSetElem) || is(Kind::DelSetElem) {
                self.elements(payload, is(Kind::NewSetElem));
            }
        }
        self.check_jumps();
    }

    fn elements(&mut self, payload: &[u8], add: bool) {
        let set = text(find(payload, NFTA_SET_ELEM_LIST_SET).unwrap());
        let set = self.sets.get_mut(&set).unwrap();
        for (_, element) in attributes(find(payload, NFTA_SET_ELEM_LIST_ELEMENTS).unwrap()) {
            let flags = find(element, NFTA_SET_ELEM_FLAGS)
                .unwrap_or_default()
                .to_vec();
            let key = (find(element, NFTA_SET_ELEM_KEY).unwrap().to_vec(), flags);
            let value = find(element, NFTA_SET_ELEM_DATA)
                .unwrap_or_default()
                .to_vec();
            if add {
                assert_eq!(set.insert(key, value), None);
            } else {
                assert_eq!(set.remove(&key), Some(value));
            }
        }
    }

    /// Checks that all chains that elements refer to exist.
    fn check_jumps(&self) {
        let values = self.sets.values().flat_map(BTreeMap::values);
        let chains = values
            .filter_map(|value| find(find(value, NFTA_DATA_VERDICT)?, NFTA_VERDICT_CHAIN).map(text))
            .collect::<BTreeSet<_>>();
        for chain in chains {
            assert!(self.chains.contains_key(&chain), "{chain}");
        }
    }
}

fn find(bytes: &[u8], wanted: u16) -> Option<&[u8]> {
    attributes(bytes)
        .find(|(kind, _)| *kind == wanted)
        .map(|(_, value)| value)
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes.strip_suffix(&[0]).unwrap_or(bytes)).into_owned()
}
