//! The lists that `service create` is given, and the spec of a new service.

use clap::Args;
use model::notation::dependency;
use model::{
    CommandLine, Dependency, FileReference, MountSpec, NetworkAttachment, ServiceSpec,
    SpreadPreference,
};
use spec::device::DeviceSpec;
use spec::limit::Ulimit;
use spec::log::LogDriver;
use spec::network::NameServer;
use spec::security::Sysctl;

use super::file::file;
use super::lists::{checked, host, mount, put, put_environment, put_pairs};
use super::placement::{constraint, network, preference};
use super::port::{Ports, ports, put_port};
use super::settings::{Mode, Settings, mode};
use crate::failure::Failure;

/// Flags of `service create` that may be given several times, and its mode.
#[derive(Debug, Args)]
#[command(next_help_heading = "Lists (repeat an option for several values)")]
pub(crate) struct Lists {
    /// Set the service mode: replicated, global (one task per node), replicated-job or global-job
    #[arg(long, value_name = "MODE", default_value = "replicated", value_parser = mode, help_heading = None::<&'static str>)]
    mode: Mode,
    /// Set an environment variable: NAME=VALUE, or NAME to pass on its current value
    #[arg(short, long = "env", value_name = "ENV")]
    env: Vec<String>,
    /// Add a label to the service: KEY=VALUE
    #[arg(short, long = "label", value_name = "LABEL")]
    labels: Vec<String>,
    /// Add a label to the containers: KEY=VALUE
    #[arg(long = "container-label", value_name = "LABEL")]
    container_labels: Vec<String>,
    /// Add a supplementary group
    #[arg(long = "group", value_name = "GROUP")]
    groups: Vec<String>,
    /// Publish a port: 8080:80, or published=8080,target=80,protocol=tcp,mode=host
    #[arg(short, long = "publish", value_name = "PORT", value_parser = ports)]
    publish: Vec<Ports>,
    /// Add a mount: type=bind|volume|tmpfs,source=...,target=...[,readonly]
    #[arg(long = "mount", value_name = "MOUNT", value_parser = mount)]
    mounts: Vec<MountSpec>,
    /// Connect to a network: NAME, or name=NAME,alias=ALIAS
    #[arg(long = "network", visible_alias = "net", value_name = "NETWORK", value_parser = network)]
    networks: Vec<NetworkAttachment>,
    /// Add a placement constraint: node.labels.disk==ssd
    #[arg(long = "constraint", value_name = "CONSTRAINT", value_parser = constraint)]
    constraints: Vec<String>,
    /// Add a placement preference: spread=node.labels.zone[,max-skew=1]
    #[arg(long = "placement-pref", value_name = "PREFERENCE", value_parser = preference)]
    preferences: Vec<SpreadPreference>,
    /// Mount a secret below /run/secrets: NAME, or source=NAME,target=FILE,mode=0400
    #[arg(long = "secret", value_name = "SECRET", value_parser = file)]
    secrets: Vec<FileReference>,
    /// Mount a config: NAME, or source=NAME,target=PATH,mode=0444
    #[arg(long = "config", value_name = "CONFIG", value_parser = file)]
    configs: Vec<FileReference>,
    /// Add a line to /etc/hosts: NAME:ADDRESS
    #[arg(long = "add-host", value_name = "HOST", value_parser = host)]
    hosts: Vec<String>,
    /// Set a DNS server
    #[arg(long = "dns", value_name = "ADDRESS", value_parser = checked::<NameServer>)]
    dns: Vec<String>,
    /// Set a DNS search domain
    #[arg(long = "dns-search", value_name = "DOMAIN")]
    dns_search: Vec<String>,
    /// Set a DNS option
    #[arg(long = "dns-option", value_name = "OPTION")]
    dns_options: Vec<String>,
    /// Set a namespaced kernel parameter: NAME=VALUE
    #[arg(long = "sysctl", value_name = "SYSCTL", value_parser = checked::<Sysctl>)]
    sysctls: Vec<String>,
    /// Set a ulimit: NAME=SOFT[:HARD], such as nofile=1024:2048
    #[arg(long = "ulimit", value_name = "ULIMIT", value_parser = checked::<Ulimit>)]
    ulimits: Vec<String>,
    /// Add a device of the node: /dev/X[:/dev/Y[:rwm]], or a CDI device: nvidia.com/gpu=0
    #[arg(long = "device", value_name = "DEVICE", value_parser = checked::<DeviceSpec>)]
    devices: Vec<String>,
    /// Set the log driver: local, json-file, journald, syslog, none
    #[arg(long, value_name = "DRIVER")]
    log_driver: Option<LogDriver>,
    /// Set an option of the log driver: max-size=10m, max-file=3, tag=web
    #[arg(long = "log-opt", value_name = "OPTION")]
    log_options: Vec<String>,
    /// Start after another service: NAME[:service_healthy][:optional][:restart]
    #[arg(long = "depends-on", value_name = "SERVICE", value_parser = dependency)]
    depends_on: Vec<Dependency>,
}

/// The spec of a new service. `ours` is our own environment; `files` are variables that were read
/// from files, which what stands on the command line overrules.
///
/// # Errors
/// What does not fit together, for people.
pub(crate) fn new(
    name: &str,
    image_and_command: &[String],
    settings: &Settings,
    lists: &Lists,
    files: &[String],
    ours: &dyn Fn(&str) -> Option<String>,
) -> Result<ServiceSpec, Failure> {
    let mut spec = ServiceSpec {
        name: name.to_owned(),
        mode: Some(settings.mode.make(lists.mode)?),
        ..ServiceSpec::default()
    };
    settings.apply(&mut spec)?;
    put_pairs(&mut spec.labels, &lists.labels)?;
    let container = &mut spec.task.container;
    if let Some((image, command)) = image_and_command.split_first() {
        container.image.clone_from(image);
        container.command = (!command.is_empty()).then(|| CommandLine {
            words: command.to_vec(),
        });
    }
    put_environment(&mut container.env, files, ours)?;
    put_environment(&mut container.env, &lists.env, ours)?;
    put_pairs(&mut container.labels, &lists.container_labels)?;
    put_pairs(&mut container.sysctls, &lists.sysctls)?;
    container.log_driver = lists.log_driver.unwrap_or_default().stored_name();
    put_pairs(&mut container.log_options, &lists.log_options)?;
    container.groups.clone_from(&lists.groups);
    for mount in &lists.mounts {
        put(&mut container.mounts, mount.clone(), |mount| {
            mount.target.clone()
        });
    }
    container.secrets.clone_from(&lists.secrets);
    container.configs.clone_from(&lists.configs);
    container.extra_hosts.clone_from(&lists.hosts);
    container.dns.clone_from(&lists.dns);
    container.dns_search.clone_from(&lists.dns_search);
    container.dns_options.clone_from(&lists.dns_options);
    container.ulimits.clone_from(&lists.ulimits);
    container.devices.extend_from_slice(&lists.devices);
    spec.task
        .placement
        .constraints
        .clone_from(&lists.constraints);
    spec.task
        .placement
        .preferences
        .clone_from(&lists.preferences);
    spec.task.networks.clone_from(&lists.networks);
    for port in lists.publish.iter().flat_map(|ports| &ports.0) {
        put_port(&mut spec.endpoint.ports, port);
    }
    spec.depends_on.clone_from(&lists.depends_on);
    Ok(spec)
}
