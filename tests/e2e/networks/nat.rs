//! Hosts behind NAT join without being told their addresses, or are refused with the reason.

use std::process::Command;

use tests::cluster::Cluster;
use tests::cluster_registry::BUSYBOX;
use tests::command::{Running, run};
use tests::host::Host;
use tests::images::repository;

testkit::module_settings!(tier = ci);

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

/// Starts hosts with public addresses, one of which is the router.
fn hosts_and_router() -> Option<Cluster> {
    // Links with a delay have no checksum offload, which NAT between namespaces gets wrong.
    let options = [
        "--no-cluster",
        "--subnet",
        "203.0.113.0/24",
        "--link",
        "delay=1ms",
    ];
    let cluster = Cluster::up_on(Host::start()?, 4, 0, &options);
    let router = "sysctl -q net.ipv4.ip_forward=1 net.ipv4.conf.all.send_redirects=0 net.ipv4.conf.eth0.send_redirects=0 && \
                  nft 'add table ip cloud; add chain ip cloud in { type nat hook prerouting priority -100; }; \
                  add chain ip cloud out { type nat hook postrouting priority 100; }; \
                  add chain ip cloud private { type filter hook prerouting priority -300; }; \
                  add rule ip cloud private ip daddr 192.168.0.0/16 drop'";
    cluster.sh(ROUTER, router).ok();
    Some(cluster)
}

#[test]
fn hosts_behind_one_to_one_nat_form_a_cluster_and_others_are_refused() {
    let Some(mut cluster) = hosts_and_router() else {
        return;
    };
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

#[testkit::settings(tier = release)]
#[test]
fn a_manager_does_not_take_a_workers_word_for_its_own_address() {
    let Some(cluster) = hosts_and_router() else {
        return;
    };
    hide(&cluster, 1, true);
    let on = |words: &str| cluster.on("node1", words).ok();
    let join = |node: &str, address: &str| {
        let token = on("cluster join-token -q worker").text();
        cluster.on(node, format!("cluster join --token {token} {address}"))
    };
    let advertises = |address: &str| on("cluster status --format {{.Address}}").prints(address);
    let redirect = |node: &str, from: &str, to: &str| {
        let script = format!(
            "nft 'add table ip own; add chain ip own out {{ type nat hook output priority -100; }}; add rule ip own out ip daddr {from} dnat to {to}'"
        );
        cluster.sh(node, &script).ok();
    };
    on("cluster init --encrypt-public=false");

    // This address leads to the manager only on the joiner's own host.
    redirect("node2", "203.0.113.77", "203.0.113.101");
    join("node2", "203.0.113.77").refused(1, &["can't confirm"]);
    advertises("192.168.1.2:2377");

    // The manager reaches itself at this one, but the joiner is not approved.
    redirect("node1", "203.0.113.101", "192.168.1.2");
    on("cluster update --approve-workers");
    let advice = "cluster init --force-new-cluster --advertise-addr 203.0.113.101:2377";
    join("node2", "203.0.113.101").refused(1, &[advice]);
    advertises("192.168.1.2:2377");
    cluster.sh("node1", "nft delete table ip own").ok();
    on(advice);
    join("node2", "203.0.113.101").ok();
    on("node approve node2");
    for node in ["node1", "node2"] {
        cluster.wait_until_ready("node1", node);
    }

    // An address that the manager can confirm needs no command.
    cluster.on("node2", "cluster leave --force").ok();
    on("cluster leave --force");
    on("cluster init --encrypt-public=false");
    redirect("node1", "203.0.113.101", "192.168.1.2");
    join("node3", "203.0.113.101").ok();
    advertises("203.0.113.101:2377");
}

/// The steps of "Behind a home router" in `docs/guides/regions.md`. Like Tailscale, it uses
/// WireGuard outside the kernel.
#[test]
fn a_host_behind_a_home_router_joins_over_a_vpn() {
    let Some(mut cluster) = hosts_and_router() else {
        return;
    };
    hide(&cluster, 2, false);
    cluster.registry(&["node2"]);
    let mut setup = Command::new(repository().join("tests/setup/debian"));
    setup.args(["bookworm", "wireguard", "wireguard-go", "wireguard-tools"]);
    let environment = format!(
        "PATH={}/usr/bin:$PATH; cd {}",
        run(setup).ok().text(),
        cluster.host().directory().display()
    );
    let sh = |node: &str, script: &str| cluster.sh(node, &format!("{environment}; {script}"));

    let _interfaces = ["node1", "node2"].map(|node| {
        let prepare = format!(
            "mkdir -p /run/wireguard; mount -t tmpfs none /run/wireguard; wg genkey | tee {node}.key | wg pubkey >{node}.pub"
        );
        sh(node, &prepare).ok();
        let mut command = cluster.command(node, "sh");
        command.args(["-ec", &format!("{environment}; exec wireguard-go -f wg0")]);
        let interface = Running::start(command);
        cluster.eventually("the interface exists", || {
            (sh(node, "wg show wg0").code == 0).then_some(())
        });
        interface
    });
    let server = "wg set wg0 private-key node1.key listen-port 51820 peer $(cat node2.pub) allowed-ips 100.64.0.2
                  ip address add 100.64.0.1/24 dev wg0; ip link set wg0 mtu 1280 up";
    sh("node1", server).ok();
    let home = "wg set wg0 private-key node2.key peer $(cat node1.pub) allowed-ips 100.64.0.1 endpoint 203.0.113.11:51820 persistent-keepalive 25
                ip address add 100.64.0.2/24 dev wg0; ip link set wg0 mtu 1280 up";
    sh("node2", home).ok();

    cluster
        .on("node1", "cluster init --advertise-addr wg0")
        .ok();
    let token = cluster.on("node1", "cluster join-token -q worker").ok();
    let join = format!(
        "cluster join --advertise-addr wg0 --token {} 100.64.0.1",
        token.text()
    );
    cluster.on("node2", join).ok();
    let create = format!(
        "service create -q --update-monitor 100ms --name web --constraint node.hostname==node2 -p 3001:80 --init {BUSYBOX} \
         sh -c 'head -c 1000000 /dev/zero >/tmp/index.html; exec httpd -f -p 80 -h /tmp'"
    );
    cluster.on("node1", create).ok();
    cluster.eventually("a visitor of the server gets the page from home", || {
        let visit = "curl -s -m 10 http://203.0.113.11:3001/ | wc -c";
        (cluster.sh("node3", visit).text() == "1000000").then_some(())
    });
    let problems = cluster.on("node1", "node ls --format {{.Problems}}").ok();
    assert_eq!(problems.text(), "");
}
