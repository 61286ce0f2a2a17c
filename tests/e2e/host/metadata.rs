//! Containers and the metadata service of a cloud, for which a peer stands in.

use std::io::Write;
use std::net::{TcpListener, UdpSocket};
use std::process::Command;

use serde_json::json;
use tests::Host;
use tests::accounts::Accounts;
use tests::image::Image;
use tests::peer::Peer;

use crate::host::names::name_server;
use crate::host::ports_ipv6::peer;

testkit::module_settings!(tier = ci);

const ADDRESSES: [&str; 3] = ["169.254.169.254", "100.100.100.200", "fd00:ec2::254"];
const ALLOW: &str = "--label mini.cloud-metadata=true";
const ASK: &str = "nc -w 3 169.254.169.254 80";

/// Starts a peer that says `credentials` on port 80 of these addresses, and answers DNS.
fn cloud(host: &Host) -> Peer {
    let peer = peer(host);
    host.sh("ip -6 route add default via 2001:db8::2").ok();
    let listener = peer.namespaces().enter(|| {
        for address in ADDRESSES {
            let add = ["address", "add", address, "dev", "lo"];
            assert!(Command::new("ip").args(add).status().unwrap().success());
        }
        TcpListener::bind("[::]:80").unwrap()
    });
    std::thread::spawn(move || {
        for mut client in listener.incoming().flatten() {
            let _ = writeln!(client, "credentials");
        }
    });
    name_server(peer.namespaces(), ADDRESSES[0], 9);
    peer
}

#[test]
fn only_allowed_containers_reach_the_metadata_service() {
    let mut host = tests::host!();
    // An image can't allow itself.
    let image = Image::busybox().configured(json!({"Labels": {"mini.cloud-metadata": "true"}}));
    let image = host.registry().push("busybox", "latest", &image);
    let cloud = cloud(&host);
    let run = |options: &str, command: &str| {
        host.minictl(format!("run --rm {options} {image} {command}"))
    };
    host.minictl("network create --ipv6 -o com.docker.network.bridge.name=named own")
        .ok();

    run("", ASK).code(1);
    run("--label mini.cloud-metadata=yes", ASK).refused(125, &["true or false"]);
    run(ALLOW, ASK).ok().prints("credentials");
    for address in ADDRESSES {
        let ask = format!("nc {address} 80");
        run(&format!("--network own {ALLOW}"), &ask)
            .ok()
            .prints("credentials");
        run("--network own", &ask).code(1);
    }

    // Names and the time are for everybody.
    run("", "nslookup -type=a far.example.test 169.254.169.254").has("203.0.113.9");
    let clock = cloud
        .namespaces()
        .enter(|| UdpSocket::bind("169.254.169.254:123"))
        .unwrap();
    clock
        .set_read_timeout(Some(tests::wait::timeout()))
        .unwrap();
    let probe = tests::host::binary("probe").display().to_string();
    run(
        &format!("-v {probe}:/probe:ro"),
        "/probe ask udp/169.254.169.254:123",
    )
    .ok();
    clock.recv(&mut [0]).expect("a datagram to the port of NTP");

    std::fs::create_dir(host.path("context")).unwrap();
    host.write_file(
        "context/Dockerfile",
        format!("FROM {image}\nRUN nc 192.0.2.2 80 && ! {ASK}\n"),
    );
    host.minictl(format!("build {}", host.path("context").display()))
        .ok();
    host.minictl("network rm own").ok();

    let accounts = Accounts::create(&host);
    let ann = accounts.user("ann");
    ann.minictl(format!("run --rm {image} {ASK}")).code(1);
    ann.minictl(format!("run --rm {ALLOW} {image} {ASK}"))
        .ok()
        .prints("credentials");
}

#[test]
fn a_neighbour_cannot_borrow_the_metadata_service() {
    let mut host = tests::host!();
    let image = host.busybox();
    let _cloud = cloud(&host);
    host.minictl("network create --subnet 10.4.0.0/24 own").ok();
    let start = |options: &str| {
        host.minictl(format!("run -d --network own {options} {image} sleep 1000"))
            .ok()
    };
    let neighbour = |script: &str| host.minictl(["exec", "neighbour", "sh", "-ec", script]);
    start(&format!(
        "--name allowed --ip 10.4.0.7 --mac-address 02:00:00:00:00:07 {ALLOW}"
    ));
    start("--name neighbour --cap-add NET_ADMIN");

    // The allowed one keeps quiet, so that it resets no connection of the other.
    let pid = host.inspect("allowed", "/State/Pid");
    host.sh(&format!("nsenter -n -t {pid} ip address flush dev eth0"))
        .ok();
    neighbour("ip address flush dev eth0; ip address add 10.4.0.7/24 dev eth0; ip route add default via 10.4.0.1").ok();
    neighbour(ASK).code(1);
    neighbour("ip link set eth0 address 02:00:00:00:00:07").ok();
    neighbour(ASK).code(1);

    // The allowance ends with its container.
    host.minictl("rm -f allowed").ok();
    tests::eventually("the address works", || {
        (neighbour("nc -w 3 192.0.2.2 80").code == 0).then_some(())
    });
    neighbour(ASK).code(1);
    host.minictl("rm -f neighbour").ok();
    host.minictl("network rm own").ok();
}
