//! Short ways to say what a service is.

use model::{
    Dependency, DependencyCondition, Global, GlobalJob, HealthCheck, MountKind, MountSpec,
    NetworkAttachment, PortSpec, PublishMode, Replicated, ReplicatedJob, RestartCondition,
    ServiceMode, ServiceSpec, Share, ShareKind, StackSpec, UpdateConfig, UpdateOrder,
};

/// A service of so many replicas.
pub fn replicated(name: &str, image: &str, replicas: u64) -> ServiceSpec {
    of(
        name,
        image,
        ServiceMode::Replicated(Replicated { replicas }),
    )
}

/// A service with a task on every node.
pub fn global(name: &str, image: &str) -> ServiceSpec {
    of(name, image, ServiceMode::Global(Global {}))
}

/// A job with this number of tasks, which are restarted if they fail.
pub fn job(name: &str, image: &str, completions: u64) -> ServiceSpec {
    let mode = ReplicatedJob {
        completions,
        concurrent: 0,
    };
    let mut spec = of(name, image, ServiceMode::ReplicatedJob(mode));
    spec.task.restart.condition = RestartCondition::OnFailure.into();
    spec
}

/// A job with a task on every node.
pub fn global_job(name: &str, image: &str) -> ServiceSpec {
    let mut spec = of(name, image, ServiceMode::GlobalJob(GlobalJob {}));
    spec.task.restart.condition = RestartCondition::OnFailure.into();
    spec
}

fn of(name: &str, image: &str, mode: ServiceMode) -> ServiceSpec {
    let mut spec = ServiceSpec {
        name: name.to_owned(),
        mode: Some(mode),
        ..ServiceSpec::default()
    };
    image.clone_into(&mut spec.task.container.image);
    spec
}

/// A stack of these services, which already have full names.
pub fn stack(name: &str, services: Vec<ServiceSpec>) -> StackSpec {
    StackSpec {
        name: name.to_owned(),
        services,
        ..StackSpec::default()
    }
}

/// Adds a health check to a service. When it passes depends on the [`Behaviour`](crate::Behaviour)
/// of the image.
pub fn probed(mut spec: ServiceSpec) -> ServiceSpec {
    spec.task.container.healthcheck = Some(HealthCheck {
        test: vec!["CMD".to_owned(), "true".to_owned()],
        ..HealthCheck::default()
    });
    spec
}

/// Waits for another service.
pub fn after(mut spec: ServiceSpec, service: &str, condition: DependencyCondition) -> ServiceSpec {
    spec.depends_on.push(Dependency {
        service: service.to_owned(),
        condition: condition.into(),
        ..Dependency::default()
    });
    spec
}

/// Lets a service share a namespace or the volumes of another one, which it then depends on.
pub fn sharing(mut spec: ServiceSpec, kind: ShareKind, owner: &str) -> ServiceSpec {
    spec.task.shares.push(Share {
        kind: kind.into(),
        owner: owner.to_owned(),
        ..Share::default()
    });
    after(spec, owner, DependencyCondition::Started)
}

/// Adds a constraint such as `node.labels.disk == ssd` to a service.
pub fn where_(mut spec: ServiceSpec, constraint: &str) -> ServiceSpec {
    spec.task.placement.constraints.push(constraint.to_owned());
    spec
}

/// Spread evenly again when a node has joined.
pub fn rebalanced(mut spec: ServiceSpec) -> ServiceSpec {
    spec.task.placement.rebalance = true;
    spec
}

/// Reserves this many bytes of memory for each task of a service.
pub fn reserving(mut spec: ServiceSpec, memory_bytes: i64) -> ServiceSpec {
    spec.task.resources.reservations.memory_bytes = memory_bytes;
    spec
}

/// Adds a host port to a service.
pub fn on_host_port(mut spec: ServiceSpec, published: u32) -> ServiceSpec {
    spec.endpoint.ports.push(PortSpec {
        published,
        target: 80,
        mode: PublishMode::Host.into(),
        ..PortSpec::default()
    });
    spec
}

/// Attached to a network of the cluster.
pub fn attached(mut spec: ServiceSpec, network: &str) -> ServiceSpec {
    spec.task.networks.push(NetworkAttachment::new(network));
    spec
}

/// Adds a port that every node publishes to a service.
pub fn published(mut spec: ServiceSpec, published: u32) -> ServiceSpec {
    spec.endpoint.ports.push(PortSpec {
        published,
        target: 80,
        mode: PublishMode::Ingress.into(),
        ..PortSpec::default()
    });
    spec
}

/// Sets the order and the parallelism of a service's updates.
pub fn updated(mut spec: ServiceSpec, order: UpdateOrder, parallelism: u64) -> ServiceSpec {
    spec.update = Some(UpdateConfig {
        order: order.into(),
        parallelism,
        ..UpdateConfig::default()
    });
    spec
}

/// Adds a volume to a service, or a bind mount if `source` is a path. `source` may end in `:ro`.
pub fn mounting(mut spec: ServiceSpec, source: &str) -> ServiceSpec {
    let is_path = source.starts_with('/');
    let kind = if is_path {
        MountKind::Bind
    } else {
        MountKind::Volume
    };
    let mounts = &mut spec.task.container.mounts;
    mounts.push(MountSpec {
        kind: kind.into(),
        source: source.trim_end_matches(":ro").to_owned(),
        target: format!("/mount{}", mounts.len()),
        read_only: source.ends_with(":ro"),
        create_source: is_path,
        ..MountSpec::default()
    });
    spec
}
