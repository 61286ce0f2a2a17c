//! The differences between two tasks, and between the options of their containers.

use model::{ComposeNaming, ContainerOptions, NodeAttachment, Share, TaskSpec};

use super::Lines;

impl Lines {
    pub(super) fn task(&mut self, old: &TaskSpec, new: &TaskSpec) {
        let TaskSpec {
            container,
            resources,
            restart,
            placement,
            networks,
            node_networks,
            shares,
            pre_start,
            post_start,
            pre_stop,
            naming,
            force,
            // Such a service is never updated.
            one_off: _,
        } = new;

        self.container(&old.container, container);
        self.described("resources", &old.resources, resources, super::resources);
        self.described("restart", &old.restart, restart, super::restart);
        self.placement(&old.placement, placement);
        self.items("networks", &old.networks, networks, super::networks);
        self.items("node networks", &old.node_networks, node_networks, of_node);
        self.items("shares", &old.shares, shares, self::shares);
        self.differs("pre_start", old.pre_start != *pre_start);
        self.differs("post_start", old.post_start != *post_start);
        self.differs("pre_stop", old.pre_stop != *pre_stop);
        self.value("container names", &names(&old.naming), &names(naming));
        self.differs("force", old.force != *force);
    }

    pub(super) fn options(&mut self, old: &ContainerOptions, new: &ContainerOptions) {
        let ContainerOptions {
            umask,
            uts,
            cgroup,
            userns,
            runtime,
            annotations,
            device_cgroup_rules,
            mac_address,
            expose,
            external_links,
            cpuset,
            cpu_rt_period,
            cpu_rt_runtime,
            memory_swappiness,
            oom_kill_disable,
            block_io,
        } = new;

        self.described("umask", &old.umask, umask, octal);
        self.value("uts", &old.uts, uts);
        self.value("cgroup", &old.cgroup, cgroup);
        self.value("userns_mode", &old.userns, userns);
        self.value("runtime", &old.runtime, runtime);
        self.map("annotations", &old.annotations, annotations);
        self.list(
            "device_cgroup_rules",
            &old.device_cgroup_rules,
            device_cgroup_rules,
        );
        self.value("mac_address", &old.mac_address, mac_address);
        self.list("expose", &old.expose, expose);
        self.list("external_links", &old.external_links, external_links);
        self.value("cpuset", &old.cpuset, cpuset);
        self.differs("cpu_rt_period", old.cpu_rt_period != *cpu_rt_period);
        self.differs("cpu_rt_runtime", old.cpu_rt_runtime != *cpu_rt_runtime);
        self.differs(
            "mem_swappiness",
            old.memory_swappiness != *memory_swappiness,
        );
        self.differs(
            "oom_kill_disable",
            old.oom_kill_disable != *oom_kill_disable,
        );
        self.differs("blkio_config", old.block_io != *block_io);
    }
}

fn octal(umask: &Option<u32>) -> String {
    umask.map_or_else(String::new, |umask| format!("{umask:04o}"))
}

fn of_node(networks: &[NodeAttachment]) -> Vec<String> {
    let network = |on: &NodeAttachment| match &on.ipv4_address {
        Some(address) => format!("{} at {address}", on.attachment.network),
        None => on.attachment.network.clone(),
    };
    networks.iter().map(network).collect()
}

fn shares(shares: &[Share]) -> Vec<String> {
    let share = |share: &Share| format!("{} of {}", share.kind(), share.owner);
    shares.iter().map(share).collect()
}

/// The paths of the files are left out, because they only change together with something else.
fn names(naming: &Option<ComposeNaming>) -> String {
    match naming {
        None => "Swarm's".to_owned(),
        Some(naming) if let Some(name) = &naming.container_name => name.clone(),
        Some(naming) if naming.underscores => "Compose's, with underscores".to_owned(),
        Some(_) => "Compose's".to_owned(),
    }
}
