//! The changes of lists that `service update` is given.

use clap::Args;
use model::notation::dependency;
use model::{
    CommandLine, Dependency, FileReference, MountSpec, NetworkAttachment, ServiceMode, ServiceSpec,
    SpreadPreference,
};
use spec::device::DeviceSpec;
use spec::limit::Ulimit;
use spec::log::LogDriver;
use spec::network::NameServer;
use spec::port::ExposedPort;
use spec::security::Sysctl;
use spec::shell_words::split;

use super::file::file;
use super::lists::{
    checked, host, mount, name_of, put, put_environment, put_pairs, take, take_keys,
};
use super::placement::{constraint, network, preference};
use super::port::{Ports, leads_to, ports, put_port};
use super::settings::Settings;
use crate::failure::Failure;

/// Flags of `service update` that put something into a list or take it out.
#[derive(Debug, Default, Args)]
#[command(
    next_help_heading = "Lists (repeat an option for several values; -rm is applied before -add)"
)]
pub(crate) struct Changes {
    // People look for these three first, so they stand above all lists.
    /// Set the image
    #[arg(long, value_name = "IMAGE", help_heading = None::<&'static str>)]
    pub(crate) image: Option<String>,
    /// Replace all tasks even if nothing has changed
    #[arg(long, help_heading = None::<&'static str>)]
    force: bool,
    /// Set the command and its arguments; '' for those of the image
    #[arg(long, value_name = "COMMAND", allow_hyphen_values = true, help_heading = None::<&'static str>)]
    args: Option<String>,
    /// Add or change an environment variable
    #[arg(long, value_name = "ENV")]
    env_add: Vec<String>,
    /// Remove an environment variable
    #[arg(long, value_name = "NAME")]
    env_rm: Vec<String>,
    /// Add or change a label of the service
    #[arg(long, value_name = "LABEL")]
    label_add: Vec<String>,
    /// Remove a label of the service
    #[arg(long, value_name = "KEY")]
    label_rm: Vec<String>,
    /// Add or change a label of the containers
    #[arg(long, value_name = "LABEL")]
    container_label_add: Vec<String>,
    /// Remove a label of the containers
    #[arg(long, value_name = "KEY")]
    container_label_rm: Vec<String>,
    /// Add a supplementary group
    #[arg(long, value_name = "GROUP")]
    group_add: Vec<String>,
    /// Remove a supplementary group
    #[arg(long, value_name = "GROUP")]
    group_rm: Vec<String>,
    /// Publish a port
    #[arg(long, value_name = "PORT", value_parser = ports)]
    publish_add: Vec<Ports>,
    /// Remove a published port, by the container's port: 80 or 53/udp
    #[arg(long, value_name = "PORT", value_parser = str::parse::<ExposedPort>)]
    publish_rm: Vec<ExposedPort>,
    /// Add or change a mount
    #[arg(long, value_name = "MOUNT", value_parser = mount)]
    mount_add: Vec<MountSpec>,
    /// Remove a mount, by its path in the container
    #[arg(long, value_name = "PATH")]
    mount_rm: Vec<String>,
    /// Connect to a network
    #[arg(long, value_name = "NETWORK", value_parser = network)]
    network_add: Vec<NetworkAttachment>,
    /// Disconnect from a network
    #[arg(long, value_name = "NETWORK")]
    network_rm: Vec<String>,
    /// Add a placement constraint
    #[arg(long, value_name = "CONSTRAINT", value_parser = constraint)]
    constraint_add: Vec<String>,
    /// Remove a placement constraint
    #[arg(long, value_name = "CONSTRAINT")]
    constraint_rm: Vec<String>,
    /// Add a placement preference
    #[arg(long, value_name = "PREFERENCE", value_parser = preference)]
    placement_pref_add: Vec<SpreadPreference>,
    /// Remove a placement preference
    #[arg(long, value_name = "PREFERENCE", value_parser = preference)]
    placement_pref_rm: Vec<SpreadPreference>,
    /// Add or change a secret
    #[arg(long, value_name = "SECRET", value_parser = file)]
    secret_add: Vec<FileReference>,
    /// Remove a secret
    #[arg(long, value_name = "NAME")]
    secret_rm: Vec<String>,
    /// Add or change a config
    #[arg(long, value_name = "CONFIG", value_parser = file)]
    config_add: Vec<FileReference>,
    /// Remove a config
    #[arg(long, value_name = "NAME")]
    config_rm: Vec<String>,
    /// Add a line to /etc/hosts: NAME:ADDRESS
    #[arg(long, value_name = "HOST", value_parser = host)]
    host_add: Vec<String>,
    /// Remove a line from /etc/hosts
    #[arg(long, value_name = "HOST", value_parser = host)]
    host_rm: Vec<String>,
    /// Add a DNS server
    #[arg(long, value_name = "ADDRESS", value_parser = checked::<NameServer>)]
    dns_add: Vec<String>,
    /// Remove a DNS server
    #[arg(long, value_name = "ADDRESS")]
    dns_rm: Vec<String>,
    /// Add a DNS search domain
    #[arg(long, value_name = "DOMAIN")]
    dns_search_add: Vec<String>,
    /// Remove a DNS search domain
    #[arg(long, value_name = "DOMAIN")]
    dns_search_rm: Vec<String>,
    /// Add a DNS option
    #[arg(long, value_name = "OPTION")]
    dns_option_add: Vec<String>,
    /// Remove a DNS option
    #[arg(long, value_name = "OPTION")]
    dns_option_rm: Vec<String>,
    /// Add or change a namespaced kernel parameter
    #[arg(long, value_name = "SYSCTL", value_parser = checked::<Sysctl>)]
    sysctl_add: Vec<String>,
    /// Remove a kernel parameter
    #[arg(long, value_name = "NAME")]
    sysctl_rm: Vec<String>,
    /// Add or change a ulimit
    #[arg(long, value_name = "ULIMIT", value_parser = checked::<Ulimit>)]
    ulimit_add: Vec<String>,
    /// Remove a ulimit
    #[arg(long, value_name = "NAME")]
    ulimit_rm: Vec<String>,
    /// Add a device of the node, or a CDI device
    #[arg(long, value_name = "DEVICE", value_parser = checked::<DeviceSpec>)]
    device_add: Vec<String>,
    /// Remove a device
    #[arg(long, value_name = "DEVICE")]
    device_rm: Vec<String>,
    /// Set the log driver: local, json-file, journald, syslog, none; a change drops its options
    #[arg(long, value_name = "DRIVER")]
    log_driver: Option<LogDriver>,
    /// Set an option of the log driver: max-size=10m, max-file=3, tag=web
    #[arg(long = "log-opt", value_name = "OPTION")]
    log_options: Vec<String>,
    /// Add or change a dependency on another service
    #[arg(long, value_name = "SERVICE", value_parser = dependency)]
    depends_on_add: Vec<Dependency>,
    /// Remove a dependency
    #[arg(long, value_name = "SERVICE")]
    depends_on_rm: Vec<String>,
}

/// Puts what was given into the spec of a service that is there.
///
/// # Errors
/// What does not fit, for people.
pub(crate) fn change(
    spec: &mut ServiceSpec,
    settings: &Settings,
    changes: &Changes,
    ours: &dyn Fn(&str) -> Option<String>,
) -> Result<(), Failure> {
    let mode = spec
        .mode
        .get_or_insert(ServiceMode::Replicated(model::Replicated { replicas: 1 }));
    settings.mode.change(mode)?;
    settings.apply(spec)?;
    changes.container(spec, ours)?;
    changes.files(spec)?;
    changes.resolver(spec)?;
    changes.service(spec)
}

impl Changes {
    /// Whether an option names an image, to run or to mount.
    pub(crate) fn names_image(&self) -> bool {
        self.image.is_some() || self.mount_add.iter().any(|mount| mount.image().is_some())
    }

    fn container(
        &self,
        spec: &mut ServiceSpec,
        ours: &dyn Fn(&str) -> Option<String>,
    ) -> Result<(), Failure> {
        let container = &mut spec.task.container;
        if let Some(image) = &self.image {
            container.image.clone_from(image);
        }
        if let Some(line) = &self.args {
            let words = split(line)?;
            container.command = (!words.is_empty()).then_some(CommandLine { words });
        }
        for name in &self.env_rm {
            let fits = |entry: &String| name_of(entry) == name;
            take(&mut container.env, "environment variable", name, fits)?;
        }
        put_environment(&mut container.env, &self.env_add, ours)?;
        let labels = &mut container.labels;
        take_keys(labels, "container label", &self.container_label_rm)?;
        put_pairs(labels, &self.container_label_add)?;
        take_keys(&mut container.sysctls, "sysctl", &self.sysctl_rm)?;
        put_pairs(&mut container.sysctls, &self.sysctl_add)?;
        if let Some(driver) = self.log_driver.map(LogDriver::stored_name)
            && driver != container.log_driver
        {
            container.log_driver = driver;
            container.log_options.clear();
        }
        put_pairs(&mut container.log_options, &self.log_options)?;
        names(
            &mut container.groups,
            "group",
            &self.group_rm,
            &self.group_add,
        )?;
        names(
            &mut container.devices,
            "device",
            &self.device_rm,
            &self.device_add,
        )?;
        for name in &self.ulimit_rm {
            let fits = |entry: &String| name_of(entry) == name_of(name);
            take(&mut container.ulimits, "ulimit", name, fits)?;
        }
        for ulimit in &self.ulimit_add {
            let key = |entry: &String| name_of(entry).to_owned();
            put(&mut container.ulimits, ulimit.clone(), key);
        }
        Ok(())
    }

    fn files(&self, spec: &mut ServiceSpec) -> Result<(), Failure> {
        let container = &mut spec.task.container;
        for path in &self.mount_rm {
            take(&mut container.mounts, "mount at", path, |mount| {
                mount.target == *path
            })?;
        }
        for mount in &self.mount_add {
            put(&mut container.mounts, mount.clone(), |mount| {
                mount.target.clone()
            });
        }
        let lists = [
            (
                "secret",
                &mut container.secrets,
                &self.secret_rm,
                &self.secret_add,
            ),
            (
                "config",
                &mut container.configs,
                &self.config_rm,
                &self.config_add,
            ),
        ];
        for (what, list, remove, add) in lists {
            for name in remove {
                take(list, what, name, |file| file.source == *name)?;
            }
            for file in add {
                put(list, file.clone(), |file| file.source.clone());
            }
        }
        Ok(())
    }

    fn resolver(&self, spec: &mut ServiceSpec) -> Result<(), Failure> {
        let container = &mut spec.task.container;
        names(
            &mut container.extra_hosts,
            "host",
            &self.host_rm,
            &self.host_add,
        )?;
        names(
            &mut container.dns,
            "name server",
            &self.dns_rm,
            &self.dns_add,
        )?;
        names(
            &mut container.dns_search,
            "search domain",
            &self.dns_search_rm,
            &self.dns_search_add,
        )?;
        names(
            &mut container.dns_options,
            "DNS option",
            &self.dns_option_rm,
            &self.dns_option_add,
        )
    }

    fn service(&self, spec: &mut ServiceSpec) -> Result<(), Failure> {
        take_keys(&mut spec.labels, "label", &self.label_rm)?;
        put_pairs(&mut spec.labels, &self.label_add)?;
        let task = &mut spec.task;
        task.force += u64::from(self.force);
        names(
            &mut task.placement.constraints,
            "constraint",
            &self.constraint_rm,
            &self.constraint_add,
        )?;
        let preferences = &mut task.placement.preferences;
        for gone in &self.placement_pref_rm {
            take(preferences, "placement preference", &gone.over, |known| {
                known.over == gone.over
            })?;
        }
        for preference in &self.placement_pref_add {
            put(preferences, preference.clone(), |known| known.over.clone());
        }
        for name in &self.network_rm {
            take(&mut task.networks, "network", name, |known| {
                known.network == *name
            })?;
        }
        for network in &self.network_add {
            put(&mut task.networks, network.clone(), |known| {
                known.network.clone()
            });
        }
        for gone in &self.publish_rm {
            let before = spec.endpoint.ports.len();
            spec.endpoint.ports.retain(|port| !leads_to(port, gone));
            if spec.endpoint.ports.len() == before {
                return Err(Failure::new(format!("the service does not publish {gone}")));
            }
        }
        for port in self.publish_add.iter().flat_map(|ports| &ports.0) {
            put_port(&mut spec.endpoint.ports, port);
        }
        for name in &self.depends_on_rm {
            take(&mut spec.depends_on, "dependency on", name, |known| {
                known.service == *name
            })?;
        }
        for dependency in &self.depends_on_add {
            put(&mut spec.depends_on, dependency.clone(), |known| {
                known.service.clone()
            });
        }
        Ok(())
    }
}

/// A list of plain texts.
fn names(
    list: &mut Vec<String>,
    what: &str,
    remove: &[String],
    add: &[String],
) -> Result<(), Failure> {
    for name in remove {
        take(list, what, name, |known| known == name)?;
    }
    for name in add {
        put(list, name.clone(), Clone::clone);
    }
    Ok(())
}
