//! The files of contexts and images: which ones a step reads, their checksum, and how they are
//! copied.

mod checksum;
mod select;
#[cfg(test)]
mod tests;
mod tree;
mod write;

pub(crate) use checksum::{Checksums, hash_file};
pub(crate) use select::{Query, Selected, select};
pub(crate) use tree::Tree;
pub use tree::is_image_attribute;
pub(crate) use write::Writer;
