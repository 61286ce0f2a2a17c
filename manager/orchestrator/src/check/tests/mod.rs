mod refused;

use model::*;
use store::{Change, State, Transaction};

fn sound() -> ServiceSpec {
    let mut spec = ServiceSpec {
        name: "web".to_owned(),
        mode: Some(ServiceMode::Replicated(Replicated { replicas: 2 })),
        ..ServiceSpec::default()
    };
    spec.task.container.image = "nginx:1.27".to_owned();
    spec
}

/// Knows a node, a network `front`, a secret `key`, a config `conf` a service `old` on port 80, and
/// `shop` by HTTP on 443.
fn view() -> State {
    let mut state = State::default();
    let network = Network {
        id: "net1".to_owned(),
        spec: NetworkSpec {
            name: "front".to_owned(),
            ..NetworkSpec::default()
        },
        ..Network::default()
    };
    let secret = Secret {
        id: "s1".to_owned(),
        spec: SecretSpec {
            name: "key".to_owned(),
            ..SecretSpec::default()
        },
        ..Secret::default()
    };
    let config = Config {
        id: "c1".to_owned(),
        spec: ConfigSpec {
            name: "conf".to_owned(),
            ..ConfigSpec::default()
        },
        ..Config::default()
    };
    let mut old = Service {
        id: "old1".to_owned(),
        spec: sound(),
        ..Service::default()
    };
    old.spec.name = "old".to_owned();
    old.spec.endpoint.ports = vec![port(80, 80)];
    // It has just given port 81 up.
    old.allocation.ports = vec![port(80, 80), port(81, 81)];
    let mut shop = Service {
        id: "shop1".to_owned(),
        spec: sound(),
        ..Service::default()
    };
    shop.spec.name = "shop".to_owned();
    by_http(&mut shop.spec, &[("mini.http.host", "a.example")]);
    state.advance(1, 1);
    let applied = state.apply(Transaction {
        changes: vec![
            Change::create(Node {
                id: "n1".to_owned(),
                ..Node::default()
            }),
            Change::create(network),
            Change::create(secret),
            Change::create(config),
            Change::create(old),
            Change::create(shop),
        ],
        ..Transaction::default()
    });
    assert_eq!(applied.reply.refusal, None);
    state
}

fn port(published: u32, target: u32) -> PortSpec {
    PortSpec {
        published,
        target,
        ..PortSpec::default()
    }
}

/// Publishes port 443 by HTTP, with these labels.
fn by_http(spec: &mut ServiceSpec, labels: &[(&str, &str)]) {
    let labels = labels.iter();
    spec.labels = labels
        .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
        .collect();
    spec.endpoint.ports = vec![PortSpec {
        mode: PublishMode::Http.into(),
        ..port(443, 443)
    }];
}

fn host(published: u32, target: u32) -> PortSpec {
    PortSpec {
        mode: PublishMode::Host.into(),
        ..port(published, target)
    }
}

/// Publishes port 53 on one address of the task's node.
fn on(host_ip: &str) -> PortSpec {
    PortSpec {
        host_ip: host_ip.to_owned(),
        ..host(53, 53)
    }
}

fn check(change: impl FnOnce(&mut ServiceSpec)) -> Result<Vec<String>, String> {
    let mut spec = sound();
    change(&mut spec);
    Ok(super::service(&view(), &spec)?)
}

type Change1 = fn(&mut ServiceSpec);

#[test]
fn valid_services_pass_without_a_warning() {
    let table: &[(&str, Change1)] = &[
        ("as it is", |_| {}),
        ("names", |spec| spec.name = "a.b_c-9".to_owned()),
        ("no replicas", |spec| {
            spec.mode = Some(ServiceMode::Replicated(Replicated { replicas: 0 }))
        }),
        ("global", |spec| {
            spec.mode = Some(ServiceMode::Global(Global {}))
        }),
        ("cron", |spec| {
            spec.mode = Some(ServiceMode::ReplicatedJob(ReplicatedJob {
                completions: 1,
                concurrent: 1,
            }));
            spec.schedule = "*/5 * * * *".to_owned();
        }),
        ("host ports", |spec| {
            spec.endpoint.ports = vec![host(80, 80), host(0, 81), host(0, 82)]
        }),
        ("one port, two protocols", |spec| {
            spec.endpoint.ports = vec![host(53, 53), host(53, 53)];
            spec.endpoint.ports[1].protocol = PortProtocol::Udp.into();
        }),
        ("host ports without an address", |spec| {
            spec.endpoint.mode = EndpointMode::Dnsrr.into();
            spec.endpoint.ports = vec![host(80, 80)];
        }),
        ("a network by id", |spec| attach(spec, &["net1"])),
        ("the node's network", |spec| attach(spec, &["host"])),
        ("files", |spec| {
            spec.task.container.secrets = vec![file("key", "")];
            spec.task.container.configs =
                vec![file("conf", "/etc/conf"), file("conf", "/etc/conf2")];
        }),
        ("mounts", |spec| {
            spec.task.container.mounts = vec![
                mount(MountKind::Volume, "data-{{.Task.Slot}}", "/data"),
                mount(MountKind::Volume, "", "/scratch"),
                mount(MountKind::Bind, "/etc", "/host/etc"),
                mount(MountKind::Tmpfs, "", "/tmp"),
            ];
        }),
        ("health", |spec| {
            test(spec, &["CMD", "curl", "-f", "localhost"])
        }),
        ("health by shell", |spec| {
            test(spec, &["CMD-SHELL", "curl -f localhost || exit 1"])
        }),
        ("no health", |spec| test(spec, &["NONE"])),
        ("placement", |spec| {
            spec.task.placement.constraints = vec!["node.labels.disk == ssd".to_owned()];
            spec.task.placement.max_replicas_per_node = 1;
            spec.task.placement.preferences = vec![SpreadPreference {
                over: "node.labels.zone".to_owned(),
                max_skew: 1,
            }];
        }),
        ("autoscaling", |spec| {
            spec.autoscale = Some(Autoscale {
                min: 1,
                max: 5,
                cpu: 0.6,
                ..Autoscale::default()
            });
        }),
        ("reserved up to the limit", |spec| {
            spec.task.resources.limits.memory_bytes = 6 << 20;
            spec.task.resources.reservations.memory_bytes = 6 << 20;
        }),
    ];
    for (name, change) in table {
        assert_eq!(check(change), Ok(Vec::new()), "{name}");
    }
}

fn attach(spec: &mut ServiceSpec, networks: &[&str]) {
    spec.task.networks = networks
        .iter()
        .map(|network| NetworkAttachment::new(*network))
        .collect();
}

fn file(source: &str, target: &str) -> FileReference {
    FileReference {
        source: source.to_owned(),
        target: target.to_owned(),
        ..FileReference::default()
    }
}

fn mount(kind: MountKind, source: &str, target: &str) -> MountSpec {
    MountSpec {
        kind: kind.into(),
        source: source.to_owned(),
        target: target.to_owned(),
        ..MountSpec::default()
    }
}

fn test(spec: &mut ServiceSpec, words: &[&str]) {
    spec.task.container.healthcheck = Some(HealthCheck {
        test: words.iter().map(|word| (*word).to_owned()).collect(),
        ..HealthCheck::default()
    });
}

fn depend(spec: &mut ServiceSpec, on: &[&str]) {
    spec.depends_on = on
        .iter()
        .map(|service| Dependency {
            service: (*service).to_owned(),
            ..Dependency::default()
        })
        .collect();
}

#[test]
fn surprising_settings_pass_with_a_warning() {
    let table: &[(Change1, &[&str])] = &[
        (|spec| spec.endpoint.ports = vec![port(8080, 80)], &[]),
        (|spec| spec.endpoint.ports = vec![port(81, 80)], &[]),
        (
            |spec| spec.endpoint.ports = vec![on("10.0.0.7"), on("10.0.0.8")],
            &[],
        ),
        (
            |spec| {
                attach(spec, &["host"]);
                spec.endpoint.ports = vec![host(80, 80)];
            },
            &["its ports are not published on network `host`"],
        ),
        (
            |spec| {
                spec.mode = Some(ServiceMode::Global(Global {}));
                spec.task.placement.preferences = vec![SpreadPreference {
                    over: "node.hostname".to_owned(),
                    max_skew: 0,
                }];
            },
            &["spread preferences have no effect on a global service"],
        ),
        (
            |spec| {
                spec.mode = Some(ServiceMode::Global(Global {}));
                spec.task.placement.constraints = vec!["node.labels.disk == sdd".to_owned()];
            },
            &["no node satisfies its constraints, so it has no task"],
        ),
        (
            |spec| {
                spec.task.restart.condition = RestartCondition::None.into();
                spec.task.restart.max_attempts = 3;
            },
            &["have no effect when tasks are never restarted"],
        ),
        (
            |spec| {
                spec.mode = Some(ServiceMode::Replicated(Replicated { replicas: 2 }));
                spec.canary = Some(model::Canary {
                    replicas: 2,
                    for_ms: 0,
                });
            },
            &["all of its 2 replicas are canaries, so no task waits for them"],
        ),
        (
            |spec| spec.task.restart.window_ms = 3,
            &["a restart window has no effect without a number of restart attempts"],
        ),
        (
            |spec| {
                spec.mode = Some(ServiceMode::GlobalJob(GlobalJob {}));
                spec.update = Some(UpdateConfig::default());
            },
            &["the update config has no effect on a job"],
        ),
        (
            |spec| {
                spec.autoscale = Some(Autoscale {
                    min: 3,
                    max: 9,
                    requests_per_second: 10.0,
                    ..Autoscale::default()
                });
            },
            &[
                "requests are counted only on ports with mode http",
                "2 replicas are outside the range of autoscaling, 3 to 9",
            ],
        ),
        (
            |spec| {
                let host = ("mini.http.host".to_owned(), "example.org".to_owned());
                spec.labels = [host].into();
            },
            &["labels that begin with mini.http. have no effect without a port of mode http"],
        ),
        (
            |spec| {
                let labels = [
                    ("mini.http.tls.certificate", "leaf"),
                    ("mini.http.tls.key", "key"),
                ];
                by_http(spec, &labels);
                spec.endpoint.ports[0].published = 8443;
            },
            &["its port does not answer until secret `leaf` exists"],
        ),
        (
            |spec| by_http(spec, &[("mini.http.host", "b.example,a.example")]),
            &["service `shop` has the same host and path on port 443: requests go to `shop`"],
        ),
        (
            |spec| {
                let labels = [("mini.http.host", "a.example"), ("mini.http.path", "/api")];
                by_http(spec, &labels);
            },
            &[],
        ),
        (
            |spec| spec.task.container.stop_grace_ms = Some(7_200_000),
            &["a task may take 120 minutes to stop"],
        ),
    ];
    for (change, expected) in table {
        let warnings = check(change).expect("it passes");
        assert_eq!(warnings.len(), expected.len(), "{warnings:?}");
        for (warning, expected) in warnings.iter().zip(*expected) {
            assert!(warning.contains(expected), "{warning}");
            assert!(warning.starts_with("service `web`: "), "{warning}");
        }
    }
}
