//! Podman, with its own storage and network on the host of the benchmark.

use std::path::{Path, PathBuf};
use std::process::Command;

use tests::Host;
use tests::command::run;

/// An installation of podman.
#[derive(Debug)]
pub(crate) struct Podman {
    program: PathBuf,
    storage: PathBuf,
}

impl Podman {
    /// Configures the program in `MINI_PODMAN` to keep images and containers in `storage`. `None`
    /// if it is not installed.
    pub(crate) fn prepare(host: &Host, storage: &Path) -> Option<Podman> {
        let program = PathBuf::from(std::env::var_os("MINI_PODMAN")?);
        Command::new(&program).arg("--version").output().ok()?;
        let directory = host.path("podman");
        let directory = directory.display();
        let cgroup = host.cgroup_parent();
        // The default limits are above what a machine without CAP_SYS_RESOURCE allows.
        let config = format!(
            r#"[containers]
            default_ulimits = ["nofile=1000:4000", "nproc=1000:4000"]
            cgroup_parent = "{cgroup}"
            [engine]
            cgroup_manager = "cgroupfs"
            events_logger = "file"
            runtime = "runc"
            tmp_dir = "{directory}/tmp"
            lock_type = "file"
            [network]
            network_config_dir = "{directory}/networks""#
        );
        host.write_file("podman/containers.conf", config);
        let policy = r#"{"default": [{"type": "insecureAcceptAnything"}]}"#;
        host.write_file("podman/policy.json", policy);
        let storage = storage.to_owned();
        Some(Podman { program, storage })
    }

    /// Pulls an image from a registry without TLS.
    pub(crate) fn pull(&self, host: &Host, image: &str) {
        let mut pull = self.command(host, &["pull", "--quiet", "--tls-verify=false", image]);
        pull.arg("--signature-policy")
            .arg(host.path("podman/policy.json"));
        run(pull).ok();
    }

    /// A call of podman, which finds the helpers of its installation before those of the machine.
    pub(crate) fn command(&self, host: &Host, arguments: &[&str]) -> Command {
        let own = self.program.parent().unwrap_or(Path::new("")).display();
        let mut command = host.command(&self.program);
        command
            .env("PATH", format!("{own}:/usr/sbin:/usr/bin:/sbin:/bin"))
            .env("CONTAINERS_CONF", host.path("podman/containers.conf"))
            .arg("--root")
            .arg(&self.storage)
            .arg("--runroot")
            .arg(host.path("podman/run"))
            .args(arguments);
        command
    }
}
