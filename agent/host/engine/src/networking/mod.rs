//! How containers are attached to networks.

pub(crate) mod addresses;
pub(crate) mod attachment;
pub(crate) mod connect;
pub(crate) mod etc_files;
pub(crate) mod links;
pub(crate) mod plan;
pub mod predefined;
pub(crate) mod sites;
