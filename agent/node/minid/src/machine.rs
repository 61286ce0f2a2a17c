//! The parts of a node that need a real kernel. `linux.rs` provides them, and `simulated.rs`
//! replaces them.

use std::collections::BTreeSet;
use std::sync::Arc;

use api::v1::NodeUsage;
use dashboard::HostMeter;
use model::NodeDescription;
use worker::{AddressChanges, Executor};

use crate::error::Result;
use crate::member::Member;
use crate::storage::StorageScanner;

/// The machine that a daemon runs on.
pub(crate) trait Machine: Send + Sync {
    /// Describes the machine to the managers.
    fn describe(&self) -> NodeDescription;

    /// Measures the use of processors, memory and disk. Returns `None` if it is unknown.
    fn usage(&self, meter: &mut HostMeter) -> Option<NodeUsage>;

    /// Returns the executor for the tasks of a node.
    fn executor(&self, node_id: &str) -> Arc<dyn Executor>;

    /// Returns the IDs of the volumes that the machine has.
    fn volume_ids(&self) -> Result<BTreeSet<String>>;

    /// Warns if tasks run although the host belongs to no cluster.
    fn warn_of_stray_tasks(&self);

    /// Opens the firewalls for other nodes, or closes them again.
    fn open_ports(&self, is_node: bool);

    /// Keeps the firewalls open and takes part in the gossip, while the host is this node, and
    /// its cluster has others.
    fn start_networking(&self, member: &Member);

    /// Starts to watch the addresses of the machine.
    fn watch_addresses(&self) -> AddressChanges;

    /// Starts the scanner of volumes and paths.
    fn scan_storage(&self, member: &Member) -> StorageScanner;
}
