//! Converts capabilities to the type of the OCI specification.

use caps::CapsHashSet;
use oci_spec::runtime::Capability;

/// Returns the capabilities of a set, in the order of their numbers.
pub(crate) fn of_set(set: &CapsHashSet) -> Vec<Capability> {
    let mut sorted: Vec<_> = set.iter().collect();
    sorted.sort_by_key(|capability| capability.index());
    sorted
        .iter()
        .filter_map(|capability| by_name(&capability.to_string()))
        .collect()
}

/// Returns the capability with a name such as `CAP_CHOWN`.
pub(crate) fn by_name(name: &str) -> Option<Capability> {
    name.strip_prefix("CAP_")?.parse().ok()
}
