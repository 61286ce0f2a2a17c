//! End-to-end tests of `minictl` on one host.
//!
//! Every test has its own host and fails if it leaves anything behind.

mod build;
mod caller;
mod commit;
mod compose;
mod contexts;
mod copy;
mod docker_api;
mod events;
mod exec;
mod faults;
mod files;
mod filters;
mod health;
mod image_archives;
mod image_store;
mod images;
mod kills;
mod kit;
mod lifecycle;
mod limits;
mod linger;
mod logs;
mod names;
mod networks;
mod options;
mod ports;
mod ports_ipv6;
mod power_cuts;
mod process;
mod pull;
mod push;
mod registries;
mod removal;
mod restarts;
mod rootless;
mod runtimes;
mod security;
mod snapshots;
mod state;
mod terminal;
mod trees;
mod userns;
mod volumes;
mod why;
