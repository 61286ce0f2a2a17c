//! Conversion between the stored messages and the types of [`spec`].

use std::str::FromStr;
use std::time::Duration;

use spec::limit::{CpuShares, Cpus, PidsLimit};
use spec::log::LogConfig;
use spec::mode::PullPolicy;
use spec::mount::{self, MountKeys, MountSource};
use spec::security::Sysctl;
use spec::size::{ByteSize, SwapLimit};
use spec::{ContainerConfig, ParseError, health, resources};

use super::{ContainerSpec, HealthCheck, MountKind, MountSpec};
use crate::ResourceSpec;

/// Why nodes can't run a container.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ContainerError {
    /// The target of a mount, and what is wrong with the mount.
    #[error("mount on `{0}`: {1}")]
    Mount(String, mount::MountError),
    /// A value can't be read.
    #[error(transparent)]
    Value(#[from] ParseError),
    /// The settings can't work.
    #[error(transparent)]
    Config(#[from] spec::container::ConfigError),
}

impl ContainerSpec {
    /// The container as nodes will run it, or why they can't. Placeholders such as `{{.Task.Slot}}`
    /// are kept.
    pub fn config(&self, limits: &ResourceSpec) -> Result<ContainerConfig, ContainerError> {
        let ContainerSpec {
            image,
            entrypoint,
            command,
            env,
            hostname,
            domainname,
            labels,
            dir,
            user,
            groups,
            mounts,
            stop_grace_ms,
            stop_signal,
            tty,
            open_stdin,
            healthcheck,
            read_only,
            init,
            sysctls,
            cap_add,
            cap_drop,
            privileged,
            ulimits,
            oom_score_adj,
            shm_bytes,
            security_opt,
            devices,
            pid,
            ipc,
            cgroup_parent,
            extra_hosts,
            dns,
            dns_search,
            dns_options,
            // `log` converts these.
            log_driver: _,
            log_options: _,
            // The caller mounts the files and pulls the image.
            secrets: _,
            configs: _,
            pull: _,
            registry_auth: _,
            // `resources` converts these.
            memory_swap_bytes: _,
            cpu_shares: _,
            options,
        } = self;
        self.pull_policy()?;
        options.parse()?;

        let words = |words: &super::CommandLine| words.words.clone();
        let (env, unset_env) = env.iter().cloned().partition(|entry| entry.contains('='));
        let mounts = mounts.iter().map(MountSpec::config);
        let sysctls = sysctls.iter();
        let sysctls = sysctls.map(|(name, value)| Sysctl::new(name, value));
        let mut config = ContainerConfig {
            image: image.clone(),
            command: command.as_ref().map(words).unwrap_or_default(),
            entrypoint: entrypoint.as_ref().map(words),
            env,
            unset_env,
            labels: labels.clone(),
            user: some(user),
            group_add: groups.clone(),
            workdir: some(dir),
            hostname: some(hostname),
            domainname: some(domainname),
            tty: *tty,
            stdin: *open_stdin,
            init: *init,
            mounts: mounts.collect::<Result<_, _>>()?,
            read_only: *read_only,
            shm_size: positive(*shm_bytes).map(ByteSize),
            dns: each(dns)?,
            dns_search: dns_search.clone(),
            dns_options: dns_options.clone(),
            extra_hosts: each(extra_hosts)?,
            resources: self.resources(limits)?,
            umask: options.umask,
            ulimits: each(ulimits)?,
            oom_score_adj: *oom_score_adj,
            cap_add: each(cap_add)?,
            cap_drop: each(cap_drop)?,
            privileged: *privileged,
            security_opt: each(security_opt)?,
            devices: each(devices)?,
            sysctls: sysctls.collect::<Result<_, _>>()?,
            ipc: ipc.parse()?,
            pid: pid.parse()?,
            cgroup_parent: some(cgroup_parent.trim_matches('/')),
            stop_signal: some(stop_signal),
            stop_timeout: stop_grace_ms
                .map(|grace| i64::try_from(grace.div_ceil(1000)).unwrap_or(i64::MAX)),
            health: healthcheck.as_ref().map(HealthCheck::config),
            log: LogConfig::default(),
            discard_logs: false,
            log_max_size: None,
            log_max_files: None,
        };
        config.set_log(self.log()?)?;
        config.check()?;
        Ok(config)
    }

    /// The log driver with its options.
    pub fn log(&self) -> Result<LogConfig, ParseError> {
        Ok(LogConfig {
            driver: self.log_driver.parse()?,
            options: self.log_options.clone(),
        })
    }

    /// When the image is pulled.
    pub fn pull_policy(&self) -> Result<PullPolicy, ParseError> {
        match self.pull.as_str() {
            "" => Ok(PullPolicy::default()),
            // An automatic update is a deployment, so tasks never pull another version themselves.
            policy if spec::mode::update_interval(policy)?.is_some() => Ok(PullPolicy::Missing),
            policy => policy.parse(),
        }
    }

    /// Returns the time between two automatic updates; `None` if the service has not asked for
    /// them.
    pub fn update_interval(&self) -> Option<std::time::Duration> {
        // A service with an invalid policy is refused.
        spec::mode::update_interval(&self.pull).unwrap_or(None)
    }

    /// Returns all limits of the container.
    fn resources(&self, requested: &ResourceSpec) -> Result<resources::Resources, ParseError> {
        let ResourceSpec {
            limits,
            pids,
            reservations,
        } = requested;

        Ok(resources::Resources {
            // The scheduler also takes amounts that are too small to be a limit.
            memory_reservation: positive(reservations.memory_bytes)
                .filter(|bytes| *bytes >= resources::MIN_MEMORY)
                .map(ByteSize),
            memory: positive(limits.memory_bytes).map(ByteSize),
            memory_swap: match self.memory_swap_bytes {
                0 => None,
                total => Some(match positive(total) {
                    Some(total) => SwapLimit::Total(ByteSize(total)),
                    None => SwapLimit::Unlimited,
                }),
            },
            cpus: positive(limits.nano_cpus).map(Cpus),
            cpu_shares: positive(self.cpu_shares).map(CpuShares),
            pids_limit: positive(*pids).map(|most| PidsLimit(Some(most))),
            ..self.options.limits()?
        })
    }
}

impl HealthCheck {
    /// A 0 means the image's value.
    fn config(&self) -> health::HealthCheck {
        let HealthCheck {
            test,
            interval_ms,
            timeout_ms,
            retries,
            start_period_ms,
            start_interval_ms,
        } = self;
        let length = |ms: u64| (ms > 0).then(|| Duration::from_millis(ms));
        health::HealthCheck {
            test: test.clone(),
            interval: length(*interval_ms),
            timeout: length(*timeout_ms),
            start_period: length(*start_period_ms),
            start_interval: length(*start_interval_ms),
            retries: (*retries > 0).then_some(*retries),
        }
    }
}

impl MountSpec {
    /// Converts a mount, or says which options conflict. One of the kind [`MountKind::Files`] is
    /// empty here, because only a node knows where its copy of the files is.
    pub fn config(&self) -> Result<mount::MountSpec, ContainerError> {
        let MountSpec {
            source,
            target,
            read_only,
            propagation,
            no_copy,
            tmpfs_bytes,
            tmpfs_mode,
            labels,
            driver_options,
            create_source,
            not_recursive,
            tmpfs_options,
            // Read by `kind()`.
            kind: _,
            // It says who creates the volume, not how it is mounted.
            external: _,
            directory_volume,
            // Read by `subpath()`.
            files: _,
            part: _,
        } = self;
        let is_copy = self.kind() == MountKind::Files;
        let is_image = self.kind() == MountKind::Image;
        let keys = MountKeys {
            kind: match self.kind() {
                MountKind::Bind => mount::MountKind::Bind,
                MountKind::Volume => mount::MountKind::Volume,
                MountKind::Image => mount::MountKind::Image,
                MountKind::Tmpfs | MountKind::Files => mount::MountKind::Tmpfs,
            },
            source: some(source).filter(|_| !is_copy),
            target: target.clone(),
            read_only: *read_only,
            propagation: some(propagation),
            not_recursive: *not_recursive,
            create: *create_source,
            nocopy: *no_copy,
            subpath: self
                .subpath()
                .filter(|_| !is_copy && !is_image)
                .map(Into::into),
            image_subpath: self.subpath().filter(|_| is_image).map(Into::into),
            labels: match directory_volume {
                Some(_) => Default::default(),
                None => labels.clone(),
            },
            options: driver_options.clone(),
            size: positive(*tmpfs_bytes).map(ByteSize),
            mode: *tmpfs_mode,
            tmpfs_options: tmpfs_options.clone(),
        };
        keys.check()
            .map_err(|why| ContainerError::Mount(target.clone(), why))
    }
}

impl From<mount::MountSpec> for MountSpec {
    fn from(mount: mount::MountSpec) -> MountSpec {
        let common = MountSpec {
            target: mount.target.display().to_string(),
            read_only: mount.read_only,
            propagation: mount.propagation.unwrap_or_default(),
            part: mount.subpath.map(|part| part.display().to_string()),
            ..MountSpec::default()
        };
        match mount.source {
            MountSource::Bind {
                source,
                create,
                recursive,
            } => MountSpec {
                kind: MountKind::Bind.into(),
                source: source.display().to_string(),
                create_source: create,
                not_recursive: !recursive,
                ..common
            },
            MountSource::Volume { name, nocopy, made } => MountSpec {
                kind: MountKind::Volume.into(),
                source: name.unwrap_or_default(),
                no_copy: nocopy,
                labels: made.labels,
                driver_options: made.options.as_map().clone(),
                ..common
            },
            MountSource::Tmpfs {
                size,
                mode,
                options,
            } => MountSpec {
                kind: MountKind::Tmpfs.into(),
                tmpfs_bytes: size.map_or(0, |size| size.0),
                tmpfs_mode: mode,
                tmpfs_options: options,
                ..common
            },
            MountSource::Image { name, id } => MountSpec {
                kind: MountKind::Image.into(),
                source: id.unwrap_or(name),
                ..common
            },
        }
    }
}

pub(super) fn each<T: FromStr<Err = ParseError>>(texts: &[String]) -> Result<Vec<T>, ParseError> {
    texts.iter().map(|text| text.parse()).collect()
}

pub(super) fn some(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

fn positive(number: impl TryInto<u64>) -> Option<u64> {
    number.try_into().ok().filter(|number| *number > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mounts_survive_the_way_there_and_back() {
        for text in [
            "type=bind,source=/a,target=/b,readonly,bind-propagation=rslave,bind-nonrecursive",
            "source=data-{{.Task.Slot}},target=/d,volume-nocopy,volume-label=a=b",
            "source=data,target=/d,volume-subpath=a/b",
            "target=/d,volume-opt=type=tmpfs,volume-opt=device=tmpfs",
            "type=tmpfs,target=/t,tmpfs-size=64m,tmpfs-mode=1770",
            "type=image,source=tools:2,target=/t,image-subpath=bin",
        ] {
            let mount = mount::MountSpec::parse_mount(text, None).expect(text);
            let sent = MountSpec::from(mount.clone());
            assert_eq!(sent.config(), Ok(mount), "{text}");
        }
        let tmpfs = mount::MountSpec::parse_tmpfs("/run:uid=1000,exec").unwrap();
        let mut sent = MountSpec::from(tmpfs.clone());
        assert_eq!(sent.config(), Ok(tmpfs));
        sent.tmpfs_options.push("bind".to_owned());
        assert!(sent.config().unwrap_err().to_string().contains("unknown"));
    }
}
