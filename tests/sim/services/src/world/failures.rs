//! Failures, and their repair.

use std::time::Duration;

use super::World;

/// Until another manager leads.
const FAILOVER: Duration = Duration::from_millis(600);
/// A new leader waits this much longer for nodes at first.
const GRACE: Duration = Duration::from_secs(10);

impl World {
    /// The leader is lost, and another one takes over after a while.
    pub fn kill_leader(&mut self) {
        self.leader = None;
        self.term += 1;
        self.leads_from = self.now + FAILOVER;
        for machine in self
            .machines
            .values_mut()
            .filter(|machine| !machine.reaches())
        {
            machine.unheard_since = Some(self.leads_from + GRACE);
        }
        for machine in self.machines.values_mut() {
            machine.fabric.lose_session();
        }
    }

    /// The leader is lost after this many more transactions, even in the middle of a plan.
    pub fn kill_leader_after(&mut self, commits: u64) {
        self.dies_after = Some(commits);
    }

    /// Counts a transaction of the leader. Returns whether it was its last one.
    pub(super) fn loses_leader(&mut self) -> bool {
        self.dies_after = self.dies_after.map(|left| left.saturating_sub(1));
        let dies = self.dies_after.take_if(|left| *left == 0).is_some();
        if dies {
            self.kill_leader();
        }
        dies
    }

    /// How long nodes take to program a change, on average, in milliseconds.
    pub fn program_in(&mut self, ms: u64) {
        for machine in self.machines.values_mut() {
            machine.fabric.program_ms = ms;
        }
    }

    /// A node stops programming changes, but works otherwise.
    pub fn stop_programming(&mut self, name: &str) {
        self.machine(name).fabric.deaf = true;
    }

    /// A node resumes programming.
    pub fn resume_programming(&mut self, name: &str) {
        self.machine(name).fabric.deaf = false;
    }

    /// Plans are committed in transactions of at most this many changes.
    pub fn commit_in_steps_of(&mut self, changes: usize) {
        self.step = changes.max(1);
    }

    /// A node loses power. Its containers are gone, and nobody is told.
    pub fn crash_node(&mut self, name: &str) {
        let now = self.now;
        let machine = self.machine(name);
        machine.crash();
        machine.unheard_since.get_or_insert(now);
    }

    /// A node that had lost power is back.
    pub fn restart_node(&mut self, name: &str) {
        self.machine(name).crashed = false;
    }

    /// A node is cut off from the managers, and continues with what it has.
    pub fn partition(&mut self, name: &str) {
        let now = self.now;
        let machine = self.machine(name);
        machine.cut = true;
        machine.fabric.lose_session();
        machine.unheard_since.get_or_insert(now);
    }

    /// A node that was cut off is reached again.
    pub fn heal(&mut self, name: &str) {
        self.machine(name).cut = false;
    }
}
