//! Deploy keys, used without a daemon or a node's certificate.

use std::fs;

use tests::cluster::program;
use tests::cluster_registry::BUSYBOX;

use crate::services::kit::{SLEEP, address, cluster, create};

testkit::module_settings!(tier = ci);

const SHOP: &str = "
services:
  web:
    build: .
    command: [sh, -c, 'httpd; while echo version $V; do sleep 0.2; done']
    init: true
    privileged: ${PRIVILEGED:-false}
    volumes: [data:/data]
    secrets: [password]
    ports: [{target: 80, published: 443, mode: http}]
    deploy:
      replicas: ${REPLICAS:-1}
      labels: {mini.http.host: shop.test, mini.http.tls: internal}
      update_config: {monitor: 100ms}
volumes: {data: {}}
secrets: {password: {environment: V}}
";

#[test]
fn a_deploy_key_manages_its_stack_and_nothing_else() {
    let Some(cluster) = cluster(2, 1) else {
        return;
    };
    let host = cluster.host();
    host.write_file("shop/compose.yaml", SHOP);
    host.write_file(
        "shop/Dockerfile",
        format!("FROM {BUSYBOX}\nCOPY Dockerfile /\n"),
    );
    let folder = host.path("shop").display().to_string();
    cluster.on("node3", "cluster leave").ok();
    let new_key = |words: &str| {
        cluster
            .on("node1", format!("key create --stack shop {words}"))
            .ok()
            .text()
    };
    // The first address refuses connections, and the second manager forwards to the leader.
    let managers = format!("tcp://127.0.0.1:1,{}", address("node2"));
    let with = |key: &str, line: &str| {
        cluster.sh(
            "node3",
            &format!("cd {folder}; export V=1 MINI_KEY={key} MINI_HOST={managers}; {line}"),
        )
    };
    let key = new_key("ci --allow host=shop.test");
    let reader = new_key("reader --read-only");
    let brief = new_key("brief --expires 1s");
    let ci = |line: &str| with(&key, line);
    let events = cluster.spawn("node1", "events");
    create(&cluster, "other", "", &SLEEP).ok();

    let deployed = ci("minictl stack up").ok();
    assert!(
        deployed.stderr.contains("shop.test has a certificate"),
        "{deployed}"
    );
    cluster
        .sh(
            "node2",
            &format!("cd {folder}; V=2 PRIVILEGED=true minictl stack up -d"),
        )
        .ok();
    ci("minictl rollback --to 1 shop").ok();
    ci("minictl deployments --format {{.By}} shop").prints("key ci\nroot@node2\nkey ci");
    cluster.eventually("an event names the key", || {
        events.stdout().find("stack update shop by key ci")
    });
    events.kill9();
    ci("minictl stack plan").ok();
    ci("minictl restart shop/web").ok();
    ci("minictl service inspect shop/web")
        .ok()
        .has("shop_password-v1");
    ci("minictl service logs shop/web").ok().has("version 1");
    ci("minictl service ls --format {{.Name}}").prints("shop/web");
    let task = cluster.on("node1", "service ps -q other").ok().text();
    for (line, reason) in [
        ("PRIVILEGED=true minictl stack up", "option=privileged"),
        ("REPLICAS=201 minictl stack up", "--quota tasks=201"),
        (
            "minictl rollback --with-data --yes shop",
            "can't return data",
        ),
        ("minictl rollback --to 2 shop", "option=privileged"),
        ("minictl exec shop/web true", "option=shell"),
        ("minictl stack up blog", "only for stack `shop`"),
        (
            "env -u MINI_HOST -u MINI_KEY minictl build -qt cluster.local/blog-web . && minictl push cluster.local/blog-web",
            "push=cluster.local/blog-web",
        ),
        ("minictl stack ps blog", "only for stack `shop`"),
        ("minictl service ps other", "no such service"),
        ("minictl service logs other", "no such service"),
        (&format!("minictl service logs {task}"), "no such service"),
        ("minictl certificate renew shop.test", "can't renew"),
        ("MINI_KEY= minictl stack ls", "can't be read"),
    ] {
        let refused = ci(line).code(1);
        assert!(refused.stderr.contains(reason), "{refused}");
    }
    assert_eq!(ci(&call_every_method()).ok().lines().join(" "), ANSWERED);

    // The key's image doesn't replace one whose registry is down.
    create(
        &cluster,
        "admin",
        "-d --replicas 0",
        &["127.0.0.1:1/shop-web"],
    )
    .ok();
    cluster
        .on("node1", "service ls")
        .has("127.0.0.1:1/shop-web");

    let nobody = "MINI_HOST= setpriv --reuid 65534 /proc/self/fd/3";
    with(
        &reader,
        &format!("{nobody} stack ps shop 3<{}", program("minictl")),
    )
    .ok()
    .has("shop/web.1");
    // A plan would let it test guesses at the password.
    with(&reader, "minictl stack plan").refused(1, &["read-only"]);
    with(&reader, "minictl rollback -p shop").refused(1, &["read-only"]);
    with(&reader, "minictl push cluster.local/blog-web").refused(1, &["read-only"]);
    cluster.eventually("a key expires", || {
        with(&brief, "minictl stack ls").stderr.find("has expired")
    });

    let mut logs = cluster.command("node3", "env");
    logs.args([
        "MINI_HOST=",
        &format!("MINI_KEY={key}"),
        &program("minictl"),
        "logs",
        "-f",
        "-p",
        "shop",
    ]);
    let logs = tests::Running::start(logs);
    cluster.eventually("logs arrive", || logs.stdout().find("version"));
    cluster.on("node1", "key rm ci").ok();
    assert!(logs.wait().code(1).stderr.contains("revoked"));
    new_key("ci");
    ci("minictl stack ls").refused(1, &["revoked"]);
    cluster.on("node1", "cluster ca --rotate -d").ok();
    cluster
        .on("node1", "key ls --format {{.Access}}")
        .prints("expired\nexpired\nexpired");
}

/// The methods that a key may call at all.
const ANSWERED: &str = "\
    AccessTask ApproveService CancelService Certificates CheckRights CompareFiles CountRequests \
    DeployStack Exec FindLayers GetBuild GetDetails GetFollowing GetService GetStack GetTask \
    GetVariables ListDeployments ListEvents ListImages ListKeys ListProblems ListServices \
    ListStacks ListTasks ListVolumes Logs OperateFollower OperateServices PrepareRelease \
    QueryHistory RollbackService RollbackStack Run SetMaintenance SetVariables UpdateService \
    Upload Watch WatchOverview";

/// A script that calls each method of the proto files, claiming to forward it for an administrator,
/// and prints those that are not refused.
fn call_every_method() -> String {
    let mut paths = String::new();
    let mut service = String::new();
    for file in fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../manager/api/proto")).unwrap()
    {
        for line in fs::read_to_string(file.unwrap().path()).unwrap().lines() {
            match line.trim().split([' ', '(']).collect::<Vec<_>>()[..] {
                ["service", name, ..] => name.clone_into(&mut service),
                ["rpc", name, ..] => paths += &format!(" {service}/{name}"),
                _ => {}
            }
        }
    }
    let manager = address("node2");
    format!(
        r#"echo ${{MINI_KEY#*-1-}}== | basenc -d --base64url | sed 's/\\n/\n/g; s/"/\n/g' >key.pem
        for path in {paths}; do
            curl -ski --noproxy '*' -E key.pem -X POST -H 'content-type: application/grpc' \
                -H 'mini-forwarded-by: x' https://{manager}:2377/mini.v1.$path |
                grep -q '^grpc-status: 7' || echo ${{path#*/}}
        done | LC_ALL=C sort"#
    )
}
