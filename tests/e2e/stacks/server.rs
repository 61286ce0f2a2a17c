//! A single server, on which the first `up` makes a cluster of one node.

use tests::args::Args;
use tests::{Cluster, Host, Output, Running};

const NODE: &str = "node1";

/// A host that runs `minid` and a registry, and is in no cluster yet.
pub(super) struct Server {
    pub(super) cluster: Cluster,
}

impl Server {
    /// Starts it. `None` if skipped.
    pub(super) fn start() -> Option<Server> {
        let mut cluster = Cluster::unjoined_hosts(1)?;
        cluster.registry(&[NODE]);
        Some(Server { cluster })
    }

    /// The host of the lab, whose directory the server shares.
    pub(super) fn host(&self) -> &Host {
        self.cluster.host()
    }

    /// Runs `minictl` on the server.
    #[track_caller]
    pub(super) fn minictl(&self, words: impl Args) -> Output {
        self.cluster.on(NODE, words)
    }

    /// Runs a shell script on the server, in the directory of [`host`](Self::host).
    #[track_caller]
    pub(super) fn script(&self, script: &str) -> Output {
        self.spawn_script(script).wait()
    }

    /// Starts such a script.
    pub(super) fn spawn_script(&self, script: &str) -> Running {
        let directory = self.host().directory().display();
        let mut command = self.cluster.command(NODE, "sh");
        command.args(["-ec", &format!("cd {directory}; {script}")]);
        Running::start(command)
    }

    /// Repeats a script until it succeeds.
    #[track_caller]
    pub(super) fn until(&self, script: &str) {
        self.cluster
            .eventually(script, || (self.script(script).code == 0).then_some(()));
    }
}
