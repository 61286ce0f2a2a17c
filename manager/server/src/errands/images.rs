//! Images that were pushed to the cluster instead of a registry.
//!
//! They are in the image stores of the managers' hosts, not in the Raft log. The leader stores nothing itself: it gives those hosts errands,
//! and relays archives that it does not read. Workers are never a source, so they can neither see nor replace the images of other tasks.
//!
//! A push succeeds if a majority of the managers has stored the image. A name is looked up at a majority too, and the latest answer counts.

use std::time::Duration;

use api::v1::image_errand::Action;
use api::v1::node_image::Content;
use api::v1::{
    ImageChunk, ImageErrand, ImageRequest, ImageView, NodeImage, PushImageReply, errand,
};
use futures_util::future::join_all;
use futures_util::stream::{FuturesUnordered, StreamExt};
use model::Node;
use store::View;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

use super::{CallerChannels, ErrandHandle, Errands};
use crate::manager::Manager;

/// How long a node may take to call back.
const CALL_BACK_TIMEOUT: Duration = Duration::from_secs(10);
/// Messages that wait, each way.
const CHANNEL_SIZE: usize = 2;

/// Looks up a name, and which of the request's layers all managers have.
pub(crate) async fn get(manager: &Manager, request: ImageRequest) -> Result<ImageView, Status> {
    let view = manager.read().await?;
    let answers = describe(manager, &view, &request).await?;
    let views: Vec<ImageView> = answers.into_iter().map(|(_, view)| view).collect();
    let mut layers = request.layers;
    layers.retain(|layer| views.iter().all(|view| view.layers.contains(layer)));
    let latest = views.into_iter().max_by_key(|view| view.stored_s);
    Ok(ImageView {
        layers,
        ..latest.unwrap_or_default()
    })
}

/// Passes an archive on to all managers at once.
pub(crate) async fn push(
    manager: &Manager,
    mut archive: Streaming<ImageChunk>,
) -> Result<PushImageReply, Status> {
    let view = manager.read().await?;
    let mut reply = PushImageReply::default();
    let mut jobs = Vec::new();
    for node in managers(&view) {
        match Job::start(manager, node, Action::Store, ImageRequest::default()) {
            Ok(job) => jobs.push(job),
            Err(problem) => reply.problems.push(problem),
        }
    }
    let mut is_complete = false;
    while !is_complete && !jobs.is_empty() {
        // An empty chunk marks the end.
        let chunk = archive.message().await?.unwrap_or_default();
        is_complete = chunk.data.is_empty();
        let sent = join_all(jobs.iter_mut().map(|job| job.send(chunk.clone()))).await;
        let mut sent = sent.into_iter().map(Result::err);
        jobs.retain(|_| match sent.next().flatten() {
            Some(problem) => {
                reply.problems.push(problem);
                false
            }
            None => true,
        });
    }
    for job in &mut jobs {
        match job.result().await {
            Ok(_) => reply.managers.push(job.node.clone()),
            Err(problem) => reply.problems.push(problem),
        }
    }
    require_majority(&view, reply.managers.len(), &reply.problems)?;
    Ok(reply)
}

/// Sends a node the image of one of its tasks, without the layers that it has.
pub(crate) async fn fetch(
    manager: &Manager,
    node_id: &str,
    request: ImageRequest,
) -> Result<ReceiverStream<Result<ImageChunk, Status>>, Status> {
    let view = manager.read().await?;
    if !has_task_with(&view, node_id, &request.name) {
        return Err(Status::permission_denied(format!(
            "this node has no task with the image {}",
            request.name
        )));
    }
    let name = ImageRequest {
        name: request.name.clone(),
        layers: Vec::new(),
    };
    let answers = describe(manager, &view, &name).await?;
    let having = answers
        .into_iter()
        .filter(|(_, image)| !image.id.is_empty());
    let Some((source, _)) = having.max_by_key(|(_, image)| image.stored_s) else {
        return Err(Status::not_found(
            "no manager has it; push it with `minictl push --cluster`",
        ));
    };
    let mut job =
        Job::start(manager, source, Action::Send, request).map_err(Status::unavailable)?;
    let (sender, chunks) = mpsc::channel(CHANNEL_SIZE);
    tokio::spawn(async move {
        loop {
            let chunk = match job.next().await {
                Ok(Content::Data(data)) => Ok(ImageChunk { data }),
                Ok(_) => return,
                Err(problem) => Err(Status::unavailable(problem)),
            };
            let is_last = chunk.is_err();
            if sender.send(chunk).await.is_err() || is_last {
                return;
            }
        }
    });
    Ok(ReceiverStream::new(chunks))
}

/// Connects a node that calls back to its errand. Returns the archive that it is to store, if any; the stream ends with the errand.
pub(crate) async fn connect(
    errands: &Errands,
    node_id: &str,
    mut sent: Streaming<NodeImage>,
) -> Result<ReceiverStream<ImageChunk>, Status> {
    let errand = sent.message().await?.unwrap_or_default().errand;
    let CallerChannels::Image { input, output } = errands.take(&errand, node_id)? else {
        return Err(Status::invalid_argument("this errand is not for an image"));
    };
    let errands = errands.clone();
    tokio::spawn(async move {
        while let Ok(Some(NodeImage {
            content: Some(content),
            ..
        })) = sent.message().await
        {
            if !matches!(content, Content::Data(_)) {
                errands.done(&errand);
            }
            if output.send(content).await.is_err() {
                return;
            }
        }
    });
    Ok(ReceiverStream::new(input))
}

fn managers(view: &View) -> impl Iterator<Item = &Node> {
    view.nodes()
        .iter()
        .map(|node| &**node)
        .filter(|node| node.member.is_some())
}

fn has_task_with(view: &View, node_id: &str, image: &str) -> bool {
    let mut revisions = view
        .tasks_on(node_id)
        .filter_map(|task| view.revision(&task.service_id, task.revision));
    revisions.any(|revision| revision.task.container.image == image)
}

/// Asks all managers about an image. A name with an ID means the same everywhere, so then the first manager that has it is enough.
async fn describe<'v>(
    manager: &Manager,
    view: &'v View,
    request: &ImageRequest,
) -> Result<Vec<(&'v Node, ImageView)>, Status> {
    let mut asked = FuturesUnordered::new();
    for node in managers(view) {
        let job = Job::start(manager, node, Action::Describe, request.clone());
        asked.push(async move { Ok::<_, String>((node, job?.result().await?)) });
    }
    let (mut answers, mut problems) = (Vec::new(), Vec::new());
    while let Some(answer) = asked.next().await {
        match answer {
            Ok(answer) if request.name.contains('@') && !answer.1.id.is_empty() => {
                return Ok(vec![answer]);
            }
            Ok(answer) => answers.push(answer),
            Err(problem) => problems.push(problem),
        }
    }
    require_majority(view, answers.len(), &problems)?;
    Ok(answers)
}

fn require_majority(view: &View, succeeded: usize, problems: &[String]) -> Result<(), Status> {
    let all = managers(view).count();
    match succeeded * 2 > all {
        true => Ok(()),
        false => Err(Status::failed_precondition(format!(
            "images need a majority of the managers, but only {succeeded} of {all} succeeded: {}",
            problems.join("; ")
        ))),
    }
}

/// An errand of one manager's host. Its errors are for people, and name the node.
struct Job {
    node: String,
    handle: ErrandHandle,
    input: mpsc::Sender<ImageChunk>,
    output: mpsc::Receiver<Content>,
}

impl Job {
    fn start(
        manager: &Manager,
        node: &Node,
        action: Action,
        request: ImageRequest,
    ) -> Result<Job, String> {
        let name = node.description.hostname.clone();
        let streams = manager.sessions().streams(&node.id);
        let streams = streams.ok_or_else(|| format!("node {name} is not connected"))?;
        let (input, for_node) = mpsc::channel(CHANNEL_SIZE);
        let (from_node, output) = mpsc::channel(CHANNEL_SIZE);
        let what = errand::What::Image(ImageErrand {
            action: action.into(),
            request: Some(request),
        });
        let ends = CallerChannels::Image {
            input: for_node,
            output: from_node,
        };
        let handle = manager.errands().give(&node.id, streams, what, ends);
        Ok(Job {
            node: name,
            handle,
            input,
            output,
        })
    }

    /// Sends a part of an archive. The node may have failed before its end.
    async fn send(&mut self, chunk: ImageChunk) -> Result<(), String> {
        let Job {
            node,
            handle,
            input,
            output,
        } = self;
        tokio::select! {
            biased;
            early = receive(node, handle, output) => early.map(drop),
            Ok(()) = input.send(chunk) => Ok(()),
        }
    }

    async fn next(&mut self) -> Result<Content, String> {
        receive(&self.node, &self.handle, &mut self.output).await
    }

    async fn result(&mut self) -> Result<ImageView, String> {
        match self.next().await? {
            Content::Done(view) => Ok(view),
            _ => Err(format!(
                "node {} sent data that was not asked for",
                self.node
            )),
        }
    }
}

/// Waits for the next message of a node, for as long as it is connected.
async fn receive(
    node: &str,
    handle: &ErrandHandle,
    output: &mut mpsc::Receiver<Content>,
) -> Result<Content, String> {
    let no_call_back = async {
        tokio::time::sleep(CALL_BACK_TIMEOUT).await;
        if handle.is_taken() {
            std::future::pending::<()>().await;
        }
    };
    let content = tokio::select! {
        biased;
        content = output.recv() => content,
        () = handle.node_lost() => None,
        () = no_call_back => return Err(format!("node {node} does not answer")),
    };
    match content {
        Some(Content::Error(error)) => Err(format!("node {node}: {error}")),
        Some(content) => Ok(content),
        None => Err(format!("the connection to node {node} was lost")),
    }
}

#[cfg(test)]
mod tests {
    use model::{Revision, Task};
    use store::{Change, State, Transaction};

    use super::has_task_with;

    #[test]
    fn a_node_gets_only_the_images_of_its_own_tasks() {
        let mut state = State::default();
        state.advance(1, 1);
        let mut changes = Vec::new();
        for (node, number, image) in [("n1", 1, "web:1"), ("n2", 2, "web:2")] {
            let mut revision = Revision {
                id: Revision::id_of("web", number),
                service_id: "web".to_owned(),
                ..Revision::default()
            };
            revision.task.container.image = image.to_owned();
            changes.push(Change::create(revision));
            changes.push(Change::create(Task {
                id: format!("task{number}"),
                service_id: "web".to_owned(),
                node_id: node.to_owned(),
                revision: number,
                ..Task::default()
            }));
        }
        let applied = state.apply(Transaction {
            changes,
            ..Transaction::default()
        });
        assert_eq!(applied.reply.refusal, None);
        assert!(has_task_with(&state, "n1", "web:1"));
        assert!(!has_task_with(&state, "n1", "web:2"));
        assert!(!has_task_with(&state, "n3", "web:1"));
    }
}
