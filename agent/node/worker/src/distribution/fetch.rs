//! Fetches images that were pushed to the cluster.

use std::time::Duration;

use api::v1::ImageRequest;
use engine::{Digest, Reference};
use futures_util::stream::{self, StreamExt, TryStreamExt};
use model::ClusterImage;
use tonic::Code;

use super::receive::DownloadError;
use super::state::Distribution;
use crate::failure::Failure;
use crate::turns::Party;

/// How often a step is tried, and the pause in between. Together they outlast the election of
/// another leader.
const ATTEMPTS: u32 = 5;
const PAUSE: Duration = Duration::from_secs(2);
/// How many blobs are downloaded at once.
const AT_ONCE: usize = 3;

impl Distribution {
    /// Makes sure that this node has the image of a task. `name` is `image`, parsed.
    pub(crate) async fn fetch_for_task(
        &self,
        party: &Party,
        image: &str,
        name: Reference,
    ) -> Result<(), Failure> {
        *self.uses.lock().await += 1;
        let wanted = name.clone();
        let stored = self.blocking(move |engine| Ok(engine.images().store()?.find(&wanted)?));
        // A name without an ID may have been pushed again.
        if stored.await?.is_some() && name.digest().is_some() {
            return Ok(());
        }
        let found = retry(image, || self.resolve(image)).await?;
        self.fetch(party, &found).await?;
        if name.to_string() == found.id {
            return Ok(());
        }
        self.blocking(move |engine| {
            Ok(engine
                .images()
                .store()?
                .tag(&engine.images().get(&found.id)?, &name)?)
        })
        .await
    }

    async fn resolve(&self, image: &str) -> Result<ClusterImage, DownloadError> {
        let request = ImageRequest {
            name: image.to_owned(),
        };
        match self.link()?.leader.resolve_image(request).await {
            Ok(found) => Ok(found.into_inner()),
            Err(status) if status.code() == Code::NotFound => {
                Err(not_fetched(image, status.message()).into())
            }
            Err(status) => Err(status.into()),
        }
    }

    /// Downloads the blobs of an image that this node lacks, and unpacks it.
    pub(super) async fn fetch(&self, party: &Party, image: &ClusterImage) -> Result<(), Failure> {
        retry(&image.id, || self.fetch_once(party, image)).await?;
        self.changed.notify_one();
        Ok(())
    }

    async fn fetch_once(&self, party: &Party, image: &ClusterImage) -> Result<(), DownloadError> {
        let parse = |digest: &str| {
            let digest = digest.parse::<Digest>();
            digest.map_err(|error| not_fetched(&image.id, &error.to_string()))
        };
        let manifest = parse(image.manifest())?;
        let mut blobs = Vec::new();
        for blob in &image.blobs {
            blobs.push((parse(&blob.digest)?, blob.size));
        }
        let _turn = self.parties.of(party.clone()).lock_owned().await;
        let _alone = self.fetching.of(manifest.to_string()).lock_owned().await;
        let purpose = format!("download of {}", image.id);
        let leased = blobs.clone();
        let lease = self.blocking(move |engine| {
            let lease = engine.images().store()?.lease(&purpose)?;
            lease.add(leased.iter().map(|(digest, _)| digest))?;
            Ok(lease)
        });
        let _lease = lease.await?;
        let offer = self.offer(&image.id);
        // A layer that both versions have is no base for a patch.
        for (digest, _) in &blobs {
            offer.add(digest);
        }
        let downloads = blobs.iter();
        let downloads: Vec<_> = downloads
            .map(|(digest, size)| self.download(&offer, digest, *size))
            .collect();
        let mut downloads = stream::iter(downloads).buffer_unordered(AT_ONCE);
        while downloads.try_next().await?.is_some() {}
        let name = image.id.clone();
        self.blocking(move |engine| {
            engine
                .images()
                .assemble_from_blobs(&manifest, &name)
                .map(drop)
        })
        .await?;
        Ok(())
    }
}

/// Repeats a step while the leader or other nodes fail.
async fn retry<T, F: Future<Output = Result<T, DownloadError>>>(
    image: &str,
    attempt: impl Fn() -> F,
) -> Result<T, Failure> {
    let mut attempts = 1;
    loop {
        match attempt().await {
            Ok(done) => return Ok(done),
            Err(DownloadError::Local(failure)) => return Err(*failure),
            Err(DownloadError::Remote(reason)) if attempts == ATTEMPTS => {
                return Err(not_fetched(image, &reason));
            }
            Err(DownloadError::Remote(_)) => attempts += 1,
        }
        tokio::time::sleep(PAUSE).await;
    }
}

fn not_fetched(image: &str, reason: &str) -> Failure {
    Failure::Invalid(format!("get image {image} from other nodes: {reason}"))
}
