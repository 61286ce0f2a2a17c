//! Our tables: what they hold, how they are written to the kernel, how they read as text.
//!
//! - `ruleset` decides, purely, what is in `ip mini`: networks and endpoints become a
//!   [`table::Table`].
//! - [`table`] and [`clause`] are a table's parts; each knows its text (as `nft list table` shows
//!   it, in `text`) and its encoding (`linux/netfilter/nf_tables.h`, in `expression` for rules).
//! - `attribute` has the numbers of the kernel's attributes.
//! - `delta` is what changes one table into another, in one batch.
//! - [`wire`] packs attributes and messages, `kernel` sends them in one atomic batch, `inspect`
//!   reads back whether the kernel still holds what it was sent, `others` reads and changes other
//!   programs' tables, whose rules `decode` understands.

mod attribute;
pub mod clause;
mod decode;
mod delta;
mod expression;
pub(crate) mod external;
pub(crate) mod field;
mod inspect;
mod kernel;
mod metadata;
mod others;
pub(crate) mod ruleset;
pub mod table;
mod text;
mod typed;
pub mod wire;

#[cfg(test)]
mod replay;
#[cfg(test)]
mod tests;

pub use kernel::Nft;
pub(crate) use ruleset::Ruleset;
