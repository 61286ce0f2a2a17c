//! Loads compose files through the public interface.

mod both_ways;
mod errors;
mod files;
mod merging;
mod stack;
mod unattended;
