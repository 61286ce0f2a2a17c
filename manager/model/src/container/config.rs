//! Conversion between the stored messages and the types of [`spec`].

use std::str::FromStr;
use std::time::Duration;

use spec::limit::{CpuShares, Cpus, PidsLimit};
use spec::mode::PullPolicy;
use spec::mount::{self, MountKeys, MountSource};
use spec::security::Sysctl;
use spec::size::{ByteSize, SwapLimit};
use spec::{ContainerConfig, ParseError, health, resources};

use super::{ContainerSpec, HealthCheck, MountKind, MountSpec};
use crate::ResourceSpec;

impl ContainerSpec {
    /// The container as nodes will run it, or why they can't. Placeholders such as `{{.Task.Slot}}` are kept.
    pub fn config(&self, limits: &ResourceSpec) -> Result<ContainerConfig, String> {
        self.pull_policy()?;
        let words = |words: &super::CommandLine| words.words.clone();
        let (env, unset_env) = self
            .env
            .iter()
            .cloned()
            .partition(|entry| entry.contains('='));
        let mounts = self.mounts.iter().map(MountSpec::config);
        let sysctls = self.sysctls.iter();
        let sysctls = sysctls.map(|(name, value)| Sysctl::new(name, value));
        let mut config = ContainerConfig {
            image: self.image.clone(),
            command: self.command.as_ref().map(words).unwrap_or_default(),
            entrypoint: self.entrypoint.as_ref().map(words),
            env,
            unset_env,
            labels: self.labels.clone(),
            user: some(&self.user),
            group_add: self.groups.clone(),
            workdir: some(&self.dir),
            hostname: some(&self.hostname),
            domainname: some(&self.domainname),
            tty: self.tty,
            stdin: self.open_stdin,
            init: self.init,
            mounts: mounts.collect::<Result<_, _>>()?,
            read_only: self.read_only,
            shm_size: positive(self.shm_bytes).map(ByteSize),
            dns: each(&self.dns)?,
            dns_search: self.dns_search.clone(),
            dns_options: self.dns_options.clone(),
            extra_hosts: each(&self.extra_hosts)?,
            resources: self.resources(limits),
            ulimits: each(&self.ulimits)?,
            oom_score_adj: self.oom_score_adj,
            cap_add: each(&self.cap_add)?,
            cap_drop: each(&self.cap_drop)?,
            privileged: self.privileged,
            security_opt: each(&self.security_opt)?,
            devices: each(&self.devices)?,
            sysctls: sysctls.collect::<Result<_, _>>()?,
            ipc: self.ipc.parse()?,
            pid: self.pid.parse()?,
            cgroup_parent: some(self.cgroup_parent.trim_matches('/')),
            stop_signal: some(&self.stop_signal),
            stop_timeout: self
                .stop_grace_ms
                .map(|grace| i64::try_from(grace.div_ceil(1000)).unwrap_or(i64::MAX)),
            health: self.healthcheck.as_ref().map(HealthCheck::config),
            log_max_size: None,
            log_max_files: None,
        };
        for (name, value) in &self.log_options {
            config.set_log_option(name, value)?;
        }
        config.check()?;
        Ok(config)
    }

    /// When the image is pulled.
    pub fn pull_policy(&self) -> Result<PullPolicy, ParseError> {
        match self.pull.as_str() {
            "" => Ok(PullPolicy::default()),
            policy => policy.parse(),
        }
    }

    fn resources(&self, requested: &ResourceSpec) -> resources::Resources {
        resources::Resources {
            memory: positive(requested.limits.memory_bytes).map(ByteSize),
            memory_swap: match self.memory_swap_bytes {
                0 => None,
                total => Some(match positive(total) {
                    Some(total) => SwapLimit::Total(ByteSize(total)),
                    None => SwapLimit::Unlimited,
                }),
            },
            cpus: positive(requested.limits.nano_cpus).map(Cpus),
            cpu_shares: positive(self.cpu_shares).map(CpuShares),
            pids_limit: positive(requested.pids).map(|most| PidsLimit(Some(most))),
            ..resources::Resources::default()
        }
    }
}

impl HealthCheck {
    /// A 0 means the image's value.
    fn config(&self) -> health::HealthCheck {
        let length = |ms: u64| (ms > 0).then(|| Duration::from_millis(ms));
        health::HealthCheck {
            test: self.test.clone(),
            interval: length(self.interval_ms),
            timeout: length(self.timeout_ms),
            start_period: length(self.start_period_ms),
            start_interval: length(self.start_interval_ms),
            retries: (self.retries > 0).then_some(self.retries),
        }
    }
}

impl MountSpec {
    /// Converts a mount, or says which options conflict.
    pub fn config(&self) -> Result<mount::MountSpec, String> {
        let keys = MountKeys {
            kind: match self.kind() {
                MountKind::Bind => mount::MountKind::Bind,
                MountKind::Volume => mount::MountKind::Volume,
                MountKind::Tmpfs => mount::MountKind::Tmpfs,
            },
            source: some(&self.source),
            target: self.target.clone(),
            read_only: self.read_only,
            propagation: some(&self.propagation),
            not_recursive: self.not_recursive,
            create: self.create_source,
            nocopy: self.no_copy,
            labels: self.labels.clone(),
            options: self.driver_options.clone(),
            size: positive(self.tmpfs_bytes).map(ByteSize),
            mode: self.tmpfs_mode,
            tmpfs_options: self.tmpfs_options.clone(),
        };
        let target = &self.target;
        keys.check()
            .map_err(|why| format!("mount on `{target}`: {why}"))
    }
}

impl From<mount::MountSpec> for MountSpec {
    fn from(mount: mount::MountSpec) -> MountSpec {
        let common = MountSpec {
            target: mount.target.display().to_string(),
            read_only: mount.read_only,
            propagation: mount.propagation.unwrap_or_default(),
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
        }
    }
}

fn each<T: FromStr<Err = ParseError>>(texts: &[String]) -> Result<Vec<T>, ParseError> {
    texts.iter().map(|text| text.parse()).collect()
}

fn some(text: &str) -> Option<String> {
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
            "target=/d,volume-opt=type=tmpfs,volume-opt=device=tmpfs",
            "type=tmpfs,target=/t,tmpfs-size=64m,tmpfs-mode=1770",
        ] {
            let mount = mount::MountSpec::parse_mount(text, None).expect(text);
            let sent = MountSpec::from(mount.clone());
            assert_eq!(sent.config(), Ok(mount), "{text}");
        }
        let tmpfs = mount::MountSpec::parse_tmpfs("/run:uid=1000,exec").unwrap();
        let mut sent = MountSpec::from(tmpfs.clone());
        assert_eq!(sent.config(), Ok(tmpfs));
        sent.tmpfs_options.push("bind".to_owned());
        assert!(sent.config().unwrap_err().contains("unknown"));
    }
}
