//! The data on the disks of nodes.

use orchestrator::data;

use super::World;

impl World {
    /// A person creates a volume or fills a directory on a node.
    pub fn create_data(&mut self, node: &str, source: &str) {
        self.machine(node).disk.data.insert(source.to_owned());
    }

    /// A person removes a volume or a directory from a node.
    pub fn remove_data(&mut self, node: &str, source: &str) {
        self.machine(node).disk.data.remove(source);
    }

    /// The nodes on which a slot, such as `db.1`, has ever had a process, whatever the managers
    /// know.
    pub fn has_run_on(&self, slot: &str) -> Vec<String> {
        let machines = self.machines.values();
        let used = machines.filter(|machine| machine.disk.started.contains(slot));
        used.map(|machine| machine.id.clone()).collect()
    }

    /// Gives a slot another node. Returns warnings, or why it was refused.
    pub fn move_slot(
        &mut self,
        service: &str,
        slot: Option<u64>,
        node: &str,
    ) -> Result<Vec<String>, data::MoveError> {
        let node = self.state.nodes().get(node).expect("there is such a node");
        let moved = data::move_slot(
            &self.state,
            &self.service(service),
            slot,
            node,
            &[],
            self.now,
        )?;
        self.commit(moved.changes);
        Ok(moved.warnings)
    }

    /// The nodes that reach the managers report their storage. Real nodes also do so by themselves,
    /// but no rule may depend on how soon.
    pub fn report_storage(&mut self) {
        let heard = self.machines.values().filter(|machine| machine.reaches());
        let changes = heard.flat_map(|machine| {
            data::report(&self.state, &machine.id, Some(machine.disk.report()))
        });
        self.commit(changes.collect());
    }
}
