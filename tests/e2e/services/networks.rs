//! Networks of services.

use tests::Cluster;
use tests::cluster_registry::BUSYBOX;

use crate::services::kit::{SLEEP, cluster, create, spread};

#[test]
fn networks_avoid_subnets_that_hosts_use() {
    let Some(mut cluster) = Cluster::start_in_subnet("10.0.0.0/16", 1, 1) else {
        return;
    };
    cluster.registry(&["node1", "node2"]);
    let on = |words: &str| cluster.on("node1", words);
    let subnet = |name: &str| {
        let format = "{{range .IPAM.Config}}{{.Subnet}}{{end}}";
        let inspected = cluster.on("node1", ["network", "inspect", "-f", format, name]);
        inspected.ok().text()
    };
    on("network create -d overlay shop").ok();
    create(&cluster, "web", "--network shop --replicas 2", &SLEEP).ok();
    assert_eq!(spread(&cluster, "web"), "node1=1 node2=1");
    assert_eq!(subnet("shop"), "10.1.0.0/20");
    // A host gets a route that overlaps with the network. Its daemon reports that when it starts.
    cluster.restart_unnoticed("node2", || {
        let route = "ip route add 10.1.0.0/16 via 10.0.0.11";
        cluster.sh("node2", route).ok();
    });
    let warned = cluster.eventually("the overlap is reported", || {
        let listed = on("network ls");
        listed.stderr.contains("network shop").then_some(listed)
    });
    assert!(warned.stderr.contains("10.1.0.0/16 on node2"), "{warned}");
    on("service scale -q web=4").ok();
    assert_eq!(spread(&cluster, "web"), "node1=3 node2=1");
    on("network create -d overlay next").ok();
    cluster.eventually("the next network avoids the route", || {
        (subnet("next") == "10.2.0.0/20").then_some(())
    });
    on("cluster update --default-addr-pool 10.0.0.0/16").refused(1, &["10.0.0.0/16 on node1"]);
    on("cluster update --default-addr-pool 172.30.0.0/16").ok();
    on("network create -d overlay last").ok();
    cluster.eventually("the network uses the new pool", || {
        (subnet("last") == "172.30.0.0/20").then_some(())
    });
}

#[test]
fn tasks_reach_each_other_by_service_name() {
    let Some(cluster) = cluster(1, 0) else {
        return;
    };
    let on = |words: &str| cluster.on("node1", words);
    on("network create -d overlay shop").ok();
    let serve = "mkdir -p /tmp/w; echo goods >/tmp/w/index.html; exec httpd -f -p 80 -h /tmp/w";
    let flags = "--network name=shop,alias=store --replicas 2";
    create(
        &cluster,
        "db",
        flags,
        &["--init", BUSYBOX, "sh", "-c", serve],
    )
    .ok();
    create(
        &cluster,
        "web",
        "--network shop",
        &crate::services::kit::SLEEP,
    )
    .ok();
    create(&cluster, "alone", "", &crate::services::kit::SLEEP).ok();
    for name in ["db", "store", "tasks.db"] {
        cluster.eventually(&format!("{name} is found"), || {
            let page = cluster.on(
                "node1",
                ["service", "exec", "web", "fetch", name, "80", "/"],
            );
            (page.text() == "goods").then_some(())
        });
    }
    on("service exec alone fetch db 80 /").code(1);
    on("network rm shop").refused(1, &["shop", "db"]);
    on("network create -d overlay idle").ok();
    on("network create -d overlay --attachable open").ok();
    on("network create local").ok();
    on("network prune -f --filter until=1h").ok();
    let pruned = on("network prune -f").ok();
    assert_eq!(pruned.lines()[..3], ["Deleted Networks:", "local", "idle"]);
    on("service rm -q db web").ok();
    on("network rm shop").ok();
    on("network ls --filter scope=swarm --format {{.Name}}")
        .ok()
        .prints("ingress\nopen");
    on("network inspect -f {{.Ingress}} ingress")
        .ok()
        .prints("true");
    a_published_port_that_a_process_uses_is_reported(&cluster);
}

fn a_published_port_that_a_process_uses_is_reported(cluster: &Cluster) {
    let on = |words: &str| cluster.on("node1", words);
    // It listens only on IPv6, so it would get connections to `localhost`.
    let listens = "import socket,time; s = socket.create_server(('::1', 8090), family=socket.AF_INET6); print('ready', flush=True); time.sleep(1000)";
    let mut other = cluster.command("node1", "python3");
    let mut other = other
        .args(["-c", listens])
        .stdout(std::process::Stdio::null())
        .spawn()
        .expect("python3 runs");
    cluster.eventually("it listens", || {
        let listening = cluster.sh("node1", "ss -Hltn sport = :8090");
        listening.text().contains("8090").then_some(())
    });
    let taken = ["node1: port 8090/tcp is taken by process", "python3"];
    create(cluster, "web", "-p 8090:80", &crate::services::kit::SLEEP).refused(1, &taken);
    let listed = on("service ps web").ok();
    assert!(
        taken.iter().all(|words| listed.stderr.contains(words)),
        "{listed}"
    );
    // The service gets the port as soon as it is free.
    other.kill().expect("it runs");
    other.wait().expect("it has ended");
    on("service update -q --force --update-monitor 100ms web").ok();
    assert_eq!(on("service ps web").ok().stderr, "");
    on("service rm -q web").ok();
}
