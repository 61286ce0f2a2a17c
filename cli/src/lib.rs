#![forbid(unsafe_code)]
//! `minictl`: how a person talks to containers and to clusters. It parses a command line that is
//! spelt as Docker spells it, calls a library, and prints the result.
//!
//! `command_line` parses the words into a verb with its `arguments`, and each verb declares where
//! it runs. `dispatch` then forwards it with the crate `remote`, or runs its file in `commands`.
//! Containers of this host are `engine`'s, which does the work in this very process. A cluster is
//! asked with the crate `client`.
//!
//! On macOS, only the modules without an engine are compiled, and the program is [`client_main`].

// Those modules also have items that only the others use. The build for Linux finds unused ones.
#![cfg_attr(not(target_os = "linux"), allow(dead_code, unused_imports))]
// Most comments are help texts, in which `HOST[:PORT]` is not a link.
#![allow(rustdoc::broken_intra_doc_links)]

#[cfg(target_os = "linux")]
mod archive_file;
mod arguments;
mod backups;
mod cluster_images;
mod cluster_volumes;
mod command_line;
mod commands;
mod dispatch;
mod failure;
mod invocation;
#[cfg(target_os = "linux")]
mod linux;
mod maintenance_notes;
mod manager;
mod output;
#[cfg(target_os = "linux")]
mod problems;
mod progress;
#[cfg(target_os = "linux")]
mod recorded;
mod registry;
mod restored_sites;
mod stored_file;
mod terminal;

#[cfg(target_os = "linux")]
pub use linux::main;

/// Runs a `minictl` that only acts on other hosts, and so needs nothing of Linux. The verbs of a
/// cluster run here, and those of a host are forwarded over ssh.
pub fn client_main() -> std::process::ExitCode {
    dispatch::main(|line| dispatch::typed_here(line, None))
}
