//! Runs gossip once the managers have sent the key. Reports suspected nodes to the local manager,
//! which checks them if it leads, and to the worker, which avoids them for new connections. The
//! worker also gets the round trips and the broken paths.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use gossip::{Gossip, Keys, Liveness, Options};
use tokio::sync::watch;
use worker::NodeHints;

use crate::addresses::{ip_of, resolve, source_address};
use crate::member::Member;
use crate::paths;

/// The pause before the port is tried again.
const AGAIN: Duration = Duration::from_secs(5);
/// How often nodes that are still suspected are reported again.
const REPORT_AGAIN: Duration = Duration::from_secs(1);
/// The maximum number of other nodes that are used as seeds.
const SEEDS: usize = 16;
/// How long a suspected node is avoided. By then the leader has found out whether it is down.
const AVOIDED: Duration = Duration::from_secs(3);

/// Runs gossip while the host is a node and has the key.
pub(crate) async fn run(member: Member, port: u16, interval: Duration) {
    let mut keys = member.gossip_keys();
    let mut has_warned = false;
    loop {
        if keys.wait_for(Option::is_some).await.is_err() {
            return;
        }
        if !take_part(&member, &mut keys, port, interval, &mut has_warned).await {
            tokio::time::sleep(AGAIN).await;
        }
    }
}

/// Returns whether this host has another address now, or no key any more.
async fn take_part(
    member: &Member,
    keys: &mut watch::Receiver<Option<Keys>>,
    port: u16,
    interval: Duration,
    has_warned: &mut bool,
) -> bool {
    let Some(key) = keys.borrow_and_update().clone() else {
        return true;
    };
    let managers = member.state().managers;
    let Some(address) = own_address(&member.state().advertise, &managers) else {
        tracing::debug!("gossip waits until a manager is reachable");
        return false;
    };
    // dockerd frees the port whenever it restarts, and its overlay networks fail without it.
    if let Some(file) = swarm_state(Path::new("/")) {
        if !std::mem::replace(has_warned, true) {
            tracing::warn!(port, file = %file.display(), "this node takes no part in the gossip until Docker has left its Swarm");
        }
        return false;
    }
    let (seeds, seen) = watch::channel(seeds_of(member));
    let options = Options {
        node_id: member.peer().node_id,
        address,
        port,
        keys: key,
        interval,
    };
    let gossip = match Gossip::start(options, seen).await {
        Ok(gossip) => gossip,
        Err(error) => {
            if !std::mem::replace(has_warned, true) {
                tracing::warn!(port, %error, "this node takes no part in the gossip: is the port taken?");
            }
            return false;
        }
    };
    *has_warned = false;
    let _findings = Findings(member);
    let mut liveness = gossip.liveness();
    let mut report_again = tokio::time::interval(REPORT_AGAIN);
    let mut suspicions = Suspicions::default();
    loop {
        let Some(key) = keys.borrow_and_update().clone() else {
            return true;
        };
        gossip.set_keys(key);
        let suspected = suspected(&liveness.borrow_and_update());
        let unreachable = liveness
            .borrow()
            .iter()
            .filter(|(_, state)| **state == Liveness::Unreachable)
            .map(|(node, _)| node.clone())
            .collect();
        gossip.set_path_plan(paths::plan(member));
        let reports = gossip.paths();
        member.set_paths(paths::for_managers(&reports));
        let broken = reports.iter().filter(|(_, report)| report.is_broken);
        let round_trips = reports
            .iter()
            .map(|(node, report)| (node.clone(), report.steady_round_trip));
        let is_lost = !member.session_error().is_empty();
        member.worker().set_hints(NodeHints {
            suspected: suspicions.recent(&suspected, Instant::now()),
            unreachable,
            down: if is_lost {
                suspected.clone()
            } else {
                BTreeSet::new()
            },
            tasks: gossip.outages(),
            broken: broken.map(|(node, _)| node.clone()).collect(),
            round_trips: round_trips.filter(|(_, time)| !time.is_zero()).collect(),
        });
        if let Some(manager) = member.manager() {
            manager.suspect_nodes(suspected, port);
        }
        let state = member.state();
        seeds.send_replace(seeds_of(member));
        if own_address(&state.advertise, &state.managers) != Some(address) {
            // Other nodes identify it by its address, so restart with the new one.
            gossip.shutdown().await;
            return true;
        }
        member.set_gossip_peers(if is_lost {
            gossip.sample(SEEDS)
        } else {
            Vec::new()
        });
        tokio::select! {
            changed = liveness.changed() => if changed.is_err() { return false },
            changed = keys.changed() => if changed.is_err() { return false },
            _ = report_again.tick() => if is_lost {
                gossip.announce_outages(&member.worker().unreported_outages()).await;
            },
        }
    }
}

/// Withdraws the suspicions and the paths of a gossip when that ends, also if its task is dropped.
struct Findings<'a>(&'a Member);

impl Drop for Findings<'_> {
    fn drop(&mut self) {
        self.0.worker().set_hints(NodeHints::default());
        self.0.set_paths(Vec::new());
    }
}

/// The file that dockerd keeps while it is in a Swarm, if the host with this `root` has it.
fn swarm_state(root: &Path) -> Option<PathBuf> {
    let settings = std::fs::read(root.join("etc/docker/daemon.json")).unwrap_or_default();
    let settings: serde_json::Value = serde_json::from_slice(&settings).unwrap_or_default();
    let data = settings["data-root"].as_str().unwrap_or("/var/lib/docker");
    let file = root
        .join(data.trim_start_matches('/'))
        .join("swarm/docker-state.json");
    file.exists().then_some(file)
}

fn suspected(liveness: &BTreeMap<String, Liveness>) -> BTreeSet<String> {
    let suspected = liveness
        .iter()
        .filter(|(_, state)| **state >= Liveness::Suspected);
    suspected.map(|(node, _)| node.clone()).collect()
}

/// Since when nodes have been suspected.
#[derive(Default)]
struct Suspicions(BTreeMap<String, Instant>);

impl Suspicions {
    /// The nodes that became suspected recently.
    fn recent(&mut self, suspected: &BTreeSet<String>, now: Instant) -> BTreeSet<String> {
        for (node, _) in self.0.extract_if(.., |node, _| !suspected.contains(node)) {
            tracing::info!(node, "a node is no longer suspected");
        }
        for node in suspected {
            self.0.entry(node.clone()).or_insert_with(|| {
                tracing::info!(node, "a node doesn't answer the gossip");
                now
            });
        }
        let recent = self.0.iter().filter(|(_, since)| now - **since < AVOIDED);
        recent.map(|(node, _)| node.clone()).collect()
    }
}

/// Where others reach this node: the address that it advertises, or the one from which it reaches
/// the managers.
fn own_address(advertise: &str, managers: &[String]) -> Option<IpAddr> {
    ip_of(advertise).or_else(|| source_address(managers))
}

/// The initial contacts: the managers. On a manager also other nodes, because its own address may
/// have changed.
fn seeds_of(member: &Member) -> Vec<IpAddr> {
    let mut seeds = hosts(&member.state().managers);
    if let Some(manager) = member.manager() {
        let view = manager.replica().view();
        let nodes = view.nodes().iter();
        let others = nodes.filter(|node| node.id != manager.node_id());
        let others = others.filter_map(|node| node.status.address.parse::<IpAddr>().ok());
        seeds.extend(others.take(SEEDS));
    }
    seeds
}

fn hosts(managers: &[String]) -> Vec<IpAddr> {
    resolve(managers).map(|address| address.ip()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_suspected_node_is_avoided_for_a_moment() {
        let mut suspicions = Suspicions::default();
        let begin = Instant::now();
        let mut check = |seconds, suspected: &str, expected: &str| {
            let set = |words: &str| words.split_terminator(' ').map(str::to_owned).collect();
            let recent = suspicions.recent(&set(suspected), begin + Duration::from_secs(seconds));
            assert_eq!(recent, set(expected), "after {seconds} s");
        };
        check(0, "", "");
        check(1, "a", "a");
        check(3, "a b", "a b");
        check(4, "a b", "b");
        check(5, "b", "b");
        check(7, "a b", "a");
    }

    #[test]
    fn a_swarm_is_found_in_the_data_root_of_docker() {
        let root = tempfile::tempdir().expect("a directory");
        let write = |path: &str, text: &str| {
            let path = root.path().join(path);
            std::fs::create_dir_all(path.parent().expect("a parent")).expect("a directory");
            std::fs::write(&path, text).expect("a file");
            path
        };
        let moved = write("srv/docker/swarm/docker-state.json", "{}");
        assert_eq!(swarm_state(root.path()), None);
        let default = write("var/lib/docker/swarm/docker-state.json", "{}");
        assert_eq!(swarm_state(root.path()), Some(default));
        write("etc/docker/daemon.json", r#"{"data-root": "/srv/docker"}"#);
        assert_eq!(swarm_state(root.path()), Some(moved));
    }

    #[test]
    fn a_node_knows_where_it_is_reached() {
        let check = |advertise: &str, managers: &[&str], expected: Option<&str>| {
            let managers: Vec<String> = managers.iter().map(|one| (*one).to_owned()).collect();
            let found = own_address(advertise, &managers).map(|address| address.to_string());
            assert_eq!(found.as_deref(), expected, "{advertise} {managers:?}");
        };
        check("10.0.0.7:2377", &[], Some("10.0.0.7"));
        check("", &["127.0.0.1:2377"], Some("127.0.0.1"));
        check("", &["nobody"], None);
        check("", &[], None);
        let all = ["10.0.0.1:2377".to_owned(), "garbled".to_owned()];
        assert_eq!(
            hosts(&all),
            ["10.0.0.1".parse::<std::net::IpAddr>().expect("one")]
        );
    }
}
