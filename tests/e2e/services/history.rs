//! Sites, requests and the history. Three incidents are planted, and explained.

use std::process::Command;
use std::time::Duration;

use serde_json::Value;
use tests::cluster::program;
use tests::cluster_registry::BUSYBOX;
use tests::{Cluster, Host, Output, Running, wait};

use crate::services::kit::address;
use crate::services::webhooks::{SET, webhook};

testkit::module_settings!(tier = ci);

const SHOP: &str = "
name: shop
x-common: &common
  image: $IMAGE
  volumes: ['$PROBE:/probe:ro']
services:
  web:
    <<: *common
    command: /probe serve 80 abrupt ${VERSION:-quick}
    ports: [{published: 8080, target: 80, mode: http}]
    x-drain-timeout: 1s
    deploy:
      labels: {mini.http.host: shop.test, mini.http.2.host: private.test, mini.http.2.log-addresses: 'false'}
      update_config: {monitor: 100ms}
  cache:
    <<: *common
    init: true
    # It leaks once for each mark, so that it doesn't fail the next deployment.
    command: sh -c 'until rm /marks/leak 2>/dev/null; do sleep 1; done; exec /probe leak'
    volumes: ['$PROBE:/probe:ro', '$PWD/marks:/marks']
    restart: always
    deploy:
      resources: {limits: {memory: 64M}}
      update_config: {monitor: 100ms}
";

/// A place where commands are typed.
struct Shell<'a> {
    host: &'a Host,
    sh: Box<dyn Fn() -> Command + 'a>,
}

impl<'a> Shell<'a> {
    fn of_host(host: &'a Host) -> Shell<'a> {
        Shell {
            host,
            sh: Box::new(|| host.command("sh")),
        }
    }

    fn of_node(cluster: &'a Cluster, node: &'a str) -> Shell<'a> {
        Shell {
            host: cluster.host(),
            sh: Box::new(move || cluster.command(node, "sh")),
        }
    }

    /// Starts a script in the directory of the test. `visit URL` sends requests to this host.
    fn spawn(&self, script: &str) -> Running {
        let mut command = (self.sh)();
        command.arg("-ec").arg(format!(
            "cd {:?}; export PATH={}:$PATH PROBE={} IMAGE={BUSYBOX}
            visit() {{ curl -sS --connect-to ::127.0.0.1:8080 \"$@\" >/dev/null; }}
            {script}",
            self.host.directory(),
            program(""),
            program("probe"),
        ));
        Running::start(command)
    }

    #[track_caller]
    fn run(&self, script: &str) -> Output {
        self.spawn(script).wait_for(wait::timeout() * 2)
    }

    /// Repeats a script until it prints a text. The history grows only every ten seconds.
    #[track_caller]
    fn shows(&self, script: &str, text: &str) -> Output {
        let mut last = String::new();
        let found = wait::within(Duration::from_secs(120), || {
            let output = self.run(script);
            if output.stdout.contains(text) || output.stderr.contains(text) {
                return Some(output);
            }
            last = output.to_string();
            std::thread::sleep(Duration::from_secs(1));
            None
        });
        found.unwrap_or_else(|| panic!("{text:?} never appears: {last}"))
    }
}

/// `operator` types the commands, and half of the requests come in at `other`.
fn explain_three_incidents(operator: &Shell<'_>, other: &Shell<'_>) {
    operator.host.write_file("compose.yaml", SHOP);
    operator.run("mkdir marks; minictl up -d --wait").ok();
    let follower = operator.spawn("exec minictl requests -f --status 5xx");
    for shell in [operator, other] {
        shell.run("visit -u ada:hunter2 'shop.test/orders/[1-15];id=hunter2?token=hunter2' 'shop.test/fail#[1-5]' private.test").ok();
    }

    // The leak takes half a minute. It begins when the memory without it is known.
    operator.shows("minictl stats --since 1h --format {{.Name}}", "cache");
    operator.run("touch marks/leak").ok();

    // One path fails.
    let counts = "minictl site ls --since 10m --format '{{.URL}} {{.Requests}} {{.Errors}}'";
    operator.shows(
        counts,
        "http://private.test:8080 2 0%\nhttp://shop.test:8080 40 25%",
    );
    operator.shows(
        "minictl why shop.test",
        "25% of the requests to shop.test:8080 failed",
    );
    for (options, expected) in [
        (
            "shop.test --by path --format '{{.Path}} {{.Requests}} {{.Errors}}'",
            "/fail 10 100%\n/orders/* 30 0%",
        ),
        (
            "shop --by status --format '{{.Status}} {{.Requests}}' --path /fail",
            "500 10",
        ),
        (
            "--status 500 -n 1 --format '{{.Task}}, {{.Version}}, {{.Client}}'",
            "shop/web.1, deployment 1, 127.0.0.1",
        ),
        ("private.test --format '{{.Client}}'", "-\n-"),
        ("shop.test --slower-than 1h --format json", ""),
        ("shop.test --until 1h --format json", ""),
    ] {
        operator
            .run(&format!("minictl requests {options}"))
            .prints(expected);
    }
    operator
        .run("minictl requests shoop.test")
        .refused(1, &["no such site"]);
    operator.run("cat $(find . -name ingress.log) >all.log; grep -c orders all.log; ! grep hunter2 all.log").prints("30");
    tests::eventually("each failure is followed once", || {
        (follower.stdout().lines().count() == 10).then_some(())
    });
    follower.kill9();

    // The leak ends in an OOM kill.
    let usage = "minictl stats --since 12h cache --format '{{.OOMKills}} {{.Restarts}}' | awk '{a += $1; b += $2} END {print a, b}'";
    operator.shows(usage, "1 1");
    operator
        .shows(
            "minictl why cache",
            "(an OOM kill); before that, its memory grew from",
        )
        .has("its limit was 64MiB");

    // A release is slow.
    operator.run("VERSION=slow minictl up -d --wait").ok();
    let visit = "visit -Z --parallel-immediate 'shop.test/?[1-8]'; minictl why shop.test";
    operator
        .shows(visit, "came mostly from one address")
        .ok()
        .has("p99 of shop.test:8080 went from");
    let second_visitor = visit.replace("visit ", "visit --interface 127.0.0.2 ");
    operator
        .shows(&second_visitor, "problem: p99 of shop.test:8080 went from")
        .code(1)
        .has("deployment 2");
    operator
        .run("minictl requests --slower-than 2s -n 1 --format {{.Version}}")
        .prints("deployment 2");
    operator.shows("minictl ui", "p99 of shop.test:8080 went from");
}

#[testkit::settings(tier = release)]
#[test]
fn three_incidents_are_explained_in_a_cluster() {
    let options = "--metrics-address 127.0.0.1:9323";
    let Some(mut cluster) = Cluster::start_with_options(1, 1, "node1", options) else {
        return;
    };
    cluster.registry(&["node1", "node2"]);
    let hook = webhook(cluster.host(), cluster.command("node1", "python3"));
    let manager = Shell::of_node(&cluster, "node1");
    let worker = Shell::of_node(&cluster, "node2");
    explain_three_incidents(&manager, &worker);

    manager.run(&format!("minictl {SET} --after 0")).ok();
    cluster.eventually("the alert has the same text", || {
        hook.stdout().find("p99 of shop.test:8080 went from")
    });
    manager
        .run("curl -sf 127.0.0.1:9323/metrics >metrics; promtool check metrics <metrics; cat metrics")
        .ok()
        .has("mini_site_errors_total{service=\"shop/web\",site=\"shop.test:8080\"} 5\n")
        .has("mini_host_memory_bytes ");
    manager
        .run("curl -sf 127.0.0.1:9323/targets")
        .has(&format!("{}:9323", address("node2")));
    worker.shows("minictl requests", "only the records of this node");

    // A deploy key sees its own stack, and nothing else.
    manager.run("echo \"services: {idle: {image: '$IMAGE', deploy: {replicas: 0}}}\" | minictl stack up -c - blog").ok();
    for (stack, expected) in [("shop", "shop/cache\nshop/web"), ("blog", "")] {
        manager
            .run(&format!(
                "export MINI_KEY=$(minictl key create --stack {stack} --read-only {stack}); unset MINI_HOST
                minictl site ls --format {{{{.Service}}}} >seen
                minictl requests --format {{{{.Service}}}} >>seen
                minictl stats --since 1h --format {{{{.Name}}}} >>seen
                sort -u seen"
            ))
            .prints(expected);
    }

    // A read-only key sees neither visitors nor paths, and can't guess paths with a filter.
    manager
        .run("minictl key create --stack shop --read-only reader >reader.key")
        .ok();
    let as_reader = |options: &str| {
        manager.run(&format!(
            "export MINI_KEY=$(cat reader.key); unset MINI_HOST; minictl requests {options}"
        ))
    };
    as_reader("--format '{{.Client}} {{.Path}}' | sort -u").prints("- -");
    for options in ["--path /orders", "--by path"] {
        as_reader(options).refused(1, &["can't see the paths"]);
    }

    // A node that is away is named, and its history comes back with it.
    let failed = "minictl site ls --since 1h --format '{{.Name}} {{.Failed}}'";
    cluster.lab("kill", "node2").ok();
    manager
        .shows(failed, "the records of node2 are missing")
        .has("shop.test:8080 5");
    // A shorter absence is no gap.
    std::thread::sleep(Duration::from_secs(30));
    cluster.lab("start", "node2").ok();
    manager
        .shows(failed, "the history of node2 has a gap")
        .has("shop.test:8080 10");
}

#[test]
fn the_history_has_the_memory_and_the_processor_time_that_a_program_uses() {
    check_known_usage(&tests::host!());
}

/// Runs a program that uses 50 MiB and two seconds of a processor, and one that exceeds its limit,
/// on a host whose `minid` is in no cluster.
pub(crate) fn check_known_usage(host: &Host) {
    let shell = Shell::of_host(host);
    shell
        .run("tar -C $(dirname $PROBE) -ch probe | minictl import - probe")
        .ok();
    shell
        .run("minictl stats --since 1h")
        .refused(1, &["nothing was recorded", "minid"]);
    let daemon = shell.spawn("exec minid");
    shell.shows("minictl stats --since 1h", "(whole host)");
    shell.run("minictl run --rm --network none --name greedy -m 32m --memory-swap 32m probe /probe memory 99").code(137);
    shell
        .run("minictl run -d --network none --name steady --cpus 0.2 probe /probe consume 50 2")
        .ok();
    shell.shows(
        "printf '%.0f seconds' $(minictl stats --since 1h steady --format '{{.CPUSeconds}}')",
        "2 seconds",
    );
    let row: Value = shell
        .run("minictl stats --since 1h steady --format json")
        .ok()
        .json();
    let mebibytes = row["PeakMemBytes"].as_u64().expect("a number") >> 20;
    assert!((50..=56).contains(&mebibytes), "{row}");
    assert_ne!(row["Throttled"], "0%");
    shell
        .run("minictl stats --since 1h greedy --format '{{.OOMKills}}'")
        .prints("1");
    shell.run("minictl rm -f steady").ok();
    daemon.signal(libc::SIGTERM);
    daemon.wait().ok();
}
