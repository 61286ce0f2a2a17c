//! Resolves a name to the manifest and configuration for one platform, and fetches only what the
//! store lacks.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::io::Read;

use crate::digest::Digest;
use crate::error::{Error, Result};
use crate::manifest::{Document, MAX_NESTING, Manifest, Selection, parse, platforms, select};
use crate::platform::Platform;
use crate::reference::Reference;
use crate::registry::{CONFIG_LIMIT, Client, Notify};
use crate::store::{Lease, Store, StoreError, chain_id};

/// How many entries without a platform are fetched to find theirs.
const MAX_UNKNOWN: usize = 16;

/// The image that is to be pulled.
#[derive(Debug)]
pub(super) struct Resolved {
    /// The digest that the name refers to: of an index, or of the manifest itself.
    pub(super) target: Digest,
    /// The digest of `document`.
    pub(super) manifest: Digest,
    pub(super) document: Manifest,
    pub(super) platform: Platform,
    /// Chain IDs of the layers, the lowest first.
    pub(super) chain: Vec<Digest>,
}

/// Looks for documents in the store first, then at the registry.
pub(super) struct Resolver<'a> {
    pub(super) store: &'a Store,
    pub(super) client: &'a Client,
    /// The digests of the stored documents that have come from this repository. Only these are
    /// used, or the name of any registry would give an image to whoever knows its digest.
    pub(super) known: &'a BTreeSet<String>,
    /// Protects the documents from garbage collection.
    pub(super) lease: &'a Lease,
    pub(super) notify: Notify<'a>,
    /// Whether anything was downloaded.
    pub(super) fetched: &'a Cell<bool>,
}

impl Resolver<'_> {
    /// Finds the image, and stores its manifests and its configuration.
    pub(super) async fn resolve(
        &self,
        reference: &Reference,
        wanted: &Platform,
    ) -> Result<Resolved> {
        let (target, document) = match reference.digest() {
            Some(digest) => (digest.clone(), self.by_digest(digest).await?),
            None => self.by_tag(reference).await?,
        };
        let found = self
            .select_manifest(&target, document, wanted, false, 0)
            .await?;
        match found {
            Ok((manifest, document, platform, chain)) => Ok(Resolved {
                target,
                manifest,
                document,
                platform,
                chain,
            }),
            Err(available) => Err(Error::NoPlatform {
                reference: reference.to_string(),
                wanted: wanted.clone(),
                available,
            }),
        }
    }

    /// Resolves a tag. If the store knows the name, this first requests only the digest, which
    /// usually has not changed.
    async fn by_tag(&self, reference: &Reference) -> Result<(Digest, Document)> {
        let tag = reference.tag().unwrap_or("latest");
        if matches!(self.store.find(reference), Ok(Some(_)))
            && let Some(digest) = self.client.head(tag).await
            && let Some(bytes) = self.read_stored(&digest)?
        {
            let document = self.parse(&bytes, None, None, &digest)?;
            return Ok((digest, document));
        }
        let fetched = self.client.manifest(tag, None, self.notify).await?;
        let document = self.parse(
            &fetched.bytes,
            fetched.content_type.as_deref(),
            Some(&fetched.host),
            &fetched.digest,
        )?;
        self.store_blob(&fetched.digest, &fetched.bytes)?;
        Ok((fetched.digest, document))
    }

    async fn by_digest(&self, digest: &Digest) -> Result<Document> {
        if let Some(bytes) = self.read_stored(digest)? {
            return self.parse(&bytes, None, None, digest);
        }
        let fetched = self
            .client
            .manifest(&digest.to_string(), Some(digest), self.notify)
            .await?;
        let document = self.parse(
            &fetched.bytes,
            fetched.content_type.as_deref(),
            Some(&fetched.host),
            digest,
        )?;
        self.store_blob(digest, &fetched.bytes)?;
        Ok(document)
    }

    /// Follows indexes to the manifest for a platform; `Err` lists the platforms that are
    /// available. `is_selected` means that an index has this document for the platform.
    async fn select_manifest(
        &self,
        digest: &Digest,
        document: Document,
        wanted: &Platform,
        is_selected: bool,
        depth: u32,
    ) -> Result<Result<(Digest, Manifest, Platform, Vec<Digest>), Vec<Platform>>> {
        let entries = match document {
            Document::Manifest(manifest) => {
                return self
                    .check_config(digest, manifest, wanted, is_selected)
                    .await;
            }
            Document::Index(_) if depth >= MAX_NESTING => {
                return Err(Error::Invalid {
                    object: format!("index {digest} of {}", self.client.image()),
                    reason: format!("indexes are nested more than {MAX_NESTING} deep"),
                });
            }
            Document::Index(entries) => entries,
        };
        let (candidates, is_selected) = match select(&entries, wanted) {
            Selection::Match(entry) => (vec![entry], true),
            Selection::Unspecified(unknown) => (unknown, false),
        };
        let mut available = platforms(&entries);
        for entry in candidates.into_iter().take(MAX_UNKNOWN) {
            let document = self.by_digest(&entry.digest).await?;
            match Box::pin(self.select_manifest(
                &entry.digest,
                document,
                wanted,
                is_selected,
                depth + 1,
            ))
            .await?
            {
                Ok(found) => return Ok(Ok(found)),
                Err(more) => available.extend(more),
            }
        }
        available.sort();
        available.dedup();
        Ok(Err(available))
    }

    /// Fetches the configuration, and checks it against the manifest and the platform.
    async fn check_config(
        &self,
        digest: &Digest,
        manifest: Manifest,
        wanted: &Platform,
        is_selected: bool,
    ) -> Result<Result<(Digest, Manifest, Platform, Vec<Digest>), Vec<Platform>>> {
        let object = || {
            format!(
                "configuration {} of {}",
                manifest.config.digest,
                self.client.image()
            )
        };
        let bytes = match self.read_stored(&manifest.config.digest)? {
            Some(bytes) => bytes,
            None => {
                let blob = &manifest.config;
                let bytes = self
                    .client
                    .small_blob(&blob.digest, blob.size, CONFIG_LIMIT, self.notify)
                    .await?;
                self.store_blob(&blob.digest, &bytes)?;
                bytes
            }
        };
        let config = crate::configuration::parse(&bytes).map_err(|error| Error::Invalid {
            object: object(),
            reason: format!("is not valid: {}", sys::error::root(&error)),
        })?;
        let platform = Platform::of_config(&config);
        if !is_selected && wanted.rank(&platform).is_none() {
            return Ok(Err(vec![platform]));
        }
        let diff_ids = config.rootfs().diff_ids();
        if diff_ids.len() != manifest.layers.len() {
            return Err(Error::Invalid {
                object: object(),
                reason: format!(
                    "it lists {} layers, but the manifest lists {}",
                    diff_ids.len(),
                    manifest.layers.len()
                ),
            });
        }
        let mut chain: Vec<Digest> = Vec::new();
        for diff_id in diff_ids {
            let diff_id: Digest = diff_id.parse()?;
            chain.push(chain_id(chain.last(), &diff_id));
        }
        Ok(Ok((digest.clone(), manifest, platform, chain)))
    }

    /// Reads a [known](Self::known) document from the store, and adds it to the lease.
    fn read_stored(&self, digest: &Digest) -> Result<Option<Vec<u8>>> {
        if !self.known.contains(&digest.to_string()) {
            return Ok(None);
        }
        self.lease.add([digest])?;
        let Some(file) = self.store.blob(digest)? else {
            return Ok(None);
        };
        let mut bytes = Vec::new();
        file.take(CONFIG_LIMIT)
            .read_to_end(&mut bytes)
            .map_err(|source| StoreError::Io {
                operation: "read",
                object: format!("blob {digest}"),
                source,
            })?;
        Ok(Some(bytes))
    }

    fn store_blob(&self, digest: &Digest, bytes: &[u8]) -> Result<()> {
        self.fetched.set(true);
        self.lease.add([digest])?;
        Ok(self.store.put_blob(digest, bytes)?)
    }

    fn parse(
        &self,
        bytes: &[u8],
        content_type: Option<&str>,
        host: Option<&str>,
        digest: &Digest,
    ) -> Result<Document> {
        parse(bytes, content_type).map_err(|reason| {
            let from = host.map_or_else(String::new, |host| format!(" from {host}"));
            Error::Invalid {
                object: format!("manifest {digest:.19} of {}{from}", self.client.image()),
                reason: reason.to_string(),
            }
        })
    }
}
