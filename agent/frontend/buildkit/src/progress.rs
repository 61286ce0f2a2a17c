//! The events of a build as BuildKit's status messages, in which a step is a *vertex*.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::{Duration, SystemTime};

use bollard_buildkit_proto::google::protobuf::Timestamp;
use bollard_buildkit_proto::moby::buildkit::v1::{StatusResponse, Vertex, VertexLog, VertexStatus};
use builder::{Event, Outcome};
use images::Digest;
use tokio::sync::mpsc::{self, error::TrySendError};

use crate::lock;

const QUEUE: usize = 256;
const QUEUE_PAUSE: Duration = Duration::from_millis(5);
/// A download is reported each time that it has grown by so many bytes.
const REPORTED_BYTES: i64 = 1 << 20;

pub(crate) struct Progress {
    build: String,
    /// `None` when the build is over or cancelled.
    sender: Mutex<Option<mpsc::Sender<StatusResponse>>>,
    /// `None` when the client reads the messages. Until then, they hold no step up.
    receiver: Mutex<Option<mpsc::Receiver<StatusResponse>>>,
    /// The running steps, each with the number of bytes that it has downloaded.
    running: Mutex<HashMap<usize, (Vertex, i64)>>,
}

impl Progress {
    pub(crate) fn new(build: &str) -> Progress {
        let (sender, receiver) = mpsc::channel(QUEUE);
        Progress {
            build: build.to_owned(),
            sender: Some(sender).into(),
            receiver: Some(receiver).into(),
            running: Mutex::default(),
        }
    }

    /// The messages, for the first caller.
    pub(crate) fn follow(&self) -> Option<mpsc::Receiver<StatusResponse>> {
        lock(&self.receiver).take()
    }

    /// Ends the messages, and cancels what still runs.
    pub(crate) fn end(&self) {
        *lock(&self.sender) = None;
    }

    fn vertex(&self, key: impl std::fmt::Display, name: &str) -> Vertex {
        let digest = Digest::of(format!("{} {key}", self.build).as_bytes()).to_string();
        Vertex {
            digest,
            name: name.to_owned(),
            started: timestamp(SystemTime::now()),
            ..Vertex::default()
        }
    }

    fn message(&self, event: Event<'_>) -> Option<StatusResponse> {
        let now = timestamp(SystemTime::now());
        let mut message = StatusResponse::default();
        let mut running = lock(&self.running);
        let download = |vertex: &Vertex, current| VertexStatus {
            id: "downloading".to_owned(),
            vertex: vertex.digest.clone(),
            current,
            timestamp: now,
            started: vertex.started,
            completed: vertex.completed,
            ..VertexStatus::default()
        };
        match event {
            Event::Started(step, title) => {
                let vertex = self.vertex(step, title);
                running.insert(step, (vertex.clone(), 0));
                message.vertexes.push(vertex);
            }
            Event::Output(step, bytes) => message.logs.push(VertexLog {
                vertex: running.get(&step)?.0.digest.clone(),
                timestamp: now,
                stream: 1,
                msg: bytes.to_vec(),
            }),
            Event::Downloaded(step, bytes) => {
                let (vertex, known) = running.get_mut(&step)?;
                if std::mem::replace(known, bytes.cast_signed()) / REPORTED_BYTES
                    == *known / REPORTED_BYTES
                {
                    return None;
                }
                message.statuses.push(download(vertex, *known));
            }
            Event::Finished(step, outcome) => {
                let (mut vertex, downloaded) = running.remove(&step)?;
                (vertex.completed, vertex.cached) = (now, outcome == Outcome::Cached);
                vertex.error.push_str(match outcome {
                    Outcome::Failed => "this step has failed",
                    // Clients know these words.
                    Outcome::Cancelled => "context canceled",
                    Outcome::Done | Outcome::Cached => "",
                });
                message
                    .statuses
                    .extend((downloaded > 0).then(|| download(&vertex, downloaded)));
                message.vertexes.push(vertex);
            }
            // Not every client shows BuildKit's warnings, but all show steps.
            Event::Warning(text) => {
                let vertex = self.vertex(text, &format!("WARNING: {text}"));
                message.vertexes.push(Vertex {
                    completed: vertex.started,
                    ..vertex
                });
            }
        }
        Some(message)
    }
}

impl builder::Progress for Progress {
    fn event(&self, event: Event<'_>) {
        let Some(mut message) = self.message(event) else {
            return;
        };
        // Downloads report from async code, where `blocking_send` panics.
        loop {
            let sent = lock(&self.sender)
                .as_ref()
                .map(|sender| sender.try_send(message));
            match sent {
                Some(Err(TrySendError::Full(back))) if lock(&self.receiver).is_none() => {
                    message = back
                }
                _ => return,
            }
            std::thread::sleep(QUEUE_PAUSE);
        }
    }

    fn is_cancelled(&self) -> bool {
        lock(&self.sender).is_none()
    }
}

pub(crate) fn timestamp(time: SystemTime) -> Option<Timestamp> {
    let since = time.duration_since(SystemTime::UNIX_EPOCH).ok()?;
    Some(Timestamp {
        seconds: since.as_secs().cast_signed(),
        nanos: since.subsec_nanos().cast_signed(),
    })
}
