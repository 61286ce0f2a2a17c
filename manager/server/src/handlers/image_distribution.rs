//! The service that tells nodes which images to fetch, and from whom. No content of an image passes
//! through it.

use std::collections::BTreeSet;
use std::sync::Arc;

use api::refusal;
use api::v1::images_server::Images as Service;
use api::v1::{
    AddImageReply, CheckDownloadReply, CheckDownloadRequest, DownloadRequest, DownloadSource,
    ImageNames, ImageRequest, ImageUses, SyncImagesReply, SyncImagesRequest,
    WaitForRetentionRequest,
};
use model::image::CLUSTER_PREFIX;
use model::{ClusterImage, DiskRetention, Node};
use orchestrator::images::downloads::{Source, max_wait};
use orchestrator::images::{self, ImageUse, Inventory, NodeWork};
use store::View;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use super::periodic::{self, CLEAN_UP_INTERVAL};
use super::request::caller;
use crate::clock::now;
use crate::dispatcher::SessionStreams;
use crate::image_tracker::Download;
use crate::manager::Manager;

/// The maximum size of a request, in bytes. The inventory of a node takes about 200 for each image.
pub(super) const MAX_REQUEST_BYTES: usize = 2 << 20;
/// The length of a SHA-512 digest with its prefix.
const MAX_DIGEST_LENGTH: usize = 135;

pub(crate) struct Images(pub(crate) Manager);

type Answer<T> = Result<Response<T>, Status>;
type SourceSender = mpsc::Sender<Result<DownloadSource, Status>>;

#[tonic::async_trait]
impl Service for Images {
    type DownloadStream = ReceiverStream<Result<DownloadSource, Status>>;

    async fn add_image(&self, request: Request<ClusterImage>) -> Answer<AddImageReply> {
        let view = self.0.read().await?;
        let node = calling_node(&view, &request)?;
        if node.member.is_none() {
            return Err(Status::permission_denied("only a manager may add images"));
        }
        let image = ClusterImage {
            origin: node.id.clone(),
            ..request.into_inner()
        };
        if !image.id.starts_with(CLUSTER_PREFIX) || image.image_id().is_empty() {
            return Err(Status::invalid_argument(format!(
                "`{}` is not a valid name for an image of the cluster",
                image.id
            )));
        }
        // Earlier reports must not undo what the push has just changed.
        for (node_id, inventory) in self.0.images().inventories().iter_mut() {
            inventory.failures.remove(&image.id);
            if *node_id == node.id {
                let manifest = image.manifest().to_owned();
                inventory.manifests.insert(image.id.clone(), manifest);
            }
        }
        let add = |view: &View| Ok(images::add(view, &image, now()));
        self.0.change("", add).await?;
        Ok(Response::new(AddImageReply {}))
    }

    async fn resolve_image(&self, request: Request<ImageRequest>) -> Answer<ClusterImage> {
        let view = self.0.read().await?;
        let name = &request.get_ref().name;
        let image = images::find(&view, name).ok_or_else(|| {
            Status::not_found("the cluster does not have it; push it with `minictl push --cluster`")
        })?;
        let node = calling_node(&view, &request)?;
        check_access(&view, &node, name)?;
        Ok(Response::new(ClusterImage::clone(image)))
    }

    async fn sync_images(&self, request: Request<SyncImagesRequest>) -> Answer<SyncImagesReply> {
        let node_id = caller(&request)?.node_id()?.to_owned();
        let session = self.session(&node_id)?;
        let reported = request.into_inner();
        let inventory = Inventory {
            manifests: reported.manifests.into_iter().collect(),
            failures: reported.failures.into_iter().collect(),
        };
        self.0.images().report(&node_id, &inventory);
        let work_in = |view: &View| {
            let node = view.nodes().get(&node_id)?;
            Some(images::next_for(view, node, &inventory))
                .filter(|work| *work != NodeWork::default())
        };
        let mut changes = self.0.images().work().subscribe();
        loop {
            // A replica that is behind would have new images removed, so work is confirmed with a
            // read.
            if work_in(&self.0.replica().view()).is_some()
                && let Some(work) = work_in(&self.0.read().await?)
            {
                return Ok(Response::new(SyncImagesReply {
                    fetch: work.fetch.map(Arc::unwrap_or_clone),
                    remove: work.remove,
                }));
            }
            tokio::select! {
                _ = changes.changed() => {}
                () = session.ended() => return Err(no_session()),
            }
        }
    }

    async fn wait_for_retention(
        &self,
        request: Request<WaitForRetentionRequest>,
    ) -> Answer<DiskRetention> {
        let node_id = caller(&request)?.node_id()?.to_owned();
        let session = self.session(&node_id)?;
        let WaitForRetentionRequest {
            known,
            last_clean_up,
        } = request.into_inner();
        if let Some(result) = last_clean_up {
            periodic::note_clean_up(&self.0, node_id, result);
        }
        let retention = |view: View| {
            view.cluster()
                .map(|cluster| cluster.spec.effective_retention())
        };
        let mut changes = self.0.images().work().subscribe();
        let changed = changes.wait_for(|()| retention(self.0.replica().view()) != known);
        tokio::select! {
        _ = timeout(CLEAN_UP_INTERVAL, changed) => {}
        () = session.ended() => return Err(no_session()),
        }
        let current = retention(self.0.read().await?).map(Response::new);
        current.ok_or_else(|| refusal::not_yet("the cluster is still being created"))
    }

    async fn find_image_uses(&self, request: Request<ImageNames>) -> Answer<ImageUses> {
        let view = self.0.read().await?;
        calling_node(&view, &request)?;
        let (needed, older): (Vec<_>, Vec<_>) =
            images::references(&view).partition(|(_, why)| *why == ImageUse::Needed);
        let asked_for = |references: Vec<(&str, ImageUse)>| {
            let used: BTreeSet<_> = references.into_iter().map(|(name, _)| name).collect();
            let names = request.get_ref().names.iter();
            names
                .filter(|name| used.contains(name.as_str()))
                .cloned()
                .collect()
        };
        Ok(Response::new(ImageUses {
            needed: asked_for(needed),
            in_history: asked_for(older),
        }))
    }

    async fn download(
        &self,
        request: Request<Streaming<DownloadRequest>>,
    ) -> Answer<Self::DownloadStream> {
        let node = calling_node(&self.0.replica().view(), &request)?;
        let session = self.session(&node.id)?;
        let mut reports = request.into_inner();
        let first = reports.message().await?.unwrap_or_default();
        let Some(blob) = first
            .blob
            .filter(|blob| blob.digest.len() <= MAX_DIGEST_LENGTH)
        else {
            return Err(Status::invalid_argument(
                "the first message must name a blob",
            ));
        };
        let view = self.0.replica().view();
        check_access(&view, &node, &blob.image)?;
        let image = blob.image.clone();
        let download = self.0.images().begin(&view, &node, blob);
        let (sources, stream) = mpsc::channel(1);
        let manager = self.0.clone();
        tokio::spawn(async move {
            let describe = |source| describe(&manager.replica().view(), source, &image, &node);
            let guiding =
                send_sources(&manager, &download, first.size, describe, reports, &sources);
            let succeeded = tokio::select! {
                biased;
                succeeded = guiding => succeeded,
                () = sources.closed() => false,
                () = session.ended() => false,
            };
            download.end(&manager.replica().view(), succeeded);
        });
        Ok(Response::new(ReceiverStream::new(stream)))
    }

    async fn check_download(
        &self,
        request: Request<CheckDownloadRequest>,
    ) -> Answer<CheckDownloadReply> {
        let sender = caller(&request)?.node_id()?.to_owned();
        let CheckDownloadRequest {
            blob,
            node_id,
            base_image,
        } = request.into_inner();

        let view = self.0.replica().view();
        let may_have_base = |id: &str| {
            let node = view.nodes().get(id);
            base_image.is_empty()
                || node.is_some_and(|node| images::may_download(&view, node, &base_image))
        };

        let tracker = self.0.images();
        if tracker.is_sending(blob.unwrap_or_default(), &sender, &node_id)
            && may_have_base(&sender)
            && may_have_base(&node_id)
        {
            Ok(Response::new(CheckDownloadReply {}))
        } else {
            Err(Status::permission_denied(
                "the leader has not allowed this download",
            ))
        }
    }
}

impl Images {
    fn session(&self, node_id: &str) -> Result<Arc<SessionStreams>, Status> {
        self.0.sessions().streams(node_id).ok_or_else(no_session)
    }
}

/// Sends a node one source after another. Returns whether one has worked.
async fn send_sources(
    manager: &Manager,
    download: &Download,
    size: u64,
    describe: impl Fn(Source) -> Result<DownloadSource, Status>,
    mut reports: Streaming<DownloadRequest>,
    sources: &SourceSender,
) -> bool {
    loop {
        if timeout(max_wait(size), download.source()).await.is_err() {
            download.set_overdue(&manager.replica().view());
        }
        let source = download.source().await;
        let message = describe(source);
        let is_last = message.is_err();
        if sources.send(message).await.is_err() || is_last {
            return false;
        }
        match reports.message().await {
            Ok(Some(report)) if report.succeeded => return true,
            Ok(Some(_)) => download.fail(&manager.replica().view()),
            Ok(None) | Err(_) => return false,
        }
    }
}

fn describe(
    view: &View,
    source: Source,
    image: &str,
    receiver: &Node,
) -> Result<DownloadSource, Status> {
    let node = match source {
        Source::Registry => return Ok(DownloadSource::default()),
        Source::Node(id) => view.nodes().get(&id),
        Source::Nowhere => None,
    };
    let node = node.ok_or_else(|| Status::not_found("no node that has it can be reached"))?;
    Ok(DownloadSource {
        node_id: node.id.clone(),
        address: node.status.address.clone(),
        hostname: node.description.hostname.clone(),
        base_image: images::patch_base(view, image, node, receiver).unwrap_or_default(),
    })
}

fn calling_node<T>(view: &View, request: &Request<T>) -> Result<Arc<Node>, Status> {
    let caller = caller(request)?;
    let node_id = caller.node_id()?;
    let node = view.nodes().get(node_id).cloned();
    node.ok_or_else(|| refusal::removed(node_id))
}

fn check_access(view: &View, node: &Node, image: &str) -> Result<(), Status> {
    if images::may_download(view, node, image) {
        Ok(())
    } else {
        Err(Status::permission_denied(format!(
            "this node has no task with the image {image}"
        )))
    }
}

fn no_session() -> Status {
    refusal::not_yet("this node has no session with the leader")
}
