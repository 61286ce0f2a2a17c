//! The result of a build before it is written anywhere.

use images::Lease;

use crate::document::{Document, Steps};

/// The images of a build, one for each platform. Their layers are kept as long as this.
#[derive(Debug)]
pub struct BuiltImages {
    pub(crate) documents: Vec<(images::Platform, Document)>,
    /// The steps of all stages.
    pub(crate) steps: Steps,
    pub(crate) lease: Lease,
    /// How many steps were reported.
    pub(crate) reported: usize,
}
