//! The allowances for what a task takes from other containers and from its node.

use std::collections::BTreeSet;

use model::{
    ComposeNaming, ContainerOptions, Hook, NetworkAttachment, NodeAttachment, PreStart,
    ServiceSpec, Share, TaskSpec, short_name,
};

use super::RequiredAllowances;
use crate::allocator::INGRESS;
use crate::service::slots::is_runnable;
use crate::service::unfinished;

impl RequiredAllowances<'_> {
    pub(super) fn task(&mut self, task: &TaskSpec) {
        let TaskSpec {
            container,
            networks,
            node_networks,
            shares,
            pre_start,
            post_start,
            pre_stop,
            // It depends on the name of the service: see `container_name`.
            naming: _,
            resources: _,
            restart: _,
            placement: _,
            force: _,
            // It is refused for every caller.
            one_off: _,
        } = task;

        self.container(container);
        for attachment in networks {
            let name = &attachment.network;
            let is_harmless = self.stack.has_network(name) || name == "none" || name == INGRESS;
            self.add_unless(is_harmless, "network", name);
            self.attachment(attachment);
        }
        for NodeAttachment {
            attachment,
            network,
            ipv4_address: _,
        } in node_networks
        {
            // The name is one of the host, whatever stack it begins with.
            self.add("network", &attachment.network);
            // Such a network puts the task into any network that the host is connected to.
            self.add_unless(network.is_none(), "option", "macvlan");
            self.attachment(attachment);
        }

        for Share {
            owner,
            of_container,
            kind: _,
            read_only: _,
        } in shares
        {
            if *of_container {
                self.add("container", owner);
            } else {
                self.add_unless(self.stack.has_service(owner), "service", owner);
            }
        }

        // A hook mounts the anonymous volumes of its service.
        if let Some(PreStart {
            service,
            has_own_image: _,
        }) = pre_start
        {
            self.add_unless(self.stack.has_service(service), "service", service);
        }
        for Hook {
            privileged,
            command: _,
            user: _,
            working_dir: _,
            environment: _,
        } in post_start.iter().chain(pre_stop)
        {
            self.add_unless(!privileged, "option", "privileged");
        }
    }

    /// People and scripts on the host would take a task for the container whose name it has.
    pub(super) fn container_name(&mut self, service: &str, naming: &ComposeNaming) {
        let stack = self.stack.name;
        let name = naming.container(stack, short_name(stack, service), 1);
        self.add_unless(self.stack.has_container_name(&name), "name", &name);
    }

    /// A task can do all that its owners can. The versions that run count too, because somebody
    /// with more rights may have deployed them, and a new task may still be bound to them. So does
    /// the version to which an update returns if it fails.
    pub(super) fn running_owners(&mut self, services: &[ServiceSpec]) {
        let view = self.stack.view;
        let mut open: Vec<&str> = services
            .iter()
            .flat_map(|spec| spec.task.owners())
            .collect();
        let mut seen = BTreeSet::new();

        while let Some(name) = open.pop() {
            let Some(owner) = view.services().named(name).filter(|_| seen.insert(name)) else {
                continue;
            };
            let tasks = view.tasks_of(&owner.id).filter(|task| is_runnable(task));
            let mut numbers: BTreeSet<u64> = tasks.map(|task| task.revision).collect();
            numbers.extend(unfinished(owner).map(|update| update.from));
            let revisions = numbers
                .into_iter()
                .filter_map(|number| view.revision(&owner.id, number));

            self.object =
                format!("service {name} as it runs or may return, because another one shares it");
            for task in revisions
                .map(|revision| &revision.task)
                .chain([&owner.spec.task])
            {
                self.task(task);
                open.extend(task.owners());
            }
        }
    }

    fn attachment(&mut self, attachment: &NetworkAttachment) {
        let NetworkAttachment {
            mac_address,
            link_local_ips,
            network: _,
            aliases: _,
            hides_service_name: _,
            gateway_priority: _,
            ipv6_address: _,
            // Nodes accept only the name and the sysctls of the task's own interface.
            options: _,
        } = attachment;

        // With these, a task could take the packets of another machine.
        self.add_unless(mac_address.is_none(), "option", "mac_address");
        self.add_unless(link_local_ips.is_empty(), "option", "link_local_ips");
    }

    pub(super) fn options(&mut self, options: &ContainerOptions) {
        let ContainerOptions {
            uts,
            cgroup,
            runtime,
            annotations,
            device_cgroup_rules,
            mac_address,
            external_links,
            cpu_rt_period,
            cpu_rt_runtime,
            oom_kill_disable,
            umask: _,
            expose: _,
            // These only take something from the task.
            userns: _,
            cpuset: _,
            memory_swappiness: _,
            block_io: _,
        } = options;

        for link in external_links {
            self.add(
                "container",
                link.split_once(':').map_or(link, |(name, _)| name),
            );
        }
        for (option, is_harmless) in [
            ("uts", matches!(&**uts, "" | "private")),
            ("cgroup", matches!(&**cgroup, "" | "private")),
            ("runtime", runtime.is_empty()),
            ("annotations", annotations.is_empty()),
            ("device_cgroup_rules", device_cgroup_rules.is_empty()),
            ("mac_address", mac_address.is_empty()),
            (
                "cpu_rt",
                cpu_rt_period.is_none() && cpu_rt_runtime.is_none(),
            ),
            ("oom_kill_disable", !oom_kill_disable),
        ] {
            self.add_unless(is_harmless, "option", option);
        }
    }
}
