#![forbid(unsafe_code)]
//! All decisions of the managers about services. The input is the state ([`store::View`]), the time
//! and new IDs; the output is a [`Plan`] of changes, which the caller commits. There is no clock,
//! no randomness, no file access and no async task, so the same input gives the same plan.
//!
//! This plans a deployment, without carrying it out:
//!
//! ```no_run
//! # let view = store::View::default();
//! # let stack = model::StackSpec::default();
//! # let now = spec::Timestamp::default();
//! let mut last_id = 0;
//! let mut new_id = || {
//!     last_id += 1;
//!     last_id.to_string()
//! };
//!
//! let plan = orchestrator::stack::deploy(&view, &stack, "up", now, &mut new_id)?;
//! for change in &plan.planned {
//!     println!("{:?} {} {}", change.kind, change.noun, change.name);
//! }
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! - [`service`]: the tasks of a service: slots, restarts, jobs. [`rollout`] paces updates,
//!   [`gate`] delays starts, [`restart`] delays restarts, and [`reaper`] removes old tasks. Before
//!   a task stops, every node must know that it no longer receives requests (`drain`, [`acks`]).
//! - [`planner`]: what is planned when, and how plans become transactions.
//! - [`status`]: the progress of a service, for people. [`stability`]: whether its tasks work.
//!   `moves`: whether they work on another node. [`handover`]: whether their old node may leave.
//! - [`scheduler`]: which node runs a task, or why none can. [`constraint`]: placement constraints.
//!   [`data`]: which nodes have the volumes and directories that a task needs. [`volumes`]: their
//!   moves, replicas and backups. `pod`: services that share a namespace or volumes. `groups`:
//!   tasks that replicate among themselves, and stop one at a time.
//! - [`allocator`]: ranges of networks, virtual addresses, published ports, node numbers.
//!   [`endpoints`]: where the tasks of services are reached.
//! - [`stack`]: deployments, their releases, and removals of stacks. `sides`: what a release asks
//!   of each service. [`autoscale`]: changes of the number of replicas.
//! - [`images`]: which nodes keep an image that was pushed to the cluster, and who downloads a
//!   layer from whom.
//!
//! Invariant: planning twice changes nothing. After a plan is committed, the next one is empty or
//! makes further progress.
//!
//! # `minictl stack up`
//!
//! ```text
//! minictl ── compose          files to one StackSpec: merged, variables filled in, checked;
//!    │  │                     warnings and errors with line and column
//!    │  ├──── engine          asks the registries for the digest of each image, so that every
//!    │  │                     node runs the same
//!    │  └──── socket          gate, forward, services, proposer, consensus, store: as above
//!    ▼
//!  leader ── stack::deploy    one transaction: networks, secrets and configs, services in waves,
//!    │                        the deployment itself
//!    │   ┌───────────────────────────────────┐
//!    ├──▶│ events ─▶ dirty ─▶ plan ─▶ commit │   until there is nothing to plan;
//!    │   └───────────────────────────────────┘   again after each event
//!    │     allocator          subnets, addresses, ports
//!    │     service            slots ▸ rollout ▸ gate ▸ restart
//!    │     stack              continues a removal
//!    │     scheduler          a node for each new task, or the reason why none fits
//!    ▼
//!  dispatcher ── fan          each event wakes the streams of the nodes that it concerns
//!    │  ▲                     a stream sends everything once, then only differences
//!    │  │ reports             of all nodes together, up to 200 in a transaction; at once if none
//!    ▼  │                     is on its way
//!  worker ── step             desired state × reported state × what the host shows ─▶ one step
//!    │
//!    ├─ prepare               pull the image, set up networks and           task: Preparing, Ready
//!    │                        secrets, create the container
//!    ├─ start                 only when the managers want it to run:        task: Starting
//!    │                        the gate
//!    └─ minirun monitor ─ health checks ─ health.json ─ inotify ─ worker    task: Running
//! ```
//!
//! - **`stack up` only watches.** It asks for the stack (`GetStack`) whenever a task, a service or
//!   a stack changes, until the leader ([`stack::Releases`]) has recorded the result of its
//!   deployment. If you interrupt it, the deployment continues.
//! - **Revisions.** A task refers to its service and the number of a *revision*, an object that
//!   never changes. A rollback asks for an older number, and tasks that still have that revision
//!   stay. A change that affects no task (replicas, labels, gates) creates no revision.
//! - **Plans are pure functions** of the state, the time and a source of IDs. What must survive a
//!   leader is in the store: rollouts, opened gates, waits with their deadlines, restart attempts
//!   and pauses. A new leader continues from there.
//! - **Rounds.** Events mark services as *dirty*, and only those are planned. A round plans on a
//!   *speculative* view, which already contains what this round has allocated and placed. Each plan
//!   is committed on the versions that it saw; if another change came first, it is made again. When
//!   nothing happens, planning again changes nothing.
//! - **Claims.** The leader and the nodes both change tasks. So the leader claims the tasks that a
//!   plan is about to change. Reports that arrived before are written first, and the plan is made
//!   again; later reports wait. Neither can block the other for ever.
//! - **A gate only holds back the start.** A waiting task already has its node, image, networks and
//!   container. So waiting costs no time for pulling, and you learn early if a task cannot be
//!   placed or its image cannot be pulled. The gate opens when one view of the state shows the
//!   dependency as healthy, and remembers the version of that view.
//! - **A task never changes its node, and its state only moves forward.** A report that would take
//!   it back is dropped. To run elsewhere, the slot gets another task. No task starts while another
//!   one of its slot may be alive, except when it replaces that one start-first. On a node that is
//!   down, only a task with a lease counts as alive, until the node is fenced. The others are
//!   replaced at once, and ended when the node comes back.
//! - **A slot stays with its data**, which is the exception to that. The scheduler stores a
//!   `DataClaim` before it assigns a task with a local volume or a bind mount. Nodes report which
//!   volumes and paths they have, and reject a task whose claimed data is missing
//!   (`docs/guides/volumes.md`).
//!
//! # A task leaves its service
//!
//! ```text
//! rollout, scale, drain, rebalance:  the new task can receive requests
//!    ├─ acks       every live node has programmed the version in which this became so
//!    ├─ draining   Task.draining_since is committed; every stream that tells of the service wakes
//!    ├─ acks       every live node has programmed that version too: no new connections anywhere
//!    └─ Shutdown   is committed; the task's own node waits for its open connections, and then
//!                  sends the signal
//! ```
//!
//! Each message to a node has the version of the state that it describes. When the node's kernel is
//! up to date, the node reports that version as `programmed`. Only the leader knows how far each
//! node is; a new leader learns it from the first report of each session. A node that is down does
//! not have to acknowledge. One that is silent and not yet down is named, and waited for up to 30
//! s. No step waits for a fixed time.

pub mod acks;
pub mod allocator;
pub mod author;
pub mod autoscale;
pub mod check;
pub mod constraint;
pub mod data;
mod drain;
pub mod endpoints;
pub mod exposure;
pub mod following;
pub mod gate;
pub mod groups;
pub mod handover;
pub mod images;
pub mod keys;
mod moves;
pub mod pages;
pub mod plan;
pub mod planner;
mod pod;
pub mod reaper;
pub mod release;
pub mod rollout;
pub mod scheduler;
pub mod service;
pub mod shutdown;
mod sides;
pub mod stability;
pub mod stack;
pub mod status;
pub mod trials;
pub mod volumes;

pub use acks::Acks;
pub use model::restart;
pub use plan::{Ids, Plan};
