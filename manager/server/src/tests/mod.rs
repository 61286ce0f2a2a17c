//! A manager with fake nodes: user requests, assignments, and their results.

mod errands;
mod group;
mod messages;
mod networks;
mod place;
mod roaming;
mod scaling;
mod services;
