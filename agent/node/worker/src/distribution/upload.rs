//! Receives an image that is pushed to this manager's host, and adds it to the cluster.

use std::sync::Arc;
use std::time::Duration;

use api::metadata::PushCheck;
use api::retry::{self, is_outcome_unknown};
use api::v1::image_upload_server::{ImageUpload, ImageUploadServer};
use api::v1::{Layers, UploadReply, UploadRequest};
use engine::{Digest, Engine, Reference};
use model::{ClusterImage, ImageBlob, Platform};
use tonic::service::Routes;
use tonic::{Request, Response, Status, Streaming};

use super::state::{Distribution, store_failed};

/// How long a push waits for this node to find the leader.
const LEADER_TIMEOUT: Duration = Duration::from_secs(15);

impl Distribution {
    /// The service behind `minictl push --cluster`. The manager that serves it checks who calls.
    pub fn upload_service(self: Arc<Self>) -> Routes {
        Routes::new(ImageUploadServer::new(Uploads(self)))
    }

    /// Loads an archive. Returns the image's ID and the digest of its manifest.
    async fn load(
        &self,
        name: Reference,
        mut archive: Streaming<UploadRequest>,
    ) -> Result<(Digest, Digest), Status> {
        let (sender, reader) = api::chunks::reader();
        let receiving = async move {
            while let Some(part) = archive.message().await? {
                if sender.send(part.data).await.is_err() {
                    break;
                }
            }
            Ok::<_, Status>(())
        };
        let loading = self.blocking(move |engine| engine.images().receive(&name, reader));
        let (received, loaded) = tokio::join!(receiving, loading);
        received?;
        loaded.map_err(store_failed)
    }

    /// Tells the leader about an image. Right after an election, this node's session may still be
    /// that with the former leader, so it tries again for a while.
    async fn add_to_cluster(&self, image: ClusterImage) -> Result<(), Status> {
        let added = retry::repeat(LEADER_TIMEOUT, is_outcome_unknown, || async {
            self.link()?.leader.add_image(image.clone()).await
        });
        match added.await {
            Err(status) if is_outcome_unknown(&status) => Err(Status::unavailable(format!(
                "the leader can't be reached: {}; see `minictl cluster status`, and push again",
                status.message()
            ))),
            added => added.map(drop),
        }
    }
}

struct Uploads(Arc<Distribution>);

#[tonic::async_trait]
impl ImageUpload for Uploads {
    async fn find_layers(&self, request: Request<Layers>) -> Result<Response<Layers>, Status> {
        let check = request.extensions().get::<PushCheck>().cloned();
        let mut layers = request.into_inner();
        let name = parse_name(&layers.name)?;
        may_push(check.as_ref(), &name)?;

        let found = self.0.blocking(move |engine| {
            let images = engine.images();
            Ok((images.layers()?, images.patch_bases(&name)?))
        });
        let (stored, bases) = found.await.map_err(store_failed)?;

        layers.chain_ids.retain(|layer| stored.contains(layer));
        layers.bases = bases.iter().map(ToString::to_string).collect();
        Ok(Response::new(layers))
    }

    async fn upload(
        &self,
        request: Request<Streaming<UploadRequest>>,
    ) -> Result<Response<UploadReply>, Status> {
        let check = request.extensions().get::<PushCheck>().cloned();
        let mut archive = request.into_inner();
        let name = parse_name(&archive.message().await?.unwrap_or_default().name)?;
        may_push(check.as_ref(), &name)?;

        let (id, manifest) = self.0.load(name.clone(), archive).await?;
        // A deploy key may have been revoked during the upload.
        may_push(check.as_ref(), &name)?;

        // If the image were reported before the leader knows it, this node would be told to remove
        // it.
        let mut uses = self.0.uses.lock().await;
        *uses += 1;
        let id = format!("{name}@{id}");
        let image = self.0.blocking(move |engine| keep(engine, id, &manifest));
        let image = image.await.map_err(store_failed)?;
        self.0.changed.notify_one();
        self.0.add_to_cluster(image).await?;
        Ok(Response::new(UploadReply {}))
    }
}

fn parse_name(name: &str) -> Result<Reference, Status> {
    match name.parse::<Reference>() {
        Ok(parsed) if parsed.is_in_cluster() && parsed.digest().is_none() => Ok(parsed),
        _ => Err(Status::invalid_argument(format!(
            "`{name}` is not a valid name for an image of the cluster: use cluster.local/NAME:TAG"
        ))),
    }
}

/// Only the request of a deploy key has a `check`.
fn may_push(check: Option<&PushCheck>, name: &Reference) -> Result<(), Status> {
    check.map_or(Ok(()), |check| check(&name.to_string()))
}

/// Gives a loaded image the name under which nodes keep it, and describes it.
fn keep(engine: &Engine, id: String, manifest: &Digest) -> engine::Result<ClusterImage> {
    let image = engine.images().assemble_from_blobs(manifest, &id)?;
    let blobs = engine.images().store()?.blobs_of(manifest)?.into_iter();
    let blobs = blobs.map(|(digest, size)| ImageBlob {
        digest: digest.to_string(),
        size,
    });
    Ok(ClusterImage {
        id,
        platform: Platform {
            os: image.config.os().to_string(),
            architecture: image.config.architecture().to_string(),
        },
        blobs: blobs.collect(),
        ..ClusterImage::default()
    })
}
