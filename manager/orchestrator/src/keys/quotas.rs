//! How much of the cluster a stack with a deploy key may use.
//!
//! The whole stack counts, and each service as the largest that it may be: as it is deployed, as it
//! runs now, and as a failed update would leave it. A stack that is above a quota already, because
//! an administrator has deployed it, can still be deployed, but can't grow.

use std::collections::BTreeMap;

use model::key::Resource;
use model::{
    BuildSpec, Config, DeployKey, MountKind, Resources, RolloutState, Secret, Service, ServiceMode,
    ServiceSpec, StackSpec, TaskSpec,
};
use prost::Message;
use store::View;

use super::KeyError;
use crate::data::has_placeholder;
use crate::stack::files_of;

/// The size of the largest service, in bytes, and its most entries of one kind, such as mounts.
/// Together with the quotas, these bound the leader's work for one stack.
pub(super) const MAX_SERVICE_BYTES: usize = 64 << 10;
pub(super) const MAX_ENTRIES: usize = 128;

/// A secret or config counts as at least this many bytes, which limits their number too.
const MIN_FILE_BYTES: usize = 16 << 10;

/// Returns the quotas that a deployment exceeds, each with its amount and its limit.
pub(super) fn exceeded(
    view: &View,
    key: &DeployKey,
    spec: &StackSpec,
) -> BTreeMap<Resource, (u64, u64)> {
    let empty = StackSpec {
        name: spec.name.clone(),
        ..StackSpec::default()
    };
    let before = Contents::after(view, &empty);
    let after = Contents::after(view, spec);
    let mut exceeded = BTreeMap::new();
    for resource in Resource::ALL {
        let given = key.quotas.get(resource.name()).copied();
        let quota = given.unwrap_or_else(|| default(view, resource));
        let usage = |stack: &Contents<'_>| stack.usage(resource, given.is_some());
        if usage(&after) > quota.max(usage(&before)) {
            exceeded.insert(resource, (usage(&after), quota));
        }
    }
    exceeded
}

/// Checks the size of a service, and that it has the limits that quotas need.
pub(super) fn check_service(key: &DeployKey, service: &ServiceSpec) -> Result<(), KeyError> {
    let container = &service.task.container;
    let networks = &service.task.networks;
    let entries = [
        container.mounts.len(),
        container.secrets.len(),
        container.configs.len(),
        networks.len(),
        networks.iter().map(|network| network.aliases.len()).sum(),
        service.task.node_networks.len(),
        service.task.shares.len(),
        service.task.post_start.len() + service.task.pre_stop.len(),
        service.depends_on.len(),
        service.volumes.len(),
        service.task.placement.constraints.len(),
        service.task.placement.preferences.len(),
    ];
    if service.encoded_len() > MAX_SERVICE_BYTES || entries.iter().any(|count| *count > MAX_ENTRIES)
    {
        return Err(KeyError::LargeService(format!("{:.100}", service.name)));
    }
    for resource in [Resource::Memory, Resource::Cpus] {
        let is_limited = amount(&service.task.resources.limits, resource) > 0;
        if key.quotas.contains_key(resource.name()) && !is_limited {
            return Err(KeyError::Unlimited(service.name.clone(), resource));
        }
    }
    Ok(())
}

/// Whether checking these builds is no more work than checking the services of their stack. A build
/// that runs already is checked without its stack.
pub(super) fn builds_are_bounded(spec: &StackSpec, builds: &[BuildSpec]) -> bool {
    let is_small = |build: &BuildSpec| build.base_images.len() + build.ulimits.len() <= MAX_ENTRIES;
    builds.len() <= spec.services.len().max(1) && builds.iter().all(is_small)
}

/// Returns the quota of a key that was created without one.
fn default(view: &View, resource: Resource) -> u64 {
    match resource {
        Resource::Services => 50,
        Resource::Tasks | Resource::Volumes => 200,
        Resource::Networks => 10,
        Resource::Ports => 20,
        Resource::Files => 32 << 20,
        Resource::Memory | Resource::Cpus => {
            let nodes = view.nodes().iter().filter(|node| !node.pending);
            let sizes = nodes.map(|node| amount(&node.description.resources, resource));
            sizes.fold(0, u64::saturating_add) / 2
        }
    }
}

/// Returns the memory or the processors of `resources`.
fn amount(resources: &Resources, resource: Resource) -> u64 {
    let amount = match resource {
        Resource::Cpus => resources.nano_cpus,
        _ => resources.memory_bytes,
    };
    amount.try_into().unwrap_or(0)
}

/// What a stack has.
struct Contents<'a> {
    /// The versions of each service, by its name.
    services: BTreeMap<&'a str, Vec<Version<'a>>>,
    /// The length of the list in the request, in which names may be repeated.
    named_services: usize,
    networks: usize,
    file_bytes: usize,
}

impl<'a> Contents<'a> {
    fn after(view: &'a View, spec: &'a StackSpec) -> Contents<'a> {
        let id = view.stacks().named(&spec.name).map(|stack| &stack.id);
        // A service that is pruned counts too, because its tasks may take long to stop.
        let mut services: BTreeMap<&str, Vec<Version<'_>>> = BTreeMap::new();
        for known in id.into_iter().flat_map(|id| view.services_of(id)) {
            services.insert(&known.spec.name, Version::all_of(view, known));
        }
        for new in &spec.services {
            services
                .entry(&new.name)
                .or_default()
                .push(Version::of(view, new));
        }

        // Networks and files stay while a service or an earlier deployment needs them.
        let networks = view.networks().iter();
        let networks = networks.filter(|network| Some(&network.stack_id) == id);
        let new_networks = spec.networks.iter();
        let new_networks = new_networks.filter(|new| view.networks().named(&new.name).is_none());

        let secrets = files_of::<Secret>(view, &spec.name).map(|secret| &secret.spec);
        let new_secrets = spec.secrets.iter();
        let new_secrets = new_secrets.filter(|new| view.secrets().named(&new.name).is_none());
        let configs = files_of::<Config>(view, &spec.name).map(|config| &config.spec);
        let new_configs = spec.configs.iter();
        let new_configs = new_configs.filter(|new| view.configs().named(&new.name).is_none());
        let secret_sizes = secrets.chain(new_secrets).map(Message::encoded_len);
        let config_sizes = configs.chain(new_configs).map(Message::encoded_len);
        let sizes = secret_sizes.chain(config_sizes);
        Contents {
            services,
            named_services: spec.services.len(),
            networks: networks.count() + new_networks.count(),
            file_bytes: sizes.map(|size| size.max(MIN_FILE_BYTES)).sum(),
        }
    }

    /// Memory and processors count as they are reserved. With `counts_limits`, they count up to the
    /// limits of the tasks.
    fn usage(&self, resource: Resource, counts_limits: bool) -> u64 {
        let of_version = |version: &Version<'_>| match resource {
            Resource::Tasks => version.tasks,
            Resource::Ports => version.ports as u64,
            Resource::Volumes => volumes(version.task, version.tasks),
            _ => {
                let resources = &version.task.resources;
                let mut each = amount(&resources.reservations, resource);
                if counts_limits {
                    each = each.max(amount(&resources.limits, resource));
                }
                each.saturating_mul(version.tasks)
            }
        };
        match resource {
            Resource::Services => self.services.len().max(self.named_services) as u64,
            Resource::Networks => self.networks as u64,
            Resource::Files => self.file_bytes as u64,
            _ => {
                let services = self.services.values();
                let largest = services.filter_map(|versions| versions.iter().map(of_version).max());
                largest.fold(0, u64::saturating_add)
            }
        }
    }
}

/// A form in which a service runs, or may come to run.
struct Version<'a> {
    task: &'a TaskSpec,
    tasks: u64,
    ports: usize,
}

impl<'a> Version<'a> {
    fn of(view: &View, spec: &'a ServiceSpec) -> Version<'a> {
        Version {
            task: &spec.task,
            tasks: most_tasks(view, spec),
            ports: spec.endpoint.ports.len(),
        }
    }

    /// Returns the current version of a service, the one that it may be rolled back to, and those
    /// of its tasks that have not ended.
    fn all_of(view: &'a View, service: &'a Service) -> Vec<Version<'a>> {
        let mut versions = vec![Version::of(view, &service.spec)];
        let is_settled = service.rollout.as_ref().is_none_or(|rollout| {
            matches!(
                rollout.state(),
                RolloutState::Completed | RolloutState::RolledBack
            )
        });
        if let Some(previous) = service.previous.as_deref().filter(|_| !is_settled) {
            versions.push(Version::of(view, previous));
        }
        let mut by_revision: BTreeMap<u64, u64> = BTreeMap::new();
        for task in view.tasks_of(&service.id).filter(|task| task.is_live()) {
            *by_revision.entry(task.revision).or_default() += 1;
        }
        for (number, tasks) in by_revision {
            if let Some(revision) = view.revision(&service.id, number) {
                versions.push(Version {
                    task: &revision.task,
                    tasks,
                    ports: 0,
                });
            }
        }
        versions
    }
}

fn most_tasks(view: &View, service: &ServiceSpec) -> u64 {
    let asked = match &service.mode {
        None => 1,
        Some(ServiceMode::Replicated(replicated)) => replicated.replicas,
        Some(ServiceMode::ReplicatedJob(job)) => job.completions.max(job.concurrent),
        Some(ServiceMode::Global(_) | ServiceMode::GlobalJob(_)) => view.nodes().len() as u64,
    };
    asked.max(
        service
            .autoscale
            .as_ref()
            .map_or(0, |autoscale| autoscale.max),
    )
}

fn volumes(task: &TaskSpec, tasks: u64) -> u64 {
    let mounts = task.container.mounts.iter();
    let volumes = mounts.filter(|mount| mount.kind() == MountKind::Volume);
    let counts = volumes.map(|mount| {
        let is_per_task = mount.source.is_empty() || has_placeholder(&mount.source);
        if is_per_task { tasks } else { 1 }
    });
    counts.fold(0, u64::saturating_add)
}

#[cfg(test)]
mod tests {
    use model::{MountSpec, NetworkSpec, Node, PortSpec, Replicated, SecretSpec, Service, Stack};
    use store::{Change, Transaction};

    use super::*;

    fn service(name: &str, replicas: u64) -> ServiceSpec {
        ServiceSpec {
            name: name.to_owned(),
            mode: Some(ServiceMode::Replicated(Replicated { replicas })),
            ..ServiceSpec::default()
        }
    }

    /// Returns a cluster of one node with 8 GiB, and the stack `shop` with a service of some
    /// replicas.
    fn cluster(replicas: u64) -> View {
        let mut node = Node {
            id: "n".into(),
            ..Node::default()
        };
        node.description.resources.memory_bytes = 8 << 30;
        let changes = vec![
            Change::create(node),
            Change::create(Stack {
                id: "s".into(),
                name: "shop".into(),
                ..Stack::default()
            }),
            Change::create(Service {
                id: "old".into(),
                stack_id: "s".into(),
                spec: service("old", replicas),
                ..Service::default()
            }),
        ];
        let mut view = View::default();
        let applied = view.apply(Transaction {
            changes,
            ..Transaction::default()
        });
        assert_eq!(applied.reply.refusal, None);
        view
    }

    /// Deploys a service `web` with a change, and returns the error.
    fn refusal(view: &View, quotas: &[(&str, u64)], change: impl FnOnce(&mut StackSpec)) -> String {
        let key = DeployKey {
            stacks: vec!["shop".to_owned()],
            quotas: quotas
                .iter()
                .map(|(name, amount)| (name.to_string(), *amount))
                .collect(),
            ..DeployKey::default()
        };
        let mut spec = StackSpec {
            name: "shop".into(),
            services: vec![service("web", 2)],
            ..StackSpec::default()
        };
        change(&mut spec);
        super::super::check_quotas(view, &key, &spec)
            .err()
            .map_or_else(String::new, |error| error.to_string())
    }

    #[test]
    fn each_resource_has_a_default() {
        let view = cluster(1);
        let check = |expected: &str, change: fn(&mut StackSpec)| {
            let refused = refusal(&view, &[], change);
            assert!(refused.contains(expected), "{expected}: {refused}");
        };
        assert_eq!(refusal(&view, &[], |_| {}), "");
        check("services=51", |spec| {
            spec.services = (0..50)
                .map(|number| service(&number.to_string(), 0))
                .collect()
        });
        check("tasks=201", |spec| spec.services[0] = service("web", 200));
        check("networks=11", |spec| {
            spec.networks = vec![NetworkSpec::default(); 11]
        });
        check("ports=21", |spec| {
            spec.services[0].endpoint.ports = vec![PortSpec::default(); 21]
        });
        check("files=32784k", |spec| {
            spec.secrets = vec![SecretSpec::default(); 2049]
        });
        check("memory=6144m", |spec| {
            spec.services[0].task.resources.reservations.memory_bytes = 3 << 30;
        });
        check("volumes=202", |spec| {
            let mut anonymous = MountSpec::default();
            anonymous.set_kind(MountKind::Volume);
            spec.services[0].task.container.mounts = vec![anonymous; 101];
        });
        check("too large", |spec| {
            spec.services[0].task.container.env = vec!["A=1".into(); 20_000]
        });
    }

    #[test]
    fn a_very_large_stack_is_refused_before_its_secrets_are_named() {
        let view = cluster(1);
        let mut key = DeployKey::default();
        let spec = StackSpec {
            name: "shop".into(),
            services: vec![service("web", 0); 300],
            secrets: vec![SecretSpec::default(); 2049],
            ..StackSpec::default()
        };

        let error = super::super::check_size(&view, &key, &spec).unwrap_err();
        assert!(error.to_string().contains("services=300"), "{error}");

        key.quotas.insert("services".to_owned(), 300);
        assert_eq!(super::super::check_size(&view, &key, &spec), Ok(()));
    }

    #[test]
    fn a_stack_above_its_quota_can_be_deployed_but_does_not_grow() {
        let view = cluster(300);
        let replace = |replicas| {
            refusal(&view, &[], |spec| {
                spec.services[0] = service("old", replicas)
            })
        };
        assert_eq!(replace(300), "");
        assert!(replace(301).contains("tasks=301"));
        assert!(refusal(&view, &[], |_| {}).contains("tasks=302"));
        // If the update of `old` fails, it has its 300 tasks again.
        let exchange = |spec: &mut StackSpec| spec.services.push(service("old", 1));
        assert!(refusal(&view, &[], exchange).contains("tasks=302"));
        assert_eq!(refusal(&view, &[("tasks", 302)], |_| {}), "");
    }

    #[test]
    fn a_quota_of_memory_needs_limits_and_counts_them() {
        let view = cluster(1);
        let with_limit = |bytes| {
            refusal(&view, &[("memory", 1 << 30)], |spec| {
                spec.services[0].task.resources.limits.memory_bytes = bytes;
            })
        };
        assert!(with_limit(0).contains("deploy.resources.limits.memory"));
        assert_eq!(with_limit(1 << 29), "");
        assert!(with_limit(1 << 30).contains("memory=2048m"));
    }
}
