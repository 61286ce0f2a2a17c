//! Asks the product what it says about nodes, services and problems.

use std::collections::BTreeSet;

use scenario::{
    Container, Disk, Host, Link, Membership, Node, Observation, Role, SITE_PORT, Service,
    StoredCopy,
};
use serde_json::Value;
use tests::Output;

use crate::lab::{Lab, MANAGER, METRICS};

/// A row of `node ls`.
pub(crate) struct NodeEntry {
    pub(crate) id: String,
    pub(crate) membership: Membership,
    has_bad_disk: bool,
}

impl Lab {
    pub(crate) fn look(&self) -> Observation {
        let nodes = self.list("node ls");
        let problems = self.problems();
        let services = self.services(&problems);
        let containers = self.containers();
        let state = self.state();
        let host = |node: Node| {
            let copies = self.copies(node);
            let own = containers.iter().filter(|(host, _)| *host == node);
            let entry = entries(&nodes, node).into_iter().next();
            // A node that has left is listed as down.
            let entry = entry.filter(|_| !state.has_left[node.index()]);
            let link = state.links[node.index()];
            Host {
                node,
                link,
                disk: state.disks[node.index()],
                has_wrong_clock: false,
                membership: entry.map_or(Membership::Outside, |entry| entry.membership),
                images: self.images(node, link, &copies),
                copies,
                containers: own.map(|(_, container)| container.clone()).collect(),
            }
        };
        Observation {
            hosts: Node::ALL.map(host).into(),
            services,
            overlaps: self.overlaps(),
            schemas: Vec::new(),
            problems,
            is_registry_away: state.registries.is_empty(),
        }
    }

    /// Returns the entries of a host in `node ls`, with the current one first.
    pub(crate) fn node_entries(&self, node: Node) -> Vec<NodeEntry> {
        entries(&self.list("node ls"), node)
    }

    /// Whether exactly the members that can be reached are listed as ready, and with their disks.
    pub(crate) fn managers_know_hosts(&self) -> bool {
        let nodes = self.list("node ls");
        if nodes.iter().any(|row| row["Status"] == "Suspected") {
            return false;
        }
        let state = self.state();
        Node::ALL.into_iter().all(|node| {
            let is_up = state.links[node.index()] == Link::Up && !state.has_left[node.index()];
            let entries = entries(&nodes, node);
            entries.first().is_none_or(|entry| match entry.membership {
                Membership::Active | Membership::Drained => {
                    is_up && entry.has_bad_disk == (state.disks[node.index()] != Disk::Good)
                }
                Membership::Down => !is_up,
                Membership::Outside => true,
            })
        })
    }

    /// Whether the managers list every volume that a task writes to.
    pub(crate) fn managers_know_volumes(&self) -> bool {
        let containers = self.containers();
        let listed = self.list("volume ls --cluster");
        let tasks = containers.iter().filter(|(_, found)| found.is_task());
        let mut volumes = tasks.filter_map(|(_, task)| task.volume());
        volumes.all(|volume| listed.iter().any(|row| row["Name"] == volume))
    }

    pub(crate) fn is_relocating(&self) -> bool {
        self.list("volume ls --cluster").iter().any(|row| {
            let mut verbs = ["moving", "failing over", "restoring"].into_iter();
            verbs.any(|verb| text(&row["Status"]).starts_with(verb))
        })
    }

    /// Whether the managers will fail a volume over as soon as the leases have expired.
    pub(crate) fn awaits_failover(&self) -> bool {
        self.list("volume ls --cluster").iter().any(|row| {
            let problems = text(&row["Problems"]);
            problems.contains("not expired yet") || problems.contains("may still come back")
        })
    }

    fn list(&self, command: &str) -> Vec<Value> {
        let listed = self.ask(&format!("{command} --format json"));
        let lines = listed.stdout.lines();
        lines
            .map(|line| serde_json::from_str(line).expect("a line of JSON"))
            .collect()
    }

    /// Runs a command on the manager until it succeeds, because the manager may just be starting.
    fn ask(&self, command: &str) -> Output {
        self.cluster
            .eventually(&format!("`{command}` succeeds"), || {
                Some(self.cluster.on(MANAGER, command)).filter(|output| output.code == 0)
            })
    }

    /// Returns the lines of `doctor`.
    fn problems(&self) -> Vec<String> {
        let listed = self.cluster.on(MANAGER, "doctor --format json").json();
        let findings = listed.as_array().expect("a list").iter();
        let line =
            |found: &Value| format!("{}: {}", text(&found["Subject"]), text(&found["Problem"]));
        findings.map(line).collect()
    }

    fn services(&self, problems: &[String]) -> Vec<Service> {
        // A service may be removed between the two commands.
        let inspected = self
            .cluster
            .eventually("the services can be inspected", || {
                let ids = self.ask("service ls -q").lines().join(" ");
                if ids.is_empty() {
                    return Some(Vec::new());
                }
                let output = self.cluster.on(MANAGER, format!("service inspect {ids}"));
                (output.code == 0).then(|| output.json().as_array().expect("a list").clone())
            });
        if inspected.is_empty() {
            return Vec::new();
        }
        let listed = self.list("service ls");
        let volumes = self.list("volume ls --cluster");
        let metrics = self.curl(&format!("http://{METRICS}/metrics")).ok().stdout;
        let is_site_broken = self.state().is_site_broken;
        let show = |service: &Value| {
            let spec = &service["Spec"];
            let variables = spec["TaskTemplate"]["ContainerSpec"]["Env"].as_array();
            let mut variables = variables.into_iter().flatten().map(text);
            let who = variables.find_map(|variable| variable.strip_prefix("WHO="));
            let template = who.and_then(Container::parse).expect("the file sets WHO");
            let name = template.service_name();
            let subject = format!("service {name}:");
            let replicas = spec["Mode"]["Replicated"]["Replicas"].as_u64();
            let replicas = replicas.expect("a number");
            // A stopped service keeps its number of replicas, and wants none of them.
            let is_stopped = replicas > 0
                && listed.iter().any(|row| {
                    row["Name"] == name.as_str() && text(&row["Replicas"]).contains("/0")
                });
            let has_own_problem = problems.iter().any(|line| line.starts_with(&subject));
            let mut verdicts = vec![
                ("doctor", has_own_problem),
                ("metrics", has_alerts(&metrics, &name)),
            ];

            // `why` also fails for what is only stopped, or is the consequence of a problem.
            let why = self.cluster.on(MANAGER, ["why", &name]);
            let is_consequence = !has_own_problem && problems.iter().any(|line| shows(&why, line));
            if !is_stopped && !is_consequence {
                verdicts.push(("why", why.code != 0));
            }

            let is_backed_up =
                |row: &Value| row["Name"].as_str() == template.volume() && row["Backup"] != "-";
            Service {
                replicas: if is_stopped { 0 } else { replicas },
                has_backups: volumes.iter().any(is_backed_up),
                has_failing_site: is_site_broken && name == "shop/web" && self.site_fails(),
                verdicts,
                template,
            }
        };
        inspected.iter().map(show).collect()
    }

    fn site_fails(&self) -> bool {
        let request = format!("-H Host:shop.test -w %{{http_code}} http://127.0.0.1:{SITE_PORT}/");
        self.curl(&request).text() == "500"
    }

    fn curl(&self, arguments: &str) -> Output {
        self.cluster
            .sh(MANAGER, &format!("exec curl -s -m 10 {arguments}"))
    }

    /// Returns the images of a worker. To save time, only one that has a replica is asked.
    fn images(&self, node: Node, link: Link, copies: &[StoredCopy]) -> BTreeSet<u32> {
        if link == Link::Off || copies.iter().all(|copy| copy.role != Role::Replica) {
            return BTreeSet::new();
        }
        let listed = self.cluster.on(&node.to_string(), "images -aq --no-trunc");
        let numbered = (0..).zip(&self.image_ids);
        let found = numbered.filter(|(_, id)| listed.stdout.contains(*id));
        found.map(|(number, _)| number).collect()
    }
}

/// Whether the output of `why` has the problem in a `line` of `doctor`. Only its first words are
/// compared, because the rest may have an age.
fn shows(why: &Output, line: &str) -> bool {
    let (_, problem) = line.split_once(": ").expect("a line has a subject");
    why.stdout.contains(&format!("{problem:.20}"))
}

fn entries(rows: &[Value], node: Node) -> Vec<NodeEntry> {
    let named = rows
        .iter()
        .filter(|row| row["Hostname"] == node.to_string());
    let entry = |row: &Value| NodeEntry {
        id: text(&row["ID"]).to_owned(),
        has_bad_disk: text(&row["Problems"]).contains("its disk is"),
        membership: match (text(&row["Status"]), text(&row["Availability"])) {
            ("Ready", "Active") => Membership::Active,
            ("Ready", _) => Membership::Drained,
            _ => Membership::Down,
        },
    };
    let mut found: Vec<NodeEntry> = named.map(entry).collect();
    found.sort_by_key(|entry| entry.membership as u8);
    found
}

fn has_alerts(metrics: &str, service: &str) -> bool {
    let label = format!("name=\"{service}\"");
    let mut lines = metrics.lines();
    lines.any(|line| {
        line.starts_with("mini_alerts{") && line.contains(&label) && !line.ends_with(" 0")
    })
}

fn text(value: &Value) -> &str {
    value
        .as_str()
        .unwrap_or_else(|| panic!("{value} is not a text"))
}
