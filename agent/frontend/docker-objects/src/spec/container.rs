//! The container of a task.

use bollard_stubs::models as docker;
use docker::{
    TaskSpecContainerSpecIsolationEnum as Isolation,
    TaskSpecContainerSpecPrivilegesAppArmorModeEnum as AppArmor,
    TaskSpecContainerSpecPrivilegesSeccompModeEnum as Seccomp,
};
use model::{CommandLine, ContainerSpec, HealthCheck};
use spec::limit::Ulimit;
use spec::security::SecurityOption;

use super::mounts;
use crate::error::{Invalid, Result};
use crate::names::Names;
use crate::object::{number, read_map, read_ms, refuse, show_map, show_ns, some};

pub(super) fn read(spec: docker::TaskSpecContainerSpec, names: &Names) -> Result<ContainerSpec> {
    let is_isolated = matches!(spec.isolation, Some(Isolation::HYPERV | Isolation::PROCESS));
    refuse(&[("Isolation", is_isolated)])?;
    let line = |words: Option<Vec<String>>| words.and_then(some).map(|words| CommandLine { words });
    let grace = spec.stop_grace_period;
    let grace = grace.map(|ns| read_ms("StopGracePeriod", Some(ns)));
    let dns = spec.dns_config.unwrap_or_default();
    let mounts = spec.mounts.into_iter().flatten().map(mounts::read);
    let secrets = spec.secrets.into_iter().flatten();
    let configs = spec.configs.into_iter().flatten();
    Ok(ContainerSpec {
        image: spec.image.unwrap_or_default(),
        entrypoint: line(spec.command),
        command: line(spec.args),
        env: spec.env.unwrap_or_default(),
        hostname: spec.hostname.unwrap_or_default(),
        labels: read_map(spec.labels),
        dir: spec.dir.unwrap_or_default(),
        user: spec.user.unwrap_or_default(),
        groups: spec.groups.unwrap_or_default(),
        mounts: mounts.collect::<Result<_>>()?,
        stop_grace_ms: grace.transpose()?,
        stop_signal: spec.stop_signal.unwrap_or_default(),
        tty: spec.tty.unwrap_or_default(),
        open_stdin: spec.open_stdin.unwrap_or_default(),
        healthcheck: spec.healthcheck.map(read_health).transpose()?,
        secrets: secrets
            .map(|secret| mounts::read_secret(secret, names))
            .collect::<Result<_>>()?,
        configs: configs
            .map(|config| mounts::read_config(config, names))
            .collect::<Result<_>>()?,
        read_only: spec.read_only.unwrap_or_default(),
        init: spec.init.unwrap_or_default(),
        sysctls: read_map(spec.sysctls),
        cap_add: spec.capability_add.unwrap_or_default(),
        cap_drop: spec.capability_drop.unwrap_or_default(),
        ulimits: spec
            .ulimits
            .into_iter()
            .flatten()
            .map(read_ulimit)
            .collect(),
        oom_score_adj: some(number("OomScoreAdj", spec.oom_score_adj)?),
        security_opt: read_privileges(spec.privileges.unwrap_or_default())?,
        extra_hosts: read_hosts(&spec.hosts.unwrap_or_default())?,
        dns: dns.nameservers.unwrap_or_default(),
        dns_search: dns.search.unwrap_or_default(),
        dns_options: dns.options.unwrap_or_default(),
        ..ContainerSpec::default()
    })
}

pub(super) fn show(spec: &ContainerSpec, names: &Names) -> docker::TaskSpecContainerSpec {
    let words = |line: &Option<CommandLine>| some(line.as_ref()?.words.clone());
    docker::TaskSpecContainerSpec {
        image: Some(spec.image.clone()),
        labels: show_map(&spec.labels),
        command: words(&spec.entrypoint),
        args: words(&spec.command),
        hostname: some(spec.hostname.clone()),
        env: some(spec.env.clone()),
        dir: some(spec.dir.clone()),
        user: some(spec.user.clone()),
        groups: some(spec.groups.clone()),
        privileges: some(show_privileges(&spec.security_opt)),
        tty: some(spec.tty),
        open_stdin: some(spec.open_stdin),
        read_only: some(spec.read_only),
        mounts: some(spec.mounts.iter().map(mounts::show).collect()),
        stop_signal: some(spec.stop_signal.clone()),
        stop_grace_period: spec.stop_grace_ms.map(show_ns),
        healthcheck: spec.healthcheck.as_ref().map(show_health),
        hosts: some(
            spec.extra_hosts
                .iter()
                .filter_map(|host| show_host(host))
                .collect(),
        ),
        dns_config: some(docker::TaskSpecContainerSpecDnsConfig {
            nameservers: some(spec.dns.clone()),
            search: some(spec.dns_search.clone()),
            options: some(spec.dns_options.clone()),
        }),
        secrets: some(
            spec.secrets
                .iter()
                .map(|secret| mounts::show_secret(secret, names))
                .collect(),
        ),
        configs: some(
            spec.configs
                .iter()
                .map(|config| mounts::show_config(config, names))
                .collect(),
        ),
        oom_score_adj: spec.oom_score_adj.map(i64::from),
        isolation: Some(Isolation::DEFAULT),
        init: some(spec.init),
        sysctls: show_map(&spec.sysctls),
        capability_add: some(spec.cap_add.clone()),
        capability_drop: some(spec.cap_drop.clone()),
        ulimits: some(
            spec.ulimits
                .iter()
                .filter_map(|ulimit| show_ulimit(ulimit))
                .collect(),
        ),
    }
}

fn read_health(check: docker::HealthConfig) -> Result<HealthCheck> {
    Ok(HealthCheck {
        test: check.test.unwrap_or_default(),
        interval_ms: read_ms("Healthcheck.Interval", check.interval)?,
        timeout_ms: read_ms("Healthcheck.Timeout", check.timeout)?,
        retries: number("Healthcheck.Retries", check.retries)?,
        start_period_ms: read_ms("Healthcheck.StartPeriod", check.start_period)?,
        start_interval_ms: read_ms("Healthcheck.StartInterval", check.start_interval)?,
    })
}

fn show_health(check: &HealthCheck) -> docker::HealthConfig {
    docker::HealthConfig {
        test: some(check.test.clone()),
        interval: some(show_ns(check.interval_ms)),
        timeout: some(show_ns(check.timeout_ms)),
        retries: some(check.retries.into()),
        start_period: some(show_ns(check.start_period_ms)),
        start_interval: some(show_ns(check.start_interval_ms)),
    }
}

fn read_ulimit(limit: docker::ResourcesUlimits) -> String {
    let soft = limit.soft.unwrap_or(0);
    let hard = limit.hard.unwrap_or(0);
    format!("{}={soft}:{hard}", limit.name.unwrap_or_default())
}

fn show_ulimit(text: &str) -> Option<docker::ResourcesUlimits> {
    let limit: Ulimit = text.parse().ok()?;
    Some(docker::ResourcesUlimits {
        name: Some(limit.name),
        soft: Some(i64::try_from(limit.soft).unwrap_or(-1)),
        hard: Some(i64::try_from(limit.hard).unwrap_or(-1)),
    })
}

/// Docker has lines of /etc/hosts: an address and its names.
fn read_hosts(lines: &[String]) -> Result<Vec<String>> {
    let mut hosts = Vec::new();
    for line in lines {
        let Some((address, names)) = line.trim().split_once(char::is_whitespace) else {
            let message = format!("Hosts: {line:?} is not an address followed by names");
            return Err(Invalid::new(message));
        };
        hosts.extend(
            names
                .split_whitespace()
                .map(|name| format!("{name}:{address}")),
        );
    }
    Ok(hosts)
}

fn show_host(host: &str) -> Option<String> {
    let (name, address) = host.split_once(['=', ':'])?;
    Some(format!("{} {name}", address.trim_matches(['[', ']'])))
}

fn read_privileges(privileges: docker::TaskSpecContainerSpecPrivileges) -> Result<Vec<String>> {
    let mut selinux = privileges.se_linux_context.unwrap_or_default();
    let has_no_label = selinux.disable.take() == Some(true);
    let labels = [selinux.user, selinux.role, selinux.typ, selinux.level];
    let seccomp = privileges.seccomp.unwrap_or_default().mode;
    let apparmor = privileges.app_armor.unwrap_or_default().mode;
    refuse(&[
        (
            "CredentialSpec",
            privileges.credential_spec.and_then(some).is_some(),
        ),
        (
            "SELinuxContext",
            labels.iter().flatten().any(|label| !label.is_empty()),
        ),
        ("a custom Seccomp profile", seccomp == Some(Seccomp::CUSTOM)),
    ])?;
    let options = [
        (
            "no-new-privileges",
            privileges.no_new_privileges == Some(true),
        ),
        ("seccomp=unconfined", seccomp == Some(Seccomp::UNCONFINED)),
        ("apparmor=unconfined", apparmor == Some(AppArmor::DISABLED)),
        ("label=disable", has_no_label),
    ];
    let chosen = options.into_iter().filter(|(_, is_set)| *is_set);
    Ok(chosen.map(|(option, _)| option.to_owned()).collect())
}

fn show_privileges(options: &[String]) -> docker::TaskSpecContainerSpecPrivileges {
    let mut shown = docker::TaskSpecContainerSpecPrivileges::default();
    for option in options.iter().filter_map(|option| option.parse().ok()) {
        match option {
            SecurityOption::NoNewPrivileges(is_set) => shown.no_new_privileges = some(is_set),
            SecurityOption::SeccompUnconfined => {
                shown.seccomp.get_or_insert_default().mode = Some(Seccomp::UNCONFINED);
            }
            SecurityOption::AppArmor(profile) if profile == "unconfined" => {
                shown.app_armor.get_or_insert_default().mode = Some(AppArmor::DISABLED);
            }
            SecurityOption::NoLabel => {
                shown.se_linux_context.get_or_insert_default().disable = Some(true);
            }
            _ => {}
        }
    }
    shown
}

/// Whether Docker's form can express a security option.
pub(super) fn is_shown(option: &String) -> bool {
    some(show_privileges(std::slice::from_ref(option))).is_some()
}
