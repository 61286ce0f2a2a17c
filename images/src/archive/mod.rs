//! Archives of images, as `save` writes them and `load` reads them.
//!
//! There are two formats, and one tar file can be both:
//! - An OCI archive (image-spec, image-layout.md) has `index.json`, and all content as
//!   `blobs/sha256/HEX`.
//! - A Docker archive has `manifest.json`, which lists the files of each image's configuration and
//!   layers. It has no manifests.

mod contents;
mod format;
mod layout;
mod load;
mod save;
#[cfg(test)]
mod tests;

pub use layout::{Layout, LayoutDirectory};
pub use load::{LoadOptions, Loaded, load};
pub use save::{save, save_without};
