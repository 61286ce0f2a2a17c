//! Images that were pushed to the cluster: a node fetches those of its tasks, and a manager's host stores and sends them.

use std::sync::Arc;
use std::time::Duration;

use api::chunks;
use api::v1::dispatcher_client::DispatcherClient;
use api::v1::image_errand::Action;
use api::v1::node_image::Content;
use api::v1::{ImageChunk, ImageErrand, ImageRequest, ImageView, NodeImage};
use engine::{Engine, Reference};
use model::ContainerSpec;
use spec::mode::PullPolicy;
use tokio::sync::{Mutex, mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Code, Status, Streaming};

use crate::failure::Failure;

/// How often a fetch is tried, and the pause in between. Together they outlast the election of another leader.
const ATTEMPTS: u32 = 5;
const PAUSE: Duration = Duration::from_secs(2);

/// Fetches images from the managers.
#[derive(Default)]
pub(crate) struct ImageFetcher {
    /// The connection of the latest session.
    dispatcher: watch::Sender<Option<DispatcherClient<Channel>>>,
    /// One image at a time: then layers that images share are sent once, and the connection has room for heartbeats.
    turn: Mutex<()>,
}

impl ImageFetcher {
    pub(crate) fn connect(&self, dispatcher: DispatcherClient<Channel>) {
        self.dispatcher.send_replace(Some(dispatcher));
    }

    /// Makes sure that this node has a container's image, if it is one of the cluster. Does nothing for other images.
    pub(crate) async fn fetch(
        &self,
        engine: Option<Arc<Engine>>,
        container: &ContainerSpec,
    ) -> Result<(), Failure> {
        let name = container.image.parse::<Reference>().ok();
        let (Some(engine), Some(name)) = (engine, name.filter(Reference::is_in_cluster)) else {
            return Ok(());
        };
        let is_needed = async || {
            let canonical = name.canonical();
            let is_here = blocking(&engine, move |engine| engine.image(&canonical))
                .await
                .is_ok();
            match container.pull_policy() {
                Ok(PullPolicy::Never) => false,
                Ok(PullPolicy::Always) if name.digest().is_none() => true,
                _ => !is_here,
            }
        };
        if !is_needed().await {
            return Ok(());
        }
        let _turn = self.turn.lock().await;
        let mut attempt = 0;
        while is_needed().await {
            attempt += 1;
            match self.fetch_once(&engine, &container.image, &name).await? {
                Ok(()) => break,
                Err(status) if attempt == ATTEMPTS || status.code() == Code::NotFound => {
                    let reason = status.message();
                    return Err(Failure::Invalid(format!(
                        "get image {name} from the managers: {reason}"
                    )));
                }
                Err(_) => tokio::time::sleep(PAUSE).await,
            }
        }
        Ok(())
    }

    /// The inner error is the managers', the outer one this node's.
    async fn fetch_once(
        &self,
        engine: &Arc<Engine>,
        image: &str,
        name: &Reference,
    ) -> Result<Result<(), Status>, Failure> {
        let request = ImageRequest {
            name: image.to_owned(),
            layers: blocking(engine, Engine::layers).await?,
        };
        let Some(mut dispatcher) = self.dispatcher.borrow().clone() else {
            return Ok(Err(Status::unavailable("this node is not connected")));
        };
        let mut archive = match dispatcher.fetch_image(request).await {
            Ok(archive) => archive.into_inner(),
            Err(status) => return Ok(Err(status)),
        };
        match load(engine, &mut archive, Some(name.clone())).await {
            (Err(status), _) => Ok(Err(status)),
            (Ok(()), loaded) => loaded.map(Ok),
        }
    }
}

/// Does what the leader asks of a manager's host.
pub(crate) async fn serve(
    mut dispatcher: DispatcherClient<Channel>,
    engine: Option<Arc<Engine>>,
    id: &str,
    errand: ImageErrand,
) {
    let (sender, messages) = mpsc::channel(2);
    let first = NodeImage {
        errand: id.to_owned(),
        content: None,
    };
    // We hold the receiver.
    let _ = sender.send(first).await;
    let Ok(response) = dispatcher.serve_image(ReceiverStream::new(messages)).await else {
        tracing::debug!(errand = id, "nobody waits for an image any more");
        return;
    };
    let mut incoming = response.into_inner();
    let action = errand.action();
    let request = errand.request.unwrap_or_default();
    let result = match (engine, action) {
        (None, _) => Err(Failure::NoContainers("it has no image store".to_owned())),
        (Some(engine), Action::Describe) => {
            blocking(&engine, move |engine| describe(engine, request)).await
        }
        (Some(engine), Action::Send) => send(&engine, request, &sender)
            .await
            .map(|()| ImageView::default()),
        (Some(engine), Action::Store) => load(&engine, &mut incoming, None)
            .await
            .1
            .map(|()| ImageView::default()),
    };
    let last = result.map_or_else(|failure| Content::Error(failure.to_string()), Content::Done);
    // The caller may have gone.
    let _ = sender.send(message(last)).await;
    // Dropping the call before the leader ends it would cancel messages in flight.
    while let Ok(Some(_)) = incoming.message().await {}
}

fn describe(engine: &Engine, request: ImageRequest) -> engine::Result<ImageView> {
    let mut layers = engine.layers()?;
    layers.retain(|layer| request.layers.contains(layer));
    let mut view = ImageView {
        layers,
        ..ImageView::default()
    };
    if let Some((image, stored)) = engine.cluster_image(&request.name)? {
        view.id = image.id.to_string();
        view.os = image.config.os().to_string();
        view.architecture = image.config.architecture().to_string();
        view.stored_s = stored;
    }
    Ok(view)
}

async fn send(
    engine: &Arc<Engine>,
    request: ImageRequest,
    sender: &mpsc::Sender<NodeImage>,
) -> Result<(), Failure> {
    let (writer, mut written) = chunks::writer();
    let saving = blocking(engine, move |engine| {
        let (image, _) =
            engine
                .cluster_image(&request.name)?
                .ok_or_else(|| engine::Error::NotFound {
                    what: "image",
                    name: request.name.clone(),
                })?;
        engine.send_image(image, None, &request.layers, writer)
    });
    let sending = async move {
        while let Some(data) = written.recv().await {
            if sender.send(message(Content::Data(data))).await.is_err() {
                return;
            }
        }
    };
    tokio::join!(saving, sending).0
}

/// Loads an archive that ends with its stream or with an empty chunk. Returns how receiving it went, and how loading it went.
async fn load(
    engine: &Arc<Engine>,
    archive: &mut Streaming<ImageChunk>,
    name: Option<Reference>,
) -> (Result<(), Status>, Result<(), Failure>) {
    let (sender, reader) = chunks::reader();
    let receiving = async move {
        while let Some(ImageChunk { data }) = archive.message().await? {
            if data.is_empty() || sender.send(data).await.is_err() {
                break;
            }
        }
        Ok(())
    };
    tokio::join!(
        receiving,
        blocking(engine, move |engine| engine
            .receive_image(reader, name.as_ref()))
    )
}

fn message(content: Content) -> NodeImage {
    NodeImage {
        errand: String::new(),
        content: Some(content),
    }
}

async fn blocking<T: Send + 'static>(
    engine: &Arc<Engine>,
    work: impl FnOnce(&Engine) -> engine::Result<T> + Send + 'static,
) -> Result<T, Failure> {
    let engine = Arc::clone(engine);
    let done = tokio::task::spawn_blocking(move || work(&engine)).await;
    Ok(done.map_err(|_| Failure::Interrupted("the transfer of an image"))??)
}
