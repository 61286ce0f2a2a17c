#![forbid(unsafe_code)]
//! Builds images from Dockerfiles, in this process.
//!
//! The crate `dockerfile` decides what each instruction means; this one carries the plan out. Each
//! stage has its own thread. A step is looked up in the build cache by the layers below it, its
//! action, and the content of the files that it reads. If it is not there, it writes a new layer:
//! `RUN` in a container of the engine, all others through a mount that no other process sees.
//!
//! Invariants:
//! - Symbolic links in a context or an image are resolved inside it, and never lead to the host.
//! - A lease protects all layers of a running build from garbage collection.
//! - Everything temporary is in a workspace of the engine or a draft of the store. If the build is
//!   killed, the next command removes both.
//!
//! # Where is it?
//!
//! | question | look in |
//! |---|---|
//! | Why did this build step run again? | `stage.rs`, `files/checksum.rs` |
//! | Which files does `COPY` take, and where do they go? | `files/select.rs`, `files/write.rs` |
//! | What do `--cache-from` and `--cache-to` read and write? | `external_cache.rs` |

mod archive;
mod base;
mod build;
mod built;
mod cache;
mod cache_directory;
mod client;
mod context;
mod copy;
mod document;
mod error;
mod exporter;
mod external_cache;
mod files;
mod git_login;
mod http_login;
mod output;
mod parallel;
mod progress;
mod prune;
mod remote;
mod request;
mod run;
mod session;
mod stage;
mod tenant;

pub use build::{build, solve};
pub use built::BuiltImages;
pub use client::Client;
pub use error::{Error, Result};
pub use exporter::{CachePlace, ExternalCache, Output, Target};
pub use files::is_image_attribute;
pub use output::{Exported, export};
pub use progress::{Event, Outcome, Progress};
pub use prune::{CacheItem, CacheKind, PruneReport, PruneSpec, cache_usage, prune, trim_cache};
pub use remote::download;
pub use request::{Dockerfile, Request, Secret, Source, layout_reference};
pub use tenant::{StepLimits, Tenant};
