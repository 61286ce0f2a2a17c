//! Starting containers when the host boots, and stopping them when it shuts down.

use std::collections::BTreeSet;

use spec::mode::Sharing;
use spec::network::NetworkAttach;
use sys::parallel;

use crate::container::Containers;
use crate::container::lifecycle::{start, stop};
use crate::error::Result;
use crate::record::restart::StoppedBy;
use crate::record::{Container, Record, Status};

/// How many containers are started at once.
const PARALLEL_STARTS: usize = 8;
/// How many are stopped at once. Most of a stop is waiting.
const PARALLEL_STOPS: usize = 256;

impl Containers<'_> {
    /// Starts the containers whose restart policy asks for it after a boot. Returns the name of
    /// each, and its result. A start that fails is tried again in the background.
    pub fn start_at_boot(&self) -> Result<Vec<(String, Result<()>)>> {
        let mut containers = self.list(true)?;
        containers.retain(starts_at_boot);
        let waves = waves(
            containers
                .into_iter()
                .map(|container| container.record)
                .collect(),
        );
        let start = |record: &Record| (record.name.clone(), start::at_boot(self.base, &record.id));
        Ok(waves
            .iter()
            .flat_map(|wave| parallel::at_most(PARALLEL_STARTS, wave, start))
            .collect())
    }

    /// Stops all containers except the tasks of a cluster, so that the next boot starts them as
    /// their policies say. Returns the name of each, and its result.
    pub fn stop_at_shutdown(&self) -> Result<Vec<(String, Result<()>)>> {
        let mut containers = self.list(false)?;
        containers.retain(|container| !container.record.spec.of_cluster);
        let waves = waves(
            containers
                .into_iter()
                .map(|container| container.record)
                .collect(),
        );
        let stop = |record: &Record| {
            let stopped = stop::stop_by(self.base, record, None, StoppedBy::Shutdown);
            (record.name.clone(), stopped.map(drop))
        };
        Ok(waves
            .iter()
            .rev()
            .flat_map(|wave| parallel::at_most(PARALLEL_STOPS, wave, stop))
            .collect())
    }
}

fn starts_at_boot(container: &Container) -> bool {
    let state = &container.state;
    let exit_code = state.exit_code.unwrap_or_default();
    let policy = container.record.spec.restart;
    // A container whose restart was interrupted has no exit status.
    let has_run = state.status == Status::Exited
        || (state.status == Status::Created && state.backoff.is_some());
    has_run && policy.starts_at_boot(exit_code, state.restart_count(), state.stopped)
}

/// Groups containers so that each comes after those whose namespaces it joins.
fn waves(mut left: Vec<Record>) -> Vec<Vec<Record>> {
    let mut waves = Vec::new();
    while !left.is_empty() {
        let ids: BTreeSet<String> = left.iter().map(|record| record.id.clone()).collect();
        let is_ready = |record: &Record| joined(record).all(|other| !ids.contains(other));
        let (ready, later): (Vec<_>, Vec<_>) = left.into_iter().partition(is_ready);
        // A container can only join older ones, so only edited records can form a circle.
        if ready.is_empty() {
            waves.push(later);
            break;
        }
        waves.push(ready);
        left = later;
    }
    waves
}

/// The IDs of the containers whose namespaces this one joins.
fn joined(record: &Record) -> impl Iterator<Item = &String> {
    let spec = &record.spec;
    let network = spec.networks.iter().filter_map(|attach| match attach {
        NetworkAttach::Container(other) => Some(other),
        _ => None,
    });
    let others = [&spec.container.pid.0, &spec.container.ipc.0];
    network.chain(others.into_iter().filter_map(|sharing| match sharing {
        Sharing::Container(other) => Some(other),
        _ => None,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_container_comes_after_those_that_it_joins() {
        // Each container with the owners of its network and PID namespaces.
        fn check(containers: &[(&str, &str, &str)], expected: &str) {
            let records = containers.iter().map(|(id, network, pid)| {
                let mut record = crate::oci::test_record();
                record.id = (*id).to_owned();
                record.spec.networks = vec![NetworkAttach::Container((*network).to_owned())];
                record.spec.container.pid.0 = Sharing::Container((*pid).to_owned());
                record
            });
            let ids = |wave: Vec<Record>| wave.into_iter().map(|wave| wave.id).collect::<String>();
            let waves: Vec<String> = waves(records.collect()).into_iter().map(ids).collect();
            assert_eq!(waves.join(" "), expected);
        }
        check(&[], "");
        check(&[("a", "", ""), ("b", "other", "")], "ab");
        check(&[("c", "a", "b"), ("b", "a", ""), ("a", "", "")], "a b c");
        check(&[("a", "b", ""), ("b", "a", ""), ("c", "", "")], "c ab");
    }
}
