//! The causes of a deployment.

use std::collections::BTreeSet;

use model::ReleaseSnapshot;

use crate::data;

/// Where a specification comes from.
pub(super) enum Origin<'a> {
    /// A person: it is whole.
    Asked,
    /// A person, who makes a stack of a project.
    Adopted(&'a data::Adoption),
    /// The running services with newer images. Secrets and configs are only known by name.
    Updated,
    /// An earlier deployment, of which secrets and configs are only known by name.
    Kept {
        /// Services that were added by later deployments, and are removed.
        later: BTreeSet<String>,
        /// The number of that deployment.
        number: u64,
        /// The services that it had only created.
        not_started: &'a [String],
        /// The snapshots that become their volumes again, each with a text for people.
        restores: Vec<(ReleaseSnapshot, String)>,
    },
}
