//! The allowances that a stack needs, and the builds that a manager runs for it.
//!
//! No pattern here uses `..`, so a new field doesn't compile until somebody has decided whether it
//! can reach beyond its stack. Text values are compared with lists of what is known to be harmless.

mod task;

use std::collections::BTreeMap;

use model::http::{self, PLAIN_PORT, RouteOptions, TLS_PORT};
use model::volume::BackupPolicy;
use model::{
    BuildSpec, ConfigSpec, ContainerSpec, Dependency, EndpointSpec, FileReference, HttpRules,
    MountKind, MountSpec, NetworkSpec, PortProtocol, PortSpec, ProjectFiles, PublishMode,
    STACK_LABEL, SecretSpec, ServiceSpec, StackSpec, VolumePolicy,
};
use store::View;

use super::ownership::{Labels, Owner, registry_on_node, repository};
use crate::allocator::{self, INGRESS};

/// Default capabilities that are commonly added again after `cap_drop: [ALL]`.
const CAPABILITIES: &str =
    "CHOWN DAC_OVERRIDE FOWNER FSETID KILL NET_BIND_SERVICE SETGID SETUID SYS_CHROOT";
const SECURITY_OPTIONS: &str = "no-new-privileges no-new-privileges:true no-new-privileges=true";
const ULIMITS: &str = "core fsize memlock nofile nproc stack";
const TMPFS_OPTIONS: &str = "async atime defaults diratime dirsync exec gid mode noatime nodev \
    nodiratime noexec norelatime nostrictatime nosuid relatime ro rw size strictatime sync uid";
const NETWORK_OPTIONS: &str = "mtu com.docker.network.driver.mtu";

/// Maps each allowance to the first object that needs it.
pub(super) fn of(view: &View, spec: &StackSpec, builds: &[BuildSpec]) -> BTreeMap<String, String> {
    let StackSpec {
        name,
        services,
        networks,
        secrets,
        configs,
        commit: _,
        untouched: _,
        prune: _,
        allow_dip: _,
        start: _,
        stop_timeout_ms: _,
        keeps_existing: _,
        monitor_ms: _,
        rolls_like_swarm: _,
        data_warnings: _,
    } = spec;

    let mut needs = RequiredAllowances {
        stack: Owner::new(view, name),
        object: String::new(),
        found: BTreeMap::new(),
    };
    for service in services {
        needs.service(service);
        needs.shared_networks(&allocator::attach_ingress_with(
            view,
            networks,
            service.clone(),
        ));
    }
    needs.running_owners(services);
    for network in networks {
        needs.network(network);
    }
    for SecretSpec {
        name,
        labels,
        data: _,
    } in secrets
    {
        needs.object("secret", name, needs.stack.has_secret(name), labels);
    }
    for ConfigSpec {
        name,
        labels,
        data: _,
    } in configs
    {
        needs.object("config", name, needs.stack.has_config(name), labels);
    }
    for build in builds {
        needs.build(build);
    }
    needs.found
}

struct RequiredAllowances<'a> {
    stack: Owner<'a>,
    /// The object that is being checked.
    object: String,
    found: BTreeMap<String, String>,
}

impl RequiredAllowances<'_> {
    fn add(&mut self, kind: &str, value: &str) {
        let entry = self.found.entry(format!("{kind}={value}"));
        entry.or_insert_with(|| self.object.clone());
    }

    fn add_unless(&mut self, is_harmless: bool, kind: &str, value: &str) {
        if !is_harmless {
            self.add(kind, value);
        }
    }

    fn object(&mut self, kind: &str, name: &str, is_own: bool, labels: &Labels) {
        self.object = format!("{kind} {name}");
        self.add_unless(is_own, kind, name);
        self.labels(labels, (kind == "service").then_some(http::PREFIX));
    }

    /// Labels that begin with `checked` are harmless, or are checked elsewhere.
    fn labels(&mut self, labels: &Labels, checked: Option<&str>) {
        for (name, value) in labels {
            let begins = |prefix: &str| name.to_lowercase().starts_with(prefix);
            if name == STACK_LABEL {
                self.add_unless(value == self.stack.name, "label", name);
            } else if name == model::GROUP_LABEL || name == model::IGNORE_DOWN_LABEL {
                // A group never reaches beyond its stack.
            } else if begins("mini.") || begins("com.docker.") {
                self.add_unless(checked.is_some_and(begins), "label", name);
            } else if let Some(proxy) = ["traefik", "caddy"].into_iter().find(|proxy| begins(proxy))
            {
                // These proxies route any host name that a label asks for.
                self.add("label", proxy);
            }
        }
    }

    /// Checks an image that a node looks up or pulls.
    fn image(&mut self, image: &str) {
        let image = repository(image);
        if let Some(registry) = registry_on_node(&image) {
            self.add("registry", registry);
        }
        self.add_unless(self.stack.may_run(&image), "image", &image);
    }

    fn build(&mut self, spec: &BuildSpec) {
        let BuildSpec {
            service,
            image,
            base_images,
            network,
            ulimits,
            host_network,
        } = spec;

        self.object = format!("the build of {service}");
        if let Some(name) = image.as_deref().map(repository) {
            self.add_unless(self.stack.has_image(&name), "push", &name);
        }
        for base_image in base_images {
            self.image(base_image);
        }
        // The name is one of the manager's host, whatever stack it begins with.
        if let Some(network) = network {
            self.add("network", network);
        }
        self.add_unless(!host_network, "network", "host");
        self.add_unless(sets_only(ULIMITS, ulimits), "option", "ulimits");
    }

    fn network(&mut self, spec: &NetworkSpec) {
        let NetworkSpec {
            name,
            labels,
            subnets,
            options,
            internal: _,
            attachable: _,
            ipv6: _,
            encrypted: _,
        } = spec;

        self.object("network", name, self.stack.has_network(name), labels);
        // Nodes route a subnet to its containers, even if it is that of another machine.
        for subnet in subnets {
            self.add("subnet", subnet);
        }
        self.add_unless(
            options.keys().all(|key| is_in(NETWORK_OPTIONS, key)),
            "option",
            "network_opts",
        );
    }

    fn service(&mut self, spec: &ServiceSpec) {
        let ServiceSpec {
            name,
            labels,
            task,
            endpoint,
            depends_on,
            volumes,
            spelling,
            base_image,
            mode: _,
            update: _,
            rollback: _,
            gate: _,
            autoscale: _,
            schedule: _,
            triggers: _,
            canary: _,
        } = spec;

        self.object("service", name, self.stack.has_service(name), labels);
        for volume in self.stack.foreign_volumes_of(name) {
            self.add("volume", volume);
        }
        self.task(task);
        if let Some(naming) = &task.naming {
            self.container_name(name, naming);
        }
        self.credentials(name, &task.container);
        // It changes what Docker's clients read, and then write back with their own rights.
        self.add_unless(spelling.is_empty(), "option", "spelling");
        // The leader asks its registry for newer versions.
        if let Some(image) = base_image {
            self.image(image);
        }

        for Dependency {
            service,
            condition: _,
            optional: _,
            restart: _,
        } in depends_on
        {
            self.add_unless(self.stack.has_service(service), "service", service);
        }

        for VolumePolicy {
            source,
            backup,
            replication: _,
        } in volumes
        {
            self.add_unless(self.stack.has_volume(source), "volume", source);
            if let Some(BackupPolicy {
                to,
                secret,
                schedule: _,
                keep: _,
                drill: _,
                without: _,
            }) = backup
            {
                self.add("backup", to);
                self.add_unless(self.stack.has_secret(secret), "secret", secret);
            }
        }

        // A service with invalid labels is refused for every caller, with a better message.
        for rules in http::rules(labels).unwrap_or_default() {
            self.site(&rules);
            self.ports(endpoint, &rules);
        }
    }

    /// Checks the networks that a service shares with others without asking for them. The service
    /// must be as it will run, because the managers add and remove `ingress`.
    fn shared_networks(&mut self, service: &ServiceSpec) {
        let networks = &service.task.networks;
        // A task without networks joins the bridge of its node.
        let has_other = service.task.shares_network() || !service.task.node_networks.is_empty();
        self.add_unless(!networks.is_empty() || has_other, "network", "bridge");

        // On `ingress`, a task with raw sockets could send packets in the name of another stack's.
        let is_on_ingress = networks.iter().any(|attached| attached.network == INGRESS);
        let mut dropped = service
            .task
            .container
            .cap_drop
            .iter()
            .map(|name| name.to_uppercase());
        if is_on_ingress && !dropped.any(|name| is_in("ALL NET_RAW CAP_NET_RAW", &name)) {
            self.object += ", which is on the network ingress without `cap_drop: [NET_RAW]`";
            self.add("cap", "NET_RAW");
        }
    }

    /// A service keeps its registry credentials if it gets no new ones. With another image, nodes
    /// would send them to a registry that the key's holder has chosen.
    fn credentials(&mut self, service: &str, new: &ContainerSpec) {
        if let Some(known) = self.stack.view.services().named(service) {
            let old = &known.spec.task.container;
            let inherits = old.registry_auth.is_some() && new.registry_auth.is_none();
            let own = repository(&new.image);
            // The credentials are for the registry of the service's own image.
            self.add_unless(!inherits || repository(&old.image) == own, "image", &own);
            for name in new
                .mounts
                .iter()
                .filter_map(MountSpec::image)
                .map(repository)
            {
                let is_known = old.named_images().any(|old| repository(old) == name);
                self.add_unless(!inherits || is_known, "image", &name);
            }
        }
    }

    fn site(&mut self, rules: &HttpRules) {
        let HttpRules {
            hosts,
            options,
            path_prefix: _,
            port: _,
            retries: _,
            timeout_ms: _,
            protocol: _,
            automatic: _,
            error_margin: _,
            keep_old: _,
            // These are `rules.secrets()`.
            tls: _,
            basic_auth: _,
        } = rules;
        let RouteOptions {
            redirect_from,
            forward_auth,
            proxy_protocol,
            hsts: _,
            headers: _,
            compress: _,
            forward_auth_headers: _,
            allow: _,
            protect: _,
            rate_limit: _,
            max_body: _,
            strip_prefix: _,
            sticky: _,
            maintenance: _,
            trusted_proxies: _,
            wait: _,
            only_http1: _,
            hides_addresses: _,
            hides_paths: _,
            probe_path: _,
            probe_interval: _,
        } = options;

        for host in hosts.iter().chain(redirect_from) {
            self.add("host", host);
        }
        for secret in rules.secrets() {
            self.add_unless(self.stack.has_secret(secret), "secret", secret);
        }
        // The first sends requests to any site, and the second changes a port for all its sites.
        self.add_unless(forward_auth.is_none(), "option", "forward-auth");
        self.add_unless(!proxy_protocol, "option", "proxy-protocol");
    }

    fn ports(&mut self, endpoint: &EndpointSpec, rules: &HttpRules) {
        let EndpointSpec {
            ports,
            mode: _,
            prefer_local: _,
            balance_evenly: _,
            drain_ms: _,
            addresses: _,
        } = endpoint;

        for port in ports {
            let PortSpec {
                published,
                name: _,
                protocol: _,
                target: _,
                mode: _,
                host_ip: _,
            } = port;

            let is_http = port.mode() == PublishMode::Http;
            let suffix = match port.protocol() {
                PortProtocol::Tcp if is_http => "/http",
                PortProtocol::Tcp => "",
                PortProtocol::Udp => "/udp",
                PortProtocol::Sctp => "/sctp",
            };

            // Plain HTTP on port 443 would keep all other sites from using TLS there.
            let is_shared = *published == u32::from(PLAIN_PORT)
                || *published == u32::from(TLS_PORT) && rules.has_tls();
            self.add_unless(
                *published == 0 || is_http && is_shared,
                "port",
                &format!("{published}{suffix}"),
            );
            self.add_unless(!is_http || !rules.hosts.is_empty(), "host", "*");
        }
    }

    fn container(&mut self, spec: &ContainerSpec) {
        let ContainerSpec {
            image,
            labels,
            mounts,
            secrets,
            configs,
            cap_add,
            privileged,
            ulimits,
            oom_score_adj,
            security_opt,
            devices,
            pid,
            ipc,
            cgroup_parent,
            dns,
            entrypoint: _,
            command: _,
            env: _,
            hostname: _,
            domainname: _,
            dir: _,
            user: _,
            groups: _,
            stop_grace_ms: _,
            stop_signal: _,
            tty: _,
            open_stdin: _,
            healthcheck: _,
            read_only: _,
            init: _,
            cap_drop: _,
            shm_bytes: _,
            extra_hosts: _,
            dns_search: _,
            dns_options: _,
            log_driver,
            log_options: _,
            pull: _,
            registry_auth: _,
            memory_swap_bytes: _,
            cpu_shares: _,
            options,
            // Nodes accept only those of the container's own namespaces.
            sysctls: _,
        } = spec;

        self.image(image);
        self.labels(labels, Some("mini.snapshot."));
        self.options(options);

        for mount in mounts {
            self.mount(mount);
        }
        for device in devices {
            self.add("device", device);
        }
        for name in secrets.iter().map(source) {
            self.add_unless(self.stack.has_secret(name), "secret", name);
        }
        for name in configs.iter().map(source) {
            self.add_unless(self.stack.has_config(name), "config", name);
        }

        for name in cap_add.iter().map(|capability| capability.to_uppercase()) {
            let name = name.trim_start_matches("CAP_");
            self.add_unless(is_in(CAPABILITIES, name), "cap", name);
        }

        for (option, is_harmless) in [
            ("privileged", !privileged),
            ("pid", pid.is_empty()),
            (
                "ipc",
                matches!(&**ipc, "" | "none" | "private" | "shareable"),
            ),
            ("cgroup_parent", cgroup_parent.is_empty()),
            (
                "oom_score_adj",
                oom_score_adj.is_none_or(|score| score >= 0),
            ),
            (
                "security_opt",
                security_opt
                    .iter()
                    .all(|option| is_in(SECURITY_OPTIONS, option)),
            ),
            ("ulimits", sets_only(ULIMITS, ulimits)),
            // The node's resolver asks these servers from the node's own network.
            ("dns", dns.is_empty()),
            // The node writes to any socket or journal field that the options name.
            ("logging", matches!(&**log_driver, "" | "none")),
        ] {
            self.add_unless(is_harmless, "option", option);
        }
    }

    fn mount(&mut self, mount: &MountSpec) {
        let MountSpec {
            source,
            read_only,
            propagation,
            labels,
            driver_options,
            tmpfs_options,
            external,
            kind: _,
            target: _,
            no_copy: _,
            tmpfs_bytes: _,
            tmpfs_mode: _,
            create_source: _,
            not_recursive: _,
            // Nodes don't follow it out of the source.
            part: _,
            directory_volume,
            files,
        } = mount;

        if let Some(image) = files.as_ref().and_then(ProjectFiles::image) {
            let image = repository(image);
            self.add_unless(self.stack.may_run(&image), "image", &image);
        }
        if let Some(folder) = files.as_ref().and_then(|files| files.folder.as_ref()) {
            let is_read_only = mount.kind() == MountKind::Files;
            self.add(if is_read_only { "bind-ro" } else { "bind" }, &folder.path);
        }
        if let Some(name) = directory_volume {
            self.add_unless(self.stack.has_directory_volume(name), "volume", name);
            // A restore writes to the path.
            self.add("bind", source);
        }

        match mount.kind() {
            MountKind::Bind if *read_only => self.add("bind-ro", source),
            MountKind::Bind => self.add("bind", source),
            MountKind::Volume => {
                let is_own =
                    !external && driver_options.is_empty() && self.stack.has_volume(source);
                self.add_unless(source.is_empty() || is_own, "volume", source);
                for path in self.stack.folders_of(source) {
                    self.add(if *read_only { "bind-ro" } else { "bind" }, path);
                }
            }
            MountKind::Image => self.image(source),
            MountKind::Tmpfs | MountKind::Files => {}
        }

        self.labels(labels, Some("mini.snapshot."));
        self.add_unless(driver_options.is_empty(), "option", "driver_opts");
        self.add_unless(
            matches!(&**propagation, "" | "private" | "rprivate"),
            "option",
            "propagation",
        );
        self.add_unless(sets_only(TMPFS_OPTIONS, tmpfs_options), "option", "tmpfs");
    }
}

fn source(file: &FileReference) -> &str {
    let FileReference {
        source,
        target: _,
        uid: _,
        gid: _,
        mode: _,
    } = file;
    source
}

fn is_in(words: &str, word: &str) -> bool {
    words.split(' ').any(|listed| listed == word)
}

/// Whether all settings, each `NAME[=VALUE]`, have one of these names.
fn sets_only(names: &str, settings: &[String]) -> bool {
    let mut all = settings.iter().flat_map(|setting| setting.split(','));
    all.all(|setting| {
        is_in(
            names,
            setting.split_once('=').map_or(setting, |(name, _)| name),
        )
    })
}
