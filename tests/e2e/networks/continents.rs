//! The README's five commands and the blog of the demo, typed on a laptop, with the servers on
//! three continents and links that lose packets.

use tests::acme::AcmeServer;
use tests::cluster::Cluster;
use tests::cluster_with_client::{Load, lossy_links_to_cities};
use tests::host::Host;
use tests::images::repository;
use tests::sshd::SshLab;

const SERVERS: [(&str, &str); 3] = [
    ("node1", "10.66.0.11"),
    ("node2", "10.66.0.12"),
    ("node3", "10.66.0.13"),
];
const LAPTOP: &str = "node4";

#[testkit::settings(load = exclusive)]
#[test]
fn from_bare_servers_to_updates_under_load() {
    let Some(host) = Host::start() else { return };
    let options = format!("--no-cluster {}", lossy_links_to_cities(SERVERS.len()));
    let options: Vec<&str> = options.split_whitespace().collect();
    let mut cluster = Cluster::up_on(host, 4, 0, &options);
    let registry = cluster.registry(&SERVERS.map(|(name, _)| name));
    registry.serve("redis");
    registry.serve("blog-app");
    let lab = SshLab::start(&cluster, LAPTOP, &SERVERS);
    let typed = |line: &str| {
        let done = lab.laptop(line).ok();
        println!("$ {line}    # {:.1?}\n{}", done.took, done.stdout);
        done
    };

    typed("MINI_HOST= minictl cluster init --ssh ssh://root@node1");
    typed("minictl node add ssh://root@node2 --role manager").has("is a manager");
    typed("minictl node add ssh://root@node3 --role manager").has("is a manager");
    typed("minictl cluster status").has("tolerates the loss of 1");
    a_site_gets_its_certificate(&cluster, &typed);

    for (node, region) in [(1, "asburn"), (2, "singapore"), (3, "falkenstein")] {
        typed(&format!(
            "minictl node update --label-add region={region} node{node}"
        ));
    }
    let blog = repository().join("tests/demo/blog.yaml");
    let deploy = format!("minictl stack deploy -q -c {} blog", blog.display());
    typed(&deploy);
    typed("minictl node ls; minictl stack ls; minictl service ps blog/blog-server");
    typed("minictl network inspect -f {{.Driver}} ingress").prints("overlay");

    let addresses = SERVERS.map(|(_, address)| format!("{address}:3001"));
    let mut load = Load::start(&cluster, LAPTOP, "-c 25", &addresses);
    for line in [
        "minictl service scale -q blog/blog-server=10",
        "minictl service scale -q blog/blog-server=3",
        &format!("TAG=v2 {deploy}"),
        "minictl service update -q --force blog/blog-server",
    ] {
        load.phase(line);
        typed(line);
    }
    load.phase("the leader is killed");
    let leader = cluster.leader("node1");
    let other = if leader == "node1" { "node2" } else { "node1" };
    cluster.lab("kill", leader.as_str()).ok();
    cluster.eventually("another manager leads", || {
        (cluster.leader(other) != leader).then_some(())
    });
    cluster.lab("start", leader.as_str()).ok();
    cluster.wait_until_ready(other, &leader);
    for phase in load.none_failed() {
        println!("{phase:?}");
    }
    typed("curl -si http://10.66.0.12:3001/").has("X-Version: 2");
}

fn a_site_gets_its_certificate(cluster: &Cluster, typed: &dyn Fn(&str) -> tests::Output) {
    let host = cluster.host();
    let mut names = SERVERS
        .map(|(_, address)| format!("{address} shop.test\n"))
        .concat();
    names += "10.66.0.14 acme.test\n";
    let mount = format!(
        "mount --bind {} /etc/hosts",
        host.write_file("hosts", names).display()
    );
    for node in ["node1", "node2", "node3", LAPTOP] {
        cluster.sh(node, &mount).ok();
    }
    let on_laptop = |program: &str| cluster.command(LAPTOP, program);
    let life = r#""certificateValidityPeriod": 7776000,"#;
    let acme = AcmeServer::start(on_laptop, host.path("acme"), "pebble", &[life]);
    typed(&format!("minictl {}", acme.settings));

    let keys = "x-https: {host: shop.test, port: 80}, deploy: {replicas: 3}";
    let image = tests::cluster_registry::BUSYBOX;
    host.write_file("compose.yaml", tests::acme::site(image, "shop", keys));
    typed("minictl up -d -p shop");
    for (_, address) in SERVERS {
        let visit = format!("{} --connect-to ::{address}: https://shop.test", acme.curl);
        typed(&visit).has("shop");
    }
}
