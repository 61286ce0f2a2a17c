//! The cluster that things happen to, and how they are made to happen.

mod host;
mod ledger;

use std::collections::{BTreeMap, BTreeSet};
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use tests::chaos::event::{Event, Return, SERVICES, Service, Wire};
use tests::chaos::report::{LoadResult, QUESTIONS, Waited};
use tests::cluster_with_client::{ClusterWithClient, Load};
use tests::wait;

use ledger::Ledger;

/// Clients of each load: one load for each service and node.
const CLIENTS: usize = 2;
/// The timeout for convergence. The verdict reports shorter delays.
const SETTLE: Duration = Duration::from_secs(90);
/// Whether each of the [`QUESTIONS`] can be answered with yes: nothing, or what is in the way.
const ASK: [fn(&ChaosCluster) -> String; QUESTIONS.len()] = [
    ChaosCluster::untrue_word,
    ChaosCluster::silent_port,
    ChaosCluster::unknown_name,
    ChaosCluster::missing_rows,
];

/// The cluster with its services, and the load on it.
pub(crate) struct ChaosCluster {
    /// Before the cluster goes, it goes.
    loads: Vec<(Service, String, Load)>,
    ledgers: Vec<Ledger>,
    cluster: ClusterWithClient,
    managers: Vec<String>,
    workers: Vec<String>,
    /// How many tasks each of [`SERVICES`] is to have.
    wanted: [usize; 3],
    /// Counts updates, so that each differs from all others.
    updates: usize,
    /// Addresses of nodes that have another one than they began with.
    addresses: BTreeMap<String, String>,
    /// The longest wait for a yes to each of the [`QUESTIONS`] since the last report.
    waited: [Waited; QUESTIONS.len()],
}

/// The network on which the services find each other by name.
const NETWORK: &str = "shop";

impl ChaosCluster {
    /// A cluster, its services, and clients that ask them by way of every node. Nothing without
    /// root.
    pub(crate) fn start(managers: usize, workers: usize, in_cities: bool) -> Option<ChaosCluster> {
        let cluster = if in_cities {
            ClusterWithClient::start_in_cities(managers, workers)?
        } else {
            ClusterWithClient::start_with_default_timers(managers, workers)?
        };
        let name = |number: usize| format!("node{number}");
        let mut chaos = ChaosCluster {
            cluster,
            managers: (1..=managers).map(name).collect(),
            workers: (managers + 1..=managers + workers).map(name).collect(),
            wanted: [4; 3],
            updates: 1,
            addresses: BTreeMap::new(),
            waited: Default::default(),
            loads: Vec::new(),
            ledgers: Vec::new(),
        };
        let network = ["network", "create", "-d", "overlay", NETWORK];
        chaos.cluster.on("node1", network).ok();
        for service in SERVICES {
            let manner = match service {
                Service::Keep => "graceful",
                Service::Once | Service::Http => "abrupt",
            };
            let mode = match service {
                Service::Keep | Service::Once => "ingress",
                Service::Http => "http",
            };
            let flags = format!(
                "--replicas 4 --network {NETWORK} --restart-delay 0s --drain-timeout 3s -p published={},target=80,mode={mode}",
                service.port()
            );
            chaos.cluster.serve(service.name(), manner, &flags);
        }
        chaos.ledgers = Ledger::start_all(&chaos.cluster, &chaos.workers);
        if let Err(missing) = chaos.settle() {
            panic!(
                "the services never were as they are wanted: {missing}\n{}",
                chaos.logs()
            );
        }
        chaos.waited = Default::default();
        for service in SERVICES {
            for entry in chaos.nodes() {
                let stays = match service {
                    Service::Keep | Service::Http => "",
                    Service::Once => "--new-connections",
                };
                let flags = format!("-c {CLIENTS} --pause 20 {stays}");
                let load = chaos.cluster.load_on(service.port(), &flags, &[&entry]);
                chaos.loads.push((service, entry, load));
            }
        }
        Some(chaos)
    }

    /// The names of the managers.
    pub(crate) fn managers(&self) -> &[String] {
        &self.managers
    }

    /// The names of the others.
    pub(crate) fn workers(&self) -> &[String] {
        &self.workers
    }

    fn nodes(&self) -> Vec<String> {
        [&self.managers[..], &self.workers[..]].concat()
    }

    fn address(&self, node: &str) -> String {
        let changed = self.addresses.get(node).cloned();
        changed.unwrap_or_else(|| self.cluster.address(node))
    }

    /// The id of a node. Its name does not tell which one is meant after it has joined again.
    fn id(&self, node: &str) -> String {
        let found = wait::within(SETTLE, || {
            let known = self.cluster.nodes("node1");
            let mut named = known.iter().filter(|known| known["Hostname"] == node);
            let ready = named.find(|known| known["Status"] == "Ready")?;
            Some(ready["ID"].as_str()?.to_owned())
        });
        found.unwrap_or_else(|| panic!("{node} is not ready\n{}", self.logs()))
    }

    /// Requests belong to another phase from now on.
    pub(crate) fn phase(&mut self, name: &str) {
        for (_, _, load) in &mut self.loads {
            load.phase(name);
        }
    }

    /// Ends the load.
    pub(crate) fn end(&mut self) -> Vec<LoadResult> {
        let loads = std::mem::take(&mut self.loads);
        let asked = loads.into_iter().map(|(service, entry, load)| LoadResult {
            service,
            entry,
            clients: CLIENTS,
            phases: load.end(),
        });
        asked.collect()
    }

    /// Makes it happen, and undoes what is to be undone.
    pub(crate) fn perform(&mut self, event: &Event) {
        match event {
            Event::KillTasks(service, count) => self.kill_tasks(*service, *count),
            Event::KillDaemon(node, ms) => self.kill_daemon(node, *ms),
            Event::KillLeader(ms) => {
                let leader = self.cluster.leader("node1");
                self.kill_daemon(&leader, *ms);
            }
            Event::Freeze(node, seconds) => {
                self.cluster.lab("pause", [node]).ok();
                sleep(Duration::from_secs(*seconds as u64));
                self.cluster.lab("unpause", [node]).ok();
            }
            Event::LoseHost(node, seconds) => self.lose_host(node, *seconds),
            Event::Cut(wire, one, other, seconds) => {
                self.cut(*wire, one, other);
                sleep(Duration::from_secs(*seconds as u64));
                self.cluster
                    .sh("switch", "nft delete table bridge chaos")
                    .ok();
            }
            Event::Flush(node) => {
                self.cluster
                    .sh(node, "nft flush table ip mini-cluster")
                    .ok();
            }
            Event::DeleteLink(node) => {
                self.cluster.sh(node, "ip link del mini-vx").ok();
            }
            Event::Scale(service, count) => {
                self.wanted[*service as usize] = *count;
                self.minictl(&format!("service scale -q -d {}={count}", service.name()));
                let ledger = self.ledgers[*service as usize].name;
                self.minictl(&format!("service scale -q {ledger}=0"));
                self.minictl(&format!("service scale -q {ledger}=1"));
            }
            Event::Update(service) => {
                self.updates += 1;
                let version = self.updates;
                // It is over when the command says so.
                self.minictl(&format!(
                    "service update -q --env-add VERSION={version} {}",
                    service.name()
                ));
                let ledger = self.ledgers[*service as usize].name;
                self.minictl(&format!("service update -q --force {ledger}"));
            }
            Event::Broken(service) => self.break_update(*service),
            Event::Drain(node) => {
                let id = self.id(node);
                self.minictl(&format!("node update --availability drain {id}"));
                self.until(&format!("{node} has no task any more"), |chaos| {
                    SERVICES.iter().all(|service| {
                        let tasks = chaos.cluster.tasks_if_told(service.name());
                        tasks.is_ok_and(|tasks| tasks.iter().all(|(on, _)| on != node))
                    })
                });
                self.minictl(&format!("node update --availability active {id}"));
            }
            Event::Rejoin(node, back) => {
                self.rejoin(node, *back);
                if *back == Return::AnotherAddress {
                    self.until_settled(&format!("{node} has joined with another address"));
                    self.rejoin(node, *back);
                }
            }
            Event::Readdress(node) => {
                self.change_address(node);
                self.until_settled(&format!("{node} has another address"));
                self.change_address(node);
            }
            Event::Firewall(node, seconds) => self.forward_nothing(node, *seconds),
            Event::Unplug(node, seconds) => self.unplug(node, *seconds),
            Event::Resolver(node) => self.lose_resolver(node),
            Event::EndCaller(node) => self.end_caller(node),
        }
    }

    fn until_settled(&mut self, since: &str) {
        if let Err(missing) = self.settle() {
            panic!("since {since}: {missing}\n{}", self.logs());
        }
    }

    /// `minictl` on the first manager, repeated while the managers have no leader.
    fn minictl(&self, line: &str) {
        let answered = wait::within(SETTLE, || {
            (self.cluster.on("node1", line).code == 0).then_some(())
        });
        if answered.is_none() {
            self.cluster.on("node1", line).ok();
        }
    }

    fn kill_tasks(&self, service: Service, count: usize) {
        for round in 0..count {
            let tasks = self
                .cluster
                .tasks_if_told(service.name())
                .unwrap_or_default();
            let Some((node, task)) = tasks.get(round % tasks.len().max(1)) else {
                continue;
            };
            let label = format!("label=mini.task.id={task}");
            let found = self
                .cluster
                .on(node, ["ps", "-q", "--no-trunc", "-f", &label]);
            let container = found.ok().text();
            if !container.is_empty() {
                self.cluster.on(node, ["kill", "-s", "KILL", &container]);
            }
        }
    }

    fn kill_daemon(&self, node: &str, ms: usize) {
        self.cluster.lab("kill", [node]).ok();
        sleep(Duration::from_millis(ms as u64));
        self.cluster.lab("start", [node]).ok();
    }

    fn lose_host(&self, node: &str, seconds: usize) {
        self.power_off(node);
        sleep(Duration::from_secs(seconds as u64));
        self.boot(node);
    }

    /// Silence first, as when the power is lost: nobody hears of what ends afterwards.
    fn power_off(&self, node: &str) {
        self.cluster.lab("partition", [node]).ok();
        self.cluster.lab("kill", [node]).ok();
        // The monitors die first, so that no exit is recorded. Some may just have ended by
        // themselves.
        let containers = "for pid in $(minictl ps -q | xargs -r minictl inspect -f '{{.State.Pid}}'); do sed -n 's/^PPid://p' /proc/$pid/status; done | xargs -r kill -9";
        let processes = format!(
            "{containers} || true; ss -Hltnp sport = :{} | sed -n 's/.*pid=\\([0-9]*\\).*/\\1/p' | xargs -r kill -9",
            Service::Http.port()
        );
        self.cluster.sh(node, &processes).ok();
    }

    /// What a boot finds is empty.
    fn boot(&self, node: &str) {
        self.cluster
            .sh(node, "nft flush ruleset; ip link del mini-vx || true")
            .ok();
        self.cluster.lab("heal", [""; 0]).ok();
        self.cluster.lab("start", [node]).ok();
    }

    fn cut(&self, wire: Wire, one: &str, other: &str) {
        let one = self.address(one);
        let other = self.address(other);
        let mut rules = String::new();
        for (from, to) in [(&one, &other), (&other, &one)] {
            let mut rule = |what: &str| {
                rules.push_str(&format!("ip saddr {from} ip daddr {to} {what} drop\n"));
            };
            match wire.ports() {
                [] => rule(""),
                ports => {
                    for (protocol, ports) in ports {
                        rule(&format!("{protocol} dport {ports}"));
                        rule(&format!("{protocol} sport {ports}"));
                    }
                }
            }
        }
        let table = format!(
            "table bridge chaos {{ chain lost {{ type filter hook forward priority -10;\n{rules}}}\n}}"
        );
        self.cluster
            .sh("switch", &format!("nft -f - <<'END'\n{table}\nEND"))
            .ok();
    }

    fn break_update(&mut self, service: Service) {
        let name = service.name();
        self.minictl(&format!("service update -q -d --update-failure-action rollback --health-cmd false --health-start-period 100ms --health-retries 1 {name}"));
        self.until("it has rolled back", |chaos| {
            let state = chaos.cluster.on(
                "node1",
                format!("service inspect -f {{{{.UpdateStatus.State}}}} {name}"),
            );
            state.text() == "rollback_completed"
        });
    }

    fn until(&self, what: &str, mut is_so: impl FnMut(&ChaosCluster) -> bool) {
        let seen = wait::within(SETTLE, || is_so(self).then_some(()));
        assert!(seen.is_some(), "timed out: {what}\n{}", self.logs());
    }

    /// Asks the [`QUESTIONS`] from now on, until all of them are answered with yes at the same
    /// time.
    ///
    /// # Errors
    /// What was still missing in the end.
    pub(crate) fn settle(&mut self) -> Result<(), String> {
        let begun = Instant::now();
        let mut since = [None; QUESTIONS.len()];
        let mut missing: [String; QUESTIONS.len()] = Default::default();
        let chaos = &*self;
        let settled = wait::within(SETTLE, || {
            let asked = begun.elapsed().as_secs_f64();
            let answers = thread::scope(|threads| {
                ASK.map(|ask| threads.spawn(move || ask(chaos)))
                    .map(|answer| answer.join().unwrap_or_else(|_| "asking failed".to_owned()))
            });
            for (number, no) in answers.iter().enumerate() {
                if no.is_empty() {
                    since[number] = since[number].or(Some(asked))
                } else {
                    (since[number], missing[number]) = (None, no.clone())
                }
            }
            answers.iter().all(String::is_empty).then_some(())
        });
        for (number, since) in since.into_iter().enumerate() {
            let seconds = since.unwrap_or(f64::INFINITY);
            if seconds > self.waited[number].seconds {
                let missing = std::mem::take(&mut missing[number]);
                self.waited[number] = Waited { seconds, missing };
            }
        }
        settled.ok_or_else(|| {
            let missing = self
                .waited
                .iter()
                .filter(|waited| waited.seconds.is_infinite());
            missing
                .map(|waited| waited.missing.as_str())
                .collect::<Vec<_>>()
                .join("; ")
        })
    }

    /// How long each of the [`QUESTIONS`] had to wait for its yes since this was asked last, at
    /// most.
    pub(crate) fn waited(&mut self) -> [Waited; QUESTIONS.len()] {
        std::mem::take(&mut self.waited)
    }

    /// What the commands tell that is not so: all nodes are ready, no update is under way, and
    /// there are as many tasks as are wanted and not one container more.
    fn untrue_word(&self) -> String {
        // A node that joined again is there twice: its old entry stays until somebody removes it.
        let nodes = self.cluster.nodes("node1");
        let ready: BTreeSet<&str> = nodes
            .iter()
            .filter(|node| node["Status"] == "Ready" && node["ManagerStatus"] != "Unreachable")
            .filter_map(|node| node["Hostname"].as_str())
            .collect();
        if ready.len() != self.nodes().len() + 1 {
            return format!("these nodes alone are ready: {ready:?}");
        }
        for service in SERVICES {
            let name = service.name();
            let wanted = self.wanted[service as usize];
            let Ok(tasks) = self.cluster.tasks_if_told(name) else {
                return "nobody leads".to_owned();
            };
            let has = tasks.len();
            if has != wanted {
                return format!("{has} of {wanted} tasks of {name} run");
            }
            let state = self.cluster.on(
                "node1",
                format!("service inspect -f {{{{.UpdateStatus.State}}}} {name}"),
            );
            if ["updating", "rollback_started"].contains(&state.text().as_str()) {
                return format!("{name} is {}", state.text());
            }
        }
        let wanted: usize = self.wanted.iter().sum::<usize>() + self.ledgers.len();
        let containers: Vec<usize> = self
            .nodes()
            .iter()
            .map(|node| self.cluster.on(node, ["ps", "-q"]).lines().len())
            .collect();
        if containers.iter().sum::<usize>() != wanted {
            return format!("{wanted} containers should run, not {containers:?}");
        }
        String::new()
    }

    /// Acknowledged rows that are missing.
    fn missing_rows(&self) -> String {
        let faults = self
            .ledgers
            .iter()
            .filter_map(|ledger| ledger.fault(&self.cluster));
        faults.collect::<Vec<_>>().join("; ")
    }

    /// How many rows were acknowledged.
    pub(crate) fn rows(&self) -> usize {
        self.ledgers
            .iter()
            .map(|ledger| ledger.acknowledged().len())
            .sum()
    }

    /// A published port that a node does not answer.
    fn silent_port(&self) -> String {
        for entry in self.nodes() {
            for service in SERVICES {
                let url = format!("http://{}:{}/", self.address(&entry), service.port());
                let asks =
                    format!("for i in 1 2 3 4 5 6; do curl -sf -m 2 -o /dev/null {url}; done");
                if self.cluster.sh(&self.cluster.client, &asks).code != 0 {
                    return format!("{entry} does not answer for {}", service.name());
                }
            }
        }
        String::new()
    }

    /// A name that does not resolve in a container of some node.
    fn unknown_name(&self) -> String {
        let names = SERVICES.map(Service::name).join(" ");
        // A container that ended meanwhile has not answered, and need not.
        let asks = format!(
            "c=$(minictl ps -q | head -n 1); [ -z \"$c\" ] || minictl exec $c sh -ec 'for name in {names}; do nslookup -type=a $name; done' || ! minictl ps -q | grep -q $c"
        );
        for entry in self.nodes() {
            let told = self.cluster.sh(&entry, &asks);
            if told.code != 0 {
                let answers = told.stdout.trim();
                let why = told.stderr.trim();
                return format!("not all names are known on {entry}: {answers} {why}");
            }
        }
        String::new()
    }

    /// The last lines of every daemon's log.
    pub(crate) fn logs(&self) -> String {
        let tail = |node: &String| {
            let log = self.cluster.log(node);
            let lines: Vec<&str> = log.lines().collect();
            let last = &lines[lines.len().saturating_sub(40)..];
            format!("--- {node}\n{}\n", last.join("\n"))
        };
        self.nodes().iter().map(tail).collect()
    }
}
