//! Keys that other programs don't know: where tasks go, how many there are, how they come and go.

use super::*;

#[test]
fn tasks_are_rebalanced_on_request() {
    check(
        |spec| spec.task.placement.rebalance,
        vec![
            ("", false),
            ("x-rebalance: true", true),
            ("deploy: {x-rebalance: true}", true),
            ("deploy: {placement: {x-rebalance: true}}", true),
            (
                "x-rebalance: true\ndeploy: {placement: {max_replicas_per_node: 2}}",
                true,
            ),
            (
                "x-rebalance: true\ndeploy: {placement: {x-rebalance: false}}",
                false,
            ),
        ],
    );
}

#[test]
fn extensions() {
    check(
        |spec| {
            (
                spec.gate.always,
                spec.gate.timeout_ms,
                spec.gate.min_healthy,
                spec.schedule,
            )
        },
        vec![
            ("", (false, 0, 0, String::new())),
            (
                "x-gate: always\nx-gate-timeout: 10m\nx-min-healthy: 1",
                (true, 600_000, 1, String::new()),
            ),
            (
                "deploy: {x-gate: always, x-gate-timeout: 1s}",
                (true, 1_000, 0, String::new()),
            ),
            (
                "x-schedule: \"*/5 * * * *\"\ndeploy: {mode: replicated-job}",
                (false, 0, 0, "*/5 * * * *".to_owned()),
            ),
            (
                "x-schedule: \"5/15 */90 * * *\"\ndeploy: {mode: replicated-job}",
                (false, 0, 0, "5/15 */90 * * *".to_owned()),
            ),
        ],
    );
    let scale = Autoscale {
        min: 1,
        max: 5,
        cpu: 0.6,
        memory: 0.0,
        requests_per_second: 0.0,
        cooldown_ms: 0,
    };
    check(
        |spec| spec.autoscale,
        vec![
            ("x-autoscale: {max: 5, cpu: 60%}", Some(scale)),
            (
                "deploy: {x-autoscale: {max: 5, cpu: 0.6, cooldown: 1m}}",
                Some(Autoscale {
                    cooldown_ms: 60_000,
                    ..scale
                }),
            ),
        ],
    );
}

#[test]
fn how_tasks_come_and_go() {
    let canary = |replicas, for_ms| Some(Canary { replicas, for_ms });
    check(
        |spec| {
            let endpoint = spec.endpoint;
            (spec.canary, endpoint.prefer_local, endpoint.drain_ms)
        },
        vec![
            ("", (None, false, None)),
            ("x-canary: {}", (canary(1, 0), false, None)),
            (
                "x-canary: {replicas: 2, for: 30s}\nx-prefer-local: true",
                (canary(2, 30_000), true, None),
            ),
            (
                "deploy: {x-canary: {for: 1m}, x-drain-timeout: 0s}",
                (canary(1, 60_000), false, Some(0)),
            ),
        ],
    );
    check(
        |spec| {
            spec.endpoint
                .ports
                .iter()
                .map(|port| port.mode())
                .collect::<Vec<_>>()
        },
        vec![
            ("ports: [{target: 80, mode: http}]", vec![PublishMode::Http]),
            (
                "ports: [{target: 80, mode: ingress, x-mode: http}]",
                vec![PublishMode::Http],
            ),
        ],
    );
}

#[test]
fn a_failover_gives_leases_to_all_writers_that_move_with_the_volume() {
    let (stack, _) = deploy(
        "services:
  a: {image: x, volumes: ['logs:/l']}
  b: {image: x, volumes: ['data:/d', 'logs:/l']}
  c: {image: x, volumes: ['data:/d:ro']}
  d: {image: x, volumes: ['cache:/c']}
volumes: {data: {x-replicate: {failover: {max-age: 5m}}}, logs: , cache: {x-replicate: {}}}",
    );
    let leases = stack
        .services
        .iter()
        .map(|service| service.task.placement.at_most_one);
    assert_eq!(leases.collect::<Vec<_>>(), [true, true, false, false]);
}

#[test]
fn protection_that_would_not_work_is_refused() {
    for (volume, expected) in [
        ("x-backup: ", "`x-backup` is empty"),
        ("x-replicate: {failover: {}}", "must have `max-age`"),
        ("x-replicate: {every: 0s}", "longer than 0"),
        ("x-replicate: {count: 2}", "unknown key"),
        (
            "x-replicate: {}, driver_opts: {type: tmpfs}",
            "stored elsewhere",
        ),
        ("x-backup: {repo: /b, secret: key}", "must have `schedule`"),
        (
            "x-backup: {drill: {schedule: 'TZ=Mars @daily'}}",
            "unknown time zone `Mars`",
        ),
        (
            "x-backup: {without: [cache]}",
            "must be the path of a mount",
        ),
        (
            "x-backup: {repo: /b, schedule: '@daily', secret: key}",
            "RESTIC_PASSWORD",
        ),
    ] {
        let text = format!(
            "services: {{a: {{image: x, volumes: ['v:/v']}}}}
volumes: {{v: {{{volume}}}}}
secrets: {{key: {{content: word}}}}"
        );
        let error = load(&request(&text)).expect_err(volume);
        assert!(error.message().contains(expected), "{error}");
    }
}

#[test]
fn an_extension_is_never_ignored_silently() {
    let refusal = |text: &str| load(&request(text)).expect_err(text).message().to_owned();
    for text in [
        "services: {web: {image: web, x-backup: {repo: /b}}}",
        "services: {web: {image: web, deploy: {x-snapshot: {}}}}",
        "services: {web: {image: web, deploy: {x-https: {}}}}",
        "services: {web: {image: web}}\nvolumes: {data: , x-replicate: {}}",
    ] {
        assert!(refusal(text).contains("it belongs in a"), "{text}");
    }
    let path_of_node = "services: {web: {image: web, volumes: [{type: bind, source: /a, target: /a, x-replicate: {}}]}}";
    assert!(refusal(path_of_node).contains("stays on that node"));
    for (text, expected) in [
        ("x-https: {}\nservices: {web: {image: web}}", "it belongs"),
        (
            "services: {web: {image: web, x-backups: {}}}",
            "`x-backup`?",
        ),
        ("services: {web: {image: web, x-canary: }}", "is empty"),
        (
            "services: {web: {image: web, x-stateless: true, deploy: {x-stateless: false}}}",
            "is also set",
        ),
        (
            "x-canary: &slow {for: 1m}\nservices: {web: {image: web, x-canary: *slow, x-casaos: {}}}",
            "",
        ),
    ] {
        let warnings = deploy(text).1.concat();
        assert!(warnings.contains(expected), "{text}: {warnings}");
        assert_eq!(
            warnings.is_empty(),
            expected.is_empty(),
            "{text}: {warnings}"
        );
    }
}
