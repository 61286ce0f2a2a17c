//! Exit codes and "no problem" are true, in every view, and a repeated command succeeds once its
//! cause is gone.

use tests::cluster_registry::BUSYBOX;
use tests::image::Image;
use tests::registry::{PASSWORD, USER};
use tests::{Cluster, Output};

use crate::services::kit::create;

testkit::module_settings!(tier = ci);

fn manager() -> Option<Cluster> {
    let mut cluster =
        Cluster::start_with_options(1, 0, "node1", "--metrics-address 127.0.0.1:9323")?;
    cluster.registry(&["node1"]);
    Some(cluster)
}

/// Runs `stack up` for the stack `s`. Services can use the anchor `task`.
fn up(cluster: &Cluster, text: &str) -> Output {
    let head = format!("x-task: &task {{image: '{BUSYBOX}', init: true, command: sleep 999}}\n");
    cluster.host().write_file("compose.yml", head + text);
    let directory = cluster.host().directory().display();
    cluster.sh("node1", &format!("cd {directory}; DOCKER_CONFIG=$PWD/person minictl stack up --with-registry-auth --resolve-image never -c compose.yml s"))
}

fn metrics(cluster: &Cluster) -> Output {
    cluster.sh("node1", "curl -sS 127.0.0.1:9323/metrics").ok()
}

#[track_caller]
fn assert_alert(cluster: &Cluster, service: &str, words: &str) {
    cluster.on("node1", "doctor").code(1).has(words);
    cluster.on("node1", ["why", service]).code(1);
    cluster.on("node1", "ui").has(words);
    metrics(cluster).has(&format!(
        "mini_alerts{{kind=\"service\",name=\"{service}\"}} 1"
    ));
}

#[test]
fn a_scheduled_job_whose_last_run_failed_is_an_alert() {
    let Some(cluster) = manager() else {
        return;
    };
    create(
        &cluster,
        "backup",
        "--mode replicated-job --schedule '* * * * *' --restart-condition none",
        &[BUSYBOX, "false"],
    )
    .ok();
    let limit = std::time::Duration::from_secs(60) + tests::wait::timeout();
    let failed = tests::wait::within(limit, || {
        cluster
            .on("node1", "service ps backup")
            .stdout
            .contains("Failed")
            .then_some(())
    });
    cluster.check("the job has run", failed.is_some());
    assert_alert(&cluster, "backup", "last run did not succeed");
    cluster
        .on("node1", "service inspect --pretty backup")
        .ok()
        .has("last run failed");
    cluster.on("node1", "service ls").ok().has("next run in");
}

#[test]
fn a_failed_migration_and_a_failed_release_succeed_when_they_are_repeated() {
    let Some(cluster) = manager() else {
        return;
    };
    cluster
        .sh("node1", "mount -t tmpfs tmpfs /srv; touch /srv/other")
        .ok();
    let file = |image: &str| {
        format!(
            "services:
  migrate: {{<<: *task, command: test -e /srv/ready, restart: 'no', volumes: ['/srv:/srv:ro']}}
  web:
    <<: *task
    image: {image}
    hostname: 'host{{{{.Task.Slot}}}}'
    depends_on: {{migrate: {{condition: service_completed_successfully}}}}
    deploy: {{update_config: {{monitor: 100ms}}, restart_policy: {{delay: 1h}}}}
"
        )
    };
    let failed = up(&cluster, &file(BUSYBOX)).code(1);
    assert!(!failed.stdout.contains("deployed"), "{failed}");
    assert_alert(&cluster, "s/migrate", "non-zero exit");
    cluster.sh("node1", "touch /srv/ready").ok();
    up(&cluster, &file(BUSYBOX)).ok().has("deployed");
    cluster.on("node1", "service ls").ok().has("1/1 completed");
    cluster.eventually("the host name resolves", || {
        cluster
            .on("node1", "service exec s/web nslookup host1.")
            .stdout
            .contains("Name:")
            .then_some(())
    });

    let next = file("127.0.0.1:5000/next:1");
    for _ in 0..2 {
        up(&cluster, &next).code(3);
    }
    cluster
        .on("node1", ["tag", BUSYBOX, "127.0.0.1:5000/next:1"])
        .ok();
    up(&cluster, &next).ok();
    let down = cluster.on("node1", "stack down s").ok();
    assert!(
        !down.stderr.contains("running") && !down.stderr.contains("degraded"),
        "{down}"
    );
}

#[test]
fn a_new_registry_password_is_stored() {
    let Some(cluster) = manager() else {
        return;
    };
    let registry = cluster.registry_on("node1", &cluster.host().path("private"), 5001, Some(()));
    let image = registry.push("closed", "1", &Image::busybox());
    for password in ["former", PASSWORD] {
        let auth = cluster
            .host()
            .sh(&format!("printf %s '{USER}:{password}' | base64"))
            .ok()
            .text();
        cluster.host().write_file(
            "person/config.json",
            format!(r#"{{"auths": {{"127.0.0.1:5001": {{"auth": "{auth}"}}}}}}"#),
        );
        up(&cluster, &format!("services: {{w: {{<<: *task, image: '{image}', deploy: {{replicas: 0, update_config: {{monitor: 100ms}}}}}}}}")).ok().has("(deployment 1)");
    }
    cluster.on("node1", "service scale -q s_w=1").ok();
}

#[test]
fn a_wrong_key_is_refused_and_an_expiring_certificate_is_an_alert_that_no_rollback_brings_back() {
    let Some(cluster) = manager() else {
        return;
    };
    cluster.host().script("new() { openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=shop.test -keyout $1.key \
            -addext subjectAltName=DNS:shop.test -out request; openssl x509 -req -in request -copy_extensions copy -key $1.key -days $2 -out $1.pem; }
        new old 0; new new 90").ok();
    let deploy = |certificate: &str, key: &str| {
        up(&cluster, &format!("services:
  web:
    <<: *task
    command: httpd -f
    ports: [{{published: 443, target: 80, mode: http}}]
    deploy: {{update_config: {{monitor: 100ms}}, labels: {{mini.http.tls.certificate: cert, mini.http.tls.key: key}}}}
secrets: {{cert: {{file: {certificate}.pem}}, key: {{file: {key}.key}}}}
"))
    };
    deploy("new", "old").refused(1, &["doesn't belong to the certificate"]);
    cluster.on("node1", "secret ls -q").ok().prints("");
    deploy("old", "old").refused(1, &["the certificate expired"]);
    let short = "touch index; printf '[ca]\\ndatabase=index\\nserial=serial\\npolicy=any\\ncopy_extensions=copy\\n[any]\\nCN=supplied' >config
        openssl ca -batch -config config -name ca -selfsign -keyfile new.key -in request -md sha256 -create_serial -outdir . -notext -out short.pem \
            -startdate 20200101000000Z -enddate $(date -ud tomorrow +%Y%m%d%H%M%SZ)";
    cluster.host().script(short).ok();
    deploy("short", "new").ok();
    assert_alert(&cluster, "s/web", "certificate expires");
    deploy("new", "new").ok();
    cluster.on("node1", "rollback s").ok();
    metrics(&cluster)
        .has("name=\"s/web\"} 0")
        .has("mini_certificate_end_seconds{service=\"s/web\",names=\"shop.test\"");
}

#[test]
fn connections_that_are_kept_open_do_not_block_the_metrics() {
    let Some(cluster) = manager() else {
        return;
    };
    let script = r#"python3 -c '
import socket
def ask():
    client = socket.create_connection(("127.0.0.1", 9323))
    client.sendall(b"GET / HTTP/1.1\r\n\r\n")
    assert client.recv(999)
    return client
for client in [ask() for _ in range(800)]: client.close()'"#;
    cluster.sh("node1", script).ok();
}
