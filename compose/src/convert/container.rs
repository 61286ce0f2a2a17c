//! The container of a service.

use std::collections::BTreeMap;

use model::{CommandLine, ContainerSpec, MountSpec};
use spec::container::check_oom_score;
use spec::device::DeviceSpec;
use spec::limit::Ulimit;
use spec::log::{LogConfig, LogDriver};
use spec::mount;
use spec::network::{ExtraHost, NameServer};
use spec::security::{CapabilityName, SecurityOption, Sysctl};
use spec::signal;
use spec::user::User;

use super::names::names_owner;
use super::tables::Tables;
use super::{health, options};
use crate::error::Result;
use crate::request::Dialect;
use crate::tree::{Key, Value};
use crate::view::{Fields, View};

pub(super) fn container(fields: &Fields<'_>, tables: &mut Tables<'_>) -> Result<ContainerSpec> {
    let mut mounts = fields.or_default("volumes", |view| {
        tables.volumes.mounts(view, &mut tables.secrets)
    })?;
    mounts.extend(fields.or_default("tmpfs", tmpfs)?);
    let log = fields.or_default("logging", logging)?;
    let mut container = ContainerSpec {
        entrypoint: fields.maybe("entrypoint", words)?,
        command: fields.maybe("command", words)?,
        env: fields.or_default("environment", environment)?,
        hostname: fields.or_default("hostname", View::string)?,
        domainname: fields.or_default("domainname", View::string)?,
        labels: fields.or_default("labels", View::pairs)?,
        dir: fields.or_default("working_dir", View::string)?,
        user: fields.or_default("user", |view| {
            view.parse::<User>().and_then(|_| view.string())
        })?,
        groups: fields.or_default("group_add", View::strings)?,
        mounts,
        stop_grace_ms: fields.maybe("stop_grace_period", View::milliseconds)?,
        stop_signal: fields.or_default("stop_signal", |view| {
            view.read(signal::parse).and_then(|_| view.string())
        })?,
        tty: fields.or_default("tty", View::boolean)?,
        open_stdin: fields.or_default("stdin_open", View::boolean)?,
        healthcheck: fields.maybe("healthcheck", health::check)?,
        secrets: fields.or_default("secrets", |view| tables.secrets.references(view))?,
        configs: fields.or_default("configs", |view| tables.configs.references(view))?,
        read_only: fields.or_default("read_only", View::boolean)?,
        init: fields.or_default("init", View::boolean)?,
        sysctls: fields.or_default("sysctls", sysctls)?,
        cap_add: fields.or_default("cap_add", View::checked::<CapabilityName>)?,
        cap_drop: fields.or_default("cap_drop", View::checked::<CapabilityName>)?,
        privileged: fields.or_default("privileged", View::boolean)?,
        ulimits: fields.or_default("ulimits", ulimits)?.into_keys().collect(),
        oom_score_adj: fields.maybe("oom_score_adj", oom_score)?,
        shm_bytes: fields.or_default("shm_size", View::bytes)?,
        security_opt: fields.or_default("security_opt", View::checked::<SecurityOption>)?,
        devices: fields.or_default("devices", devices)?,
        pid: fields.or_default("pid", |view| namespace(view, &["host"]))?,
        ipc: fields.or_default("ipc", |view| {
            namespace(view, &["host", "private", "shareable"])
        })?,
        cpu_shares: fields.or_default("cpu_shares", View::number)?,
        cgroup_parent: fields.or_default("cgroup_parent", View::string)?,
        extra_hosts: fields.or_default("extra_hosts", View::checked::<ExtraHost>)?,
        dns: fields.or_default("dns", View::checked::<NameServer>)?,
        dns_search: fields.or_default("dns_search", View::strings)?,
        dns_options: fields.or_default("dns_opt", View::strings)?,
        log_driver: log.driver.stored_name(),
        log_options: log.options,
        pull: fields.or_default("pull_policy", pull)?,
        options: options::read(fields)?,
        // The caller sets these.
        image: String::new(),
        memory_swap_bytes: 0,
        // Compose files have no credentials.
        registry_auth: None,
    };
    super::api_socket::provide(fields, tables, &mut container)?;
    Ok(container)
}

/// A command line, or its words. No words at all are none, not the image's.
pub(super) fn words(view: &View<'_>) -> Result<CommandLine> {
    let words = match &view.node.value {
        Value::List(_) => view.strings()?,
        _ => view.read(spec::shell_words::split)?,
    };
    Ok(CommandLine { words })
}

/// `NAME=VALUE`, or `NAME` for a variable that is set nowhere: the container does not get it from
/// its image either.
pub(super) fn environment(view: &View<'_>) -> Result<Vec<String>> {
    let entry = |(key, value): (&Key, View<'_>)| {
        if value.node.is_null() {
            Ok(key.text.clone())
        } else {
            Ok(format!("{}={}", key.text, value.text()?))
        }
    };
    view.entries()?.into_iter().map(entry).collect()
}

fn tmpfs(view: &View<'_>) -> Result<Vec<MountSpec>> {
    let mount = |item: &View<'_>| {
        item.read(mount::MountSpec::parse_tmpfs)
            .map(MountSpec::from)
    };
    view.items()?.iter().map(mount).collect()
}

fn sysctls(view: &View<'_>) -> Result<BTreeMap<String, String>> {
    for (key, value) in view.entries()? {
        Sysctl::new(&key.text, value.text()?).map_err(|why| value.fault(why))?;
    }
    view.pairs()
}

/// The limits, by the text that a service stores.
pub(super) fn ulimits(view: &View<'_>) -> Result<BTreeMap<String, Ulimit>> {
    let mut limits = BTreeMap::new();
    for (key, entry) in view.entries()? {
        let values = match &entry.node.value {
            Value::Map(_) => {
                let fields = entry.fields()?;
                let soft = fields.maybe("soft", View::string)?;
                let hard = fields.maybe("hard", View::string)?;
                fields.finish()?;
                match (soft, hard) {
                    (Some(soft), Some(hard)) => format!("{soft}:{hard}"),
                    _ => return Err(entry.fault("must have both `soft` and `hard`")),
                }
            }
            _ => {
                let both = entry.text()?;
                format!("{both}:{both}")
            }
        };
        let limit = format!("{}={values}", key.text);
        let read: Result<Ulimit, _> = limit.parse();
        limits.insert(limit, read.map_err(|why| entry.fault(why))?);
    }
    Ok(limits)
}

fn oom_score(view: &View<'_>) -> Result<i32> {
    let score = view.number::<i32>()?;
    check_oom_score(score).map_err(|why| view.fault(why))?;
    Ok(score)
}

fn devices(view: &View<'_>) -> Result<Vec<String>> {
    let mut devices = Vec::new();
    for item in view.items()? {
        let text = match &item.node.value {
            Value::Map(_) => {
                let fields = item.fields()?;
                let source = fields.or_default("source", View::string)?;
                let target = fields.maybe("target", View::string)?;
                let permissions = fields.maybe("permissions", View::string)?;
                fields.finish()?;
                let target = target.unwrap_or_else(|| source.clone());
                format!(
                    "{source}:{target}:{}",
                    permissions.as_deref().unwrap_or("rwm")
                )
            }
            _ => item.string()?,
        };
        let read: Result<DeviceSpec, _> = text.parse();
        read.map_err(|why| item.fault(why))?;
        devices.push(text);
    }
    Ok(devices)
}

fn namespace(view: &View<'_>, words: &[&'static str]) -> Result<String> {
    let text = view.text()?;
    if names_owner(text) {
        // The task has it among its shares.
        return Ok(String::new());
    }
    let choices: Vec<(&str, &str)> = words.iter().map(|word| (*word, *word)).collect();
    view.choice(&choices).map(str::to_owned)
}

fn logging(view: &View<'_>) -> Result<LogConfig> {
    let fields = view.fields()?;
    let driver = fields.maybe("driver", log_driver)?;
    let options = fields.or_default("options", View::pairs)?;
    fields.finish()?;
    let Some(driver) = driver.unwrap_or(Some(LogDriver::default())) else {
        return Ok(LogConfig::default());
    };
    let log = LogConfig { driver, options };
    let settings = log
        .settings()
        .map_err(|error| view.fault(error.to_string()))?;
    for name in settings.unsupported {
        view.warn(format!(
            "log option `{name}` is ignored: it is not supported with the driver `{}`",
            driver.name()
        ));
    }
    Ok(log)
}

/// `None`, with a warning, if the driver is not supported.
fn log_driver(view: &View<'_>) -> Result<Option<LogDriver>> {
    let name = view.string()?;
    let driver = name.parse().ok();
    if driver.is_none() {
        let instead = if view.on_host() {
            "logs stay on this host, and `compose logs` shows them"
        } else {
            "logs stay on the task's node, and `service logs` shows them"
        };
        view.warn(format!(
            "logging driver `{name}` is not supported: {instead}"
        ));
    }
    Ok(driver)
}

fn pull(view: &View<'_>) -> Result<String> {
    let text = view.text()?;
    let interval = spec::mode::update_interval(text).map_err(|why| view.fault(why))?;
    if interval.is_some() {
        return Ok(text.to_owned());
    }
    if text == "refresh" {
        view.warn("means `always` here; for automatic updates, use one such as `every_12h`");
        return Ok("always".to_owned());
    }
    if text == "build" {
        if view.notes.dialect == Dialect::Swarm {
            view.warn("means `missing` here; only `minictl up` builds a service with `image`");
        }
        return Ok("missing".to_owned());
    }
    let pull = view.choice(&[
        ("missing", "missing"),
        ("always", "always"),
        ("never", "never"),
        ("if_not_present", "missing"),
    ])?;
    Ok(pull.to_owned())
}
