//! The configuration of a container, on one host or in a cluster.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::device::DeviceSpec;
use crate::health::HealthCheck;
use crate::limit::Ulimit;
use crate::log::{LogConfig, LogDriver};
use crate::mode::{IpcMode, PidMode};
use crate::mount::{MountSpec, without_placeholders};
use crate::network::{ExtraHost, NameServer};
use crate::resources::Resources;
use crate::security::{CapabilityName, SecurityOption, Sysctl};
use crate::size::ByteSize;
use crate::user::User;
use crate::{ParseError, environment, signal};

/// Why a container can't work.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// The name of the image is empty.
    #[error("it has no image; name one such as `nginx:1.27`")]
    NoImage,
    /// The name of the image, with its control characters escaped.
    #[error("image `{0}` is not a valid image name; use one such as `nginx:1.27`")]
    Image(String),
    /// The label for the metadata service has this value.
    #[error("the label mini.cloud-metadata is {0:?}; it must be true or false")]
    CloudMetadata(String),
    /// This path is mounted twice.
    #[error("two mounts have the target `{0}`; give one of them another")]
    SameTarget(String),
    /// The adjustment is out of range.
    #[error("OOM score adjustment is {0}; it must be from -1000 to 1000")]
    OomScore(i32),
    /// The umask has other bits than permissions.
    #[error("umask is 0{0:o}; it must be from 0 to 0777")]
    Umask(u32),
    /// The host name is invalid.
    #[error("invalid host name \"{0}\": at most 63 letters, digits and - _ . are allowed")]
    Hostname(String),
    /// A value can't be read.
    #[error(transparent)]
    Value(#[from] ParseError),
    /// The health check is invalid.
    #[error(transparent)]
    Health(#[from] crate::health::HealthError),
    /// A limit is invalid.
    #[error(transparent)]
    Limit(#[from] crate::resources::LimitError),
}

/// The configuration of a container. Fields that are `None` or empty use the default of the image
/// or the host.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ContainerConfig {
    /// The image's reference or id.
    pub image: String,
    /// The command and its arguments; empty takes the image's.
    pub command: Vec<String>,
    /// Replaces the image's entrypoint; an empty list clears it.
    pub entrypoint: Option<Vec<String>>,
    /// `NAME=VALUE`, or `NAME` for the caller's own value.
    pub env: Vec<String>,
    /// Names of variables of the image that the container does not get.
    pub unset_env: Vec<String>,
    /// Labels beside the image's.
    pub labels: BTreeMap<String, String>,
    /// `USER[:GROUP]`, names or numbers.
    pub user: Option<String>,
    /// Further groups, names or numbers.
    pub group_add: Vec<String>,
    /// The working directory.
    pub workdir: Option<String>,
    /// The permissions that its processes take away from new files; `None` is 0o022.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub umask: Option<u32>,
    /// `None` is the short id.
    pub hostname: Option<String>,
    /// NIS domain name.
    pub domainname: Option<String>,
    /// Whether the container has a terminal.
    pub tty: bool,
    /// Standard input stays open.
    pub stdin: bool,
    /// Run an init process that reaps zombies.
    pub init: bool,
    /// The mounts given with `-v`, `--mount` and `--tmpfs`.
    pub mounts: Vec<MountSpec>,
    /// The root file system is read-only.
    pub read_only: bool,
    /// `None` is 64 MiB.
    pub shm_size: Option<ByteSize>,
    /// Replace the host's name servers.
    pub dns: Vec<NameServer>,
    /// Replace the host's search domains; `.` clears them.
    pub dns_search: Vec<String>,
    /// Replace the host's resolver options.
    pub dns_options: Vec<String>,
    /// Further lines of /etc/hosts.
    pub extra_hosts: Vec<ExtraHost>,
    /// The resource limits of the container.
    pub resources: Resources,
    /// Limits of each process.
    pub ulimits: Vec<Ulimit>,
    /// The adjustment of the OOM killer's score, from -1000 to 1000.
    pub oom_score_adj: Option<i32>,
    /// Capabilities in addition to the default ones.
    pub cap_add: Vec<CapabilityName>,
    /// Capabilities to do without.
    pub cap_drop: Vec<CapabilityName>,
    /// Whether the container has all capabilities and devices, no seccomp filter, no AppArmor
    /// profile, and no masked paths.
    pub privileged: bool,
    /// Security options.
    pub security_opt: Vec<SecurityOption>,
    /// Devices of the host.
    pub devices: Vec<DeviceSpec>,
    /// Kernel settings of the container's namespaces.
    pub sysctls: Vec<Sysctl>,
    /// IPC namespace.
    pub ipc: IpcMode,
    /// PID namespace.
    pub pid: PidMode,
    /// Replaces the default parent cgroup, such as `mini/web`.
    pub cgroup_parent: Option<String>,
    /// `SIGTERM`, `TERM`, `15`; `None` is the image's, else SIGTERM.
    pub stop_signal: Option<String>,
    /// Seconds between the stop signal and SIGKILL; negative for no limit; `None` is 10.
    pub stop_timeout: Option<i64>,
    /// `None` is the image's; a test of `NONE` is none.
    pub health: Option<HealthCheck>,
    /// The log driver and its options. [`ContainerConfig::set_log`] derives the next three fields
    /// from it.
    pub log: LogConfig,
    /// Keep no log of the container's output.
    pub discard_logs: bool,
    /// When the log is rotated; `None` is 10 MiB.
    pub log_max_size: Option<ByteSize>,
    /// How many files of it are kept; `None` is 3.
    pub log_max_files: Option<u32>,
}

impl ContainerConfig {
    /// The label that lets a container reach the metadata service of a cloud, if it is `true`.
    pub const CLOUD_METADATA_LABEL: &str = "mini.cloud-metadata";

    /// Whether the container may reach the metadata service of a cloud. The labels of its image
    /// don't count.
    pub fn allows_cloud_metadata(&self) -> bool {
        let value = self.labels.get(Self::CLOUD_METADATA_LABEL);
        value.is_some_and(|value| value == "true")
    }

    /// Sets the log driver and its options. Returns the names of the options that have no effect.
    pub fn set_log(&mut self, log: LogConfig) -> Result<Vec<String>, ParseError> {
        let settings = log.settings()?;
        self.discard_logs = log.driver == LogDriver::None;
        self.log_max_size = settings.max_size;
        self.log_max_files = settings.max_files;
        self.log = log;
        Ok(settings.unsupported)
    }

    /// Refuses what can't work on any host. Values may contain placeholders, such as
    /// `{{.Task.Slot}}`, which nodes fill in.
    pub fn check(&self) -> Result<(), ConfigError> {
        if self.image.is_empty() {
            return Err(ConfigError::NoImage);
        }
        if self
            .image
            .contains(|c: char| c.is_whitespace() || c.is_control())
        {
            return Err(ConfigError::Image(self.image.escape_debug().to_string()));
        }
        for entry in &self.env {
            environment::check(entry)?;
        }
        if let Some(user) = &self.user {
            user.parse::<User>()?;
        }
        if let Some(value) = self.labels.get(Self::CLOUD_METADATA_LABEL)
            && value.parse::<bool>().is_err()
        {
            return Err(ConfigError::CloudMetadata(value.clone()));
        }
        for group in &self.group_add {
            crate::user::numeric_id(group)?;
        }
        if let Some(hostname) = &self.hostname {
            check_hostname(hostname)?;
        }
        if let Some(name) = &self.stop_signal {
            signal::parse(name)?;
        }
        if let Some(score) = self.oom_score_adj {
            check_oom_score(score)?;
        }
        if let Some(umask @ 0o1000..) = self.umask {
            return Err(ConfigError::Umask(umask));
        }
        if let Some(health) = &self.health {
            health.validate()?;
        }
        let mut targets = BTreeSet::new();
        for mount in &self.mounts {
            if !targets.insert(&mount.target) {
                return Err(ConfigError::SameTarget(mount.target.display().to_string()));
            }
        }
        Ok(self.resources.check()?)
    }
}

/// Refuses scores that the kernel doesn't take.
pub fn check_oom_score(score: i32) -> Result<(), ConfigError> {
    match score {
        -1000..=1000 => Ok(()),
        _ => Err(ConfigError::OomScore(score)),
    }
}

fn check_hostname(hostname: &str) -> Result<(), ConfigError> {
    let plain = without_placeholders(hostname);
    let fits = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    if !plain.is_empty() && plain.len() <= 63 && plain.bytes().all(fits) {
        Ok(())
    } else {
        Err(ConfigError::Hostname(hostname.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_configurations_are_refused() {
        fn check(change: fn(&mut ContainerConfig), refused: Option<&str>) {
            let mut config = ContainerConfig {
                image: "nginx:1.27".to_owned(),
                ..ContainerConfig::default()
            };
            change(&mut config);
            match (config.check(), refused) {
                (Ok(()), None) => {}
                (Err(why), Some(part)) => assert!(why.to_string().contains(part), "{why}"),
                (found, expected) => panic!("{found:?}, expected {expected:?}"),
            }
        }
        check(|_| {}, None);
        check(|config| config.image.clear(), Some("it has no image"));
        check(|config| config.env = vec!["=1".to_owned()], Some("NAME="));
        check(
            |config| config.hostname = Some("web-{{.Task.Slot}}".to_owned()),
            None,
        );
        check(
            |config| config.hostname = Some("w b".to_owned()),
            Some("invalid host name"),
        );
        check(
            |config| config.stop_signal = Some("SIGNOT".to_owned()),
            Some("it is not a signal"),
        );
        check(
            |config| config.oom_score_adj = Some(1001),
            Some("from -1000 to 1000"),
        );
        check(
            |config| {
                let mount = MountSpec::parse_tmpfs("/t").unwrap();
                config.mounts = vec![mount.clone(), mount];
            },
            Some("two mounts have the target `/t`"),
        );
    }
}
