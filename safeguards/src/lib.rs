//! The rules that keep data and requests from being lost. A host applies them when it acts, and
//! the managers apply the same rules when they plan. This crate has no access to files, the network
//! or a clock.
//!
//! | question | module |
//! |---|---|
//! | Who may write to a volume at the same time? | [`writer`] |
//! | Which copy of a volume may overwrite which? | [`lineage`] |
//! | What was done to the data in a copy? | [`provenance`] |
//! | When is a backup due, and when does it expire? | [`backup`] |
//! | Which edits of a project's files may reach a copy that containers write to? | [`merge`] |
//! | When does a drain end, and when is a task killed? | [`stop`] |

#![forbid(unsafe_code)]

pub mod backup;
pub mod lineage;
pub mod merge;
pub mod provenance;
pub mod stop;
pub mod writer;

spec::into_message!(backup::BackupError);
