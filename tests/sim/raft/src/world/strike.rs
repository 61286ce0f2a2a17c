//! Causes and ends failures.

use super::World;
use crate::faults::Fault;
use crate::network::{Burst, Cut, partition};
use crate::wire::AdminOperation;

impl World {
    /// Causes a failure.
    pub(super) fn strike(&mut self, fault: Fault) {
        let all = self.addresses();
        let up: Vec<u64> = self.living().map(|(id, _)| id).collect();
        let leader = self
            .living()
            .find(|(_, life)| life.leadership.borrow().is_self)
            .map(|(id, _)| id);
        if up.is_empty() {
            return;
        }
        let victim = match leader {
            Some(leader) if self.rng.permille(400) => leader,
            _ => self.rng.pick(&up),
        };
        self.say(|| format!("{fault:?}, {victim}"));
        match fault {
            Fault::Crash => {
                let absence = self.storm.absence();
                self.crash(victim, Some(absence));
            }
            Fault::Flicker => {
                let absence = self.rng.between(2, 40);
                self.crash(leader.unwrap_or(victim), Some(absence));
            }
            Fault::CrashAll => {
                let together = self.rng.permille(500).then(|| self.rng.between(2, 500));
                for id in up {
                    let absence = together.unwrap_or_else(|| self.storm.absence());
                    self.crash(id, Some(absence));
                }
            }
            Fault::CrashWithin(operations) => {
                if self.rng.permille(300) {
                    // Once more while it starts.
                    self.crash(victim, Some(10));
                    let host = self.hosts.get_mut(&victim).expect("it is up");
                    host.cut_in = Some(operations);
                } else {
                    let seed = self.rng.roll();
                    let life = self.hosts[&victim].life.as_ref().expect("it is up");
                    life.power.cut_in(operations, seed);
                }
            }
            Fault::SyncFails => self.hosts[&victim]
                .life
                .as_ref()
                .expect("it is up")
                .power
                .fail_sync(),
            Fault::Partition { holds } => {
                if all.len() < 2 {
                    return;
                }
                let (shape, pairs) = partition(&mut self.rng, &all);
                self.say(|| format!("{shape}: {pairs:?}"));
                let until = self.now + self.storm.duration();
                self.network.cut(Cut {
                    until,
                    pairs,
                    holds,
                });
                self.report.partitions += 1;
            }
            Fault::Burst => {
                let loss = self.rng.pick(&[0, 50, 300]);
                let delay = self.rng.pick(&[10, 80, 400]);
                let until = self.now + self.storm.duration();
                self.network.burst(Burst { until, loss, delay });
            }
            Fault::Freeze { clock_goes_on } => {
                let until = self.now + self.storm.duration();
                let host = self.hosts.get_mut(&victim).expect("it is up");
                host.frozen = host.frozen.or(Some((until, self.now, clock_goes_on)));
            }
            Fault::Membership if self.admin.is_idle() => {
                if all.len() < 4 || (all.len() < 6 && self.rng.permille(500)) {
                    self.add();
                } else {
                    let leaves = self.rng.pick(&all);
                    self.admin.queue(AdminOperation::Remove(leaves));
                }
            }
            Fault::HandOver if self.admin.is_idle() => self.admin.queue(AdminOperation::HandOver),
            Fault::Snapshot if self.admin.is_idle() => self.admin.queue(AdminOperation::Snapshot),
            Fault::Membership | Fault::HandOver | Fault::Snapshot => {}
        }
    }

    /// Ends all failures.
    pub(super) fn heal(&mut self) {
        self.say(|| "all is healed".to_owned());
        self.network.heal();
        self.admin.stop();
        for host in self.hosts.values_mut() {
            host.up_at = host.up_at.min(self.now);
            host.cut_in = None;
            if let Some((until, since, clock_goes_on)) = host.frozen {
                host.frozen = Some((until.min(self.now), since, clock_goes_on));
            }
        }
    }
}
