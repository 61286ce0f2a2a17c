//! Loads compose files through the public interface.

mod both_ways;
mod errors;
mod files;
mod stack;
mod unattended;
