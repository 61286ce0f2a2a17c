#![forbid(unsafe_code)]
//! Container images: registry client, image store, layers and snapshots.
//!
//! This pulls an image:
//!
//! ```no_run
//! use images::{NoProgress, PullOptions, Reference, Store};
//!
//! let store = Store::open("/srv/images")?;
//! let name: Reference = "registry.example.org/shop:2".parse()?;
//!
//! let image = images::pull(&store, &name, &PullOptions::default(), &NoProgress)?;
//! println!("{name} is {}", image.id);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! [`pull()`] downloads an image into a [`Store`]. [`Store::prepare`] creates the directories for a
//! container's root file system, which the runtime mounts with overlayfs inside the container's
//! mount namespace. [`Store::draft_layer`] and [`Store::create_image`] make new images. [`push()`]
//! uploads an image; [`save`] and [`load`] write and read archives of images.
//!
//! Registries are not trusted: sizes are limited, content is used only after its digest was
//! checked, and no archive can write outside the directory that it is unpacked in. Mounts are never
//! visible to other processes. This crate knows containers only as names of snapshots.
//!
//! # Where is it?
//!
//! | question | look in |
//! |---|---|
//! | How does a writable layer become a layer of an image? | `local.rs`, `layer/upper.rs` |
//! | How does a broken upload continue? | `registry/upload.rs` |
//! | Which images does `load` find in an archive? | `archive/contents.rs` |
//! | When is a layer sent as a patch, and against which one? | `patches.rs` |
//! | What keeps a layer on the disk? | `gc.rs`, `disk_usage.rs` |
//! | When is a registry's token renewed? | `registry/session.rs`, `registry/token.rs` |

mod archive;
mod artifact;
mod configuration;
mod disk_usage;
mod error;
mod gc;
pub mod layer;
mod local;
mod login;
mod manifest;
mod manifest_list;
mod media_type;
mod options;
mod origin;
mod patches;
mod platform;
mod progress;
mod pull;
mod push;
mod registry;
mod snapshot;
pub mod store;
mod verify;

use registries::{auth, config_file, digest, reference};

pub use archive::{Layout, LayoutDirectory, LoadOptions, Loaded, load, save, save_without};
pub use artifact::{Annotation, AnnotationLevel, Artifact, ImageDraft};
pub use auth::{CredentialProvider, CredentialSource, Credentials};
pub use config_file::{CredentialLocation, registry_of};
pub use digest::{Digest, DigestError};
pub use disk_usage::{DiskUsage, StoredObject};
pub use error::{Error, ErrorKind, Result};
pub use gc::{GcItem, GcKind, GcOptions, GcOutcome, GcReport, KeepImage, KeepReason};
pub use layer::{Change, ChangeKind, LayerOptions};
pub use local::LayerDraft;
pub use login::check_credentials;
pub use manifest::Blob;
pub use manifest_list::{ListEntry, ListPlatform, ManifestList, RemoteManifest, remote_manifest};
pub use options::{Peers, Policy, PullOptions};
pub use origin::{OfferedImage, OfferedLayer, Origin};
pub use patches::{LayerPatch, choose_base};
pub use platform::{Platform, PlatformError};
pub use progress::{LayerState, NoProgress, Progress, PullEvent, PushEvent, UploadState};
pub use pull::{
    RemoteDescriptor, RemoteImage, credentials, current_digest, describe, look_up, pull,
};
pub use push::{Pushed, push, push_artifact, push_list};
pub use reference::{DEFAULT_REGISTRY, Reference, ReferenceError};
pub use registry::{Repository, host_of, remote_tags, search};
pub use snapshot::Snapshot;
pub use store::{
    CacheEntry, CachedStep, Image, ImageSummary, Layer, Lease, Removed, Store, StoreError,
};
pub use verify::{Damage, RepairAction, VerifyOptions};

/// Entry points for `tests/fuzz`.
#[cfg(any(test, feature = "fuzz"))]
pub mod fuzz {
    pub use crate::layer::fuzz::layer;
    pub use crate::pull::fuzz::manifest;
    pub use crate::registry::fuzz::answer;
}
