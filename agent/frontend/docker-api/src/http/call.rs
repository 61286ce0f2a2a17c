//! A request, as a handler gets it.

use std::fmt::Display;
use std::io::{self, Read};
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use bytes::{Buf, Bytes};
use docker_objects::any_case;
use engine::Engine;
use http::{HeaderMap, StatusCode};
use http_body_util::BodyExt;
use serde::de::DeserializeOwned;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;

use super::api_version::ApiVersion;
use super::query::Query;
use crate::error::{ApiError, Result};
use crate::state::State;

/// The most bytes of a body that is read into memory.
const MAX_BODY_SIZE: usize = 4 << 20;
/// How long a client may pause in the middle of a body.
const BODY_TIMEOUT: Duration = Duration::from_secs(300);

/// Read-only clients are trusted less, and must not slow down the others. A request whose client
/// leaves while it waits here costs nothing.
static READ_ONLY_THREADS: Semaphore = Semaphore::const_new(4);

/// The client at the other end of a connection.
#[derive(Debug, Clone)]
pub(crate) struct Caller {
    /// The name of the caller in the log, such as `uid 1000 (pid 4242)`.
    pub(crate) name: String,
    /// Whether it may only look.
    pub(crate) read_only: bool,
}

/// One request to the API.
#[derive(Debug)]
pub(crate) struct Call {
    pub(crate) state: Arc<State>,
    pub(crate) version: ApiVersion,
    /// The part of the path that `{}` or `{*}` of the route stands for, decoded; empty if it has
    /// neither.
    pub(crate) name: String,
    pub(crate) query: Query,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Body,
    /// Whether the client may only look.
    pub(crate) read_only: bool,
}

impl Call {
    /// Runs `work` with the engine and [`Call::name`], on a thread that may block. See
    /// [`State::blocking`].
    pub(crate) fn blocking<T, Work>(
        &self,
        work: Work,
    ) -> impl Future<Output = Result<T>> + Send + use<T, Work>
    where
        T: Send + 'static,
        Work: FnOnce(&Engine, &str) -> Result<T> + Send + 'static,
    {
        let state = Arc::clone(&self.state);
        let name = self.name.clone();
        let read_only = self.read_only;
        async move {
            let permit = if read_only {
                READ_ONLY_THREADS.acquire().await.ok()
            } else {
                None
            };
            let work = move |engine: &Engine| {
                let _guard = permit;
                work(engine, &name)
            };
            state.blocking(work).await
        }
    }

    /// Reads the body as JSON, whatever its content type. An empty body and `null` count as `{}`.
    /// Errors name the field.
    pub(crate) async fn json<T: DeserializeOwned>(&mut self) -> Result<T> {
        parse_json(&self.bytes().await?)
    }

    /// Reads the whole body.
    pub(crate) async fn bytes(&mut self) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        while let Some(chunk) = next_chunk(&mut self.body)
            .await
            .map_err(ApiError::invalid)?
        {
            if bytes.len() + chunk.len() > MAX_BODY_SIZE {
                let message = format!("the request body is larger than {MAX_BODY_SIZE} bytes");
                return Err(ApiError::new(StatusCode::PAYLOAD_TOO_LARGE, message));
            }
            bytes.extend_from_slice(&chunk);
        }
        Ok(bytes)
    }

    /// Takes the body, to be read inside of [`Call::blocking`]. Reading fails if the client goes
    /// away before the end.
    pub(crate) fn reader(&mut self) -> BodyReader {
        BodyReader {
            body: std::mem::take(&mut self.body),
            unread: Bytes::new(),
            runtime: Handle::current(),
        }
    }
}

/// Reads a body as [`Call::json`] does.
pub(crate) fn parse_json<T: DeserializeOwned>(bytes: &[u8]) -> Result<T> {
    let bytes = match bytes.trim_ascii() {
        b"" | b"null" => b"{}",
        bytes => bytes,
    };
    let invalid =
        |error: &dyn Display| ApiError::invalid(format!("invalid JSON in the request: {error}"));
    let value = serde_json::from_slice(bytes).map_err(|error| invalid(&error))?;
    any_case::from_value(value).map_err(|error| invalid(&error))
}

async fn next_chunk(body: &mut Body) -> io::Result<Option<Bytes>> {
    let frame = tokio::time::timeout(BODY_TIMEOUT, body.frame()).await;
    let frame = frame.map_err(|_| io::Error::other("the request body has stalled"))?;
    let frame = frame.transpose().map_err(io::Error::other)?;
    Ok(frame.map(|frame| frame.into_data().unwrap_or_default()))
}

/// The body of a request, for a thread that may block.
#[derive(Debug)]
pub(crate) struct BodyReader {
    body: Body,
    unread: Bytes,
    runtime: Handle,
}

impl Read for BodyReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.unread.is_empty() {
            match self.runtime.block_on(next_chunk(&mut self.body))? {
                Some(chunk) => self.unread = chunk,
                None => return Ok(0),
            }
        }
        let length = buffer.len().min(self.unread.len());
        self.unread.copy_to_slice(&mut buffer[..length]);
        Ok(length)
    }
}
