//! Hosts that are restored or cloned from an image of their disk.

use std::time::Duration;

use scenario::{Link, Node, Outcome, Reply};
use tests::wait;

use crate::lab::{CLONE_HOST, Lab, MANAGER};

/// How long the managers may take to report a clone.
const REPORT_TIMEOUT: Duration = Duration::from_secs(20);

/// Enough time for a silent node to count as down, and for its clone to try again.
const SILENCE: Duration = Duration::from_secs(12);

impl Lab {
    /// Copies the volumes and copies of a host, while its daemon changes none of them.
    pub(crate) fn save_disk(&self, node: Node) {
        let name = node.to_string();
        let script = "cd $MINI_DATA_ROOT; rm -rf image; cp -a volumes image";

        self.cluster.lab("pause", &*name).ok();
        self.cluster.sh(&name, script).ok();
        self.cluster.lab("unpause", &*name).ok();
    }

    pub(crate) fn restore_disk(&self, node: Node) {
        let is_cut_off = self.state().links[node.index()] == Link::Cut;
        if is_cut_off {
            self.set_link(node, Link::Up);
        }

        self.set_link(node, Link::Off);
        let script = "cd $MINI_DATA_ROOT; rm -rf volumes; cp -a image volumes";
        self.cluster.sh(&node.to_string(), script).ok();
        self.set_link(node, Link::Up);
    }

    /// Carries out [`Action::Clone`](scenario::Action::Clone).
    pub(crate) fn try_clone(&self, node: Node) -> Reply {
        let cluster = &self.cluster;
        let name = node.to_string();
        let copy = format!(
            "cd $MINI_DATA_ROOT; rm -rf cluster volumes; cp -a {0}/cluster {0}/volumes .",
            self.data_roots[node.index()].display()
        );

        cluster.lab("pause", &*name).ok();
        cluster.sh(CLONE_HOST, &copy).ok();
        cluster.lab("unpause", &*name).ok();
        cluster.lab("start", CLONE_HOST).ok();
        let reported = wait::within(REPORT_TIMEOUT, || {
            let problems = cluster.on(MANAGER, "doctor").stdout;
            problems.contains("has a clone").then_some(())
        });

        cluster.lab("kill", &*name).ok();
        std::thread::sleep(SILENCE);
        let is_down = self.node_entries(node)[0].membership == scenario::Membership::Down;
        cluster.on(CLONE_HOST, "cluster leave --force").ok();
        cluster.lab("kill", CLONE_HOST).ok();
        cluster.lab("start", &*name).ok();

        if !is_down {
            Reply::new(Outcome::Failed, format!("the clone has become {node}"))
        } else if reported.is_none() {
            Reply::new(Outcome::Failed, "`doctor` does not name the clone")
        } else {
            Reply::done()
        }
    }
}
