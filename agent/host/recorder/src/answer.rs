//! Answers a query from the files of this host.

use engine::Engine;
use jiff::Timestamp;
use telemetry::{NodeResponse, Query, QueryResponse, Reply};

use crate::error::Error;
use crate::frames::FrameStore;
use crate::requests::RequestStore;
use crate::status::Status;

/// The ID of the only node in the replies of [`ask_host`].
pub const HOST_ID: &str = "host";

/// Answers a query as the node with this ID. It blocks, for some seconds at most.
///
/// # Errors
/// The history can't be read.
pub fn answer(engine: &Engine, node: &str, query: &Query) -> Result<QueryResponse, Error> {
    let now = Timestamp::now();
    let config = engine.config();
    let frames = FrameStore::under(&config.data_root);
    let mut answer = frames.read(query, now)?;
    let start = query.windows.first().map(|window| window.time().start);
    answer.begins_late = start.is_some_and(|start| answer.began.is_none_or(|began| began > start));
    answer.failure = Status::read(config)?.and_then(|status| status.error);
    if let Some(wanted) = &query.requests {
        let requests = RequestStore::new(frames.directory(), config.ingress_socket());
        answer.requests = requests.search(wanted, &query.selection, node, now)?;
    }
    Ok(answer)
}

/// Answers a query for this host alone, in the form in which a leader answers for its cluster.
///
/// # Errors
/// As for [`answer`].
pub fn ask_host(engine: &Engine, query: &Query) -> Result<Reply, Error> {
    let host = NodeResponse {
        id: HOST_ID.to_owned(),
        name: engine::system::name(),
        answer: answer(engine, HOST_ID, query)?,
    };
    Ok(Reply {
        nodes: vec![host],
        ..Reply::default()
    })
}
