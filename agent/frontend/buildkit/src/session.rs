//! Sessions: connections on which the client is the gRPC server.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bollard_buildkit_proto::moby::buildkit::v1::BytesMessage;
use futures_util::future::BoxFuture;
use futures_util::{Stream, stream};
use http::{HeaderMap, Uri};
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo};
use prost::Message;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;
use tonic::body::Body;
use tonic::client::Grpc;
use tonic::{Code, Status, Streaming};
use tonic_prost::ProstCodec;

/// How long a call waits for the one that it refers to.
pub(crate) const ARRIVAL_TIMEOUT: Duration = Duration::from_secs(30);
/// The most bytes of a file or a socket in one message.
pub(crate) const CHUNK: usize = 32 << 10;
/// How many messages wait in each direction of a call.
const QUEUE: usize = 256;

/// The open sessions by their IDs.
#[derive(Debug, Default)]
pub(crate) struct Sessions(watch::Sender<HashMap<String, Arc<Session>>>);

#[derive(Debug)]
pub(crate) struct Session {
    /// A key that is the same for all builds of one client in directories of one name.
    pub(crate) shared_key: String,
    pub(crate) runtime: Handle,
    sender: SendRequest<Body>,
}

/// The responses of a call, for a thread that may block.
pub(crate) struct Responses<T>(mpsc::Receiver<Result<Option<T>, Status>>);

/// Sends the requests of a call, from a thread that may block. Dropping it ends them.
pub(crate) struct Requests<T>(mpsc::Sender<T>);

impl Sessions {
    /// Keeps a session until its client closes the connection.
    pub(crate) async fn serve(
        &self,
        headers: &HeaderMap,
        connection: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    ) {
        let header = |name| {
            headers
                .get(name)
                .map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned())
                .unwrap_or_default()
        };
        let handshake = Builder::new(TokioExecutor::new()).handshake(TokioIo::new(connection));
        let Ok((sender, connection)) = handshake.await else {
            return;
        };
        let id = header("x-docker-expose-session-uuid");
        let session = Session {
            shared_key: header("x-docker-expose-session-sharedkey"),
            runtime: Handle::current(),
            sender,
        };
        self.0
            .send_modify(|all| drop(all.insert(id.clone(), Arc::new(session))));
        // The calls that a broken connection affects report it.
        let _ = connection.await;
        self.0.send_modify(|all| drop(all.remove(&id)));
    }

    pub(crate) async fn find(&self, id: &str) -> Result<Arc<Session>, Status> {
        let mut all = self.0.subscribe();
        match tokio::time::timeout(ARRIVAL_TIMEOUT, all.wait_for(|all| all.contains_key(id))).await
        {
            Ok(Ok(all)) => Ok(all[id].clone()),
            _ => Err(Status::not_found(format!(
                "the client has not opened its session {id}; does a proxy refuse POST /session?"
            ))),
        }
    }
}

impl Session {
    /// Makes a call. In gRPC, one with a single message is a stream like any other.
    pub(crate) fn stream<Q: Message + 'static, R: Message + Default + 'static>(
        &self,
        method: &'static str,
        metadata: &[(&'static str, &str)],
        requests: impl Stream<Item = Q> + Send + 'static,
    ) -> BoxFuture<'static, Result<Streaming<R>, Status>> {
        let mut request = tonic::Request::new(requests);
        let named = metadata.iter().try_for_each(|(key, value)| {
            let invalid = |_| {
                Status::invalid_argument(format!("{value:?} can't be sent to the client as {key}"))
            };
            request
                .metadata_mut()
                .append(*key, value.parse().map_err(invalid)?);
            Ok::<_, Status>(())
        });
        let mut sender = self.sender.clone();
        let service = tower::service_fn(move |request| -> BoxFuture<'static, _> {
            Box::pin(sender.send_request(request))
        });
        Box::pin(async move {
            named?;
            let mut client = Grpc::with_origin(service, Uri::from_static("http://client"));
            let path = http::uri::PathAndQuery::from_static(method);
            Ok(client
                .streaming(request, path, ProstCodec::default())
                .await?
                .into_inner())
        })
    }

    /// Starts a call for a thread that may block.
    pub(crate) fn open<Q: Message + 'static, R: Message + Default + 'static>(
        &self,
        method: &'static str,
        metadata: &[(&'static str, &str)],
    ) -> (Requests<Q>, Responses<R>) {
        let (requests, queued) = mpsc::channel(QUEUE);
        let (arrived, responses) = mpsc::channel(QUEUE);
        let call = self.stream(method, metadata, ReceiverStream::new(queued));
        self.runtime.spawn(async move {
            let relay = async {
                let mut stream = call.await?;
                while let Some(message) = stream.message().await? {
                    let _ = arrived.send(Ok(Some(message))).await;
                }
                Ok(None)
            };
            tokio::select! {
                end = relay => drop(arrived.send(end).await),
                () = arrived.closed() => {}
            }
        });
        (Requests(requests), Responses(responses))
    }

    /// Blocks until there is an answer; `None` if the client has no such thing, or no such service.
    pub(crate) fn ask<Q: Message + 'static, R: Message + Default + 'static>(
        &self,
        method: &'static str,
        request: Q,
    ) -> Result<Option<R>, Status> {
        let call = self.stream(method, &[], stream::iter([request]));
        match self.runtime.block_on(async { call.await?.message().await }) {
            Err(status) if matches!(status.code(), Code::NotFound | Code::Unimplemented) => {
                Ok(None)
            }
            other => other,
        }
    }
}

impl<T> Requests<T> {
    /// Returns `false` if the call is over. Its responses then say why.
    pub(crate) fn send(&self, request: T) -> bool {
        self.0.blocking_send(request).is_ok()
    }
}

impl<T> Responses<T> {
    /// `None`, once, when the call has ended well.
    pub(crate) fn next(&mut self) -> io::Result<Option<T>> {
        self.0
            .blocking_recv()
            .ok_or(io::ErrorKind::UnexpectedEof)?
            .map_err(io_error)
    }

    /// Waits for the end of the call.
    pub(crate) fn finish(mut self) -> io::Result<()> {
        while self.next()?.is_some() {}
        Ok(())
    }
}

pub(crate) fn io_error(status: Status) -> io::Error {
    let kind = match status.code() {
        Code::AlreadyExists => io::ErrorKind::AlreadyExists,
        _ => io::ErrorKind::Other,
    };
    io::Error::new(kind, status.message())
}

/// Passes the content of a file to `send`, until that returns `false`.
pub(crate) fn in_chunks(
    mut file: impl io::Read,
    mut send: impl FnMut(Vec<u8>) -> bool,
) -> io::Result<()> {
    let mut buffer = [0; CHUNK];
    loop {
        let length = file.read(&mut buffer)?;
        if length == 0 || !send(buffer[..length].to_vec()) {
            return Ok(());
        }
    }
}

/// What a socket receives, as messages.
pub(crate) fn messages_of(socket: impl AsyncRead + Unpin) -> impl Stream<Item = BytesMessage> {
    stream::unfold(socket, |mut socket| async {
        let mut data = Vec::with_capacity(CHUNK);
        matches!(socket.read_buf(&mut data).await, Ok(1..))
            .then_some((BytesMessage { data }, socket))
    })
}

/// Writes messages to a socket until either has ended, and closes it.
pub(crate) async fn write_messages(
    mut messages: Streaming<BytesMessage>,
    mut socket: impl AsyncWrite + Unpin,
) {
    while let Ok(Some(message)) = messages.message().await
        && socket.write_all(&message.data).await.is_ok()
    {}
    // Its other end may be gone.
    let _ = socket.shutdown().await;
}

/// Sends and receives at the same time, because the client stops reading when its answers pile up.
/// `receive` must own the responses, so that its failure ends the call.
pub(crate) fn both<T>(
    send: impl FnOnce() -> io::Result<()> + Send,
    receive: impl FnOnce() -> io::Result<T>,
) -> io::Result<T> {
    std::thread::scope(|scope| {
        let sender = std::thread::Builder::new().spawn_scoped(scope, send)?;
        let received = receive();
        sender
            .join()
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
            .and(received)
    })
}
