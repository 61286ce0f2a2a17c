//! Requests to the engine. The record of a container contains its request.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::PathBuf;
use std::time::Duration;

use jiff::Timestamp;
use safeguards::writer::WriteAccess;
use serde::{Deserialize, Serialize};
use spec::ContainerConfig;
use spec::mode::{CgroupMode, PullPolicy, UsernsMode, UtsMode};
use spec::mount::VolumesFrom;
use spec::network::{ContainerLink, MacAddress, NetworkAttach};
use spec::port::{ExposedPort, PortSpec};
use spec::restart::RestartPolicy;

/// A container to be made on this host. `RunSpec::new(image)` and then the fields that matter.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RunSpec {
    /// The part that doesn't depend on the host.
    #[serde(flatten)]
    pub container: ContainerConfig,
    /// The ID of the image, if the caller has chosen one already. The container gets this one,
    /// whatever the name of its image means by now.
    #[serde(skip)]
    pub image_id: Option<String>,
    /// When to pull the image.
    pub pull: PullPolicy,
    /// `os/arch[/variant]`; `None` is the host's.
    pub platform: Option<String>,
    /// `None` makes one up.
    pub name: Option<String>,
    /// Files with environment variables; those of `container` take precedence.
    pub env_files: Vec<PathBuf>,
    /// A JSON list of further variables, which is read at the start and never copied to the data
    /// root.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret_env: Option<PathBuf>,
    /// The container only runs while this lease is renewed: see [`sys::lease`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lease_file: Option<PathBuf>,
    /// Why it may write to named volumes, by their names. For a volume that is missing here, the
    /// labels of the container say which service it belongs to.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub write_access: BTreeMap<String, WriteAccess>,
    /// Files with labels; those of `container` take precedence.
    pub label_files: Vec<PathBuf>,
    /// Labels that clients see, like those of the image. They don't count as
    /// [its own](crate::Container::own_label), so a task with Docker Compose's labels belongs to no
    /// project.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub shown_labels: BTreeMap<String, String>,
    /// The containers that a project runs to their end before it starts this one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub pre_start: Vec<RunSpec>,
    /// Removed when it ends.
    pub remove: bool,
    /// When it is started again after an exit or a boot.
    pub restart: RestartPolicy,
    /// It runs a step of a build, which removes it. It is not listed or pruned, and can't change
    /// its name resolution.
    pub build_step: bool,
    /// The volumes of other containers.
    pub volumes_from: Vec<VolumesFrom>,
    /// Empty means the default network. `None`, `Host` and `Container` can't be combined with
    /// others.
    pub networks: Vec<NetworkAttach>,
    /// Whether the cluster asks for it: it may join networks of the cluster that are not
    /// attachable.
    pub of_cluster: bool,
    /// Further names on the (first) network.
    pub network_aliases: Vec<String>,
    /// Address on the (first) network.
    pub ip: Option<Ipv4Addr>,
    /// IPv6 address on the (first) network.
    pub ip6: Option<Ipv6Addr>,
    /// Link-local addresses on the (first) network.
    pub link_local_ips: Vec<IpAddr>,
    /// Links to other containers on the (first) network.
    pub links: Vec<ContainerLink>,
    /// Ethernet address on the (first) network.
    pub mac_address: Option<MacAddress>,
    /// Published ports.
    pub ports: Vec<PortSpec>,
    /// Publish every exposed port on a free one.
    pub publish_all: bool,
    /// The version of its service that it runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub release: Option<Release>,
    /// Exposed ports beside the image's.
    pub expose: Vec<ExposedPort>,
    /// Rules of the device cgroup, such as `c 42:* rmw`.
    pub device_cgroup_rules: Vec<String>,
    /// UTS namespace.
    pub uts: UtsMode,
    /// Cgroup namespace.
    pub cgroupns: CgroupMode,
    /// User namespace.
    pub userns: UsernsMode,
    /// Name or path of another OCI runtime, such as `runc`; `None` is `minirun`. A record has the
    /// absolute path.
    pub runtime: Option<String>,
    /// How long the network stays after the end for what connections have still to deliver; `None`
    /// is 30 s, zero not at all.
    pub linger: Option<Duration>,
    /// Annotations handed to the runtime, `KEY=VALUE`.
    pub annotations: Vec<String>,
    /// Set if a client of the Docker Engine API has created it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub docker: Option<DockerOptions>,
}

/// A version of a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Release {
    /// Its name for people, such as `deployment 12`.
    pub version: String,
    /// When it was deployed.
    pub time: Timestamp,
}

/// Options that only the Docker Engine API uses. The engine stores them.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct DockerOptions {
    /// The client means to attach to standard input.
    pub attach_stdin: bool,
    /// The client means to attach to standard output.
    pub attach_stdout: bool,
    /// The client means to attach to standard error.
    pub attach_stderr: bool,
    /// Standard input is closed when the input of an attached client ends.
    pub stdin_once: bool,
    /// Rows and columns of the terminal at a start; zero for the default.
    pub console_size: (u16, u16),
    /// Fields of `HostConfig` that have several notations. Tools compare them to what they have
    /// sent, so `inspect` repeats them.
    pub as_given: serde_json::Map<String, serde_json::Value>,
}

impl RunSpec {
    /// Whether the container is removed when it ends. It is then not synced to the disk either.
    pub(crate) fn is_temporary(&self) -> bool {
        self.remove || self.build_step
    }

    /// A container of this image, everything else as usual.
    pub fn new(image: impl Into<String>) -> Self {
        RunSpec {
            container: ContainerConfig {
                image: image.into(),
                ..ContainerConfig::default()
            },
            ..RunSpec::default()
        }
    }
}

/// A process to be started in a running container.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ExecSpec {
    /// The command and its arguments.
    pub command: Vec<String>,
    /// Whether the process gets a terminal.
    pub tty: bool,
    /// Standard input is handed on.
    pub stdin: bool,
    /// Whether the process runs without being waited for.
    pub detach: bool,
    /// `NAME=VALUE`, or `NAME` for the caller's own value.
    pub env: Vec<String>,
    /// Files of the same.
    pub env_files: Vec<PathBuf>,
    /// `None` is the container's.
    pub user: Option<String>,
    /// `None` is the container's.
    pub workdir: Option<String>,
    /// Whether the process gets all capabilities.
    pub privileged: bool,
}

/// Options for reading a log.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LogOptions {
    /// Wait for new entries until the container exits.
    pub follow: bool,
    /// The last lines only.
    pub tail: Option<u64>,
    /// The time before which lines are left out.
    pub since: Option<jiff::Timestamp>,
    /// The time after which lines are left out.
    pub until: Option<jiff::Timestamp>,
}

/// How a container is started.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Stdio {
    /// The output is only logged.
    #[default]
    Detached,
    /// The output is logged, and the streams are attached to the caller. `rows` and `columns` are
    /// the size of the caller's terminal, 0 for none.
    Attached {
        /// Rows of the terminal.
        rows: u16,
        /// Columns of the terminal.
        columns: u16,
    },
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use spec::mount::MountSpec;

    use super::RunSpec;

    /// The request in a `container.json`: later versions must still read it.
    const OLD: &str = r#"{
        "image": "redis:7", "pull": "missing", "platform": null, "name": "db", "command": ["redis-server"],
        "entrypoint": null, "env": ["A=1"], "env_files": [], "labels": {"tier": "back", "bare": ""}, "label_files": [],
        "user": "redis", "tty": false, "stdin": true, "remove": true, "init": true,
        "mounts": [{"source": {"volume": {"name": "data", "nocopy": false}}, "target": "/data", "read_only": false, "propagation": null}],
        "shm_size": 4096, "networks": [{"network": {"network": "shop", "aliases": ["sql"], "ip": "10.1.2.3"}}],
        "ports": [{"host_ip": "127.0.0.1", "host_ports": [8080, 8080], "container_ports": [80, 80], "protocol": "udp"}],
        "expose": [{"first": 53, "last": 53, "protocol": "tcp"}], "dns": ["1.1.1.1"],
        "extra_hosts": [{"name": "gw", "address": null}],
        "resources": {"memory": 67108864, "memory_swap": "unlimited", "cpus": 500000000, "pids_limit": 100},
        "ulimits": [{"name": "core", "soft": 0, "hard": 18446744073709551615}], "oom_score_adj": -5,
        "cap_add": [{"one": "CAP_NET_ADMIN"}], "cap_drop": ["all"],
        "security_opt": [{"no_new_privileges": true}, {"apparmor": "mine"}],
        "devices": [{"source": "/dev/fuse", "target": "/dev/fuse", "access": "rwm"}],
        "device_cgroup_rules": ["c 42:* rmw"], "sysctls": [{"name": "net.core.somaxconn", "value": "1"}],
        "ipc": "host", "pid": {"container": "web"}, "uts": "private", "stop_signal": "INT", "stop_timeout": -1,
        "linger": {"secs": 2, "nanos": 0}, "log_max_size": 1048576, "log_max_files": 5,
        "health": {"test": ["NONE"], "interval": {"secs": 5, "nanos": 0}, "retries": null}
    }"#;

    #[test]
    fn a_stored_request_is_read() {
        let old: RunSpec = serde_json::from_str(OLD).unwrap();
        let mut expected = RunSpec::new("redis:7");
        expected.name = Some("db".to_owned());
        expected.remove = true;
        expected.networks = vec!["name=shop,alias=sql,ip=10.1.2.3".parse().unwrap()];
        expected.ports = vec!["127.0.0.1:8080:80/udp".parse().unwrap()];
        expected.expose = vec!["53".parse().unwrap()];
        expected.device_cgroup_rules = vec!["c 42:* rmw".to_owned()];
        expected.linger = Some(Duration::from_secs(2));
        let container = &mut expected.container;
        container.command = vec!["redis-server".to_owned()];
        container.env = vec!["A=1".to_owned()];
        let labels = [("tier", "back"), ("bare", "")];
        container.labels = labels
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .into();
        container.user = Some("redis".to_owned());
        (container.stdin, container.init) = (true, true);
        container.mounts = vec![MountSpec::parse_mount("source=data,target=/data", None).unwrap()];
        container.shm_size = Some("4k".parse().unwrap());
        container.dns = vec!["1.1.1.1".parse().unwrap()];
        container.extra_hosts = vec!["gw:host-gateway".parse().unwrap()];
        container.resources.memory = Some("64m".parse().unwrap());
        container.resources.memory_swap = Some("-1".parse().unwrap());
        container.resources.cpus = Some("0.5".parse().unwrap());
        container.resources.pids_limit = Some("100".parse().unwrap());
        container.ulimits = vec!["core=0:-1".parse().unwrap()];
        container.oom_score_adj = Some(-5);
        container.cap_add = vec!["NET_ADMIN".parse().unwrap()];
        container.cap_drop = vec!["ALL".parse().unwrap()];
        container.security_opt = ["no-new-privileges", "apparmor=mine"]
            .map(|text| text.parse().unwrap())
            .to_vec();
        container.devices = vec!["/dev/fuse".parse().unwrap()];
        container.sysctls = vec!["net.core.somaxconn=1".parse().unwrap()];
        container.ipc = "host".parse().unwrap();
        container.pid = "container:web".parse().unwrap();
        container.stop_signal = Some("INT".to_owned());
        container.stop_timeout = Some(-1);
        container.log_max_size = Some("1m".parse().unwrap());
        container.log_max_files = Some(5);
        let health = container.health.insert(Default::default());
        health.test = vec!["NONE".to_owned()];
        health.interval = Some(Duration::from_secs(5));
        assert_eq!(old, expected);
        let again = serde_json::to_string(&old).unwrap();
        assert_eq!(serde_json::from_str::<RunSpec>(&again).unwrap(), old);
    }
}
