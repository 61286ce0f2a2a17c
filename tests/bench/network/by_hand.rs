//! The baseline, built with plain `ip`: a VXLAN segment of two nodes with a namespace on each,
//! bridged, as in Docker.

use std::process::Command;

use tests::Running;
use tests::cluster_with_client::ClusterWithClient;
use tests::wait::eventually;

/// Two namespaces that reach each other.
pub(crate) struct Segment {
    holders: [Running; 2],
    nodes: [String; 2],
}

impl Segment {
    /// Lays it between two nodes.
    pub(crate) fn lay(cluster: &ClusterWithClient, nodes: [&str; 2]) -> Segment {
        let holders = nodes.map(|node| {
            let mut command = cluster.command(node, "unshare");
            command.args(["--net", "sleep", "3600"]);
            Running::start(command)
        });
        for (number, holder) in holders.iter().enumerate() {
            let own = cluster.address(nodes[number]);
            let other = cluster.address(nodes[1 - number]);
            let pid = holder.pid();
            let unshared = format!(
                "[ \"$(readlink /proc/{pid}/ns/net)\" != \"$(readlink /proc/self/ns/net)\" ] && grep -q sleep /proc/{pid}/comm"
            );
            eventually("the namespace is there", || {
                (cluster.sh(nodes[number], &unshared).code == 0).then_some(())
            });
            cluster.sh(
                nodes[number],
                &format!(
                    "ip link add hand type bridge; ip link set hand up
                     ip link add hand-vx type vxlan id 77 local {own} remote {other} dstport 4790 dev eth0
                     ip link set hand-vx mtu 1450 master hand up
                     ip link add hand0 mtu 1450 type veth peer name hand1 mtu 1450
                     ip link set hand1 netns {pid}; ip link set hand0 master hand up
                     nsenter -n -t {pid} sh -c 'ip link set lo up; ip addr add {}/24 dev hand1; ip link set hand1 up'",
                    address(number)
                ),
            )
            .ok();
        }
        Segment {
            holders,
            nodes: nodes.map(str::to_owned),
        }
    }

    /// A program in the namespace of the first node, or of the second.
    pub(crate) fn command(
        &self,
        cluster: &ClusterWithClient,
        number: usize,
        program: &str,
    ) -> Command {
        inside(
            cluster,
            &self.nodes[number],
            self.holders[number].pid(),
            program,
        )
    }

    /// Returns the address with this number on the segment.
    pub(crate) fn address(&self, number: usize) -> String {
        address(number)
    }

    /// Removes the segment.
    pub(crate) fn remove(self, cluster: &ClusterWithClient) {
        for node in &self.nodes {
            cluster
                .sh(
                    node,
                    "ip link del hand-vx; ip link del hand0; ip link del hand",
                )
                .ok();
        }
        for holder in self.holders {
            holder.kill9();
        }
    }
}

fn address(number: usize) -> String {
    format!("10.99.0.{}", number + 1)
}

/// A program in the network namespace of a process on a node.
pub(crate) fn inside(cluster: &ClusterWithClient, node: &str, pid: i32, program: &str) -> Command {
    let mut command = cluster.command(node, "nsenter");
    command.args(["--net", "--target", &pid.to_string(), program]);
    command
}
