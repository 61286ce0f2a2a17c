//! An image and a volume go from Ashburn to Singapore, beside one plain TCP connection with CUBIC.

use std::time::{Duration, Instant};

use tests::cluster_registry::BUSYBOX;
use tests::{Cluster, Host, Running};

use crate::measure::{Count, scaled};
use crate::row::Bound::AtMost;
use crate::row::{Bar, Row};

/// The data is random, so compression doesn't make it smaller.
const BYTES: Count = Count(100_000_000);

/// The seconds after which plain TCP is stopped. With loss it would need ten minutes, but its rate
/// is steady, so the rest is calculated.
const TCP_SECONDS: usize = 60;

const WAIT_TIMEOUT: Duration = Duration::from_secs(1800);

/// Receives until the end or for some seconds, and prints how long all bytes would take.
const RECEIVER: &str = "import socket, sys, time
total, limit = map(int, sys.argv[1:]); began = time.time(); count = 0
peer = socket.create_connection(('10.66.0.11', 5001))
while time.time() - began < limit and (data := peer.recv(1 << 20)): count += len(data)
print((time.time() - began) * total / count)";

const SENDER: &str = "import socket, sys
listener = socket.create_server(('', 5001)); print('ready', flush=True)
listener.accept()[0].sendall(bytes(int(sys.argv[1])))";

pub(super) fn rows() -> Vec<Row> {
    let mut rows = Vec::new();
    for (loss, links, bar) in [
        ("0%", "", Bar::limit(AtMost(1.8)).goal(AtMost(1.3))),
        ("0.5%", " with loss", Bar::limit(AtMost(0.1))),
    ] {
        let cluster = two_nodes(loss);
        let tcp = plain_tcp(&cluster);
        for (what, seconds) in [
            ("an image", image(&cluster)),
            ("a volume", volume(&cluster)),
        ] {
            rows.push(Row {
                work: format!("100 MB of {what} over 220 ms{links}, until its task runs"),
                rounds: "once".to_owned(),
                ours: seconds,
                peer: Some(("plain TCP", tcp)),
                unit: "s",
                bar,
            });
        }
    }
    rows
}

/// Starts a manager and a worker. A push would already copy the image to a second manager.
fn two_nodes(loss: &str) -> Cluster {
    let mut host = Host::start().expect("root");
    host.allow_leaks();
    let link = format!("delay=55ms,jitter=1ms,loss={loss}");
    let mut cluster = Cluster::up_on(host, 1, 1, &["--link", &link]);
    cluster.registry(&["node1", "node2"]);
    cluster
}

fn plain_tcp(cluster: &Cluster) -> f64 {
    let mut command = cluster.command("node1", "python3");
    command.args(["-c", SENDER, &BYTES.to_string()]);
    let sender = Running::start(command);
    cluster.eventually("the sender listens", || {
        sender.stdout().contains("ready").then_some(())
    });
    let mut command = cluster.command("node2", "python3");
    let seconds = scaled(TCP_SECONDS).to_string();
    command.args(["-c", RECEIVER, &BYTES.to_string(), &seconds]);
    let printed = Running::start(command).wait_for(WAIT_TIMEOUT).ok().text();
    printed.parse().expect("seconds")
}

fn image(cluster: &Cluster) -> f64 {
    let context = cluster.host().path("context");
    let build = format!(
        "mkdir {context}; cd {context}; head -c {BYTES} /dev/urandom >data
         printf 'FROM {BUSYBOX}\\nCOPY data /\\n' >Dockerfile
         minictl build -q -t cluster.local/large .; minictl push cluster.local/large",
        context = context.display()
    );
    cluster.sh("node1", &build).ok();
    seconds_of(
        cluster,
        "service create -q --name image --constraint node.hostname==node2 --update-monitor 1ms --init cluster.local/large sleep 9999",
    )
}

fn volume(cluster: &Cluster) -> f64 {
    let script = format!(
        "minictl service create -q --name volume --constraint node.hostname==node1 --update-monitor 1ms --init \
             --mount source=data,target=/data {BUSYBOX} sleep 9999
         minictl service exec volume sh -c 'head -c {BYTES} /dev/urandom >/data/file; sync'
         minictl service update -q --constraint-rm node.hostname==node1 volume"
    );
    cluster.sh("node1", &script).ok();
    cluster.on("node2", ["pull", "-q", BUSYBOX]).ok();
    seconds_of(cluster, "volume move data node2")
}

fn seconds_of(cluster: &Cluster, command: &str) -> f64 {
    let began = Instant::now();
    cluster.spawn("node1", command).wait_for(WAIT_TIMEOUT).ok();
    began.elapsed().as_secs_f64()
}
