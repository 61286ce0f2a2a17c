//! Asks a registry about an image without pulling it.

use super::credentials;
use crate::digest::Digest;
use crate::error::{Error, Result};
use crate::manifest::{Document, parse, platforms};
use crate::options::PullOptions;
use crate::platform::Platform;
use crate::reference::Reference;
use crate::registry::{Client, block_on};

/// An image at its registry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemoteImage {
    /// The digest that the name refers to.
    pub digest: Digest,
    /// The platforms that its index lists; empty if there is no index.
    pub platforms: Vec<Platform>,
    /// The digests of the manifests that its index lists, without attestations; or else `digest`.
    pub manifests: Vec<Digest>,
}

/// The manifest or index that a name refers to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemoteDescriptor {
    /// Its digest and platforms.
    pub image: RemoteImage,
    /// Its media type, if the registry has named one.
    pub media_type: Option<String>,
    /// Its size in bytes.
    pub size: usize,
}

/// Asks the registry what a name refers to. Stores nothing, and uses only the options about
/// connections.
///
/// Blocks until there is an answer, so don't call it from async code.
///
/// # Errors
/// The registry can't be reached, refuses the request, or does not know the image. See
/// [`Error::kind`].
pub fn look_up(reference: &Reference, options: &PullOptions) -> Result<RemoteImage> {
    describe(reference, options).map(|descriptor| descriptor.image)
}

/// Returns the digest that a tag refers to. It asks with `HEAD`, which Docker Hub doesn't count as
/// a pull, and uses `GET` only if that gives no digest.
///
/// # Errors
/// As [`look_up`].
pub fn current_digest(reference: &Reference, options: &PullOptions) -> Result<Digest> {
    let credentials = credentials(reference, &options.credentials)?;
    let client = Client::new(reference, options, &credentials)?;

    match block_on(client.head(reference.tag().unwrap_or("latest")))? {
        Some(digest) => Ok(digest),
        None => Ok(block_on(client.manifest_of(reference))??.digest),
    }
}

/// Looks up an image like [`look_up`], but also returns the media type and the size of the
/// manifest.
pub fn describe(reference: &Reference, options: &PullOptions) -> Result<RemoteDescriptor> {
    let credentials = credentials(reference, &options.credentials)?;
    let client = Client::new(reference, options, &credentials)?;
    let fetched = block_on(client.manifest_of(reference))??;
    let document = parse(&fetched.bytes, fetched.content_type.as_deref());
    let document = document.map_err(|reason| Error::Invalid {
        object: format!("manifest of {reference} from {}", fetched.host),
        reason: reason.to_string(),
    })?;
    let (platforms, manifests) = match document {
        Document::Index(entries) => {
            let manifests = entries.iter().map(|entry| entry.digest.clone());
            (platforms(&entries), manifests.collect())
        }
        Document::Manifest(_) => (Vec::new(), vec![fetched.digest.clone()]),
    };
    let image = RemoteImage {
        digest: fetched.digest,
        platforms,
        manifests,
    };
    Ok(RemoteDescriptor {
        image,
        media_type: fetched.content_type,
        size: fetched.bytes.len(),
    })
}
