//! The differences between two specifications, one per line, for people. Secrets are hidden:
//! registry credentials, and variables whose names suggest a secret.
//!
//! Each struct is either destructured completely or compared as a whole, so no field is forgotten.

mod options;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use model::{
    Canary, CommandLine, ContainerSpec, Dependency, DependencyCondition, EndpointSpec,
    FailureAction, FileReference, HealthCheck, MountSpec, NetworkAttachment, Placement,
    PortProtocol, PortSpec, PublishMode, ResourceSpec, RestartCondition, RestartPolicy,
    ServiceMode, ServiceSpec, SpreadPreference, UpdateConfig, UpdateOrder,
};

/// The words that, in the name of a variable, make its value hidden.
const SECRET: &[&str] = &["PASS", "SECRET", "TOKEN", "KEY", "CREDENTIAL", "AUTH"];

/// What a new service is.
pub(super) fn of_new(spec: &ServiceSpec) -> Vec<String> {
    vec![format!("image: {}", spec.task.container.image), mode(spec)]
}

/// The changes to a service, one line each: `image: blog:v1 -> blog:v2`.
pub fn of_change(old: &ServiceSpec, new: &ServiceSpec) -> Vec<String> {
    let ServiceSpec {
        name,
        labels,
        task,
        mode,
        update,
        rollback,
        endpoint,
        depends_on,
        gate,
        autoscale,
        schedule,
        triggers,
        canary,
        spelling: _,
        base_image: _,
        volumes,
    } = new;
    let mut lines = Lines(Vec::new());
    lines.value("name", &old.name, name);
    if old.mode != *mode {
        match (number(old), number(new)) {
            (Some(old), Some(new)) => lines.value("replicas", &old.to_string(), &new.to_string()),
            _ => lines.value("mode", &self::mode(old), &self::mode(new)),
        }
    }
    lines.map("labels", &old.labels, labels);
    lines.task(&old.task, task);
    lines.described("update", &old.update, update, pacing);
    lines.described("rollback", &old.rollback, rollback, pacing);
    lines.described("canary", &old.canary, canary, self::canary);
    lines.endpoint(&old.endpoint, endpoint);
    lines.items("depends_on", &old.depends_on, depends_on, dependencies);
    lines.differs("gate", old.gate != *gate);
    lines.differs("autoscale", old.autoscale != *autoscale);
    lines.value("schedule", &old.schedule, schedule);
    lines.differs("triggers", old.triggers != *triggers);
    lines.differs("replication or backups", old.volumes != *volumes);
    lines.0
}

/// The output lines.
struct Lines(Vec<String>);

impl Lines {
    fn value(&mut self, what: &str, old: &str, new: &str) {
        if old != new {
            let shown = |value: &str| {
                if value.is_empty() {
                    "none".to_owned()
                } else {
                    value.to_owned()
                }
            };
            self.0
                .push(format!("{what}: {} -> {}", shown(old), shown(new)));
        }
    }

    fn differs(&mut self, what: &str, differs: bool) {
        if differs {
            self.0.push(format!("{what}: changed"));
        }
    }

    fn list(&mut self, what: &str, old: &[String], new: &[String]) {
        let (were, are): (BTreeSet<_>, BTreeSet<_>) = (old.iter().collect(), new.iter().collect());
        let added = are.difference(&were).map(|word| format!("+{word}"));
        let gone = were.difference(&are).map(|word| format!("-{word}"));
        let words: Vec<_> = added.chain(gone).collect();
        if words.is_empty() {
            self.differs(what, old != new)
        } else {
            self.0.push(format!("{what}: {}", words.join(" ")))
        }
    }

    /// Compares two values like `value`, and also reports a change that `show` leaves out.
    fn described<T: PartialEq>(&mut self, what: &str, old: &T, new: &T, show: fn(&T) -> String) {
        let was = show(old);
        let is = show(new);
        self.value(what, &was, &is);
        self.differs(what, was == is && old != new);
    }

    /// Compares two lists like `list`, and also reports a change that `show` leaves out.
    fn items<T: PartialEq>(
        &mut self,
        what: &str,
        old: &[T],
        new: &[T],
        show: fn(&[T]) -> Vec<String>,
    ) {
        let were = show(old);
        let are = show(new);
        self.list(what, &were, &are);
        self.differs(what, were == are && old != new);
    }

    /// Shows new and changed entries with their values, and removed ones by name.
    fn map(&mut self, what: &str, old: &BTreeMap<String, String>, new: &BTreeMap<String, String>) {
        let set = new
            .iter()
            .filter(|(name, value)| old.get(*name) != Some(*value))
            .map(|(name, value)| format!("+{name}={}", shown(name, value)));
        let gone = old.keys().filter(|name| !new.contains_key(*name));
        let words: Vec<_> = set.chain(gone.map(|name| format!("-{name}"))).collect();
        if !words.is_empty() {
            self.0.push(format!("{what}: {}", words.join(" ")));
        }
    }

    fn container(&mut self, old: &ContainerSpec, new: &ContainerSpec) {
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
            secrets,
            configs,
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
            log_driver,
            log_options,
            pull,
            memory_swap_bytes,
            cpu_shares,
            options,
            // `apply_spec` reports it.
            registry_auth: _,
        } = new;
        self.value("image", &old.image, image);
        self.described("entrypoint", &old.entrypoint, entrypoint, command_line);
        self.described("command", &old.command, command, command_line);
        let count = self.0.len();
        self.map("env", &variables(&old.env), &variables(env));
        self.differs("env", self.0.len() == count && old.env != *env);
        self.value("hostname", &old.hostname, hostname);
        self.value("domainname", &old.domainname, domainname);
        self.map("container labels", &old.labels, labels);
        self.value("working_dir", &old.dir, dir);
        self.value("user", &old.user, user);
        self.list("groups", &old.groups, groups);
        self.items("mounts", &old.mounts, mounts, self::mounts);
        self.0.extend(changed_files(&old.mounts, mounts));
        self.described(
            "stop_grace_period",
            &old.stop_grace_ms,
            stop_grace_ms,
            period,
        );
        self.value("stop_signal", &old.stop_signal, stop_signal);
        self.differs("tty", (old.tty, old.open_stdin) != (*tty, *open_stdin));
        self.described("healthcheck", &old.healthcheck, healthcheck, health);
        self.items("secrets", &old.secrets, secrets, files);
        self.items("configs", &old.configs, configs, files);
        self.differs("read_only", old.read_only != *read_only);
        self.differs("init", old.init != *init);
        self.map("sysctls", &old.sysctls, sysctls);
        self.list("cap_add", &old.cap_add, cap_add);
        self.list("cap_drop", &old.cap_drop, cap_drop);
        self.differs("privileged", old.privileged != *privileged);
        self.list("ulimits", &old.ulimits, ulimits);
        self.differs("oom_score_adj", old.oom_score_adj != *oom_score_adj);
        self.described("shm_size", &old.shm_bytes, shm_bytes, u64::to_string);
        self.list("security_opt", &old.security_opt, security_opt);
        self.list("devices", &old.devices, devices);
        self.value("pid", &old.pid, pid);
        self.value("ipc", &old.ipc, ipc);
        self.value("cgroup_parent", &old.cgroup_parent, cgroup_parent);
        self.list("extra_hosts", &old.extra_hosts, extra_hosts);
        self.list("dns", &old.dns, dns);
        self.list("dns_search", &old.dns_search, dns_search);
        self.list("dns_opt", &old.dns_options, dns_options);
        self.value("logging.driver", &old.log_driver, log_driver);
        self.map("logging", &old.log_options, log_options);
        self.described("cpu_shares", &old.cpu_shares, cpu_shares, u64::to_string);
        self.value("pull_policy", &old.pull, pull);
        self.differs("memswap_limit", old.memory_swap_bytes != *memory_swap_bytes);
        self.options(&old.options, options);
    }

    fn placement(&mut self, old: &Placement, new: &Placement) {
        let Placement {
            constraints,
            preferences,
            max_replicas_per_node,
            platforms,
            rebalance,
            stateless,
            at_most_one,
        } = new;
        self.list("constraints", &old.constraints, constraints);
        self.items("spread", &old.preferences, preferences, spread);
        self.described(
            "max_replicas_per_node",
            &old.max_replicas_per_node,
            max_replicas_per_node,
            u64::to_string,
        );
        self.described("rebalance", &old.rebalance, rebalance, bool::to_string);
        self.described("stateless", &old.stateless, stateless, bool::to_string);
        self.described(
            "at most one",
            &old.at_most_one,
            at_most_one,
            bool::to_string,
        );
        self.differs("platforms", old.platforms != *platforms);
    }

    fn endpoint(&mut self, old: &EndpointSpec, new: &EndpointSpec) {
        let EndpointSpec {
            mode,
            ports,
            prefer_local,
            balance_evenly,
            drain_ms,
            addresses,
        } = new;
        self.items("ports", &old.ports, ports, self::ports);
        self.differs("endpoint mode", old.mode != *mode);
        self.described(
            "prefer_local",
            &old.prefer_local,
            prefer_local,
            bool::to_string,
        );
        self.described(
            "balance_evenly",
            &old.balance_evenly,
            balance_evenly,
            bool::to_string,
        );
        self.map("address", &old.addresses, addresses);
        self.described("drain", &old.drain_ms, drain_ms, period);
    }
}

fn shown<'a>(name: &str, value: &'a str) -> &'a str {
    let name = name.to_uppercase();
    if SECRET.iter().any(|word| name.contains(word)) {
        "***"
    } else {
        value
    }
}

fn number(spec: &ServiceSpec) -> Option<u64> {
    match &spec.mode {
        Some(ServiceMode::Replicated(mode)) => Some(mode.replicas),
        _ => None,
    }
}

fn mode(spec: &ServiceSpec) -> String {
    match &spec.mode {
        Some(ServiceMode::Replicated(mode)) => format!("replicas: {}", mode.replicas),
        Some(ServiceMode::Global(_)) => "global".to_owned(),
        Some(ServiceMode::ReplicatedJob(job)) => match job.concurrent {
            0 => format!("a job of {} completions", job.completions),
            most => format!("a job of {} completions, {most} at once", job.completions),
        },
        Some(ServiceMode::GlobalJob(_)) => "a global job".to_owned(),
        None => "none".to_owned(),
    }
}

/// An entrypoint or a command, quoted as for a shell; empty if the image decides.
pub fn command_line(words: &Option<CommandLine>) -> String {
    words
        .as_ref()
        .map_or_else(String::new, |words| spec::shell_words::join(&words.words))
}

fn variables(env: &[String]) -> BTreeMap<String, String> {
    env.iter()
        .map(|variable| match variable.split_once('=') {
            Some((name, value)) => (name.to_owned(), value.to_owned()),
            None => (variable.clone(), String::new()),
        })
        .collect()
}

fn mounts(mounts: &[MountSpec]) -> Vec<String> {
    mounts
        .iter()
        .map(|mount| {
            let mode = if mount.read_only { ":ro" } else { "" };
            let option = |name: &str| mount.driver_options.get(name).map_or("", String::as_str);
            // Not `o`: there may be a password in it.
            let device = if mount.driver_options.is_empty() {
                String::new()
            } else {
                format!(" ({} {})", option("type"), option("device"))
            };
            let volume = mount.directory_volume.as_ref();
            let volume = volume.map_or(String::new(), |name| format!(" (as volume {name})"));
            let part = mount.part.as_ref();
            let part = part.map_or(String::new(), |path| format!(" (only {path})"));
            format!(
                "{}:{}{mode}{device}{volume}{part}",
                mount.source, mount.target
            )
        })
        .collect()
}

/// Names the files of the project that have changed. A checksum would let readers test guesses.
fn changed_files(old: &[MountSpec], new: &[MountSpec]) -> BTreeSet<String> {
    let line = |mount: &MountSpec| {
        let is = mount.files.as_ref()?;
        let mut before = old.iter().flat_map(|old| &old.files);
        let was = before.find(|was| was.path == is.path)?;
        (was.checksum() != is.checksum()).then(|| format!("files of {}: changed", is.path))
    };
    new.iter().filter_map(line).collect()
}

fn files(files: &[FileReference]) -> Vec<String> {
    files
        .iter()
        .map(|file| {
            if file.target.is_empty() {
                file.source.clone()
            } else {
                format!("{}:{}", file.source, file.target)
            }
        })
        .collect()
}

fn spread(preferences: &[SpreadPreference]) -> Vec<String> {
    preferences
        .iter()
        .map(|preference| match preference.max_skew {
            0 => preference.over.clone(),
            skew => format!("{} (at most {skew} apart)", preference.over),
        })
        .collect()
}

fn networks(networks: &[NetworkAttachment]) -> Vec<String> {
    networks
        .iter()
        .map(|network| {
            if network.aliases.is_empty() {
                network.network.clone()
            } else {
                format!("{} as {}", network.network, network.aliases.join(","))
            }
        })
        .collect()
}

fn period(ms: &Option<u64>) -> String {
    ms.map_or_else(String::new, time)
}

fn health(check: &Option<HealthCheck>) -> String {
    let Some(check) = check else {
        return String::new();
    };
    let mut parts = check.test.clone();
    for (what, ms) in [
        ("interval", check.interval_ms),
        ("timeout", check.timeout_ms),
        ("start_period", check.start_period_ms),
        ("start_interval", check.start_interval_ms),
    ] {
        if ms != 0 {
            parts.push(format!("{what}={}", time(ms)));
        }
    }
    if check.retries != 0 {
        parts.push(format!("retries={}", check.retries));
    }
    parts.join(" ")
}

/// Reservations and limits: `limit cpus=0.5, limit pids=100`; empty if there are none.
pub fn resources(resources: &ResourceSpec) -> String {
    let mut parts = Vec::new();
    for (what, of) in [
        ("reserved", &resources.reservations),
        ("limit", &resources.limits),
    ] {
        if of.nano_cpus != 0 {
            parts.push(format!("{what} cpus={}", of.nano_cpus as f64 / 1e9));
        }
        if of.memory_bytes != 0 {
            // Exactly, because two amounts that differ must not look the same.
            parts.push(match of.memory_bytes {
                bytes if bytes % (1 << 20) == 0 => format!("{what} memory={}MiB", bytes >> 20),
                bytes => format!("{what} memory={bytes}"),
            });
        }
    }
    if resources.pids != 0 {
        parts.push(format!("limit pids={}", resources.pids));
    }
    parts.join(", ")
}

fn restart(policy: &RestartPolicy) -> String {
    let mut text = match policy.condition() {
        RestartCondition::Any => "any",
        RestartCondition::OnFailure => "on-failure",
        RestartCondition::None => "none",
    }
    .to_owned();
    if policy.delay_ms != 0 {
        text += &format!(" delay={}", time(policy.delay_ms));
    }
    if policy.max_attempts != 0 {
        text += &format!(" max_attempts={}", policy.max_attempts);
    }
    if policy.window_ms != 0 {
        text += &format!(" window={}", time(policy.window_ms));
    }
    text
}

fn pacing(config: &Option<UpdateConfig>) -> String {
    let Some(config) = config else {
        return String::new();
    };
    let action = match config.failure_action() {
        FailureAction::Auto => "default",
        FailureAction::Pause => "pause",
        FailureAction::Continue => "continue",
        FailureAction::Rollback => "rollback",
    };
    let order = match config.order() {
        UpdateOrder::Auto => "auto",
        UpdateOrder::StartFirst => "start-first",
        UpdateOrder::StopFirst => "stop-first",
    };
    format!(
        "parallelism={} delay={} failure_action={action} monitor={} max_failure_ratio={} order={order}",
        config.parallelism,
        time(config.delay_ms),
        time(config.monitor_ms),
        config.max_failure_ratio,
    )
}

fn canary(canary: &Option<Canary>) -> String {
    match canary {
        None => String::new(),
        Some(canary) if canary.for_ms == 0 => format!("{} until approved", canary.replicas),
        Some(canary) => format!("{} for {}", canary.replicas, time(canary.for_ms)),
    }
}

fn ports(ports: &[PortSpec]) -> Vec<String> {
    let port = |port: &PortSpec| {
        let protocol = match port.protocol() {
            PortProtocol::Tcp => "tcp",
            PortProtocol::Udp => "udp",
            PortProtocol::Sctp => "sctp",
        };
        let host = match port.mode() {
            PublishMode::Host => " of the task's node",
            PublishMode::Ingress => "",
            PublishMode::Http => " by HTTP",
        };
        let address = port.written_address();
        let address = address.map_or(String::new(), |address| format!("{address}:"));
        match port.published {
            0 => format!("{address}{}/{protocol}{host}", port.target),
            published => format!("{address}{published}:{}/{protocol}{host}", port.target),
        }
    };
    ports.iter().map(port).collect()
}

fn dependencies(all: &[Dependency]) -> Vec<String> {
    let dependency = |dependency: &Dependency| {
        let condition = match dependency.condition() {
            DependencyCondition::Started => "service_started",
            DependencyCondition::Healthy => "service_healthy",
            DependencyCondition::CompletedSuccessfully => "service_completed_successfully",
        };
        let optional = if dependency.optional {
            " (not required)"
        } else {
            ""
        };
        let restart = if dependency.restart {
            " (restarts with it)"
        } else {
            ""
        };
        format!("{} {condition}{optional}{restart}", dependency.service)
    };
    all.iter().map(dependency).collect()
}

fn time(ms: u64) -> String {
    match ms % 1000 {
        0 => format!("{}s", ms / 1000),
        _ => format!("{ms}ms"),
    }
}
