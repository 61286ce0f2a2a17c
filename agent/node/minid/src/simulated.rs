//! The daemon as `tests/sim/cluster` runs it: all of a node, on a machine without a kernel.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::Arc;

use api::HostStream;
use api::simulation::Listener;
use api::v1::NodeUsage;
use dashboard::HostMeter;
use model::{FEATURE_LEVEL, NodeDescription, Platform, Resources};
use tokio_stream::StreamExt;
use tokio_stream::wrappers::UnboundedReceiverStream;
use worker::{AddressChanges, Executor};

use crate::daemon::{Daemon, Phase};
use crate::machine::Machine;
use crate::member::Member;
use crate::options::Options;
use crate::storage::StorageScanner;

/// A daemon on the current [simulated host](api::simulation).
#[derive(Clone)]
pub struct SimulatedDaemon(Daemon);

impl SimulatedDaemon {
    /// Starts a daemon from the files in `home`, and serves the connections to its socket.
    pub async fn start(
        name: &str,
        home: &Path,
        executor: Arc<dyn Executor>,
        socket: Listener,
    ) -> io::Result<Self> {
        let options = Options::under(home, name).map_err(io::Error::other)?;
        let machine = SimulatedMachine {
            name: name.to_owned(),
            executor,
        };
        let daemon = Daemon::start(options, Box::new(machine)).await;

        let clients = UnboundedReceiverStream::new(socket)
            .map(|(connection, _)| Ok(HostStream::Simulated(connection)));
        tokio::spawn(crate::socket::serve(daemon.clone(), None, clients));
        Ok(SimulatedDaemon(daemon))
    }

    /// Stops the daemon as SIGTERM does.
    pub async fn shut_down(&self) {
        self.0.shutdown().await;
    }

    /// Ends the work of a daemon that the simulation has taken off its network and its disk.
    pub async fn discard(&self) {
        if let Phase::Member(member) = self.0.phase() {
            member.abort_tasks();
            self.0.stop_manager(&member).await;
        }
    }
}

struct SimulatedMachine {
    name: String,
    executor: Arc<dyn Executor>,
}

impl Machine for SimulatedMachine {
    fn describe(&self) -> NodeDescription {
        NodeDescription {
            hostname: self.name.clone(),
            platform: Platform {
                os: "linux".to_owned(),
                architecture: engine::system::architecture().to_owned(),
            },
            resources: Resources {
                nano_cpus: 2_000_000_000,
                memory_bytes: 4 << 30,
            },
            version: sys::VERSION.to_owned(),
            feature_level: FEATURE_LEVEL,
            ..NodeDescription::default()
        }
    }

    fn usage(&self, _: &mut HostMeter) -> Option<NodeUsage> {
        None
    }

    fn executor(&self, _: &str) -> Arc<dyn Executor> {
        self.executor.clone()
    }

    fn volume_ids(&self) -> crate::error::Result<BTreeSet<String>> {
        Ok(BTreeSet::new())
    }

    fn warn_of_stray_tasks(&self) {}

    fn open_ports(&self, _: bool) {}

    fn start_networking(&self, _: &Member) {}

    fn watch_addresses(&self) -> AddressChanges {
        AddressChanges::default()
    }

    fn scan_storage(&self, _: &Member) -> StorageScanner {
        StorageScanner::of_empty_host()
    }
}
