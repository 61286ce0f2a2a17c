#![forbid(unsafe_code)]
//! A running manager. It keeps a replica of the cluster's state, serves people and nodes, issues
//! certificates, and runs the leader's tasks.
//!
//! A request passes three stages: [`access`] checks the caller's access, [`forward`] sends it to
//! the leader if another manager leads, and [`handlers`] answers it. Decisions that need no network
//! are pure functions beside them.
//!
//! Invariants:
//! - The role and cluster of a caller are checked for every request, against its certificate *and*
//!   the replica, because connections outlive certificates, and certificates outlive demotions.
//! - Proposals of the leader carry its term, and are void if another manager leads when they are
//!   applied.
//! - Heartbeats and resource usage never enter the log.
//! - The content of a secret is only sent to nodes whose tasks use it.
//!
//! # `minictl node update --label-add disk=ssd node4`
//!
//! ```text
//! minictl       repeats the same request ID until it is answered, for at most 15 s
//!    │ socket
//!    ▼
//! minid node2
//!    ├── access      who asks, and may they? A person on this socket: yes
//!    ├── forward     does this manager lead? No: forward to the leader, in the caller's name
//!    ▼
//! minid node1
//!    ├── access      a manager forwards for a person: yes
//!    ├── handlers    builds a transaction on the current state (versions, term, request ID)
//!    ├── proposer    up to 200 waiting transactions become one log entry
//!    ├── consensus   sends the entry to the others and writes it to disk, until a majority has
//!    │               synced it
//!    ├── store       every manager applies it, and checks again that its base has not changed
//!    ▼
//! reply         the new version, or the reason why not; if another change came first, the
//!               transaction is built again, at most ten times
//! ```
//!
//! - **Access check** (`access`). Only a manager may ask in somebody's name. A manager that is
//!   behind does not know yet who was promoted. So it accepts on the Raft service whoever shows a
//!   newer certificate than it knows (otherwise it could never catch up), and leaves refusals that
//!   rest on its own view to the leader. A removed node is refused by every manager that knows of
//!   the removal.
//! - **Forwarding.** A request is forwarded once at most. Without a leader, it waits for five
//!   seconds. If the leader is lost while it answers, the answer ends with an error status, and a
//!   node that connects in the meantime keeps its connection and is sent on to the next leader.
//! - **Reads** are linearizable: the leader asks a majority whether it still leads (Raft's read
//!   index), then reads its replica. Readers that wait share one round. No clock is trusted.
//! - **A request ID**, chosen by `minictl`, makes it safe to repeat a request: the store remembers
//!   the last 10,000 and answers a repeated one as before. A leader that loses its role during a
//!   request answers "unknown", never "done" or "not done".
//!
//! Port 2377 has seven services. Anybody may call `Authority`, because a joining host has a token
//! and no certificate yet. Nodes may call `Dispatcher` and `Images`; managers may call `Raft`,
//! `Membership`, `Control` and `ImageUpload`. People use the socket, where `minid` answers `Host`
//! and the manager on this host, if there is one, answers `Control` and `ImageUpload`; or they use
//! TLS with a manager's certificate. Deploy keys get a part of these two: `handlers/for_keys.rs`.
//!
//! # The session of a node
//!
//! Each node, managers included, opens a stream to a manager, is sent on to the leader, and
//! describes itself (name, labels, CPUs, memory, version). The leader tells it, at once and after
//! each change: its role, the root certificates to trust, the root that must have issued its own
//! certificate, the addresses of the managers, and the heartbeat interval. The node adapts: it gets
//! another certificate, or starts or stops its manager.
//!
//! A node sends a heartbeat every 5 s, less often if there are thousands, and is `Down` after three
//! missed ones. Gossip stops its traffic sooner. A new leader starts without sessions and adds ten
//! seconds at first; time in which the leader itself was held up does not count. A node that comes
//! back while it is being marked as `Down` is asked to begin again: only a new session makes it
//! ready. When a session ends and its manager still answers, the node first asks that manager, over
//! the same connection. So when a leader is lost, only the nodes that were connected to it need a
//! new handshake.
//!
//! With thousands of nodes, the leader works in this order:
//!
//! 1. Raft has its own thread (`raft_runtime`) and its own connections. Otherwise its heartbeats
//!    would wait behind other streams, and a large deployment would cause an election.
//! 2. Other threads apply committed entries and plan the next steps.
//! 3. A change for all nodes is sent to 500 of them at once, and to the others one after another.
//!    Before a node gets its next message, there is a pause of 0.2 ms for each node of the cluster
//!    (2 s at most), and all changes of that time are sent in one message. Node requests such as
//!    logs and exec are sent at once.
//!
//! **Never in the Raft log:** heartbeats, sessions and their deadlines, who leads and who is
//! reachable; resource usage, logs and terminal input of tasks; single results of health checks;
//! caches of the scheduler and the leader. An idle cluster writes nothing, however many nodes and
//! tasks it has.
//!
//! **In the Raft log:** that a node has joined or is down, its description, the serial number and
//! end of its certificate, every step of a task and of a rollout, gates with their deadlines, and
//! every change that people ask for.
//!
//! **Gossip** notices that a node does not answer before a heartbeat is missed. The leader then
//! asks the node, over its session, to answer at once. Within a second it has answered, or it is
//! *unreachable*: it gets no traffic and no new tasks, and keeps those that it has until its
//! heartbeats make it `Down`. A daemon that is too busy to answer still accepts connections in its
//! kernel: then nothing changes. A node that cannot reach another one does not wait for the leader:
//! its own kernel sends new connections to tasks of other nodes in the meantime, if there are any.
//!
//! # Where is it?
//!
//! | question | look in |
//! |---|---|
//! | Why was this connection to a manager closed? | `unauthenticated.rs` |
//! | Why was this node refused? | `handlers/description.rs` |
//! | When is a node down? | `sessions.rs` |
//! | What is wrong with the cluster? | `handlers/diagnose/` |
//! | Which tasks does the dashboard show? | `handlers/overview/`, `agent/frontend/dashboard/src/headline.rs` |
//! | Which nodes have acknowledged a change? | `dispatcher/acks.rs`, `manager/orchestrator/src/acks.rs` |
//! | Which node gets the packets if two have the same address? | `dispatcher/topology/addresses.rs` |

mod access;
mod actor;
mod audit;
mod background;
pub mod backup;
mod budget;
mod clock;
mod complete_body;
mod counters;
mod dispatcher;
mod event_journal;
mod failure;
mod forward;
mod handlers;
mod image_port;
mod image_tracker;
mod interim;
mod leader;
mod listener;
mod manager;
mod metrics;
mod node_requests;
mod proposer;
mod raft_runtime;
mod replica;
mod sessions;
mod start;
#[cfg(test)]
mod tests;
mod tls;
mod transport;
mod unauthenticated;

pub use consensus::Divergence;
#[cfg(any(test, feature = "fuzz"))]
pub use handlers::fuzz;
pub use handlers::join_path::move_only_manager;
pub use handlers::{check_pools, check_spec, refuse_beside_majority};
pub use image_port::serve_nodes;
pub use interim::{interim_credential, stored_cluster};
pub use listener::Listening;
pub use manager::{HostAddress, Manager, ManagerError, ManagerSetup, manager_addresses, timings};
pub use replica::Replica;
pub use tls::Tls;
pub use transport::runs_elsewhere;
