//! Links, subnets, driver options, IPv6 and macvlan on one host.

use serde_json::json;
use tests::Host;
use tests::docker_socket::DockerSocket;
use tests::peer::Peer;

/// Starts containers that do nothing. Each is a name, followed by options.
fn start(host: &Host, image: &str, containers: &[&str]) {
    for words in containers {
        host.minictl(format!("run -d --name {words} {image} sleep 1000"))
            .ok();
    }
}

#[track_caller]
fn reaches(host: &Host, from: &str, to: &str) {
    tests::eventually(&format!("{from} reaches {to}"), || {
        (host.minictl(format!("exec {from} ping -c1 -W1 {to}")).code == 0).then_some(())
    });
}

#[track_caller]
fn misses(host: &Host, from: &str, to: &str) {
    host.minictl(format!("exec {from} ping -c1 -W1 {to}"))
        .code(1);
}

#[test]
fn a_link_names_a_container_for_one_other() {
    let mut host = tests::host!();
    let image = host.busybox();
    let socket = DockerSocket::start(&host);
    host.minictl("network create own").ok();

    start(
        &host,
        &image,
        &[
            "db --expose 80 -e A=1",
            "two --net own --link three:x",
            "three --net own",
        ],
    );
    reaches(&host, "two", "x");
    misses(&host, "three", "x");
    let run = |words| socket.docker(format!("run {words}")).ok();
    run(format!("--rm --net own --link three:y {image} ping -c1 y"));
    run(format!("--name one --link db:x {image} ping -c1 x"));
    run(format!("--rm --link db:x {image} env"))
        .has("X_PORT=tcp://10.88.0.2:80")
        .has("X_ENV_A=1");
    assert_eq!(
        host.inspect("one", "/HostConfig/Links"),
        json!(["/db:/one/x"])
    );
    host.minictl("stop -t0 db").ok();
    host.minictl("start one").refused(1, &["db", "not running"]);
    host.minictl("rm -f one two three db").ok();
}

#[test]
fn subnets_and_interfaces_are_as_they_were_written() {
    let mut host = tests::host!();
    let image = host.busybox();
    let socket = DockerSocket::start(&host);
    let subnets = json!([
        { "Subnet": "10.7.0.0/24", "Gateway": "10.7.0.254", "IPRange": "10.7.0.8/31", "AuxiliaryAddresses": { "nas": "10.7.0.8" } },
        { "Subnet": "10.8.0.0/25", "Gateway": "10.8.0.1" },
    ]);
    let request = json!({ "Name": "own", "Internal": true, "IPAM": { "Config": subnets } });
    socket.post("/networks/create", &request).is(201);
    let shown = socket.docker("network inspect own").ok().json();
    assert_eq!(shown[0]["IPAM"]["Config"], subnets);
    start(&host, &image, &["one --net own", "two"]);
    let option = "--driver-opt com.docker.network.endpoint";
    let options = format!("{option}.ifname=lan {option}.sysctls=net.ipv4.conf.IFNAME.tag=7");
    socket
        .docker(format!(
            "network connect {options} --link-local-ip 169.254.0.5 own two"
        ))
        .ok();
    reaches(&host, "one", "two");
    reaches(&host, "two", "10.7.0.9");
    let shown = host.minictl("exec two ip address show lan").ok();
    shown.has("10.8.0.2/25").has("169.254.0.5/16");
    host.minictl("exec two cat /proc/sys/net/ipv4/conf/lan/tag")
        .prints("7");
    for (options, why) in [
        ("--subnet 10.8.0.0/16", "overlaps"),
        ("--subnet 10.9.0.0/24 --gateway 10.6.0.1", "invalid gateway"),
        ("--ip-range 10.9.0.0/24", "none of the subnets"),
        ("--ipv6 -o mtu=1000", "1280"),
        ("-o parent=eth0", "doesn't support"),
    ] {
        host.minictl(format!("network create {options} other"))
            .refused(1, &[why]);
    }
    host.minictl("rm -f one two").ok();
}

#[test]
fn a_bridge_follows_its_options_and_leaves_other_bridges_alone() {
    let mut host = tests::host!();
    let image = host.busybox();
    let peer = Peer::join(&host);
    let options = [
        "name=br7",
        "enable_icc=false",
        "enable_ip_masquerade=false",
        "host_binding_ipv4=127.0.0.1",
    ];
    let options = options
        .map(|option| format!("-o com.docker.network.bridge.{option}"))
        .join(" ");
    host.minictl(format!("network create --subnet 10.7.0.0/24 {options} own"))
        .ok();
    host.sh("nft 'add table ip other; add chain ip other f { type filter hook forward priority 0; policy drop; }'").ok();
    start(
        &host,
        &image,
        &["one --net own -p 8080:80", "two --net own"],
    );
    host.sh("ip address show br7").ok().has("10.7.0.1/24");
    host.minictl("port one 80").ok().prints("127.0.0.1:8080");
    misses(&host, "one", "two");
    misses(&host, "one", Peer::ADDRESS);
    peer.route_through_host("10.7.0.0/24");
    reaches(&host, "one", Peer::ADDRESS);
    host.minictl("rm -f one two").ok();

    tests::eventually("the name is free", || {
        (host.sh("ip link add br7 type bridge").code == 0).then_some(())
    });
    host.minictl(format!("run --rm --net own {image} true"))
        .refused(125, &["another program"]);
    host.minictl("network rm own").ok();
    host.minictl(format!("network create {options} own"))
        .refused(1, &["has such an interface"]);
    host.sh("ip link delete br7; nft delete table ip other")
        .ok();
}

#[test]
fn ipv6_has_names_a_way_out_and_isolation() {
    let mut host = tests::host!();
    let image = host.busybox();
    let peer = Peer::join(&host);
    host.sh("ip address add 2001:db8::1/64 dev wire0 nodad")
        .ok();
    let mut ip = std::process::Command::new("ip");
    ip.args("address add 2001:db8::2/64 dev wire1 nodad".split(' '));
    assert!(peer.namespaces().enter(|| ip.status()).unwrap().success());
    host.minictl("network create --ipv6 --subnet fd00:7::/64 --subnet fd00:8::/64 red")
        .ok();
    host.minictl("network create --ipv6 blue").ok();
    start(
        &host,
        &image,
        &[
            "one --net red",
            "two --net red --ip6 fd00:8::9",
            "three --net blue",
        ],
    );
    reaches(&host, "one", "-6 two");
    reaches(&host, "one", "fd00:8::9");
    host.minictl(format!("run --rm --net red --ip6 fd00:8::9 {image} true"))
        .refused(125, &["in use by container two"]);
    host.sh("nft delete table ip6 mini").ok();
    reaches(&host, "three", "2001:db8::2");
    reaches(&host, "two", "fd00:7::2");
    misses(&host, "three", "fd00:7::2");
    host.sh("cat /proc/sys/net/ipv6/conf/wire0/accept_ra")
        .prints("2");
    host.minictl("rm -f one two three").ok();
}

#[test]
fn macvlan_puts_containers_on_the_network_of_the_parent() {
    let mut host = tests::host!();
    let image = host.busybox();
    let _peer = Peer::join(&host);
    let file = format!(
        "
x-base: &base {{image: '{image}', init: true, command: sleep 1000}}
networks:
  lan:
    driver: macvlan
    driver_opts: {{parent: wire0}}
    ipam: {{config: [{{subnet: 192.0.2.0/24, gateway: 192.0.2.2, ip_range: 192.0.2.64/26}}, {{subnet: 'fd00:7::/64'}}]}}
services:
  one: {{<<: *base, container_name: one, external_links: ['two:x'], networks: {{lan: {{ipv6_address: 'fd00:7::9', interface_name: lan}}}}}}
  three: {{<<: *base, container_name: three, network_mode: bridge, links: ['four:x']}}
  four: {{<<: *base, network_mode: bridge}}"
    );
    host.write_file("shop/compose.yaml", file);
    host.script("cd shop; minictl compose up -d").ok();
    start(&host, &image, &["two --net shop_lan"]);
    reaches(&host, "three", "x");
    reaches(&host, "one", Peer::ADDRESS);
    host.minictl("restart -t0 one").ok();
    host.minictl("exec one ip address show lan")
        .ok()
        .has("192.0.2.64/24");
    reaches(&host, "one", "x");
    reaches(&host, "two", "fd00:7::9");
    host.minictl("network disconnect shop_lan two").ok();
    misses(&host, "two", Peer::ADDRESS);
    host.minictl("network connect shop_lan two").ok();
    reaches(&host, "two", "one");
    host.script("minictl rm -f two; cd shop; minictl compose down")
        .ok();
}
