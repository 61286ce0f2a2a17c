//! How soon a killed task is back, while the deploy key of another stack sends its worst requests.

use std::time::{Duration, Instant};

use api::v1::DeployStackRequest;
use model::{NetworkAttachment, NetworkSpec, Replicated, ServiceMode, ServiceSpec, StackSpec};
use prost::Message;
use tests::cluster_registry::BUSYBOX;
use tests::{Cluster, Host, Running};

use crate::measure::{Count, median};
use crate::row::Bound::{AtMost, Below};
use crate::row::{Bar, Row};

const KILLS: Count = Count(5);

/// A task that has run for this long is restarted without a growing delay.
const SETTLED: Duration = Duration::from_secs(11);

pub(crate) fn rows() -> Vec<Row> {
    let mut host = Host::start().expect("root");
    host.allow_leaks();
    let mut cluster = Cluster::up_on(host, 1, 0, &[]);
    cluster.registry(&["node1"]);
    let create = format!(
        "service create -q --name web --update-monitor 1ms --restart-delay 1ms --init {BUSYBOX} sleep 9999"
    );
    cluster.on("node1", create).ok();
    let quiet = seconds_until_back(&cluster);
    let memory_before = peak_megabytes(&cluster);

    let attack = attack(&cluster);
    let attacked = seconds_until_back(&cluster);
    let answers = attack.stdout();
    let count = |status: &str| answers.matches(status).count();
    // The statuses for success, for a quota, and for a request that is too costly to decode.
    let counts = ["status: 0", "status: 7", "status: 8"].map(count);
    assert!(!counts.contains(&0), "{answers:.2000}");
    eprintln!("bench: the key's requests were accepted, over a quota, too costly: {counts:?}");
    vec![
        Row {
            work: "a killed task is back, while a key attacks".to_owned(),
            rounds: format!("median of {KILLS}"),
            ours: attacked,
            peer: Some(("without the attack", quiet)),
            unit: "s",
            bar: Bar::limit(AtMost(3.0)).goal(AtMost(1.5)),
        },
        Row {
            work: "more memory of the leader meanwhile".to_owned(),
            rounds: "peak".to_owned(),
            ours: peak_megabytes(&cluster) - memory_before,
            peer: None,
            unit: "MB",
            bar: Bar::limit(Below(100.0)),
        },
    ]
}

/// Sends each of the requests again and again, all at once. Those that are refused use a second
/// key, so that they don't wait behind the deployments of the first.
fn attack(cluster: &Cluster) -> Running {
    for name in ["refused", "accepted"] {
        let create = format!(
            r#"minictl key create {name} --stack evil | sed 's/.*DEPLOY-1-//; s/$/==/' | basenc -d --base64url |
                sed 's/\\n/\n/g; s/"/\n/g' >{}"#,
            cluster.host().path(name).display()
        );
        cluster.sh("node1", &create).ok();
    }
    let mut script = format!(
        r#"cd {}; trap 'kill 0' EXIT
        send() {{ while :; do
            curl -sk --noproxy '*' -E $2 -o /dev/null -D - -H 'content-type: application/grpc' --data-binary @$1 \
                https://10.66.0.11:2377/mini.v1.Control/DeployStack | grep grpc-status
        done; }}"#,
        cluster.host().directory().display()
    );
    for (number, spec) in worst_stacks().into_iter().enumerate() {
        let is_allowed = spec.services.len() == 50;
        let key = if is_allowed { "accepted" } else { "refused" };
        let message = DeployStackRequest {
            adoption: None,
            spec: Some(spec),
            plan: false,
        }
        .encode_to_vec();
        let length = u32::try_from(message.len()).expect("a small message");
        let frame = [&[0][..], &length.to_be_bytes(), &message].concat();
        std::fs::write(cluster.host().path(format!("request{number}")), frame).expect("a file");
        script += &format!("\nsend request{number} ./{key} &");
    }
    let mut command = cluster.command("node1", "setsid");
    command.args(["-w", "sh", "-c", &(script + " wait")]);
    Running::start(command)
}

/// Returns stacks with too many services and networks, and two that use all quotas. The tasks of
/// those fit no node, so that they take the leader's time and not that of containers.
fn worst_stacks() -> Vec<StackSpec> {
    let network = |number| NetworkSpec {
        name: format!("evil_{number}"),
        ..NetworkSpec::default()
    };
    let stack = |services, networks: u32| StackSpec {
        name: "evil".to_owned(),
        services,
        networks: (0..networks).map(network).collect(),
        ..StackSpec::default()
    };
    let allowed = |version: u64| {
        let service = |number: u32| {
            let mut spec = ServiceSpec {
                name: format!("evil/{number}"),
                mode: Some(ServiceMode::Replicated(Replicated { replicas: 4 })),
                ..ServiceSpec::default()
            };
            spec.task.force = version;
            spec.task.container.image = "example.org/evil".to_owned();
            spec.task.container.env = (0..200).map(|number| format!("A{number}=1")).collect();
            spec.task.placement.constraints = vec!["node.labels.none==1".to_owned()];
            spec.task.networks = vec![NetworkAttachment::new(network(number % 10).name)];
            spec
        };
        stack((0..50).map(service).collect(), 10)
    };
    let empty_services = |count| stack(vec![ServiceSpec::default(); count], 0);
    vec![
        empty_services(100_000),
        empty_services(3000),
        stack(Vec::new(), 4096),
        allowed(1),
        allowed(2),
    ]
}

fn seconds_until_back(cluster: &Cluster) -> f64 {
    let running = || cluster.on("node1", "ps -q").ok().text();
    let trial = |_| {
        std::thread::sleep(SETTLED);
        let old = running();
        let began = Instant::now();
        cluster.on("node1", ["kill", &old]).ok();
        cluster.eventually("another task runs", || {
            Some(running()).filter(|new| !new.is_empty() && *new != old)
        });
        began.elapsed().as_secs_f64()
    };
    median((0..KILLS.get()).map(trial).collect())
}

fn peak_megabytes(cluster: &Cluster) -> f64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", cluster.pid("node1")));
    let status = status.expect("the leader runs");
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let kibibytes = peak
        .expect("a peak")
        .trim_end_matches("kB")
        .trim()
        .parse::<f64>();
    kibibytes.expect("a number") * 1024.0 / 1e6
}
