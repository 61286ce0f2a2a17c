//! The machine of one member: disks that survive crashes, and a member that runs on its own clock.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use consensus::{Consensus, Leadership, MembershipError, ProposeError, ReadError, Setup, Timings};
use tokio::runtime::{Builder, RngSeed, Runtime};
use tokio::sync::{mpsc, watch};
use wal::{Log, Options, PlainText, Writer};

use crate::journal::{Journal, Slowness};
use crate::planted::Planted;
use crate::power::{Disks, Power, PoweredDisk, lock};
use crate::registers::{Registers, Reply, Window};
use crate::rng::Rng;
use crate::wire::{AdminOperation, Body, Message, Outbox, Wire, id_of, member};

type Node = Consensus<Registers, PoweredDisk>;

/// What all members of a world share.
#[derive(Clone)]
pub(crate) struct HostOptions {
    pub(crate) outbox: Outbox,
    pub(crate) planted: Option<Planted>,
    /// Entries between two snapshots.
    pub(crate) snapshot_every: u64,
}

/// A member between its start and its crash.
pub(crate) struct Life {
    runtime: Runtime,
    inbox: mpsc::UnboundedSender<Message>,
    wire: Wire,
    pub(crate) node: Node,
    pub(crate) power: Arc<Power>,
    pub(crate) leadership: watch::Receiver<Leadership>,
    pub(crate) window: Window,
}

/// What a start needs.
pub(crate) struct StartOptions {
    pub(crate) id: u64,
    pub(crate) disks: Disks,
    pub(crate) slow: Slowness,
    pub(crate) rng: Rng,
    /// Whether it has lived before.
    pub(crate) again: bool,
    /// The power fails after this many disk operations, perhaps during the start.
    pub(crate) cut_in: Option<u64>,
}

/// A failed start, with the remains of the disks if the power has failed.
pub(crate) enum StartError {
    PowerCut(Disks),
    Refused(String),
}

impl Life {
    /// Starts the member from the data on its disks.
    pub(crate) fn begin(
        birth: StartOptions,
        host_options: &HostOptions,
    ) -> Result<Life, StartError> {
        let StartOptions {
            id,
            disks,
            slow,
            mut rng,
            again,
            cut_in,
        } = birth;
        if host_options.planted == Some(Planted::SnapshotForgotten) {
            disks.snapshots.lie_about_syncs(true);
        }
        let power = Power::on(disks);
        let seed = rng.roll();
        if let Some(operations) = cut_in {
            power.cut_in(operations, seed);
        }
        let runtime = Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .rng_seed(RngSeed::from_bytes(&rng.roll().to_le_bytes()))
            .build()
            .map_err(|error| StartError::Refused(error.to_string()))?;
        let wire = Wire {
            me: id,
            outbox: host_options.outbox.clone(),
            waiting: Arc::default(),
            planted: host_options.planted,
        };
        let window = Window::default();
        let skips = rng.permille(300).then(|| rng.between(1, 60));
        let state = Registers::new(window.clone(), host_options.planted, again, skips);
        let starting = catch_unwind(AssertUnwindSafe(|| {
            runtime.block_on(start(
                &power,
                slow,
                &mut rng,
                wire.clone(),
                host_options,
                state,
            ))
        }));
        let started = starting.unwrap_or_else(|_| Err("it panicked".to_owned()));
        let node = match started {
            Ok(node) => node,
            Err(_) if power.is_off() => return Err(StartError::PowerCut(power.cut(seed))),
            Err(reason) => return Err(StartError::Refused(reason)),
        };
        let (inbox, arrivals) = mpsc::unbounded_channel();
        runtime.spawn(serve(
            node.clone(),
            wire.clone(),
            window.clone(),
            rng.split(),
            arrivals,
        ));
        let leadership = node.leadership();
        Ok(Life {
            runtime,
            inbox,
            wire,
            node,
            power,
            leadership,
            window,
        })
    }

    /// Hands it a message.
    pub(crate) fn receive(&self, message: Message) {
        if message.is_answer() {
            self.wire.answered(message);
        } else {
            // It serves for as long as it lives.
            let _ = self.inbox.send(message);
        }
    }

    /// Makes it the only member of a group.
    pub(crate) fn found(&self, id: u64) -> Result<(), MembershipError> {
        self.runtime.block_on(self.node.bootstrap(member(id)))
    }

    /// Lets it live for a moment of its own time.
    pub(crate) fn tick(&self, moment: Duration) {
        self.runtime
            .block_on(async move { tokio::time::sleep(moment).await });
    }

    /// Advances its clock at once, because it was frozen for this time.
    pub(crate) fn jump(&self, ahead: Duration) {
        self.runtime
            .block_on(async move { tokio::time::advance(ahead).await });
    }

    /// Stops it by a power failure, and returns the remains of its disks.
    pub(crate) fn crash(self, seed: u64) -> Disks {
        let left = self.power.cut(seed);
        let Life { runtime, node, .. } = self;
        runtime.shutdown_background();
        drop(node);
        left
    }
}

async fn start(
    power: &Arc<Power>,
    slow: Slowness,
    rng: &mut Rng,
    wire: Wire,
    host_options: &HostOptions,
    state: Registers,
) -> Result<Node, String> {
    let options = Options {
        segment_bytes: 8 << 10,
        cache_bytes: 512,
    };
    let log = Log::open(power.log(), Arc::new(PlainText), options)
        .map_err(|error| format!("its log does not open: {error}"))?;
    let journal = Journal::new(Writer::inline(log), slow, wire.planted, rng.split())
        .map_err(|error| format!("its log cannot be read: {error}"))?;
    let setup = Setup {
        id: wire.me,
        group: "group".to_owned(),
        log: journal,
        snapshots: power.snapshots(),
        cipher: Arc::new(PlainText),
        transport: wire,
        timings: Timings::default(),
        snapshot_every: Some(host_options.snapshot_every),
        threads: false,
    };
    Node::start(setup, state)
        .await
        .map_err(|error| error.to_string())
}

/// Answers incoming messages, each in its own task.
async fn serve(
    node: Node,
    wire: Wire,
    window: Window,
    mut rng: Rng,
    mut arrivals: mpsc::UnboundedReceiver<Message>,
) {
    while let Some(message) = arrivals.recv().await {
        let node = node.clone();
        let wire = wire.clone();
        let window = window.clone();
        let pace = rng.between(0, 3);
        tokio::spawn(async move {
            let body = match message.body.clone() {
                Body::Raft(rpc, bytes) => match node.serve(rpc, bytes).await {
                    Ok(answer) => Body::Answer(answer),
                    Err(error) => Body::Broken(error.to_string()),
                },
                Body::Snapshot(records, whole) => take_in(&node, records, whole, pace).await,
                Body::Write(command) => written(node.propose(command.encode()).await, wire.planted),
                Body::Read(key) => read(&node, &window, key, wire.planted).await,
                Body::AdminOperation(operation) => run_operation(&node, operation).await,
                _ => return,
            };
            wire.outbox.send(message.answer(body));
        });
    }
}

async fn take_in(node: &Node, records: Vec<Bytes>, whole: bool, pace: u64) -> Body {
    let end = (!whole).then(|| Err(std::io::Error::other("the connection broke")));
    let records = records.into_iter().map(Ok).chain(end);
    let stream = futures_util::stream::unfold(records, move |mut records| async move {
        tokio::time::sleep(Duration::from_millis(pace)).await;
        records.next().map(|record| (record, records))
    });
    match node.serve_snapshot(Box::pin(stream)).await {
        Ok(answer) => Body::Answer(answer),
        Err(error) => Body::Broken(error.to_string()),
    }
}

fn written(outcome: Result<consensus::Outcome, ProposeError>, planted: Option<Planted>) -> Body {
    match outcome {
        Ok(outcome) => match Reply::decode(&outcome.reply) {
            Some(reply) => Body::Written(Some(outcome.at), reply),
            None => Body::Unknown("no reply".to_owned()),
        },
        Err(ProposeError::NotLeader(leader)) => Body::NotLeader(leader.as_ref().map(id_of)),
        Err(ProposeError::Unknown(reason)) => match planted {
            Some(Planted::UnknownIsSuccess) => {
                let reply = Reply {
                    done: true,
                    found: 0,
                };
                Body::Written(None, reply)
            }
            Some(Planted::UnknownIsRefused) => Body::NotLeader(None),
            _ => Body::Unknown(reason),
        },
    }
}

async fn read(node: &Node, window: &Window, key: u64, planted: Option<Planted>) -> Body {
    let leadership = *node.leadership().borrow();
    let passed = match planted {
        Some(Planted::StaleRead) if leadership.is_self => Ok(()),
        Some(Planted::StaleRead) => Err(ReadError::NotLeader(None)),
        _ => node.read_barrier().await,
    };
    match passed {
        Ok(()) => Body::Value(
            lock(&window.published)
                .registers
                .get(&key)
                .copied()
                .unwrap_or(0),
        ),
        Err(ReadError::NotLeader(leader)) => Body::NotLeader(leader.as_ref().map(id_of)),
        Err(lost @ (ReadError::NoQuorum | ReadError::Stopped(_))) => {
            Body::Unknown(lost.to_string())
        }
    }
}

async fn run_operation(node: &Node, operation: AdminOperation) -> Body {
    let done = match operation {
        AdminOperation::Learner(id) => node.add_learner(id, member(id)).await,
        AdminOperation::Promote(id) => node.promote([id].into()).await,
        AdminOperation::Remove(id) => node.remove(id).await,
        AdminOperation::HandOver => node.transfer_leadership(None, Duration::from_secs(1)).await,
        AdminOperation::Snapshot => node.take_snapshot().await,
    };
    match done {
        Ok(()) => Body::AdminOperationDone,
        Err(MembershipError::NotLeader(leader)) => Body::NotLeader(leader.as_ref().map(id_of)),
        Err(error) => Body::AdminOperationFailed(error.to_string()),
    }
}
