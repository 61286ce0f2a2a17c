//! The real machine of a daemon.

use std::collections::BTreeSet;
use std::sync::Arc;

use api::v1::NodeUsage;
use dashboard::HostMeter;
use engine::{Engine, Volume};
use model::NodeDescription;
use worker::{AddressChanges, Executor};

use crate::error::Result;
use crate::machine::Machine;
use crate::member::Member;
use crate::options::Options;
use crate::storage::StorageScanner;
use crate::{description, gossip_task, paths, work};

pub(crate) struct LinuxMachine(pub(crate) Options);

impl Machine for LinuxMachine {
    fn describe(&self) -> NodeDescription {
        description::describe(&self.0)
    }

    fn usage(&self, meter: &mut HostMeter) -> Option<NodeUsage> {
        meter.read(&work::config(&self.0))
    }

    fn executor(&self, node_id: &str) -> Arc<dyn Executor> {
        work::executor(&self.0, node_id)
    }

    fn volume_ids(&self) -> Result<BTreeSet<String>> {
        tokio::task::block_in_place(|| {
            let volumes = Engine::open(work::config(&self.0))?.volumes().list()?;
            Ok(volumes.iter().map(Volume::id).collect())
        })
    }

    fn warn_of_stray_tasks(&self) {
        let options = self.0.clone();
        tokio::task::spawn_blocking(move || work::warn_of_stray_tasks(&options));
    }

    fn open_ports(&self, is_node: bool) {
        paths::open_ports(&self.0, is_node);
    }

    fn start_networking(&self, member: &Member) {
        let is_alone = member.watch_is_alone();
        member.spawn(paths::keep_ports_open(self.0.clone(), is_alone));

        let interval = self.0.gossip_interval;
        let own = member.clone();
        member.spawn_unless_alone(move || gossip_task::run(own.clone(), gossip::PORT, interval));
    }

    fn watch_addresses(&self) -> AddressChanges {
        AddressChanges::watch()
    }

    fn scan_storage(&self, member: &Member) -> StorageScanner {
        StorageScanner::start(work::config(&self.0), member.watch_is_alone())
    }
}
