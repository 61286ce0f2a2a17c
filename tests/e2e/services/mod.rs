//! End-to-end tests of services, with real daemons and containers on the hosts of a lab.
//!
//! Every test has its own lab and fails if it leaves anything behind.

mod adopt;
mod alerts;
mod applications;
mod backups;
mod bad_nodes;
mod compose_keys;
mod contexts;
mod data;
mod docker_api;
mod edits;
mod events;
mod everyday;
mod examples;
mod files;
mod follow;
mod groups;
mod growing;
pub(crate) mod history;
mod jobs;
mod keys;
mod kit;
mod life;
mod moves;
mod networks;
mod newest;
mod old_disks;
mod owners;
mod patches;
mod placement;
mod problems;
mod quiet_sites;
mod recovery;
mod registries;
mod releases;
mod reports;
mod restarts;
mod restores;
mod retention;
mod rights;
mod single_server;
mod sops;
mod stopping;
mod talk;
mod team;
mod updates;
mod volumes;
mod webhooks;

testkit::module_settings!(tier = release, speed = slow);
