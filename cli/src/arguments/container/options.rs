//! The options that `run` and `create` share.

use clap::{ArgAction, Args};

/// Everything between the verb and the image.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Name the container (default: a random name)
    #[arg(long, value_name = "NAME")]
    pub(crate) name: Option<String>,
    /// Keep standard input open
    #[arg(short, long)]
    pub(crate) interactive: bool,
    /// Allocate a terminal
    #[arg(short, long)]
    pub(crate) tty: bool,
    /// Remove the container when it exits
    #[arg(long)]
    pub(crate) rm: bool,
    /// Pull the image: always, missing or never
    #[arg(long, value_name = "WHEN", default_value = "missing")]
    pub(crate) pull: String,
    /// Set the platform of the image, such as linux/arm64
    #[arg(long, value_name = "OS/ARCH[/VARIANT]")]
    pub(crate) platform: Option<String>,
    /// Don't show the progress of a pull
    #[arg(short, long)]
    pub(crate) quiet: bool,
    /// Write the container ID to a new file
    #[arg(long, value_name = "FILE")]
    pub(crate) cidfile: Option<std::path::PathBuf>,
    /// Add a label: KEY=VALUE
    #[arg(short, long = "label", value_name = "LABEL")]
    pub(crate) labels: Vec<String>,
    /// Read labels from a file
    #[arg(long = "label-file", value_name = "FILE")]
    pub(crate) label_files: Vec<std::path::PathBuf>,
    /// Set the log driver: local, json-file, journald, syslog, none
    #[arg(long, value_name = "DRIVER")]
    pub(crate) log_driver: Option<String>,
    /// Set an option of the log driver: max-size=10m, max-file=3, tag=web
    #[arg(long = "log-opt", value_name = "OPTION")]
    pub(crate) log_options: Vec<String>,
    /// Run the container with another OCI runtime: a name such as runc, or a path (default:
    /// minirun)
    #[arg(long, value_name = "RUNTIME")]
    pub(crate) runtime: Option<String>,
    /// Don't verify signatures of the image, which is the default
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true", hide = true)]
    pub(crate) disable_content_trust: Option<bool>,
    /// Pass an annotation to the runtime: KEY=VALUE
    #[arg(long = "annotation", value_name = "ANNOTATION")]
    pub(crate) annotations: Vec<String>,
    /// Restart the container when it exits and at boot: no, on-failure[:RETRIES], always or
    /// unless-stopped
    #[arg(long, value_name = "POLICY", default_value = "no")]
    pub(crate) restart: String,

    #[command(flatten)]
    pub(crate) process: ProcessOptions,
    #[command(flatten)]
    pub(crate) health: HealthOptions,
    #[command(flatten)]
    pub(crate) storage: StorageOptions,
    #[command(flatten)]
    pub(crate) network: NetworkOptions,
    #[command(flatten)]
    pub(crate) limits: LimitOptions,
    #[command(flatten)]
    pub(crate) security: SecurityOptions,

    /// Image, then the command to run in it and its arguments
    #[arg(
        required = true,
        trailing_var_arg = true,
        value_name = "IMAGE",
        hide = true
    )]
    pub(crate) image_and_command: Vec<String>,
    /// Print help
    #[arg(long, action = ArgAction::Help)]
    pub(crate) help: Option<bool>,
}

/// What is started, and as whom.
#[derive(Debug, Args)]
#[command(next_help_heading = "Process")]
pub(crate) struct ProcessOptions {
    /// Set an environment variable: NAME=VALUE, or NAME to pass on its current value
    #[arg(short, long = "env", value_name = "ENV")]
    pub(crate) env: Vec<String>,
    /// Read environment variables from a file
    #[arg(long = "env-file", value_name = "FILE")]
    pub(crate) env_files: Vec<std::path::PathBuf>,
    /// Override the entrypoint of the image
    #[arg(long, value_name = "COMMAND")]
    pub(crate) entrypoint: Option<String>,
    /// Set the working directory
    #[arg(short, long, value_name = "DIR")]
    pub(crate) workdir: Option<String>,
    /// Run as this user: name or UID, optionally with :group or :GID
    #[arg(short, long, value_name = "USER[:GROUP]")]
    pub(crate) user: Option<String>,
    /// Run an init process that forwards signals and reaps processes
    #[arg(long)]
    pub(crate) init: bool,
    /// Stop the container with this signal
    #[arg(long, value_name = "SIGNAL")]
    pub(crate) stop_signal: Option<String>,
    /// Wait this many seconds after the stop signal before killing the container
    #[arg(long, value_name = "SECONDS", allow_negative_numbers = true)]
    pub(crate) stop_timeout: Option<i64>,
}

/// What tells whether the container is well.
#[derive(Debug, Args)]
#[command(next_help_heading = "Health")]
pub(crate) struct HealthOptions {
    /// Check the container's health with this command; exit code 0 means healthy
    #[arg(long = "health-cmd", value_name = "COMMAND")]
    pub(crate) command: Option<String>,
    /// Wait this long between health checks (default: 30s)
    #[arg(
        long = "health-interval",
        value_name = "TIME",
        allow_hyphen_values = true
    )]
    pub(crate) interval: Option<String>,
    /// Fail a health check that takes longer than this (default: 30s)
    #[arg(
        long = "health-timeout",
        value_name = "TIME",
        allow_hyphen_values = true
    )]
    pub(crate) timeout: Option<String>,
    /// Mark the container unhealthy after this many failed checks in a row (default: 3)
    #[arg(long = "health-retries", value_name = "NUMBER")]
    pub(crate) retries: Option<u32>,
    /// Ignore failed health checks for this long after the start (default: 0s)
    #[arg(
        long = "health-start-period",
        value_name = "TIME",
        allow_hyphen_values = true
    )]
    pub(crate) start_period: Option<String>,
    /// Wait this long between health checks during the start period (default: 5s)
    #[arg(
        long = "health-start-interval",
        value_name = "TIME",
        allow_hyphen_values = true
    )]
    pub(crate) start_interval: Option<String>,
    /// Disable the health check of the image
    #[arg(long = "no-healthcheck")]
    pub(crate) disabled: bool,
}

/// What the container sees as files.
#[derive(Debug, Args)]
#[command(next_help_heading = "Files")]
pub(crate) struct StorageOptions {
    /// Mount a volume or a host directory: [NAME|/HOST/DIR:]/DIR[:ro]
    #[arg(short, long = "volume", value_name = "VOLUME")]
    pub(crate) volumes: Vec<String>,
    /// Add a mount: type=bind|volume|tmpfs,source=...,target=...[,readonly]
    #[arg(long = "mount", value_name = "MOUNT")]
    pub(crate) mounts: Vec<String>,
    /// Mount a tmpfs: /DIR[:size=64m,mode=1777]
    #[arg(long = "tmpfs", value_name = "TMPFS")]
    pub(crate) tmpfs: Vec<String>,
    /// Mount the volumes of another container
    #[arg(long = "volumes-from", value_name = "CONTAINER[:ro]")]
    pub(crate) volumes_from: Vec<String>,
    /// Create volumes with the driver local, which is the default
    #[arg(long, value_name = "DRIVER", hide = true)]
    pub(crate) volume_driver: Option<String>,
    /// Mount the root file system read-only
    #[arg(long)]
    pub(crate) read_only: bool,
    /// Set the size of /dev/shm
    #[arg(long, value_name = "SIZE")]
    pub(crate) shm_size: Option<String>,
}

/// How the container is reached, and what it reaches.
#[derive(Debug, Args)]
#[command(next_help_heading = "Network")]
pub(crate) struct NetworkOptions {
    /// Publish a port: [ADDRESS:][HOST_PORT:]PORT[/udp]; write an IPv6 address in brackets
    #[arg(short, long = "publish", value_name = "PORT")]
    pub(crate) publish: Vec<String>,
    /// Publish all exposed ports to free ports of the host
    #[arg(short = 'P', long)]
    pub(crate) publish_all: bool,
    /// Expose a port without publishing it
    #[arg(long = "expose", value_name = "PORT")]
    pub(crate) expose: Vec<String>,
    /// Connect to a network: a name, bridge, host, none or container:NAME
    #[arg(long = "network", visible_alias = "net", value_name = "NETWORK")]
    pub(crate) networks: Vec<String>,
    /// Add another name for the container on the network
    #[arg(
        long = "network-alias",
        visible_alias = "net-alias",
        value_name = "NAME"
    )]
    pub(crate) aliases: Vec<String>,
    /// Set the IPv4 address
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) ip: Option<String>,
    /// Set the IPv6 address
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) ip6: Option<String>,
    /// Add a link-local address, such as 169.254.0.5
    #[arg(long = "link-local-ip", value_name = "ADDRESS")]
    pub(crate) link_local_ips: Vec<String>,
    /// Reach another container by a name: CONTAINER[:ALIAS]
    #[arg(long = "link", value_name = "LINK")]
    pub(crate) links: Vec<String>,
    /// Set the Ethernet address: 02:42:ac:11:00:02
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) mac_address: Option<String>,
    /// Set the host name
    #[arg(short, long, value_name = "NAME")]
    pub(crate) hostname: Option<String>,
    /// Set the domain name
    #[arg(long, value_name = "NAME")]
    pub(crate) domainname: Option<String>,
    /// Set a DNS server for names outside the container's networks
    #[arg(long = "dns", value_name = "ADDRESS")]
    pub(crate) dns: Vec<String>,
    /// Set a DNS search domain
    #[arg(long = "dns-search", value_name = "DOMAIN")]
    pub(crate) dns_search: Vec<String>,
    /// Set a DNS option
    #[arg(long = "dns-option", visible_alias = "dns-opt", value_name = "OPTION")]
    pub(crate) dns_options: Vec<String>,
    /// Keep the network for up to this long after the container exits, to deliver its last data
    /// (default: 30s)
    #[arg(long, value_name = "TIME")]
    pub(crate) linger: Option<String>,
    /// Add a line to /etc/hosts: NAME:ADDRESS
    #[arg(long = "add-host", value_name = "HOST")]
    pub(crate) extra_hosts: Vec<String>,
}

/// Limits that can be changed while the container exists.
#[derive(Debug, Args)]
#[command(next_help_heading = "Limits")]
pub(crate) struct ChangeableLimits {
    /// Limit the memory: 512m, 2g
    #[arg(short, long, value_name = "SIZE")]
    pub(crate) memory: Option<String>,
    /// Limit memory and swap together; -1 for unlimited swap
    #[arg(long, value_name = "SIZE", allow_hyphen_values = true)]
    pub(crate) memory_swap: Option<String>,
    /// Reserve memory for when the host runs low: 256m
    #[arg(long, value_name = "SIZE")]
    pub(crate) memory_reservation: Option<String>,
    /// Limit the number of CPUs: 1.5
    #[arg(long, value_name = "NUMBER")]
    pub(crate) cpus: Option<String>,
    /// Set the share of CPU time relative to other containers (default: 1024)
    #[arg(short, long, value_name = "WEIGHT")]
    pub(crate) cpu_shares: Option<String>,
    /// Use only these CPUs: 0-3, 0,2
    #[arg(long, value_name = "LIST")]
    pub(crate) cpuset_cpus: Option<String>,
    /// Use only these memory nodes: 0-3, 0,1
    #[arg(long, value_name = "LIST")]
    pub(crate) cpuset_mems: Option<String>,
    /// Set the period of the CPU quota (microseconds)
    #[arg(long, value_name = "MICROSECONDS")]
    pub(crate) cpu_period: Option<u64>,
    /// Limit the CPU time in each period (microseconds)
    #[arg(long, value_name = "MICROSECONDS", allow_negative_numbers = true)]
    pub(crate) cpu_quota: Option<i64>,
    /// Set the share of block I/O relative to other containers (10 to 1000)
    #[arg(long, value_name = "WEIGHT")]
    pub(crate) blkio_weight: Option<u16>,
    /// Limit the number of processes and threads; -1 for unlimited
    #[arg(long, value_name = "NUMBER", allow_hyphen_values = true)]
    pub(crate) pids_limit: Option<String>,
    /// Set the period of the real-time limit (microseconds; cgroup v1 only)
    #[arg(long, value_name = "MICROSECONDS")]
    pub(crate) cpu_rt_period: Option<u64>,
    /// Limit the CPU time of real-time processes in each period (microseconds; cgroup v1 only)
    #[arg(long, value_name = "MICROSECONDS", allow_negative_numbers = true)]
    pub(crate) cpu_rt_runtime: Option<i64>,
}

/// Limits of a container.
#[derive(Debug, Args)]
#[command(next_help_heading = "Limits")]
pub(crate) struct LimitOptions {
    #[command(flatten)]
    pub(crate) changeable: ChangeableLimits,
    /// Set the memory swappiness (0 to 100; -1 for that of the host)
    #[arg(long, value_name = "NUMBER", allow_negative_numbers = true, value_parser = clap::value_parser!(i8).range(-1..=100))]
    pub(crate) memory_swappiness: Option<i8>,
    /// Disable the kernel's OOM killer for the container
    #[arg(long)]
    pub(crate) oom_kill_disable: bool,
    /// Adjust how likely the OOM killer is to kill the container (-1000 to 1000)
    #[arg(long, value_name = "NUMBER", allow_negative_numbers = true)]
    pub(crate) oom_score_adj: Option<i32>,
    /// Set the share of block I/O on one device (10 to 1000): /dev/sda:200
    #[arg(long, value_name = "WEIGHT")]
    pub(crate) blkio_weight_device: Vec<String>,
    /// Limit the bytes per second read from a device: /dev/sda:10mb
    #[arg(long, value_name = "RATE")]
    pub(crate) device_read_bps: Vec<String>,
    /// Limit the bytes per second written to a device: /dev/sda:10mb
    #[arg(long, value_name = "RATE")]
    pub(crate) device_write_bps: Vec<String>,
    /// Limit the reads per second from a device: /dev/sda:1000
    #[arg(long, value_name = "RATE")]
    pub(crate) device_read_iops: Vec<String>,
    /// Limit the writes per second to a device: /dev/sda:1000
    #[arg(long, value_name = "RATE")]
    pub(crate) device_write_iops: Vec<String>,
    /// Set a ulimit: NAME=SOFT[:HARD], such as nofile=1024:2048
    #[arg(long = "ulimit", value_name = "ULIMIT")]
    pub(crate) ulimits: Vec<String>,
}

/// What the container may do.
#[derive(Debug, Args)]
#[command(next_help_heading = "Security")]
pub(crate) struct SecurityOptions {
    /// Add a capability: NET_ADMIN, ALL
    #[arg(long = "cap-add", value_name = "CAPABILITY")]
    pub(crate) cap_add: Vec<String>,
    /// Drop a capability: CHOWN, ALL
    #[arg(long = "cap-drop", value_name = "CAPABILITY")]
    pub(crate) cap_drop: Vec<String>,
    /// Give the container all capabilities and devices, and disable seccomp and AppArmor
    #[arg(long)]
    pub(crate) privileged: bool,
    /// Set a security option: apparmor=PROFILE|unconfined, seccomp=FILE|unconfined,
    /// no-new-privileges
    #[arg(long = "security-opt", value_name = "OPTION")]
    pub(crate) security_opt: Vec<String>,
    /// Add a host device: /dev/X[:/dev/Y[:rwm]], or a CDI device: nvidia.com/gpu=0
    #[arg(long = "device", value_name = "DEVICE")]
    pub(crate) devices: Vec<String>,
    /// Add NVIDIA GPUs: all, a number, or device=0,1
    #[arg(long, value_name = "GPUS")]
    pub(crate) gpus: Option<String>,
    /// Add a rule to the list of allowed devices: 'c 42:* rmw'
    #[arg(long = "device-cgroup-rule", value_name = "RULE")]
    pub(crate) device_rules: Vec<String>,
    /// Set a namespaced kernel parameter: NAME=VALUE
    #[arg(long = "sysctl", value_name = "SYSCTL")]
    pub(crate) sysctls: Vec<String>,
    /// Add a supplementary group
    #[arg(long = "group-add", value_name = "GROUP")]
    pub(crate) group_add: Vec<String>,
    /// Set the IPC namespace: private, host, shareable or container:NAME
    #[arg(long, value_name = "MODE")]
    pub(crate) ipc: Option<String>,
    /// Set the PID namespace: private, host or container:NAME
    #[arg(long, value_name = "MODE")]
    pub(crate) pid: Option<String>,
    /// Set the UTS namespace: private or host
    #[arg(long, value_name = "MODE")]
    pub(crate) uts: Option<String>,
    /// Set the cgroup namespace: private or host
    #[arg(long, value_name = "MODE")]
    pub(crate) cgroupns: Option<String>,
    /// Set the user namespace: host, or auto for user and group IDs that no other container has
    #[arg(long, value_name = "MODE")]
    pub(crate) userns: Option<String>,
}
