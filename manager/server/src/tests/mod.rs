//! A manager with fake nodes: user requests, assignments, and their results.

mod group;
mod messages;
mod networks;
mod node_requests;
mod place;
mod roaming;
mod scaling;
mod services;
