#![forbid(unsafe_code)]
//! `minictl`: how a person talks to containers and to clusters. It reads a command line spelt as
//! Docker spells it. Containers of this host are `engine`'s, which does the work in this very
//! process; a cluster is `minid`'s, which is asked over its socket. It decides nothing itself and
//! keeps no state but names for daemons.
//!
//! On macOS, only the modules without an engine are compiled, and the program is [`client`].

// Those modules also have items that only the others use. The build for Linux finds unused ones.
#![cfg_attr(not(target_os = "linux"), allow(dead_code, unused_imports))]

#[cfg(target_os = "linux")]
mod adopt;
#[cfg(target_os = "linux")]
mod alert;
#[cfg(target_os = "linux")]
mod archive_file;
mod arguments;
mod backups;
#[cfg(target_os = "linux")]
mod build_cache;
mod caller;
mod certificate;
pub mod client;
mod cluster;
mod cluster_images;
mod cluster_volumes;
#[cfg(target_os = "linux")]
mod command;
#[cfg(target_os = "linux")]
mod completion;
#[cfg(target_os = "linux")]
mod compose;
mod compose_files;
mod config;
#[cfg(target_os = "linux")]
mod container;
mod context;
mod contexts;
#[cfg(target_os = "linux")]
mod docker_socket;
#[cfg(target_os = "linux")]
mod events;
mod failure;
mod forward;
#[cfg(target_os = "linux")]
mod image;
#[cfg(target_os = "linux")]
mod inspect;
#[cfg(target_os = "linux")]
mod internal;
mod key;
#[cfg(target_os = "linux")]
mod lab;
#[cfg(target_os = "linux")]
mod linux;
mod login;
mod logout;
#[cfg(target_os = "linux")]
mod manifest;
#[cfg(target_os = "linux")]
mod network;
mod node;
mod output;
#[cfg(target_os = "linux")]
mod problems;
mod progress;
mod provision;
mod reach;
mod registry;
mod remote;
mod secret;
mod service;
mod stack;
mod stored_file;
#[cfg(target_os = "linux")]
mod system;
mod task;
mod terminal;
#[cfg(target_os = "linux")]
mod ui;
#[cfg(target_os = "linux")]
mod volume;
mod wait;
#[cfg(target_os = "linux")]
mod why;

#[cfg(target_os = "linux")]
pub use linux::main;
