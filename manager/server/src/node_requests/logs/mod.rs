//! Fetches the logs of tasks from their nodes, and merges them.

mod follow;
mod source;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use api::v1::{LogLine, LogsReply, LogsRequest};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use spec::Timestamp;
use store::View;
use tokio::sync::mpsc;
use tokio::time::MissedTickBehavior;
use tokio_stream::Stream;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use super::LogMessage;
use super::merge::Merge;
use crate::clock::now;
use crate::handlers::find;
use crate::manager::Manager;
use follow::LogTarget;
use source::{NextEvent, Source, SourceEvent};

/// How long a line waits for older lines of other nodes while following.
const MERGE_DELAY: Duration = Duration::from_millis(150);
/// The maximum number of waiting lines of one source, after which it is not read any more.
const MAX_WAITING: usize = 1000;
/// Most lines, and most bytes, of one reply.
const MAX_LINES: usize = 256;
const MAX_LINES_BYTES: usize = 64 << 10;
/// How often to look for new tasks and for nodes that are back, at least.
const TASKS_INTERVAL: Duration = Duration::from_secs(1);

/// The logs that are asked for, as they come.
pub(crate) async fn logs(
    manager: &Manager,
    request: LogsRequest,
) -> Result<impl Stream<Item = Result<LogsReply, Status>> + Send + use<>, Status> {
    let view = manager.read().await?;
    let target = target(&view, &request)?;
    // A log that is followed picks up its nodes as they register.
    if !request.follow {
        for task in target.tasks(&view) {
            manager.await_session(&task.node_id).await?;
        }
    }

    let (tx, rx) = mpsc::channel(16);
    let max_wait = request.follow.then_some(MERGE_DELAY);
    let collector = Collector {
        manager: manager.clone(),
        target,
        request,
        tx,
        merge: Merge::new(max_wait),
        reading: FuturesUnordered::new(),
        paused: BTreeMap::new(),
        labels: BTreeMap::new(),
        started: BTreeMap::new(),
        drawn: 0,
        begun_at: now(),
    };
    tokio::spawn(collector.run());
    Ok(ReceiverStream::new(rx))
}

fn target(view: &View, request: &LogsRequest) -> Result<LogTarget, Status> {
    match (
        request.service.as_str(),
        request.task.as_str(),
        request.stack.as_str(),
    ) {
        (service, "", "") if !service.is_empty() => Ok(LogTarget::Service(
            find::find_service(view, service)?.id.clone(),
        )),
        ("", task, "") if !task.is_empty() => {
            Ok(LogTarget::Task(find::find(view.tasks(), task)?.id.clone()))
        }
        ("", "", stack) if !stack.is_empty() => Ok(LogTarget::Stack(
            find::find(view.stacks(), stack)?.id.clone(),
        )),
        _ => Err(Status::invalid_argument(
            "logs need one service, one task or one stack",
        )),
    }
}

/// How lines of a source are labelled.
struct Label {
    task_id: String,
    task_name: String,
    node_name: String,
}

/// How far a task's log has been read.
#[derive(Clone, Copy, Default)]
struct Progress {
    /// Time of the last line.
    last_ns: i64,
    /// Whether it is being read, or has been to its end.
    settled: bool,
    /// Whether a warning about it was given.
    warned: bool,
}

struct Collector {
    manager: Manager,
    target: LogTarget,
    request: LogsRequest,
    tx: mpsc::Sender<Result<LogsReply, Status>>,
    merge: Merge<LogLine>,
    reading: FuturesUnordered<NextEvent>,
    /// Sources that have more lines waiting than is good.
    paused: BTreeMap<usize, Source>,
    labels: BTreeMap<usize, Label>,
    /// The progress of each log that was started, by task ID.
    started: BTreeMap<String, Progress>,
    drawn: usize,
    /// When it was asked.
    begun_at: Timestamp,
}

impl Collector {
    async fn run(mut self) {
        let mut version = self.manager.replica().version();
        let mut follower = self.request.follow.then(|| self.manager.replica().follow());
        let mut look = true;
        let mut retries = tokio::time::interval(TASKS_INTERVAL);
        retries.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            version.borrow_and_update();
            let view = match &mut follower {
                Some(follower) => {
                    let (view, new_events) = follower.take();
                    look |= self.target.affected(&view, new_events.as_deref());
                    view
                }
                None => self.manager.replica().view(),
            };
            if look && self.start_new(&view).await.is_err() {
                return;
            }
            look = false;
            if std::mem::take(&mut self.request.archived)
                && self.start_archived(&view).await.is_err()
            {
                return;
            }
            if self.hand_on().await.is_err() {
                return;
            }
            let idle = self.reading.is_empty() && self.paused.is_empty() && self.merge.is_done();
            if idle && (!self.request.follow || self.target.is_over(&view)) {
                return;
            }
            let due = self.merge.due().map(tokio::time::Instant::from_std);
            tokio::select! {
                Some((source, event)) = self.reading.next(), if !self.reading.is_empty() => {
                    if self.handle(source, event).await.is_err() {
                        return;
                    }
                }
                () = tokio::time::sleep_until(due.unwrap_or_else(tokio::time::Instant::now)), if due.is_some() => {}
                changed = version.changed(), if self.request.follow => if changed.is_err() { return },
                _ = retries.tick(), if self.request.follow => look = true,
                () = self.tx.closed() => return,
            }
        }
    }

    /// Requests the logs of tasks that are not being read yet.
    async fn start_new(&mut self, view: &View) -> Result<(), ()> {
        self.started.retain(|id, _| view.tasks().get(id).is_some());
        for task in self.target.tasks(view) {
            let progress = self.started.get(&task.id).copied().unwrap_or_default();
            let is_asked = follow::has_log(&task) && !self.target.passes_over(view, &task);
            if progress.settled || !is_asked {
                continue;
            }
            let label = follow::label(view, &task);
            match source::start(
                &self.manager,
                view,
                &task,
                &self.request,
                progress.last_ns,
                self.begun_at,
            ) {
                Ok(source) => {
                    self.settle(&task.id, true);
                    self.open(source, label);
                }
                Err(reason) => {
                    // While following, this is retried, because the node may come back.
                    self.settle(&task.id, !self.request.follow);
                    self.warn(&task.id, format!("{}: {reason}", label.task_name))
                        .await?;
                }
            }
        }
        Ok(())
    }

    /// Requests the logs of removed tasks. Each node is one source, whose lines name their tasks.
    async fn start_archived(&mut self, view: &View) -> Result<(), ()> {
        for (node, archived) in self.target.archives(view) {
            let label = Label {
                task_id: node.id.clone(),
                task_name: "removed tasks".to_owned(),
                node_name: node.description.hostname.clone(),
            };
            match source::start_archived(&self.manager, &node, archived, &self.request) {
                Ok(source) => self.open(source, label),
                Err(reason) => {
                    self.warn(&node.id, format!("{}: {reason}", label.task_name))
                        .await?
                }
            }
        }
        Ok(())
    }

    fn open(&mut self, mut source: Source, label: Label) {
        self.drawn += 1;
        source.number = self.drawn;
        self.merge.open(source.number);
        self.labels.insert(source.number, label);
        self.reading.push(source.read());
    }

    fn settle(&mut self, task_id: &str, settled: bool) {
        self.started.entry(task_id.to_owned()).or_default().settled = settled;
    }

    async fn warn(&mut self, task_id: &str, warning: String) -> Result<(), ()> {
        let progress = self.started.entry(task_id.to_owned()).or_default();
        if std::mem::replace(&mut progress.warned, true) {
            return Ok(());
        }
        let reply = LogsReply {
            lines: Vec::new(),
            warning,
        };
        self.tx.send(Ok(reply)).await.map_err(drop)
    }

    async fn handle(&mut self, source: Source, event: SourceEvent) -> Result<(), ()> {
        let number = source.number;
        let Some(label) = self.labels.get(&number) else {
            return Ok(());
        };
        let task_id = label.task_id.clone();
        let own_name = label.task_name.clone();
        match event {
            SourceEvent::Message(LogMessage::Lines(lines)) => {
                let progress = self.started.entry(task_id).or_default();
                let now = Instant::now();
                let view = self.manager.replica().view();
                for line in lines {
                    // Lines from before the node was lost are sent again.
                    if line.at_ns <= source.after_ns {
                        continue;
                    }
                    progress.last_ns = progress.last_ns.max(line.at_ns);
                    let (task_name, id) = match line.task.rsplit_once('.') {
                        Some((name, id)) => (self.target.archived_task_name(&view, name), id),
                        None => (label.task_name.clone(), label.task_id.as_str()),
                    };
                    let line = LogLine {
                        task_id: id.to_owned(),
                        task_name,
                        node_name: label.node_name.clone(),
                        at_ns: line.at_ns,
                        stderr: line.stderr,
                        data: line.data,
                    };
                    self.merge.push(number, line.at_ns, line, now);
                }
                progress.warned = false;
                self.go_on(source);
            }
            SourceEvent::Message(LogMessage::Error(reason)) => {
                self.warn(&task_id, format!("{own_name}: {reason}")).await?;
                self.go_on(source);
            }
            SourceEvent::Message(LogMessage::End) => self.close(number),
            SourceEvent::Lost(reason) => {
                self.close(number);
                self.settle(&task_id, !self.request.follow);
                self.warn(&task_id, format!("{own_name}: {reason}")).await?;
            }
        }
        Ok(())
    }

    fn close(&mut self, number: usize) {
        self.merge.close(number);
        self.labels.remove(&number);
    }

    /// Continues to read a source, unless too many of its lines are waiting.
    fn go_on(&mut self, source: Source) {
        if self.merge.waiting(source.number) >= MAX_WAITING {
            self.paused.insert(source.number, source);
        } else {
            self.reading.push(source.read());
        }
    }

    /// Hands on what can be, at the caller's pace.
    async fn hand_on(&mut self) -> Result<(), ()> {
        loop {
            let now = Instant::now();
            let mut lines = Vec::new();
            let mut bytes = 0;
            while lines.len() < MAX_LINES
                && bytes < MAX_LINES_BYTES
                && let Some((_, line)) = self.merge.pop(now)
            {
                bytes += line.data.len();
                lines.push(line);
            }
            let waiting = std::mem::take(&mut self.paused);
            for source in waiting.into_values() {
                self.go_on(source);
            }
            if lines.is_empty() {
                return Ok(());
            }
            let reply = LogsReply {
                lines,
                warning: String::new(),
            };
            self.tx.send(Ok(reply)).await.map_err(drop)?;
        }
    }
}
