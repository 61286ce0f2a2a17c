//! The daemon's state: options, files, and the phase of this host.

use std::sync::{Arc, PoisonError, RwLock};

use identity::Locked;
use server::Manager;
use tokio::sync::{Mutex, MutexGuard};
use tonic::Status;

use crate::files::Files;
use crate::machine::Machine;
use crate::member::Member;
use crate::options::Options;
use crate::shutdown::HostShutdown;

/// The daemon; clones share its state.
#[derive(Clone)]
pub(crate) struct Daemon(Arc<Inner>);

struct Inner {
    options: Options,
    machine: Box<dyn Machine>,
    files: Files,
    boot_id: u64,
    host_shutdown: HostShutdown,
    phase: RwLock<Phase>,
    /// Held while the phase changes, or the manager starts or stops.
    changing: Mutex<()>,
}

/// The state of this host in a cluster.
#[derive(Clone)]
pub(crate) enum Phase {
    /// It belongs to no cluster.
    Inactive,
    /// It needs the unlock key.
    Locked(Locked),
    /// It is a node.
    Member(Member),
    /// It is a node, but failed to start.
    Failed(String),
}

impl Daemon {
    pub(crate) fn new(options: Options, machine: Box<dyn Machine>) -> Self {
        Daemon(Arc::new(Inner {
            files: Files::under(&options.data_root),
            boot_id: crate::boot_id::of(&options.run_root),
            host_shutdown: HostShutdown::default(),
            options,
            machine,
            phase: RwLock::new(Phase::Inactive),
            changing: Mutex::default(),
        }))
    }

    pub(crate) fn options(&self) -> &Options {
        &self.0.options
    }

    pub(crate) fn machine(&self) -> &dyn Machine {
        &*self.0.machine
    }

    pub(crate) fn files(&self) -> &Files {
        &self.0.files
    }

    /// Returns the number that tells this host from a clone of its disk.
    pub(crate) fn boot_id(&self) -> u64 {
        self.0.boot_id
    }

    pub(crate) fn host_shutdown(&self) -> &HostShutdown {
        &self.0.host_shutdown
    }

    pub(crate) fn phase(&self) -> Phase {
        self.0
            .phase
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    pub(crate) fn set_phase(&self, phase: Phase) {
        *self.0.phase.write().unwrap_or_else(PoisonError::into_inner) = phase;
    }

    /// Takes the lock for changing the phase or the manager.
    pub(crate) async fn lock(&self) -> MutexGuard<'_, ()> {
        self.0.changing.lock().await
    }

    /// The local manager, or why there is none.
    pub(crate) fn manager(&self) -> Result<Manager, Status> {
        match self.phase() {
            Phase::Inactive => Err(Status::failed_precondition(
                "this node is not part of a cluster: deploy an application with `minictl up`, which creates one of this host alone; create one for several hosts with `minictl cluster init`; or join one with `minictl cluster join`",
            )),
            Phase::Locked(_) => Err(Status::failed_precondition("this manager is locked: unlock it with `minictl cluster unlock`")),
            Phase::Failed(reason) => Err(Status::failed_precondition(format!("this node can't take part in its cluster: {reason}"))),
            Phase::Member(member) if member.state().is_clone && !member.manager_error().is_empty() => {
                Err(Status::failed_precondition(member.manager_error()))
            }
            Phase::Member(member) if !member.manager_error().is_empty() => Err(Status::failed_precondition(
                format!("this manager has stopped: {}", member.manager_error()),
            )),
            Phase::Member(member) => member.manager().ok_or_else(|| {
                if member.state().is_alone {
                    // Its cluster is being opened.
                    return api::refusal::not_yet("this manager is restarting");
                }
                let managers = member.state().managers.join(", ");
                Status::failed_precondition(format!(
                    "this node is a worker and can't show or change the cluster: run the command on a manager ({managers}), or promote this node there"
                ))
            }),
        }
    }
}
