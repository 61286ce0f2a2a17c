//! What to build, and where the result goes.

use std::collections::BTreeMap;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use images::{Digest, Layout, LayoutDirectory};
use spec::limit::Ulimit;
use spec::network::{ExtraHost, NetworkAttach};
use spec::size::ByteSize;

use crate::built::BuiltImages;
use crate::client::Client;
use crate::error::{Error, Result};
use crate::exporter::{ExternalCache, Output};
use crate::tenant::Tenant;

/// A build.
#[derive(Debug, Clone, Default)]
pub struct Request {
    /// The files that `COPY` and `ADD` read.
    pub context: Source,
    /// The instructions.
    pub dockerfile: Dockerfile,
    /// Additional contexts. They replace stages and images of the same name.
    pub contexts: BTreeMap<String, Source>,
    /// The IDs of images that stand for their canonical names in this build, whatever the names
    /// mean for others. They are the earlier builds of the same deployment.
    pub earlier_builds: BTreeMap<String, Digest>,
    /// The values for `ARG` instructions. `SOURCE_DATE_EPOCH` also sets the times in the image.
    pub args: BTreeMap<String, String>,
    /// The stage to build; `None` is the last one.
    pub target: Option<String>,
    /// `OS/ARCH[/VARIANT]`, or several with commas between them; `None` is the host's.
    pub platform: Option<String>,
    /// Names for the image.
    pub tags: Vec<String>,
    /// Labels in addition to those of the Dockerfile.
    pub labels: BTreeMap<String, String>,
    /// Where the result goes; without any, to the store.
    pub outputs: Vec<Output>,
    /// Caches in which steps are looked up after that of this host.
    pub cache_from: Vec<ExternalCache>,
    /// Caches that are replaced by the steps of this build.
    pub cache_to: Vec<ExternalCache>,
    /// Has the secrets and agents that the request lacks.
    pub client: Option<Arc<dyn Client>>,
    /// The build is refused if its context has this file, which would be a policy of buildx.
    pub policy: Option<PathBuf>,
    /// Pull base images even if the store has them.
    pub pull: bool,
    /// Run all steps, even those that are in the cache.
    pub no_cache: bool,
    /// The stages whose steps all run, even those that are in the cache.
    pub no_cache_stages: Vec<String>,
    /// Secrets for `RUN --mount=type=secret`, by ID.
    pub secrets: BTreeMap<String, Secret>,
    /// Sockets of SSH agents for `RUN --mount=type=ssh`, by ID; `None` is `$SSH_AUTH_SOCK`.
    pub ssh: BTreeMap<String, Option<PathBuf>>,
    /// The network of `RUN`; `None` is the default network.
    pub network: Option<NetworkAttach>,
    /// Additional lines of /etc/hosts for `RUN`.
    pub extra_hosts: Vec<ExtraHost>,
    /// The size of /dev/shm for `RUN`.
    pub shm_size: Option<ByteSize>,
    /// Limits for the processes of `RUN`.
    pub ulimits: Vec<Ulimit>,
    /// The Dockerfile may use `RUN --network=host`.
    pub allow_host_network: bool,
    /// The Dockerfile may use `RUN --security=insecure`.
    pub allow_privileged: bool,
    /// The party that has no rights on this host, if the build is theirs.
    pub tenant: Option<Arc<dyn Tenant>>,
}

impl Request {
    /// Returns a key of the cache that only builds of the same tenant have.
    pub(crate) fn scoped(&self, key: Digest) -> Digest {
        match &self.tenant {
            Some(tenant) => crate::cache::key(&(tenant.name(), key)),
            None => key,
        }
    }

    /// Returns the value of a secret, of the client or else of this host; `None` if neither has it.
    pub(crate) fn secret(&self, id: &str) -> Result<Option<Vec<u8>>> {
        if let Some(client) = &self.client
            && let Some(value) = client.secret(id).map_err(Error::io("get the secret", id))?
        {
            return Ok(Some(value));
        }
        match self.secrets.get(id) {
            Some(Secret::File(path)) => {
                let value = std::fs::read(path).map_err(Error::io("read the secret", path))?;
                Ok(Some(value))
            }
            Some(Secret::Value(value)) => Ok(Some(value.clone().into_bytes())),
            Some(Secret::Env(name)) => match std::env::var_os(name) {
                Some(value) => Ok(Some(value.into_vec())),
                None => Err(Error::Invalid(format!(
                    "the variable {name} for the secret {id} is not set; with sudo, use --preserve-env={name}"
                ))),
            },
            None => Ok(None),
        }
    }

    /// Returns a secret that becomes a header, without the line end that a file has.
    pub(crate) fn secret_line(&self, id: &str) -> Result<Option<String>> {
        let Some(bytes) = self.secret(id)? else {
            return Ok(None);
        };
        match std::str::from_utf8(&bytes).map(str::trim) {
            Ok(line) if !line.is_empty() && !line.contains(char::is_control) => {
                Ok(Some(line.to_owned()))
            }
            _ => Err(Error::Invalid(format!(
                "the secret {id} must be one line of text"
            ))),
        }
    }
}

/// Where the files of a context come from.
#[derive(Debug, Clone)]
pub enum Source {
    /// A directory, or a tar archive.
    Path(PathBuf),
    /// A tar archive or a Dockerfile on standard input.
    Stdin,
    /// A tar archive or a Dockerfile to download.
    Url(String),
    /// A Git repository: `URL[#REF[:DIRECTORY]]`.
    Git(String),
    /// An image. Only for additional contexts.
    Image(String),
    /// An image in an OCI layout. Only for additional contexts.
    Layout(Arc<dyn Layout>),
    /// The image of another build. Only for additional contexts.
    Built(Arc<BuiltImages>),
    /// A directory of a client, by its name there.
    Client(Arc<dyn Client>, String),
}

impl Default for Source {
    fn default() -> Source {
        Source::Path(".".into())
    }
}

impl Source {
    /// Parses a context as Docker does. A relative path starts at `directory`.
    pub fn parse(text: &str, directory: &Path) -> Source {
        if text == "-" {
            Source::Stdin
        } else if let Some(image) = text.strip_prefix("docker-image://") {
            Source::Image(image.to_owned())
        } else if let Some(rest) = text.strip_prefix("oci-layout://") {
            let (path, entry) = layout_reference(rest);
            Source::Layout(Arc::new(LayoutDirectory {
                path: directory.join(path),
                entry,
            }))
        } else if dockerfile::is_git_url(text) || text.starts_with("file://") {
            Source::Git(text.to_owned())
        } else if text.starts_with("http://") || text.starts_with("https://") {
            Source::Url(text.to_owned())
        } else {
            Source::Path(directory.join(text))
        }
    }
}

/// Splits `PATH[:TAG][@DIGEST]` into the path, and the digest or else the tag.
pub fn layout_reference(text: &str) -> (&str, Option<String>) {
    let split = |text, separator| match str::rsplit_once(text, separator) {
        Some((before, after)) if !after.contains('/') => (before, Some(after.to_owned())),
        _ => (text, None),
    };
    let (rest, digest) = split(text, '@');
    let (path, tag) = split(rest, ':');
    (path, digest.or(tag))
}

/// Where the instructions come from.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Dockerfile {
    /// `Dockerfile` or `Containerfile` in the context.
    #[default]
    Default,
    /// A file. A relative path starts at the context.
    Path(PathBuf),
    /// The instructions are given as text.
    Text(String),
    /// The name and the text of a file that has been read.
    Read(String, String),
}

/// Where the value of a secret comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Secret {
    /// A file.
    File(PathBuf),
    /// An environment variable of this process.
    Env(String),
    /// The value is given directly.
    Value(String),
}
