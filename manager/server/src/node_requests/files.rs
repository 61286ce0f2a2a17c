//! Asks the nodes whether a volume can take new files of its project, so that a conflict is found
//! before a deployment changes anything.

use std::time::Duration;

use api::v1::{CompareFilesReply, CompareFilesRequest, ExecInput, NodeFilesRequest, node_request};
use bytes::Bytes;
use futures_util::future::join_all;
use model::Node;
use orchestrator::data;
use prost::Message;
use tokio_stream::StreamExt;
use tonic::Status;

use super::exec::connect;
use crate::manager::Manager;

/// How long a node may take to read the files that have changed.
const TIMEOUT: Duration = Duration::from_secs(20);
/// The bytes of the request that one message carries.
const PIECE: usize = 32 << 10;

/// Answers `CompareFiles`. A node that can't be asked compares the files when a task starts there.
pub(crate) async fn compare(
    manager: &Manager,
    request: &CompareFilesRequest,
) -> Result<CompareFilesReply, Status> {
    let view = manager.read().await?;
    let nodes = data::nodes_with_files(&view, &request.stack, &request.volume);
    let encoded = Bytes::from(request.encode_to_vec());
    let answers = join_all(nodes.iter().map(|node| ask(manager, node, &encoded))).await;

    let mut reply = CompareFilesReply::default();
    for (node, answer) in nodes.iter().zip(answers) {
        let name = &node.description.hostname;
        match answer {
            Ok(CompareFilesReply { refusal, warnings }) => {
                reply.refusal = reply
                    .refusal
                    .or(refusal.map(|why| format!("on {name}, {why}")));
                reply.warnings.extend(warnings);
            }
            Err(status) => reply.warnings.push(format!(
                "the files in volume {} on {name} are not compared until a task starts there: {}",
                request.volume,
                status.message()
            )),
        }
    }
    reply.warnings.sort();
    reply.warnings.dedup();
    Ok(reply)
}

async fn ask(manager: &Manager, node: &Node, request: &Bytes) -> Result<CompareFilesReply, Status> {
    let silence = || Status::unavailable("the node does not answer");
    if node.status.unreachable {
        return Err(silence());
    }

    let pieces = request.chunks(PIECE).map(|piece| ExecInput {
        stdin: request.slice_ref(piece),
        ..ExecInput::default()
    });
    let input = tokio_stream::iter(pieces.collect::<Vec<_>>()).map(Ok);
    let what = node_request::What::Files(NodeFilesRequest {});
    let mut output = connect(manager, node, what, input).ok_or_else(silence)?;

    let Ok(Some(answer)) = tokio::time::timeout(TIMEOUT, output.next()).await else {
        return Err(silence());
    };
    CompareFilesReply::decode(answer?.stdout).map_err(|error| Status::internal(error.to_string()))
}
