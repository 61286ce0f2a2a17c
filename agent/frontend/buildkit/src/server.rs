//! Serves gRPC on a connection.

use std::convert::Infallible;
use std::sync::Arc;

use bollard_buildkit_proto::fsutil::types::Stat;
use bollard_buildkit_proto::moby::buildkit::v1::apicaps::ApiCap;
use bollard_buildkit_proto::moby::buildkit::v1::frontend::{
    PongResponse, ReadFileRequest, ReadFileResponse, StatFileRequest, StatFileResponse,
};
use bollard_buildkit_proto::moby::buildkit::v1::types::WorkerRecord;
use bollard_buildkit_proto::moby::buildkit::v1::{ListWorkersResponse, StatusRequest};
use bollard_buildkit_proto::pb;
use engine::Engine;
use futures_util::{Stream, StreamExt, stream};
use http::{HeaderMap, Request, Response};
use hyper::body::Incoming;
use hyper::server::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use images::Platform;
use prost::Message;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_stream::wrappers::ReceiverStream;
use tonic::body::Body;
use tonic::codec::{Codec, EncodeBody};
use tonic::{Status, Streaming};
use tonic_prost::ProstCodec;

use crate::build::{Builds, blocking};
use crate::cache;
use crate::request::HOST_GATEWAY;
use crate::session::{CHUNK, Sessions, messages_of, write_messages};

/// The calls of `LLBBridge` that clients may make.
const CALLS: &str =
    "solve.base return proto.refarray reference.output gateway.evaluate statfile readfile";
/// What their requests may contain. They would drop other caches without a word; the builder warns.
const FEATURES: &str = "source.git source.git.fullurl source.git.httpauth source.git.subdir source.git.keepgitdir source.git.knownsshhosts \
    source.git.mountsshsock source.git.checksum source.git.skipsubmodules source.http file.base platform constraints meta.description \
    exporter.multiple cache.gha cache.s3";

/// What all connections of BuildKit's API share.
#[derive(Debug)]
pub struct Server {
    engine: Arc<Engine>,
    sessions: Arc<Sessions>,
}

impl Server {
    /// A server whose builds get only the credentials of their clients.
    pub fn new(engine: &Engine) -> Server {
        Server {
            engine: engine
                .with_credentials(images::CredentialSource::Anonymous)
                .into(),
            sessions: Arc::default(),
        }
    }

    /// Serves an upgraded `POST /session` with these headers, until the client closes it.
    pub async fn session(
        &self,
        headers: &HeaderMap,
        connection: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    ) {
        self.sessions.serve(headers, connection).await;
    }

    /// Serves an upgraded `POST /grpc`, until the client closes it. That cancels its builds.
    pub async fn serve(&self, connection: impl AsyncRead + AsyncWrite + Send + Unpin + 'static) {
        let builds = Arc::new(Builds {
            engine: self.engine.clone(),
            sessions: self.sessions.clone(),
            all: Default::default(),
        });
        let service = hyper::service::service_fn(move |request| {
            let builds = builds.clone();
            async move {
                Ok::<_, Infallible>(
                    answer(&builds, request)
                        .await
                        .unwrap_or_else(Status::into_http),
                )
            }
        });
        // Each build of `bake` holds three streams, and may wait for another build.
        let connection = http2::Builder::new(TokioExecutor::new())
            .max_concurrent_streams(None)
            .serve_connection(TokioIo::new(connection), service);
        // Clients close their connections without notice.
        let _ = connection.await;
    }
}

async fn answer(builds: &Builds, request: Request<Incoming>) -> Result<Response<Body>, Status> {
    let (head, body) = request.into_parts();
    let engine = builds.engine.clone();
    let id = head
        .headers
        .get("buildkit-controlapi-buildid")
        .and_then(|value| value.to_str().ok())
        .unwrap_or_default();
    Ok(
        match head.uri.path().trim_start_matches("/moby.buildkit.v1.") {
            "Control/ListWorkers" => one(ListWorkersResponse {
                record: vec![worker()],
            }),
            "Control/Solve" => one(builds.run(read(body).await?).await?),
            "Control/Status" => {
                let StatusRequest { r#ref: id } = read(body).await?;
                let messages = builds.get(&id).progress.follow();
                many(ReceiverStream::new(messages.ok_or_else(|| {
                    Status::already_exists("the build is being followed already")
                })?))
            }
            "Control/Session" => {
                let (near, far) = tokio::io::duplex(CHUNK);
                let sessions = builds.sessions.clone();
                let (input, output) = tokio::io::split(near);
                tokio::spawn(async move {
                    tokio::join!(
                        sessions.serve(&head.headers, far),
                        write_messages(requests(body), output)
                    )
                });
                many(messages_of(input))
            }
            "Control/DiskUsage" => {
                let request = read(body).await?;
                one(blocking(move || cache::usage(&engine, &request)).await?)
            }
            "Control/Prune" => {
                let request = read(body).await?;
                many(stream::iter(
                    blocking(move || cache::prune(&engine, &request)).await?,
                ))
            }
            "frontend.LLBBridge/Ping" => one(PongResponse {
                frontend_api_caps: capabilities(CALLS),
                llb_caps: capabilities(FEATURES),
                workers: vec![worker()],
            }),
            "frontend.LLBBridge/Solve" => one(builds.solve(id, read(body).await?).await?),
            "frontend.LLBBridge/Evaluate" => builds.evaluate(id).map(one)?,
            "frontend.LLBBridge/Return" => builds.finish(id, read(body).await?).map(one)?,
            "frontend.LLBBridge/StatFile" => {
                let StatFileRequest { path, .. } = read(body).await?;
                let size = builds.read_file(id, &path).await?.len() as i64;
                one(StatFileResponse {
                    stat: Some(Stat {
                        path,
                        size,
                        mode: 0o600,
                        ..Stat::default()
                    }),
                })
            }
            "frontend.LLBBridge/ReadFile" => match read(body).await? {
                ReadFileRequest {
                    file_path,
                    range: None,
                    ..
                } => one(ReadFileResponse {
                    data: builds.read_file(id, &file_path).await?,
                }),
                _ => return Err(Status::unknown(crate::request::no_graphs().to_string())),
            },
            other => {
                return Err(Status::unimplemented(format!(
                    "mini's builder doesn't have BuildKit's {other}"
                )));
            }
        },
    )
}

fn worker() -> WorkerRecord {
    let Platform {
        os,
        architecture,
        variant,
    } = Platform::host();
    // Without a snapshotter, buildx itself refuses external caches, archives and several platforms.
    let labels = [
        ("snapshotter", "overlayfs"),
        ("moby.host-gateway-ip", HOST_GATEWAY),
    ];
    WorkerRecord {
        id: "mini".to_owned(),
        labels: labels
            .map(|(key, value)| {
                (
                    format!("org.mobyproject.buildkit.worker.{key}"),
                    value.to_owned(),
                )
            })
            .into(),
        platforms: vec![pb::Platform {
            os,
            architecture,
            variant: variant.unwrap_or_default(),
            ..Default::default()
        }],
        ..WorkerRecord::default()
    }
}

fn capabilities(names: &str) -> Vec<ApiCap> {
    names
        .split(' ')
        .map(|id| ApiCap {
            id: id.to_owned(),
            enabled: true,
            ..ApiCap::default()
        })
        .collect()
}

fn requests<T: Message + Default + 'static>(body: Incoming) -> Streaming<T> {
    Streaming::new_request(ProstCodec::<(), T>::default().decoder(), body, None, None)
}

async fn read<T: Message + Default + 'static>(body: Incoming) -> Result<T, Status> {
    requests(body)
        .message()
        .await?
        .ok_or_else(|| Status::invalid_argument("the call has no message"))
}

fn one<T: Message + 'static>(message: T) -> Response<Body> {
    many(stream::iter([message]))
}

fn many<T: Message + 'static>(messages: impl Stream<Item = T> + Send + 'static) -> Response<Body> {
    let encoder = ProstCodec::<T, ()>::default().encoder();
    let mut response = Response::new(Body::new(EncodeBody::new_server(
        encoder,
        messages.map(Ok),
        None,
        Default::default(),
        None,
    )));
    response.headers_mut().insert(
        http::header::CONTENT_TYPE,
        tonic::metadata::GRPC_CONTENT_TYPE,
    );
    response
}
