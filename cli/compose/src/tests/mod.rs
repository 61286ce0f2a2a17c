//! Loads compose files through the public interface.

mod errors;
mod files;
mod stack;
