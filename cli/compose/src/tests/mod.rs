//! Loads compose files through the public interface.

mod both_ways;
mod errors;
mod files;
mod jobs;
mod merging;
mod stack;
mod unattended;
