//! The builds of one connection.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, OnceLock};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bollard_buildkit_proto::moby::buildkit::v1::{SolveRequest, SolveResponse, frontend};
use bollard_buildkit_proto::pb::Definition;
use builder::{BuiltImages, Error, Exported, Request, Target};
use engine::Engine;
use images::CredentialSource;
use serde_json::{Value, json};
use tokio::sync::SetOnce;
use tonic::Status;

use crate::progress::Progress;
use crate::request::{BuildMessages, no_graphs};
use crate::session::{ARRIVAL_TIMEOUT, Session, Sessions};
use crate::{files, llb, lock};

pub(crate) struct Builds {
    pub(crate) engine: Arc<Engine>,
    pub(crate) sessions: Arc<Sessions>,
    /// The builds, by the IDs that the client has chosen. Finished builds stay, because another may
    /// still start from their result.
    pub(crate) all: Mutex<HashMap<String, Arc<Build>>>,
}

pub(crate) struct Build {
    pub(crate) progress: Progress,
    control: SetOnce<SolveRequest>,
    solved: OnceLock<(Request, Arc<BuiltImages>, Arc<Session>)>,
    /// The graph that the client has sent in place of a Dockerfile.
    graph: Mutex<Definition>,
    returned: SetOnce<frontend::ReturnRequest>,
}

/// Ends a build when its call ends, also if the client has cancelled that.
struct BuildGuard(Arc<Build>);

impl Drop for BuildGuard {
    fn drop(&mut self) {
        self.0.progress.end();
    }
}

impl Builds {
    /// The first call that names a build creates it.
    pub(crate) fn get(&self, id: &str) -> Arc<Build> {
        let new = || Build {
            progress: Progress::new(id),
            control: SetOnce::new(),
            solved: OnceLock::new(),
            graph: Mutex::default(),
            returned: SetOnce::new(),
        };
        lock(&self.all)
            .entry(id.to_owned())
            .or_insert_with(|| new().into())
            .clone()
    }

    /// Answers the call `Control.Solve`.
    pub(crate) async fn run(&self, control: SolveRequest) -> Result<SolveResponse, Status> {
        let build = self.get(&control.r#ref);
        build
            .control
            .set(control.clone())
            .map_err(|_| Status::already_exists("a build has this ID already"))?;
        let _ending = BuildGuard(build.clone());
        if control.definition.is_some() {
            return Err(status(no_graphs()));
        } else if !control.frontend.is_empty() {
            let request = frontend::SolveRequest {
                frontend: control.frontend,
                frontend_opt: control.frontend_attrs,
                frontend_inputs: control.frontend_inputs,
                ..Default::default()
            };
            self.solve(&control.r#ref, request).await?;
        } else if let Some(error) = &build.returned.wait().await.error {
            return Err(Status::unknown(&error.message));
        }
        let Some((request, built, session)) = build.solved.get().cloned() else {
            // Clients learn the capabilities from a build of nothing.
            return if control.internal
                || control.exporter_deprecated.is_empty()
                    && control.exporters.is_empty()
                    && lock(&build.graph).def.is_empty()
            {
                Ok(SolveResponse::default())
            } else {
                Err(status(no_graphs()))
            };
        };
        let engine = self.engine_for(&session);
        blocking(move || export(&engine, request, &built, &session, &build.progress)).await
    }

    /// Answers the call `LLBBridge.Solve`.
    pub(crate) async fn solve(
        &self,
        id: &str,
        request: frontend::SolveRequest,
    ) -> Result<frontend::SolveResponse, Status> {
        let build = self.get(id);
        if let Some(graph) = request.definition {
            // As in BuildKit, nothing happens until a file of it is needed.
            *lock(&build.graph) = graph;
        } else {
            let control = tokio::time::timeout(ARRIVAL_TIMEOUT, build.control.wait()).await;
            let control = control
                .map_err(|_| Status::not_found(format!("the build {id} was not started")))?
                .clone();
            let session = self.sessions.find(&control.session).await?;
            let input = |(name, graph): (&String, _)| {
                Some((
                    name.clone(),
                    self.get(&llb::build(graph)?).solved.get()?.1.clone(),
                ))
            };
            let inputs = request.frontend_inputs.iter().filter_map(input).collect();
            let engine = self.engine_for(&session);
            blocking(move || {
                let workspace = engine.build_workspace()?;
                let request = BuildMessages {
                    control: &control,
                    frontend: &request,
                    session: &session,
                    inputs,
                }
                .request(workspace.directory())?;
                let built = builder::solve(&engine, &request, &build.progress)?;
                build
                    .solved
                    .set((request, built.into(), session))
                    .map_err(|_| no_graphs())
            })
            .await?;
        }
        let result = frontend::result::Result::Ref(frontend::Ref {
            id: id.to_owned(),
            def: Some(llb::of_build(id)),
        });
        Ok(frontend::SolveResponse {
            result: Some(frontend::Result {
                result: Some(result),
                ..Default::default()
            }),
            ..Default::default()
        })
    }

    /// `LLBBridge.Evaluate`: the steps have run already.
    pub(crate) fn evaluate(&self, id: &str) -> Result<(), Status> {
        self.get(id)
            .solved
            .get()
            .map(drop)
            .ok_or_else(|| status(no_graphs()))
    }

    /// Answers the call `LLBBridge.Return`.
    pub(crate) fn finish(&self, id: &str, request: frontend::ReturnRequest) -> Result<(), Status> {
        self.get(id)
            .returned
            .set(request)
            .map_err(|_| Status::already_exists("the build has returned already"))
    }

    /// A file of the build's graph: the Dockerfile of `-f URL`.
    pub(crate) async fn read_file(&self, id: &str, name: &str) -> Result<Vec<u8>, Status> {
        let url = llb::download(&lock(&self.get(id).graph), name);
        let url = url.ok_or_else(|| {
            if name.ends_with(".rego") {
                // buildx looks for a policy, and goes on after these words.
                // The builder looks again.
                Status::not_found(format!("{name}: no such file"))
            } else {
                status(no_graphs())
            }
        })?;
        let engine = self.engine.clone();
        blocking(move || {
            let workspace = engine.build_workspace()?;
            let path = workspace.directory().join("file");
            builder::download(&url, &path)?;
            if path.metadata().map_err(Error::io("read", &path))?.len() > files::MAX_TEXT as u64 {
                Err(Error::Invalid(
                    "the download is too large for a Dockerfile".to_owned(),
                ))
            } else {
                std::fs::read(&path).map_err(Error::io("read", &path))
            }
        })
        .await
    }

    fn engine_for(&self, session: &Arc<Session>) -> Engine {
        self.engine
            .with_credentials(CredentialSource::Provider(session.clone()))
    }
}

/// Writes the outputs. Those that are files go to a workspace, and from there to the client.
fn export(
    engine: &Engine,
    mut request: Request,
    built: &BuiltImages,
    session: &Session,
    progress: &Progress,
) -> builder::Result<SolveResponse> {
    let workspace = engine.build_workspace()?;
    let mut files = Vec::new();
    for (position, output) in request.outputs.iter_mut().enumerate() {
        if let Target::Directory(path, _) | Target::Tar(Some(path)) | Target::Archive(Some(path)) =
            &mut output.target
        {
            *path = workspace.directory().join(&path);
            files.push((position, path.clone()));
        }
    }
    let exported = builder::export(engine, &request, built, progress)?;
    for (position, path) in files {
        let send = if path.is_dir() {
            files::send_directory
        } else {
            files::send_file
        };
        send(session, position, &path).map_err(Error::io("send", "the output to the client"))?;
    }
    Ok(SolveResponse {
        exporter_response: response(&exported),
    })
}

fn response(exported: &Exported) -> HashMap<String, String> {
    let mut metadata = exported.metadata();
    // Clients take this digest for the ID, and Compose compares it with what `inspect` says.
    if !exported.is_pushed && !exported.images.is_empty() {
        metadata.insert("containerimage.digest".to_owned(), json!(exported.id));
    }
    let encode = |(key, value)| match value {
        Value::String(text) => (key, text),
        other => (key, BASE64_STANDARD.encode(other.to_string())),
    };
    let cache = exported
        .cache
        .iter()
        .map(|manifest| ("cache.manifest".to_owned(), json!(manifest).to_string()));
    metadata.into_iter().map(encode).chain(cache).collect()
}

pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> builder::Result<T> + Send + 'static,
) -> Result<T, Status> {
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(|error| Status::internal(error.to_string()))?
        .map_err(status)
}

/// Clients print the name of any other code before the message.
fn status(error: Error) -> Status {
    Status::unknown(error.report())
}
