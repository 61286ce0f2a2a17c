//! What cannot be meant.

use super::*;

#[test]
fn invalid_services_are_refused_with_advice() {
    let table: &[(Change1, &str)] = &[
        (|spec| spec.name.clear(), "a service needs a name"),
        (
            |spec| spec.name = "-web".to_owned(),
            "and begin with a letter or a digit",
        ),
        (
            |spec| spec.name = "we b".to_owned(),
            "its name must have only letters, digits and _ . -",
        ),
        (
            |spec| spec.name = "x".repeat(128),
            "its name is too long: 128 characters; the maximum is 127",
        ),
        (
            |spec| {
                spec.canary = Some(model::Canary {
                    replicas: 0,
                    for_ms: 0,
                });
            },
            "its canary has 0 replicas; use at least 1",
        ),
        (
            |spec| {
                spec.mode = Some(ServiceMode::GlobalJob(model::GlobalJob {}));
                spec.canary = Some(model::Canary {
                    replicas: 1,
                    for_ms: 0,
                });
            },
            "a job can't have canaries",
        ),
        (
            |spec| {
                let host = ("mini.http.host".to_owned(), "a:80".to_owned());
                spec.labels = [host].into();
            },
            "label mini.http.host: \"a:80\" is not a valid host name: remove the scheme and port",
        ),
        (|spec| spec.mode = None, "it has no mode; use replicated"),
        (
            |spec| spec.mode = Some(ServiceMode::Replicated(Replicated { replicas: u64::MAX })),
            "the maximum is 1000000",
        ),
        (
            |spec| spec.task.container.image.clear(),
            "it has no image; name one",
        ),
        (
            |spec| spec.task.container.image = "a b".to_owned(),
            "image `a b` is not a valid image name",
        ),
        (
            |spec| spec.task.container.env = vec!["=1".to_owned()],
            "its name is empty",
        ),
        (
            |spec| spec.task.container.pull = "often".to_owned(),
            "invalid pull policy \"often\"",
        ),
        (
            |spec| spec.task.container.oom_score_adj = Some(1001),
            "it must be from -1000 to 1000",
        ),
        (
            |spec| test(spec, &["curl", "x"]),
            "must begin with NONE, CMD or CMD-SHELL, not \"curl\"",
        ),
        (|spec| test(spec, &["CMD"]), "CMD needs a command"),
        (
            |spec| test(spec, &["CMD-SHELL", "a", "b"]),
            "CMD-SHELL needs one shell command",
        ),
        (|spec| test(spec, &["NONE", "x"]), "NONE takes no arguments"),
        (
            |spec| spec.task.container.mounts = vec![mount(MountKind::Volume, "v", "data")],
            "mount on `data`: the target \"data\" is not an absolute path",
        ),
        (
            |spec| spec.task.container.mounts = vec![mount(MountKind::Volume, "v", "//")],
            "nothing can be mounted on /",
        ),
        (
            |spec| {
                spec.task.container.mounts = vec![
                    mount(MountKind::Volume, "v", "/d"),
                    mount(MountKind::Tmpfs, "", "/d/"),
                ];
            },
            "two mounts have the target `/d`",
        ),
        (
            |spec| spec.task.container.mounts = vec![mount(MountKind::Bind, "x", "/d")],
            "the source \"x\" of a bind mount is not an absolute path",
        ),
        (
            |spec| spec.task.container.mounts = vec![mount(MountKind::Tmpfs, "x", "/d")],
            "mount on `/d`: source can't be used",
        ),
        (
            |spec| spec.task.container.mounts = vec![mount(MountKind::Volume, "a/b", "/d")],
            "mount on `/d`: \"a/b\" is not a valid volume name",
        ),
        (
            |spec| spec.task.container.cap_add = vec!["NONSENSE".to_owned()],
            "invalid capability \"NONSENSE\": it is not a capability",
        ),
        (
            |spec| spec.task.container.ulimits = vec!["files=1".to_owned()],
            "invalid ulimit \"files=1\"",
        ),
        (
            |spec| spec.task.container.devices = vec!["fuse".to_owned()],
            "invalid device \"fuse\"",
        ),
        (
            |spec| spec.task.container.security_opt = vec!["seccomp=".to_owned()],
            "invalid security option \"seccomp=\"",
        ),
        (
            |spec| spec.task.container.secrets = vec![file("none", "")],
            "secret `none` does not exist; create it with `minictl secret create none`",
        ),
        (
            |spec| spec.task.container.configs = vec![file("none", "")],
            "config `none` does not exist",
        ),
        (
            |spec| {
                spec.task.container.secrets = vec![file("key", ""), file("key", "/run/secrets/key")]
            },
            "two secrets have the target",
        ),
        (
            |spec| {
                spec.task.container.secrets = vec![file("key", "")];
                spec.task.container.secrets[0].mode = Some(0o10000);
            },
            "has a mode above 7777",
        ),
        (
            |spec| spec.task.resources.limits.memory_bytes = (6 << 20) - 1,
            "its memory limit is too low; the minimum is 6 MiB",
        ),
        (
            |spec| spec.task.resources.reservations.memory_bytes = -1,
            "its memory reservation is too low",
        ),
        (
            |spec| spec.task.resources.limits.nano_cpus = 5,
            "its CPU limit is too low; the minimum is 0.001",
        ),
        (
            |spec| {
                spec.task.resources.limits.memory_bytes = 8 << 20;
                spec.task.resources.reservations.memory_bytes = 9 << 20;
            },
            "its memory reservation is above its memory limit",
        ),
        (
            |spec| {
                spec.task.resources.limits.nano_cpus = 1_000_000_000;
                spec.task.resources.reservations.nano_cpus = 2_000_000_000;
            },
            "its CPU reservation is above its CPU limit",
        ),
        (
            |spec| spec.task.resources.pids = -1,
            "its limit of processes is below 0",
        ),
        (
            |spec| spec.task.placement.constraints = vec!["node.labels.disk = ssd".to_owned()],
            "constraint `node.labels.disk = ssd`: it has no operator",
        ),
        (
            |spec| {
                spec.task.placement.preferences = vec![SpreadPreference {
                    over: "zone".to_owned(),
                    max_skew: 0,
                }];
            },
            "spread preference: `zone` is not a node attribute",
        ),
        (
            |spec| {
                spec.mode = Some(ServiceMode::Global(Global {}));
                spec.task.placement.max_replicas_per_node = 1;
            },
            "max replicas per node is only for replicated services",
        ),
        (
            |spec| {
                spec.mode = Some(ServiceMode::Global(Global {}));
                spec.task.placement.rebalance = true;
            },
            "rebalancing is only for replicated services",
        ),
        (
            |spec| attach(spec, &["back"]),
            "network `back` does not exist; create it with",
        ),
        (
            |spec| attach(spec, &["front", "net1"]),
            "network `net1` is listed twice",
        ),
        (
            |spec| attach(spec, &["host", "front"]),
            "network `host` can't be combined with other networks",
        ),
        (|spec| attach(spec, &[""]), "a network needs a name"),
        (
            |spec| spec.endpoint.ports = vec![host(80, 0)],
            "0 is not a valid container port",
        ),
        (
            |spec| spec.endpoint.ports = vec![host(70_000, 1)],
            "published port 70000 is not valid",
        ),
        (
            |spec| spec.endpoint.ports = vec![port(80, 81)],
            "port 80 belongs to service `old`: publish another port, or remove that service",
        ),
        (
            |spec| spec.endpoint.ports = vec![host(80, 80), port(80, 81)],
            "port 80 is published twice; choose another one",
        ),
        (
            |spec| spec.endpoint.ports = vec![on("10.0.0.7"), host(53, 54)],
            "port 53 is published twice; choose another one",
        ),
        (
            |spec| spec.endpoint.ports = vec![host(0, 80), host(0, 80)],
            "port 80/tcp of the container is published twice in the same way",
        ),
        (
            |spec| {
                spec.endpoint.mode = EndpointMode::Dnsrr.into();
                spec.endpoint.ports = vec![port(80, 80)];
            },
            "use mode=host or endpoint mode vip",
        ),
        (
            |spec| {
                spec.update = Some(UpdateConfig {
                    max_failure_ratio: 1.5,
                    ..UpdateConfig::default()
                })
            },
            "max failure ratio of its update is 1.5; it must be from 0 to 1",
        ),
        (
            |spec| {
                spec.rollback = Some(UpdateConfig {
                    max_failure_ratio: f64::NAN,
                    ..UpdateConfig::default()
                });
            },
            "max failure ratio of its rollback is NaN",
        ),
        (
            |spec| {
                spec.rollback = Some(UpdateConfig {
                    failure_action: FailureAction::Rollback.into(),
                    ..UpdateConfig::default()
                });
            },
            "use pause or continue as its failure action",
        ),
        (
            |spec| depend(spec, &["web"]),
            "dependency cycle detected: web -> web",
        ),
        (
            |spec| depend(spec, &["db", "db"]),
            "it depends on `db` twice",
        ),
        (
            |spec| depend(spec, &[""]),
            "a dependency needs the name of a service",
        ),
        (
            |spec| spec.gate.min_healthy = 3,
            "min healthy is 3, but the service has 2 replicas; use at most 2",
        ),
        (
            |spec| {
                spec.autoscale = Some(Autoscale {
                    min: 3,
                    max: 2,
                    cpu: 0.5,
                    ..Autoscale::default()
                })
            },
            "the autoscaling minimum 3 is above the maximum 2",
        ),
        (
            |spec| {
                spec.autoscale = Some(Autoscale {
                    max: 2,
                    ..Autoscale::default()
                })
            },
            "autoscaling needs a target",
        ),
        (
            |spec| {
                spec.autoscale = Some(Autoscale {
                    cpu: 0.5,
                    ..Autoscale::default()
                })
            },
            "the autoscaling maximum must be from 1",
        ),
        (
            |spec| {
                spec.autoscale = Some(Autoscale {
                    max: 2,
                    cpu: -0.5,
                    ..Autoscale::default()
                })
            },
            "the autoscaling target for cpu must be above 0, but is -0.5",
        ),
        (
            |spec| {
                spec.autoscale = Some(Autoscale {
                    max: 2,
                    memory: 0.5,
                    ..Autoscale::default()
                })
            },
            "needs a memory reservation or limit",
        ),
        (
            |spec| {
                spec.mode = Some(ServiceMode::Global(Global {}));
                spec.autoscale = Some(Autoscale {
                    max: 2,
                    cpu: 0.5,
                    ..Autoscale::default()
                });
            },
            "autoscaling is only for replicated services",
        ),
        (
            |spec| spec.schedule = "* * * * *".to_owned(),
            "a schedule is only for jobs",
        ),
        (
            |spec| {
                spec.mode = Some(ServiceMode::GlobalJob(GlobalJob {}));
                spec.schedule = "often".to_owned();
            },
            "schedule `often`: ",
        ),
        (
            |spec| {
                spec.mode = Some(ServiceMode::GlobalJob(GlobalJob {}));
                spec.schedule = "* * 31 2 *".to_owned();
            },
            "there is no such day in any year",
        ),
    ];
    for (change, expected) in table {
        let error = check(change).expect_err(expected);
        assert!(
            error.contains(expected),
            "{error:?} in place of {expected:?}"
        );
        assert!(
            error.starts_with("service `")
                || expected.contains("needs a name") && !error.contains("service `"),
            "{error}"
        );
    }
}
