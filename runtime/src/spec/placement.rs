//! The processors and memory nodes that a process may use.

use oci_spec::runtime::{LinuxMemoryPolicy, MemoryPolicyFlagType, MemoryPolicyModeType};

use crate::error::{Error, Result};

/// More processors or nodes than Linux supports.
const TOO_MANY: usize = 8192;

/// The arguments of set_mempolicy(2).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MemoryPolicy {
    /// MPOL_*, with its flags.
    pub(crate) mode: u32,
    pub(crate) nodes: Vec<u64>,
}

impl MemoryPolicy {
    pub(crate) fn new(spec: &LinuxMemoryPolicy) -> Result<MemoryPolicy> {
        let mode = match spec.mode() {
            MemoryPolicyModeType::MpolDefault => 0,
            MemoryPolicyModeType::MpolPreferred => 1,
            MemoryPolicyModeType::MpolBind => 2,
            MemoryPolicyModeType::MpolInterleave => 3,
            MemoryPolicyModeType::MpolLocal => 4,
            MemoryPolicyModeType::MpolPreferredMany => 5,
            MemoryPolicyModeType::MpolWeightedInterleave => 6,
        };
        let bit = |flag: &MemoryPolicyFlagType| match flag {
            MemoryPolicyFlagType::MpolFNumaBalancing => 1 << 13,
            MemoryPolicyFlagType::MpolFRelativeNodes => 1 << 14,
            MemoryPolicyFlagType::MpolFStaticNodes => 1 << 15,
        };
        let flags = spec.flags().iter().flatten();
        Ok(MemoryPolicy {
            mode: flags.fold(mode, |mode, flag| mode | bit(flag)),
            nodes: mask("linux.memoryPolicy.nodes", spec.nodes().as_deref())?,
        })
    }
}

/// Converts a list such as `0-3,7` to a bit mask, which is empty if there is no list. `field` is
/// its name, for errors.
pub(crate) fn mask(field: &str, list: Option<&str>) -> Result<Vec<u64>> {
    let list = list.unwrap_or_default();
    let number = |text: &str| {
        text.trim()
            .parse::<usize>()
            .ok()
            .filter(|number| *number < TOO_MANY)
    };
    let mut mask = Vec::new();
    for part in list.split(',').filter(|part| !part.trim().is_empty()) {
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        let range = number(first).zip(number(last));
        let Some((first, last)) = range.filter(|(first, last)| first <= last) else {
            return Err(Error::invalid(format!(
                "{field}: {list:?} is not a valid list; use numbers and ranges such as 0-3,7"
            )));
        };
        mask.resize(mask.len().max(last / 64 + 1), 0);
        for bit in first..=last {
            mask[bit / 64] |= 1 << (bit % 64);
        }
    }
    Ok(mask)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_become_masks() {
        let check = |list: &str, expected: Option<&[u64]>| {
            assert_eq!(mask("f", Some(list)).ok().as_deref(), expected, "{list}");
        };
        check("", Some(&[]));
        check("0-3, 7", Some(&[0x8f]));
        check("64,0", Some(&[1, 1]));
        for wrong in ["3-1", "-1", "a", "1-2-3", "0-99999999999"] {
            check(wrong, None);
        }
    }
}
