//! From the death of the leader until a change is accepted, beside Docker Swarm and etcd on the
//! same links. All three have their default settings, and are asked with their command lines.

use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::thread::sleep;
use std::time::{Duration, Instant};

use tests::command::run;
use tests::docker::Docker;
use tests::{Cluster, Running};

use super::links::{Links, NODES, address};
use crate::measure::{Count, median};
use crate::row::Bound::AtMost;
use crate::row::{Bar, Row};

const TRIALS: Count = Count(5);

/// A new attempt starts this often, because one that went to the dead leader may wait for long.
const ATTEMPT_INTERVAL: Duration = Duration::from_millis(250);

/// A trial is given up after this many attempts. That happens to Docker Swarm now and then.
const MAX_ATTEMPTS: usize = 500;

/// The time for a member that was started again to catch up.
const SETTLE: Duration = Duration::from_secs(10);

/// Three members, one on each of [`NODES`].
trait Group {
    /// The name of the program, for messages.
    const NAME: &'static str;

    /// Returns the index of the member that leads, if the first member knows one.
    fn leader(&self) -> Option<usize>;

    /// Returns a command that stores something new under a name, by way of a member.
    fn change(&self, member: usize, name: &str) -> Command;

    /// Ends a member with SIGKILL.
    fn kill(&mut self, member: usize);

    fn start(&mut self, member: usize);

    /// Starts the members again that have crashed. Unless a group does so, a crash fails the row.
    fn restart_crashed(&mut self) {}
}

pub(super) fn rows() -> Vec<Row> {
    let ours = trials(&mut Links::CitiesWithLoss.hosts(&[]));
    assert!(
        ours.iter().all(|time| time.is_finite()),
        "mini has not recovered"
    );
    let ours = median(ours);
    let hosts = Links::CitiesWithLoss.hosts(&["--no-cluster"]);
    let etcd = median(trials(&mut Etcd::start(&hosts)));
    let swarm = median(trials(&mut Swarm::start(&hosts)));
    assert!(
        etcd.is_finite() && swarm.is_finite(),
        "a peer has failed most trials, so there is nothing to compare with"
    );
    let row = |peer, bar| Row {
        work: "kill -9 of the leader to the next change, with loss".to_owned(),
        rounds: format!("median of {TRIALS}"),
        ours,
        peer: Some(peer),
        unit: "s",
        bar,
    };
    vec![
        row(
            (Swarm::NAME, swarm),
            Bar::limit(AtMost(0.65)).goal(AtMost(0.4)),
        ),
        row((Etcd::NAME, etcd), Bar::NONE),
    ]
}

/// Returns the time of each trial in seconds, and infinity for one that was given up.
fn trials<G: Group>(group: &mut G) -> Vec<f64> {
    let mut times = Vec::new();
    for trial in 0..TRIALS.get() {
        wait_for_all_members(group, trial);
        sleep(SETTLE);
        let leader = tests::eventually("a member leads", || group.leader());
        let began = Instant::now();
        group.kill(leader);
        let accepted = first_change(group, (leader + 1) % NODES.len(), trial);
        times.push(accepted.map_or(f64::INFINITY, |at| (at - began).as_secs_f64()));
        group.start(leader);
    }
    eprintln!("bench: failovers of {} in {times:.2?} s", G::NAME);
    times
}

/// Waits until each member accepts a change. Without the one that was killed last, the next kill
/// would leave no majority.
fn wait_for_all_members<G: Group>(group: &mut G, trial: usize) {
    for (member, node) in NODES.iter().enumerate() {
        let mut attempt = 0;
        tests::eventually(&format!("{} on {node} accepts a change", G::NAME), || {
            group.restart_crashed();
            attempt += 1;
            let change = group.change(member, &format!("{node}-{trial}-{attempt}"));
            (run(change).code == 0).then_some(())
        });
    }
}

/// Attempts changes until one succeeds, and returns when that was.
fn first_change(group: &impl Group, member: usize, trial: usize) -> Option<Instant> {
    let (successes, success) = mpsc::channel();
    std::thread::scope(|threads| {
        for attempt in 0..MAX_ATTEMPTS {
            let mut command = group.change(member, &format!("c{trial}-{attempt}"));
            command.stdout(Stdio::null()).stderr(Stdio::null());
            let successes = successes.clone();
            threads.spawn(move || {
                if command.status().expect("the command starts").success() {
                    successes.send(Instant::now()).expect("it outlives us");
                }
            });
            if let Ok(accepted) = success.recv_timeout(ATTEMPT_INTERVAL) {
                return Some(accepted);
            }
        }
        None
    })
}

/// The path of a small file that serves as the content of a config.
const CONTENT: &str = "/etc/os-release";

impl Group for Cluster {
    const NAME: &'static str = "mini";

    fn leader(&self) -> Option<usize> {
        let leader = Cluster::leader(self, "node1");
        NODES.iter().position(|node| *node == leader)
    }

    fn change(&self, member: usize, name: &str) -> Command {
        let mut command = self.command(NODES[member], "minictl");
        command.args(["config", "create", name, CONTENT]);
        command
    }

    fn kill(&mut self, member: usize) {
        self.lab("kill", NODES[member]).ok();
    }

    fn start(&mut self, member: usize) {
        self.lab("start", NODES[member]).ok();
    }
}

struct Etcd<'a> {
    hosts: &'a Cluster,
    members: [Option<Running>; 3],
}

impl<'a> Etcd<'a> {
    fn start(hosts: &'a Cluster) -> Etcd<'a> {
        let mut etcd = Etcd {
            hosts,
            members: Default::default(),
        };
        for member in 0..NODES.len() {
            Group::start(&mut etcd, member);
        }
        etcd
    }

    /// Returns a request to the JSON gateway of a member.
    fn request(&self, member: usize, path: &str, body: &str) -> Command {
        let mut command = self.hosts.command(NODES[member], "curl");
        command.args(["-sf", "-m", "10", "-d", body]);
        command.arg(format!("http://127.0.0.1:2379/v3/{path}"));
        command
    }
}

impl Group for Etcd<'_> {
    const NAME: &'static str = "etcd";

    fn leader(&self) -> Option<usize> {
        (0..NODES.len()).find(|member| {
            let answer = run(self.request(*member, "maintenance/status", "{}"));
            answer.code == 0 && answer.json()["leader"] == answer.json()["header"]["member_id"]
        })
    }

    fn change(&self, member: usize, _name: &str) -> Command {
        // Each put makes a new revision, also of the same key.
        self.request(member, "kv/put", r#"{"key": "a2V5", "value": "dmFsdWU="}"#)
    }

    fn kill(&mut self, member: usize) {
        self.members[member] = None;
    }

    fn start(&mut self, member: usize) {
        let url = |member: usize| format!("http://{}:2380", address(member));
        let all = [0, 1, 2].map(|member| format!("{}={}", NODES[member], url(member)));
        let data = self.hosts.host().path(format!("etcd{member}"));
        let mut command = self.hosts.command(NODES[member], "etcd");
        command
            .args(["--name", NODES[member], "--initial-cluster", &all.join(",")])
            .args(["--listen-peer-urls", &url(member)])
            .args(["--initial-advertise-peer-urls", &url(member)])
            .arg("--data-dir")
            .arg(data);
        self.members[member] = Some(Running::start(command));
    }
}

struct Swarm<'a> {
    hosts: &'a Cluster,
    members: [Docker; 3],
}

impl<'a> Swarm<'a> {
    fn start(hosts: &'a Cluster) -> Swarm<'a> {
        let host = hosts.host();
        let members = NODES.map(|node| Docker::start_in_lab(hosts, node));
        let [first, others @ ..] = &members;
        first.ok(host, &["swarm", "init", "--advertise-addr", &address(0)]);
        let token = first.ok(host, &["swarm", "join-token", "-q", "manager"]);
        for other in others {
            let join = ["swarm", "join", "--token", &token.text(), &address(0)];
            other.ok(host, &join);
        }
        Swarm { hosts, members }
    }
}

impl Group for Swarm<'_> {
    const NAME: &'static str = "Docker Swarm";

    fn leader(&self) -> Option<usize> {
        let format = "{{.ManagerStatus.Leader}}";
        self.members.iter().position(|member| {
            let words = ["node", "inspect", "-f", format, "self"];
            run(member.client(self.hosts.host(), &words)).text() == "true"
        })
    }

    fn change(&self, member: usize, name: &str) -> Command {
        self.members[member].client(self.hosts.host(), &["config", "create", name, CONTENT])
    }

    fn kill(&mut self, member: usize) {
        self.members[member].kill();
    }

    fn start(&mut self, member: usize) {
        self.members[member] = Docker::start_in_lab(self.hosts, NODES[member]);
    }

    /// dockerd 26.1 crashes now and then. On a server, systemd would start it again.
    fn restart_crashed(&mut self) {
        for (member, node) in NODES.iter().enumerate() {
            if self.members[member].has_ended() {
                eprintln!("bench: dockerd on {node} has crashed, and is started again");
                Group::start(self, member);
            }
        }
    }
}

impl Drop for Swarm<'_> {
    fn drop(&mut self) {
        for member in &mut self.members {
            member.stop();
        }
    }
}
