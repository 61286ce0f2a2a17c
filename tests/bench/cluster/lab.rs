//! A cluster of the test kit that is set up like real hosts: default timers, run roots in memory.

use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use tests::cluster::program;
use tests::{Cluster, Host};
use tonic::transport::Channel;

/// The image of all tasks.
pub(crate) const IMAGE: &str = "127.0.0.1:5000/debian";

/// A host whose directory `name` is in memory, as `/run` is.
pub(crate) fn host_with_memory(name: &str) -> Host {
    let mut host = Host::start().expect("root");
    host.allow_leaks();
    host.script(&format!("mkdir -p {name}; mount -t tmpfs tmpfs {name}"))
        .ok();
    host
}

/// A lab with its daemons; dropped, it is taken down.
pub(crate) struct Lab(Cluster);

impl Lab {
    /// Managers and workers, `node1` and so on, each with the image.
    pub(crate) fn up(managers: usize, workers: usize) -> Self {
        let host = host_with_memory("memory");
        // The options come in this order: data root, run root, cgroup parent, socket, name.
        let script = format!(
            "#!/bin/sh\nexec '{}' \"$1\" \"$2\" \"$3\" '{}'/\"${{10}}\" \"$5\" \"$6\" \"$7\" \"$8\" \"$9\" \"${{10}}\"\n",
            program("minid"),
            host.path("memory").display(),
        );
        let minid = host.write_file("minid", script);
        std::fs::set_permissions(&minid, PermissionsExt::from_mode(0o755))
            .expect("a script that runs");
        let cluster = Cluster::up_on(
            host,
            managers,
            workers,
            &["--minid", &minid.to_string_lossy()],
        );
        for node in (1..=managers + workers).map(|number| format!("node{number}")) {
            let registry = cluster.registry_on(&node, &cluster.host().path(&node), 5000, None);
            cluster
                .on(&node, ["pull", "-q", &registry.serve("debian")])
                .ok();
        }
        Lab(cluster)
    }

    /// The directory of a node.
    pub(crate) fn home(&self, node: &str) -> PathBuf {
        self.0
            .host()
            .path("labs")
            .join(self.0.lab_name())
            .join(node)
    }

    /// A node's daemon.
    pub(crate) fn socket(&self, node: &str) -> Channel {
        api::connect::unix(&self.home(node).join("run/minid.sock"))
    }

    /// Runs a shell script on a node, and returns its output.
    pub(crate) fn sh(&self, node: &str, script: &str) -> String {
        self.0.sh(node, script).ok().stdout
    }
}
