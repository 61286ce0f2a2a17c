#![forbid(unsafe_code)]
//! Names of images and registries, and the credentials that are stored for registries. This is the
//! part of `images` that `minictl` also needs on macOS. It makes no requests.

pub mod auth;
pub mod config_file;
pub mod digest;
pub mod reference;
