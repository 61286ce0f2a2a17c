//! Options of a pull, which include how registries are reached.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;

pub(crate) use crate::auth::CredentialSource;
use crate::digest::Digest;
use crate::layer::Limits;
use crate::platform::Platform;

/// Options of a pull.
#[derive(Debug, Clone)]
pub struct PullOptions {
    /// The platform to pull the image for.
    pub platform: Platform,
    /// When to ask the registry.
    pub policy: Policy,
    /// Where the credentials come from.
    pub credentials: CredentialSource,
    /// Registries (`host` or `host:port`) that may use plain HTTP, or a certificate that can't be
    /// verified. Loopback addresses always may.
    pub insecure: Vec<String>,
    /// Directories like Docker's `certs.d`. The first that has `HOST[:PORT]/` is used for that
    /// host: `*.crt` are authorities to trust, and `NAME.cert` with `NAME.key` is a client
    /// certificate.
    pub certificates: Vec<PathBuf>,
    /// Mirrors of a registry (`docker.io`), in the order in which they are tried: `host`,
    /// `host:port`, or a URL. They get no credentials.
    pub mirrors: BTreeMap<String, Vec<String>>,
    /// How many layers are downloaded at once.
    pub parallel: usize,
    /// How often a request is tried before the pull fails.
    pub attempts: u32,
    /// How long connecting may take.
    pub connect_timeout: Duration,
    /// How long a connection may make no progress before it counts as broken.
    pub stall_timeout: Duration,
    /// Limits for the content of a layer.
    pub limits: Limits,
    /// Other hosts that are asked for each layer before the registry.
    pub peers: Option<Arc<dyn Peers>>,
}

impl PullOptions {
    /// Shortens timeouts and attempts, for an optional lookup that delays a command.
    #[must_use]
    pub fn fail_fast(self) -> PullOptions {
        PullOptions {
            attempts: 2,
            connect_timeout: Duration::from_secs(3),
            stall_timeout: Duration::from_secs(10),
            ..self
        }
    }
}

impl Default for PullOptions {
    fn default() -> PullOptions {
        PullOptions {
            platform: Platform::host(),
            policy: Policy::Always,
            credentials: CredentialSource::DockerConfig,
            insecure: Vec::new(),
            certificates: Vec::new(),
            mirrors: BTreeMap::new(),
            parallel: 5,
            attempts: 6,
            connect_timeout: Duration::from_secs(10),
            stall_timeout: Duration::from_secs(30),
            limits: Limits::default(),
            peers: None,
        }
    }
}

/// Other hosts that pull the same image. Manifests and configurations always come from the
/// registry.
pub trait Peers: Debug + Send + Sync {
    /// Tries to write the blob of a layer to the store. Whatever is missing afterwards is
    /// downloaded from the registry.
    fn fetch<'a>(&'a self, digest: &'a Digest, size: u64) -> BoxFuture<'a, ()>;

    /// Announces that the store has the blob now.
    fn announce<'a>(&'a self, digest: &'a Digest) -> BoxFuture<'a, ()>;
}

/// When a pull asks the registry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Policy {
    /// Always, but content that the store has is not downloaded again.
    #[default]
    Always,
    /// The registry is asked only if the store does not have the image.
    Missing,
    /// The registry is never asked.
    Never,
}
