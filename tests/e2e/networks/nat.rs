//! Hosts behind NAT join without being told their addresses, or are refused with the reason.

use tests::cluster::Cluster;
use tests::cluster_registry::BUSYBOX;
use tests::host::Host;

/// The host that translates addresses. It is no node.
const ROUTER: &str = "node4";

/// Moves a host to the private address `192.168.NUMBER.2` behind the router, where it appears as
/// `203.0.113.10NUMBER`. It can't reach that address itself. Without `is_one_to_one`, nothing gets
/// in but answers, as behind a home router.
fn hide(cluster: &Cluster, number: u8, is_one_to_one: bool) {
    let private = format!("192.168.{number}.2");
    let gateway = format!("192.168.{number}.1");
    let public = format!("203.0.113.10{number}");
    let mut rules = format!("add rule ip cloud out ip saddr {private} snat to {public}");
    if is_one_to_one {
        rules += &format!(
            "; add rule ip cloud in ip daddr {public} ip saddr != {private} dnat to {private}"
        );
    }
    let on_router = format!(
        "ip addr add {gateway}/24 dev eth0 && ip addr add {public}/32 dev eth0 && nft '{rules}'"
    );
    cluster.sh(ROUTER, &on_router).ok();
    let on_host = format!(
        "ip addr flush eth0 && ip addr add {private}/24 dev eth0 && ip route add default via {gateway}"
    );
    cluster.sh(&format!("node{number}"), &on_host).ok();
}

#[test]
fn hosts_behind_one_to_one_nat_form_a_cluster_and_others_are_refused() {
    let Some(host) = Host::start() else { return };
    // Links with a delay have no checksum offload, which NAT between namespaces gets wrong.
    let options = [
        "--no-cluster",
        "--subnet",
        "203.0.113.0/24",
        "--link",
        "delay=1ms",
    ];
    let mut cluster = Cluster::up_on(host, 4, 0, &options);
    let router = "sysctl -q net.ipv4.ip_forward=1 net.ipv4.conf.all.send_redirects=0 net.ipv4.conf.eth0.send_redirects=0 && \
                  nft 'add table ip cloud; add chain ip cloud in { type nat hook prerouting priority -100; }; \
                  add chain ip cloud out { type nat hook postrouting priority 100; }; \
                  add chain ip cloud private { type filter hook prerouting priority -300; }; \
                  add rule ip cloud private ip daddr 192.168.0.0/16 drop'";
    cluster.sh(ROUTER, router).ok();
    hide(&cluster, 1, true);
    hide(&cluster, 2, true);
    hide(&cluster, 3, false);
    cluster.registry(&["node1", "node2"]);

    // This kernel may have no WireGuard.
    cluster
        .on("node1", "cluster init --encrypt-public=false")
        .ok();
    let token = cluster.on("node1", "cluster join-token -q manager").ok();
    let join = format!("cluster join --token {}", token.text());
    cluster.on("node2", format!("{join} 203.0.113.101")).ok();
    cluster
        .on("node3", format!("{join} 203.0.113.101"))
        .refused(1, &["behind NAT", "192.168.3.2", "203.0.113.103", "VPN"]);
    cluster.sh("node3", "ip -4 addr flush eth0").ok();
    cluster
        .on("node3", format!("{join} [2001:db8::1]:2377"))
        .refused(1, &["only over IPv4", "VPN"]);

    cluster.eventually("both have their public addresses, and no problem", || {
        let nodes = cluster.on(
            "node2",
            "node ls --format {{.Address}}{{.Status}}{{.Problems}}",
        );
        (nodes.lines() == ["203.0.113.101Ready", "203.0.113.102Ready"]).then_some(())
    });
    let create = format!(
        "service create -q --update-monitor 100ms --name web --constraint node.hostname==node2 -p 3001:80 --init {BUSYBOX} \
         sh -c 'echo hello >/tmp/index.html; exec httpd -f -p 80 -h /tmp'"
    );
    cluster.on("node1", create).ok();
    cluster.eventually("the task answers through the other node", || {
        let answer = cluster.sh("node1", "curl -s -m 2 http://192.168.1.2:3001/");
        (answer.text() == "hello").then_some(())
    });
}
