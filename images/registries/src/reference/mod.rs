//! Image names, parsed like Docker does: `redis`, `library/redis:7`, `host:5000/a/b@sha256:...`.

use std::fmt;
use std::str::FromStr;

use crate::digest::{Digest, DigestError};

/// What is wrong with the name of an image.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
enum NameError {
    #[error("it is empty; use a name such as redis:7")]
    Empty,
    #[error("64 hexadecimal digits are an image ID, not a name")]
    Id,
    #[error("invalid digest: {0}")]
    Digest(String),
    #[error("{0:?} is not a valid HOST[:PORT]")]
    Registry(String),
    #[error("{0} is not a valid port; the highest is 65535")]
    Port(String),
    #[error("repository name {0:?} must be lowercase")]
    Uppercase(String),
    #[error("the repository name is longer than {MAX_REPOSITORY} characters")]
    LongRepository,
    #[error("repository name {0:?} has an empty part")]
    EmptyPart(String),
    #[error(
        "{0:?} in the repository name is not valid: use a-z and 0-9, separated by one '.', one or two '_', or '-'"
    )]
    Part(String),
    #[error("the tag is longer than {MAX_TAG} characters")]
    LongTag,
    #[error(
        "tag {0:?} is not valid: use letters, digits, '_', '.' and '-', and don't start with '.' or '-'"
    )]
    Tag(String),
}

/// The default registry.
pub const DEFAULT_REGISTRY: &str = "docker.io";
/// What stands in place of a registry in the names of images that a cluster keeps itself.
pub const CLUSTER: &str = "cluster.local";
/// The prefix of official images at the default registry.
const OFFICIAL: &str = "library/";
/// The tag if a name has neither tag nor digest.
const DEFAULT_TAG: &str = "latest";
/// Longest name of a repository, in bytes.
const MAX_REPOSITORY: usize = 255;
const MAX_TAG: usize = 128;

/// The full name of an image: registry, repository, and a tag, a digest or both. If it has both,
/// the digest decides.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Reference {
    registry: String,
    repository: String,
    tag: Option<String>,
    digest: Option<Digest>,
}

/// The text is not an image name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid image name {text:?}: {reason}")]
pub struct ReferenceError {
    /// The text, shortened if it is long.
    pub text: String,
    /// What is wrong with it.
    reason: NameError,
}

impl Reference {
    /// Parses a name that has neither a tag nor a digest; `None` for any other text.
    pub fn parse_repository(text: &str) -> Option<Reference> {
        let (_, rest) = split_registry(text);
        text.parse().ok().filter(|_| !rest.contains([':', '@']))
    }

    /// The registry, with its port if it has one: `docker.io`, `localhost:5000`.
    pub fn registry(&self) -> &str {
        &self.registry
    }

    /// The repository in the registry: `library/redis`.
    pub fn repository(&self) -> &str {
        &self.repository
    }

    /// The tag; `latest` if the name had neither tag nor digest.
    pub fn tag(&self) -> Option<&str> {
        self.tag.as_deref()
    }

    /// The digest, if the name has one.
    pub fn digest(&self) -> Option<&Digest> {
        self.digest.as_ref()
    }

    /// Whether both are in the same repository of the same registry.
    pub fn is_in_repository_of(&self, other: &Reference) -> bool {
        (&self.registry, &self.repository) == (&other.registry, &other.repository)
    }

    /// Whether the image is not in a registry, but was pushed to a cluster. A digest in such a name
    /// is the image's ID.
    pub fn is_in_cluster(&self) -> bool {
        self.registry == CLUSTER
    }

    /// The name that the image gets when it is pushed to a cluster: `cluster.local/web:2` for
    /// `web:2` and for `example.com/web:2`.
    pub fn in_cluster(&self) -> Reference {
        let short = self
            .repository
            .strip_prefix(OFFICIAL)
            .filter(|_| self.registry == DEFAULT_REGISTRY);
        Reference {
            registry: CLUSTER.to_owned(),
            repository: short.unwrap_or(&self.repository).to_owned(),
            ..self.clone()
        }
    }

    /// The name in full: `docker.io/library/redis:7`.
    pub fn canonical(&self) -> String {
        format!("{}/{}{}", self.registry, self.repository, self.suffix())
    }

    /// Registry and repository in short form: `redis`, `localhost:5000/web`.
    pub fn familiar_name(&self) -> String {
        if self.registry != DEFAULT_REGISTRY {
            return format!("{}/{}", self.registry, self.repository);
        }
        match self.repository.strip_prefix(OFFICIAL) {
            Some(name) if !name.contains('/') => name.to_owned(),
            _ => self.repository.clone(),
        }
    }

    fn suffix(&self) -> String {
        let mut suffix = String::new();
        if let Some(tag) = &self.tag {
            suffix.push(':');
            suffix.push_str(tag);
        }
        if let Some(digest) = &self.digest {
            suffix.push('@');
            suffix.push_str(&digest.to_string());
        }
        suffix
    }
}

impl fmt::Display for Reference {
    /// The short form: `redis:7`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&format!("{}{}", self.familiar_name(), self.suffix()))
    }
}

impl FromStr for Reference {
    type Err = ReferenceError;

    fn from_str(text: &str) -> Result<Reference, ReferenceError> {
        parse(text).map_err(|reason| ReferenceError {
            text: text.chars().take(300).collect(),
            reason,
        })
    }
}

/// The grammar of distribution's `reference` package, with its normalisation of short names.
fn parse(text: &str) -> Result<Reference, NameError> {
    if text.is_empty() {
        return Err(NameError::Empty);
    }
    if text.len() == 64 && text.bytes().all(is_hex) {
        return Err(NameError::Id);
    }
    let (rest, digest) = match text.split_once('@') {
        Some((rest, digest)) => {
            let digest = digest
                .parse()
                .map_err(|error: DigestError| NameError::Digest(error.reason.to_string()))?;
            (rest, Some(digest))
        }
        None => (text, None),
    };
    let (registry, rest) = split_registry(rest);
    // The registry and its port are cut off, so a colon starts the tag.
    let (repository, tag) = match rest.split_once(':') {
        Some((repository, tag)) => (repository, Some(tag)),
        None => (rest, None),
    };
    check_registry(registry)?;
    let repository = if registry == DEFAULT_REGISTRY && !repository.contains('/') {
        format!("{OFFICIAL}{repository}")
    } else {
        repository.to_owned()
    };
    check_repository(&repository)?;
    tag.map_or(Ok(()), check_tag)?;
    let tag = match (tag, &digest) {
        (None, None) => Some(DEFAULT_TAG),
        (tag, _) => tag,
    };
    Ok(Reference {
        registry: registry.to_owned(),
        repository,
        tag: tag.map(str::to_owned),
        digest,
    })
}

/// The part before the first slash is a registry if it can't be part of a repository's name.
pub fn split_registry(name: &str) -> (&str, &str) {
    match name.split_once('/') {
        Some(("index.docker.io", rest)) => (DEFAULT_REGISTRY, rest),
        Some((first, rest))
            if first == "localhost"
                || first.contains(['.', ':'])
                || first.bytes().any(|byte| byte.is_ascii_uppercase()) =>
        {
            (first, rest)
        }
        _ => (DEFAULT_REGISTRY, name),
    }
}

fn check_registry(registry: &str) -> Result<(), NameError> {
    let fail = || Err(NameError::Registry(registry.to_owned()));
    let (host, port) = match registry.strip_prefix('[') {
        Some(rest) => {
            let Some((address, port)) = rest.split_once(']') else {
                return fail();
            };
            if address.is_empty() || !address.bytes().all(|byte| is_hex(byte) || byte == b':') {
                return fail();
            }
            (
                None,
                port.strip_prefix(':').or((!port.is_empty()).then_some("")),
            )
        }
        None => match registry.split_once(':') {
            Some((host, port)) => (Some(host), Some(port)),
            None => (Some(registry), None),
        },
    };
    let label = |label: &str| {
        !label.is_empty()
            && !label.starts_with('-')
            && !label.ends_with('-')
            && label
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
    };
    if host.is_some_and(|host| !host.split('.').all(label)) {
        return fail();
    }
    match port {
        Some(port) if port.is_empty() || !port.bytes().all(|byte| byte.is_ascii_digit()) => fail(),
        Some(port) if port.parse::<u16>().is_err() => Err(NameError::Port(port.to_owned())),
        _ => Ok(()),
    }
}

fn check_repository(repository: &str) -> Result<(), NameError> {
    if repository.bytes().any(|byte| byte.is_ascii_uppercase()) {
        return Err(NameError::Uppercase(repository.to_owned()));
    }
    if repository.len() > MAX_REPOSITORY {
        return Err(NameError::LongRepository);
    }
    match repository
        .split('/')
        .find(|component| !is_component(component))
    {
        Some("") => Err(NameError::EmptyPart(repository.to_owned())),
        Some(bad) => Err(NameError::Part(bad.to_owned())),
        None => Ok(()),
    }
}

/// `[a-z0-9]+` joined by `.`, `_`, `__` or any number of `-`.
fn is_component(component: &str) -> bool {
    let bytes = component.as_bytes();
    let is_alphanumeric = |byte: &u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
    let ends_well = |byte: Option<&u8>| byte.is_some_and(is_alphanumeric);
    ends_well(bytes.first())
        && ends_well(bytes.last())
        && bytes.split(is_alphanumeric).all(|separator| {
            matches!(separator, b"" | b"." | b"_" | b"__")
                || separator.iter().all(|byte| *byte == b'-')
        })
}

fn check_tag(tag: &str) -> Result<(), NameError> {
    let is_word = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
    let mut bytes = tag.bytes();
    if bytes.next().is_some_and(is_word)
        && bytes.all(|byte| is_word(byte) || byte == b'.' || byte == b'-')
    {
        if tag.len() <= MAX_TAG {
            return Ok(());
        }
        return Err(NameError::LongTag);
    }
    Err(NameError::Tag(tag.to_owned()))
}

fn is_hex(byte: u8) -> bool {
    byte.is_ascii_hexdigit()
}

#[cfg(test)]
mod tests;
