//! Changes of a host under its daemon: its firewall, link, address and resolver, its place in the
//! cluster, and commands whose caller ends.

use std::thread::sleep;
use std::time::Duration;

use tests::chaos::event::Return;
use tests::cluster_registry::BUSYBOX;
use tests::wait;

use super::{ChaosCluster, SETTLE};

/// Added to the last part of a node's address for the time that it has another one.
const OTHER_ADDRESS: usize = 100;

/// What a firewall such as ufw does by default: forwarded packets are dropped, those of open
/// connections too.
const FIREWALL: &str = "nft -f - <<'END'
table inet chaos-firewall {
  chain forward { type filter hook forward priority 0; policy drop; }
}
END";

/// Moves into a control group, starts a container from there, and ends everything in that group, as
/// a unit or a CI job does.
const CALLER: &str = r#"
group=/sys/fs/cgroup/pids
[ -d "$group" ] || group=/sys/fs/cgroup
group=$group/mini-chaos-caller-$$
mkdir "$group"
trap 'rmdir "$group" || { sleep 1; rmdir "$group"; }' EXIT
sh -c "echo \$\$ >$group/cgroup.procs; exec minictl run -d --name errand IMAGE sleep 300"
while pids=$(cat "$group/cgroup.procs") && [ -n "$pids" ]; do kill -9 $pids 2>/dev/null || true; done
sleep 1
state=$(minictl inspect -f '{{.State.Status}}' errand)
minictl rm -f errand
[ "$state" = running ]"#;

impl ChaosCluster {
    /// The node leaves, and is a new node afterwards.
    pub(super) fn rejoin(&mut self, node: &str, back: Return) {
        let token = self
            .cluster
            .on("node1", "cluster join-token -q worker")
            .ok()
            .text();
        match back {
            // A reinstalled host never said that it leaves, and is off for longer than it takes to
            // be missed.
            Return::AnotherDisk => {
                self.power_off(node);
                self.until(&format!("{node} is missed"), |chaos| {
                    let known = chaos.cluster.nodes("node1");
                    let mut named = known.iter().filter(|known| known["Hostname"] == node);
                    !known.is_empty() && named.all(|known| known["Status"] == "Down")
                });
                for ledger in self.ledgers.iter().filter(|ledger| ledger.node == node) {
                    self.until(
                        &format!("all views say that {} waits", ledger.name),
                        |chaos| ledger.is_reported_as_waiting(&chaos.cluster),
                    );
                }
                let wipe =
                    "minictl ps -aq | xargs -r minictl rm -f; rm -rf \"$MINI_DATA_ROOT/cluster\"";
                self.cluster.sh(node, wipe).ok();
                self.boot(node);
            }
            Return::AsItWas | Return::AnotherAddress => {
                self.cluster
                    .on(node, "cluster leave --without-volumes")
                    .ok();
            }
        }
        if back == Return::AnotherAddress {
            self.change_address(node);
        }
        let manager = format!("{}:2377", self.address("node1"));
        let joined = wait::within(SETTLE, || {
            let words = ["cluster", "join", "--token", &token, &manager];
            let joined = self.cluster.on(node, words);
            // The answer to the first attempt may have been lost.
            let is_in = joined.code == 0 || joined.stderr.contains("belongs to the cluster");
            is_in.then_some(())
        });
        assert!(
            joined.is_some(),
            "{node} never joined again\n{}",
            self.logs()
        );
    }

    /// The host has another address from now on, or its first one again.
    pub(super) fn change_address(&mut self, node: &str) {
        let old = self.address(node);
        let own = self.cluster.address(node);
        let new = if old == own {
            let (subnet, last) = own.rsplit_once('.').expect("an address has dots");
            let last: usize = last.parse().expect("its last part is a number");
            format!("{subnet}.{}", last + OTHER_ADDRESS)
        } else {
            own
        };
        self.cluster.change_address(node, &old, &new);
        self.addresses.insert(node.to_owned(), new);
    }

    /// Runs a firewall that forwards nothing, reloads it once, and takes it away.
    pub(super) fn forward_nothing(&mut self, node: &str, seconds: usize) {
        self.cluster.sh(node, FIREWALL).ok();
        sleep(Duration::from_secs(seconds as u64));
        let reload = format!("nft delete table inet chaos-firewall; {FIREWALL}");
        self.cluster.sh(node, &reload).ok();
        self.until_settled(&format!("{node} has a firewall"));
        self.cluster
            .sh(node, "nft delete table inet chaos-firewall")
            .ok();
    }

    /// Pulls the cable, and puts it back: the routes of the link are gone meanwhile.
    pub(super) fn unplug(&self, node: &str, seconds: usize) {
        self.cluster.sh(node, "ip link set eth0 down").ok();
        sleep(Duration::from_secs(seconds as u64));
        self.cluster.sh(node, "ip link set eth0 up").ok();
    }

    /// Gives the host a resolver that never answers, as a change of networks does.
    pub(super) fn lose_resolver(&mut self, node: &str) {
        let script = "file=$(mktemp); echo nameserver 192.0.2.53 >$file; mount --bind $file /etc/resolv.conf; rm $file";
        self.cluster.sh(node, script).ok();
        self.until_settled(&format!("{node} has another resolver"));
        self.cluster.sh(node, "umount /etc/resolv.conf").ok();
    }

    /// A container outlives the control group that it was started from.
    pub(super) fn end_caller(&self, node: &str) {
        self.cluster
            .sh(node, &CALLER.replace("IMAGE", BUSYBOX))
            .ok();
    }
}
