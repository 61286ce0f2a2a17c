//! Docker as Debian 13 packages it, with a daemon of its own on a host of the kit.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use crate::command::{Output, run};
use crate::{Cluster, Host};

const SOCKET: &str = "socket";

/// A running dockerd and the containerd that it starts. Dropped, both are gone.
#[derive(Debug)]
pub struct Docker {
    daemon: Child,
    directory: PathBuf,
}

impl Docker {
    /// Starts both with their images and containers in `data`.
    pub fn start(host: &Host, data: &Path) -> Docker {
        Docker::start_as(host, host.command("dockerd"), host.path("docker"), data)
    }

    /// Starts both on a host of a lab. Their files are in a directory with its name.
    pub fn start_in_lab(cluster: &Cluster, node: &str) -> Docker {
        let host = cluster.host();
        let directory = host.path(node);
        let data = directory.join("data");
        Docker::start_as(host, cluster.command(node, "dockerd"), directory, &data)
    }

    fn start_as(host: &Host, mut command: Command, directory: PathBuf, data: &Path) -> Docker {
        std::fs::create_dir_all(&directory).expect("docker's directory");
        let config = directory.join("daemon.json");
        std::fs::write(&config, "{}").expect("docker's configuration");
        let plugins = [installation().join("usr/libexec/docker/cli-plugins")];
        let client = serde_json::json!({"cliPluginsExtraDirs": plugins}).to_string();
        std::fs::write(directory.join("config.json"), client).expect("the client's configuration");
        command.env("PATH", search_path());
        command.arg("--config-file").arg(config);
        command
            .arg("--data-root")
            .arg(data)
            .arg("--exec-root")
            .arg(directory.join("exec"));
        command
            .arg("--pidfile")
            .arg(directory.join("pid"))
            .arg("--host")
            .arg(address(&directory.join(SOCKET)));
        command.args([
            "--cgroup-parent",
            host.cgroup_parent(),
            "--exec-opt",
            "native.cgroupdriver=cgroupfs",
        ]);
        // Its own default is above what a machine without CAP_SYS_RESOURCE allows.
        command.args([
            "--default-ulimit",
            "nofile=1000:4000",
            "--default-ulimit",
            "nproc=1000:4000",
        ]);
        let log = std::fs::File::create(directory.join("log")).expect("docker's log");
        command
            .stdin(Stdio::null())
            .stdout(log.try_clone().expect("a copy"))
            .stderr(log);
        let daemon = command.spawn().expect("dockerd starts");
        let docker = Docker { daemon, directory };
        let up = testkit::wait::within(std::time::Duration::from_secs(60), || {
            (run(docker.client(host, &["version"])).code == 0).then_some(())
        });
        if up.is_none() {
            let log = std::fs::read_to_string(docker.directory.join("log")).unwrap_or_default();
            panic!("dockerd does not answer:\n{log}");
        }
        docker
    }

    /// A call of the client.
    pub fn client(&self, host: &Host, arguments: &[&str]) -> Command {
        self.client_at(host, &self.socket(), arguments)
    }

    /// The path of dockerd's socket.
    pub fn socket(&self) -> PathBuf {
        self.directory.join(SOCKET)
    }

    /// A call of the client to any server.
    pub fn client_at(&self, host: &Host, socket: &Path, arguments: &[&str]) -> Command {
        let mut command = program(host, "docker");
        command
            .env("DOCKER_CONFIG", &self.directory)
            .arg("--host")
            .arg(address(socket))
            .args(arguments);
        command
    }

    /// Runs the client to its end, which must be good.
    pub fn ok(&self, host: &Host, arguments: &[&str]) -> Output {
        run(self.client(host, arguments)).ok()
    }

    /// A call of containerd's client, in a namespace of its own.
    pub fn ctr(&self, host: &Host, arguments: &[&str]) -> Command {
        let mut command = program(host, "ctr");
        command
            .arg("--address")
            .arg(self.directory.join("exec/containerd/containerd.sock"))
            .args(["--namespace", "bench"])
            .args(arguments);
        command
    }

    /// The process IDs of dockerd and containerd.
    pub fn daemons(&self) -> [i32; 2] {
        ["pid", "exec/containerd/containerd.pid"].map(|file| {
            let text = std::fs::read_to_string(self.directory.join(file));
            text.expect("a pid file")
                .trim()
                .parse()
                .expect("a process id")
        })
    }

    /// Returns whether the daemon has ended.
    pub fn has_ended(&mut self) -> bool {
        self.daemon.try_wait().expect("dockerd's status").is_some()
    }

    /// Ends the daemon with SIGKILL. Its containerd is killed by the kernel then.
    pub fn kill(&mut self) {
        self.daemon.kill().expect("kill dockerd");
        self.daemon.wait().expect("reap dockerd");
    }

    /// Ends the daemon, which ends its containerd.
    pub fn stop(&mut self) {
        if self.has_ended() {
            return;
        }
        let pid = i32::try_from(self.daemon.id()).expect("a process id is small");
        // SAFETY: kill has no memory effects; the daemon is our child and not yet reaped.
        unsafe { libc::kill(pid, libc::SIGTERM) };
        let _ = self.daemon.wait();
    }
}

fn address(socket: &Path) -> String {
    format!("unix://{}", socket.display())
}

/// The directory that Docker's packages were unpacked in.
pub fn installation() -> PathBuf {
    let directory = std::env::var_os("MINI_DOCKER").filter(|directory| !directory.is_empty());
    directory.map_or_else(|| crate::databases::set_up("docker").into(), PathBuf::from)
}

/// A program of that installation, which finds the others before those of the machine.
fn program(host: &Host, name: &str) -> Command {
    let mut command = host.command(name);
    command.env("PATH", search_path());
    command
}

fn search_path() -> String {
    let root = installation();
    let root = root.display();
    format!("{root}/usr/bin:{root}/usr/sbin:/usr/sbin:/usr/bin:/sbin:/bin")
}
