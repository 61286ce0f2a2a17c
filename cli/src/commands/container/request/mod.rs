//! From the options as typed to the engine's request. The engine's own types read the values.

use std::net::AddrParseError;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;

use engine::RunSpec;
use remote::Caller;
use spec::device::{DeviceSpec, Gpus};
use spec::duration::Span;
use spec::health::HealthCheck;
use spec::log::LogConfig;
use spec::mount::MountSpec;
use spec::resources::Resources;
use spec::{ContainerConfig, ParseError, environment};

use crate::arguments::container::options::{
    ChangeableLimits, HealthOptions, LimitOptions, Options, StorageOptions,
};
use crate::failure::Failure;

/// What `run` and `create` ask the engine for, and what they do around it.
#[derive(Debug)]
pub(crate) struct Request {
    pub(crate) spec: RunSpec,
    /// No progress of a pull is shown.
    pub(crate) quiet: bool,
    /// The file for the container's id.
    pub(crate) cidfile: Option<PathBuf>,
}

/// Converts the options. An invalid value is an error with exit code 125.
pub(crate) fn read(options: Options, caller: &Caller) -> Result<Request, Failure> {
    let quiet = options.quiet;
    let cidfile = options.cidfile.clone();
    let spec = spec(options, caller).map_err(|failure| failure.with_code(125))?;
    Ok(Request {
        spec,
        quiet,
        cidfile,
    })
}

fn spec(mut options: Options, caller: &Caller) -> Result<RunSpec, Failure> {
    refuse_unsupported(&options)?;
    caller.inline_variables(&mut options.process.env_files, &mut options.process.env)?;
    caller.inline_files(&mut options.label_files, &mut options.labels)?;
    caller.inline_seccomp(&mut options.security.security_opt)?;
    let mounts = caller.mounts(|here| mounts(&options.storage, here))?;
    let resources = resources(&options.limits)?;
    let health = health(&options.health)?;
    let Options {
        process,
        storage,
        network,
        limits,
        security,
        ..
    } = options;
    let mut words = options.image_and_command.into_iter();
    let mut container = ContainerConfig {
        unset_env: Vec::new(),
        image: words.next().unwrap_or_default(),
        command: words.collect(),
        entrypoint: process.entrypoint.map(entrypoint),
        env: process.env,
        labels: environment::labels(&options.labels).map_err(refusal)?,
        user: process.user,
        group_add: security.group_add,
        workdir: process.workdir,
        hostname: network.hostname,
        domainname: network.domainname,
        tty: options.tty,
        stdin: options.interactive,
        init: process.init,
        mounts,
        read_only: storage.read_only,
        shm_size: named("--shm-size", &storage.shm_size)?,
        dns: all(&network.dns)?,
        dns_search: network.dns_search,
        dns_options: network.dns_options,
        extra_hosts: all(&network.extra_hosts)?,
        resources,
        ulimits: all(&limits.ulimits)?,
        oom_score_adj: limits.oom_score_adj,
        umask: None,
        cap_add: all(&security.cap_add)?,
        cap_drop: all(&security.cap_drop)?,
        privileged: security.privileged,
        security_opt: all(&security.security_opt)?,
        devices: all(&security.devices)?,
        sysctls: all(&security.sysctls)?,
        ipc: optional(security.ipc)?.unwrap_or_default(),
        pid: optional(security.pid)?.unwrap_or_default(),
        cgroup_parent: None,
        stop_signal: process.stop_signal,
        stop_timeout: process.stop_timeout,
        health,
        log: LogConfig::default(),
        discard_logs: false,
        log_max_size: None,
        log_max_files: None,
    };
    if let Some(Gpus(gpus)) = optional(security.gpus)? {
        container
            .devices
            .extend(gpus.into_iter().map(DeviceSpec::Cdi));
    }
    set_log(&mut container, options.log_driver, &options.log_options)?;
    Ok(RunSpec {
        image_id: None,
        lease_file: None,
        write_access: Default::default(),
        container,
        pull: one(&options.pull)?,
        platform: options.platform,
        // As in Docker, an empty name is none.
        name: options.name.filter(|name| !name.is_empty()),
        env_files: process.env_files,
        label_files: options.label_files,
        remove: options.rm,
        restart: one(&options.restart)?,
        volumes_from: all(&storage.volumes_from)?,
        networks: all(&network.networks)?,
        of_cluster: false,
        shown_labels: Default::default(),
        pre_start: Vec::new(),
        build_step: false,
        secret_env: None,
        release: None,
        network_aliases: network.aliases,
        ip: network.ip.map(|text| address(&text)).transpose()?,
        ip6: network.ip6.as_deref().map(address).transpose()?,
        link_local_ips: network
            .link_local_ips
            .iter()
            .map(|text| address(text))
            .collect::<Result<_, _>>()?,
        links: all(&network.links)?,
        mac_address: optional(network.mac_address)?,
        ports: all(&network.publish)?,
        publish_all: network.publish_all,
        expose: all(&network.expose)?,
        device_cgroup_rules: security.device_rules,
        uts: optional(security.uts)?.unwrap_or_default(),
        cgroupns: optional(security.cgroupns)?.unwrap_or_default(),
        userns: optional(security.userns)?.unwrap_or_default(),
        runtime: options.runtime,
        linger: duration("--linger", &network.linger)?,
        annotations: options.annotations,
        docker: None,
    })
}

fn resources(limits: &LimitOptions) -> Result<Resources, Failure> {
    Ok(Resources {
        memory_swappiness: limits
            .memory_swappiness
            .and_then(|value| value.try_into().ok()),
        blkio_weight_device: all(&limits.blkio_weight_device)?,
        oom_kill_disable: limits.oom_kill_disable,
        device_read_bps: all(&limits.device_read_bps)?,
        device_write_bps: all(&limits.device_write_bps)?,
        device_read_iops: all(&limits.device_read_iops)?,
        device_write_iops: all(&limits.device_write_iops)?,
        ..changeable(&limits.changeable)?
    })
}

/// The limits that can be changed later, and no other.
pub(crate) fn changeable(limits: &ChangeableLimits) -> Result<Resources, Failure> {
    Ok(Resources {
        memory: named("--memory", &limits.memory)?,
        memory_swap: named("--memory-swap", &limits.memory_swap)?,
        memory_reservation: named("--memory-reservation", &limits.memory_reservation)?,
        cpus: optional(limits.cpus.as_ref())?,
        cpu_shares: optional(limits.cpu_shares.as_ref())?,
        cpu_period: limits.cpu_period,
        cpu_quota: limits.cpu_quota,
        cpu_rt_period: limits.cpu_rt_period,
        cpu_rt_runtime: limits.cpu_rt_runtime,
        cpuset_cpus: named("--cpuset-cpus", &limits.cpuset_cpus)?,
        cpuset_mems: named("--cpuset-mems", &limits.cpuset_mems)?,
        pids_limit: optional(limits.pids_limit.as_ref())?,
        blkio_weight: limits.blkio_weight,
        ..Resources::default()
    })
}

/// `None` if no option is given.
fn health(options: &HealthOptions) -> Result<Option<HealthCheck>, Failure> {
    let check = HealthCheck {
        test: match options.command.as_deref() {
            None | Some("") => Vec::new(),
            Some(command) => vec!["CMD-SHELL".to_owned(), command.to_owned()],
        },
        interval: duration("--health-interval", &options.interval)?,
        timeout: duration("--health-timeout", &options.timeout)?,
        start_period: duration("--health-start-period", &options.start_period)?,
        start_interval: duration("--health-start-interval", &options.start_interval)?,
        retries: options.retries,
    };
    match (options.disabled, check == HealthCheck::default()) {
        (false, true) => Ok(None),
        (false, false) => Ok(Some(check)),
        (true, true) => Ok(Some(HealthCheck {
            test: vec!["NONE".to_owned()],
            ..check
        })),
        (true, false) => Err(Failure::new(
            "--no-healthcheck can't be combined with the --health-* options",
        )),
    }
}

/// `-v`, then `--mount`, then `--tmpfs`. Relative paths start at `here`.
fn mounts(storage: &StorageOptions, here: &Path) -> Result<Vec<MountSpec>, Failure> {
    let volumes = storage
        .volumes
        .iter()
        .map(|text| MountSpec::parse_volume(text, here));
    let mounts = storage
        .mounts
        .iter()
        .map(|text| MountSpec::parse_mount(text, Some(here)));
    let tmpfs = storage
        .tmpfs
        .iter()
        .map(|text| MountSpec::parse_tmpfs(text));
    volumes
        .chain(mounts)
        .chain(tmpfs)
        .collect::<Result<_, _>>()
        .map_err(refusal)
}

/// Refuses values of Docker's that have no counterpart.
fn refuse_unsupported(options: &Options) -> Result<(), Failure> {
    if options.disable_content_trust == Some(false) {
        return Err(Failure::new(
            "--disable-content-trust=false is not supported: signatures of images are not checked; name the image by its digest, NAME@sha256:..., to get exactly that content",
        ));
    }
    match options.storage.volume_driver.as_deref() {
        None | Some("" | "local") => Ok(()),
        Some(driver) => Err(Failure::new(format!(
            "--volume-driver {driver} is not supported: there are no volume plugins; use `minictl volume create --opt` for NFS and other file systems"
        ))),
    }
}

/// `--entrypoint ""` clears the image's.
fn entrypoint(text: String) -> Vec<String> {
    if text.is_empty() {
        Vec::new()
    } else {
        vec![text]
    }
}

fn set_log(
    container: &mut ContainerConfig,
    driver: Option<String>,
    options: &[String],
) -> Result<(), Failure> {
    let pairs = options
        .iter()
        .map(|text| text.split_once('=').unwrap_or((text, "")));
    let log = LogConfig {
        driver: optional(driver)?.unwrap_or_default(),
        options: pairs
            .map(|(name, value)| (name.into(), value.into()))
            .collect(),
    };
    match container.set_log(log).map_err(refusal)?.first() {
        None => Ok(()),
        Some(name) => Err(Failure::new(format!(
            "--log-opt {name}={} is not supported with the log driver {}: leave it out",
            container.log.options[name],
            container.log.driver.name()
        ))),
    }
}

pub(crate) fn address<T: FromStr<Err = AddrParseError>>(text: &str) -> Result<T, Failure> {
    spec::network::address(text).map_err(refusal)
}

fn one<T: FromStr<Err = ParseError>>(text: &str) -> Result<T, Failure> {
    text.parse().map_err(refusal)
}

fn optional<T: FromStr<Err = ParseError>>(
    text: Option<impl AsRef<str>>,
) -> Result<Option<T>, Failure> {
    text.map(|text| one(text.as_ref())).transpose()
}

/// Like [`optional`], for a notation that several options use: the error names the option.
fn named<T: FromStr<Err = ParseError>>(
    option: &'static str,
    text: &Option<String>,
) -> Result<Option<T>, Failure> {
    let value = text.as_deref().map(str::parse).transpose();
    value.map_err(|error| {
        refusal(ParseError {
            what: option,
            ..error
        })
    })
}

fn duration(option: &'static str, text: &Option<String>) -> Result<Option<Duration>, Failure> {
    Ok(named::<Span>(option, text)?.map(|span| span.0))
}

pub(crate) fn all<T: FromStr<Err = ParseError>>(texts: &[String]) -> Result<Vec<T>, Failure> {
    texts.iter().map(|text| one(text)).collect()
}

fn refusal(error: ParseError) -> Failure {
    Failure::of(&error)
}

#[cfg(test)]
mod tests;
