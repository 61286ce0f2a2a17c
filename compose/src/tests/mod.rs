//! Loads compose files through the public interface.

mod api_socket;
mod both_ways;
mod errors;
mod files;
mod jobs;
mod merging;
mod schema;
mod stack;
mod unattended;
