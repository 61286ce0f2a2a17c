//! The decisions of `make chaos`: which faults it causes, and whether a run has passed.

pub mod event;
pub mod report;
