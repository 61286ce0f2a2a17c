//! Moves the stacks of a Swarm to a cluster of mini that has the same hosts.
//!
//! The Swarm stays as it is, with services that have no running tasks and no ports. Volumes are
//! copied within each node. mini's cluster is changed with `minictl`, as a person would do it.

mod back;
mod changes;
mod compose;
mod mesh;
mod node;
mod plan;
mod prepare;
mod services;
#[cfg(test)]
mod tests;
mod written;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use rustix::fs::{MemfdFlags, memfd_create};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use sys::parallel::in_parallel;

pub(crate) use self::node::serve;
use self::node::{Request, Session};
use self::plan::{Group, Node, Service, Survey};
use crate::docker::Json;
use crate::error::{Error, Result, fail};
use crate::journal::{Journal, Phase};
use crate::mover::{Context, Mover, SETTLING, wait};
use crate::plan::{Plan, list};
use crate::{LABEL, say};

pub(crate) struct Swarm<'a> {
    context: &'a Context,
    /// The nodes of the Swarm, by host name.
    nodes: BTreeMap<String, (Value, Session)>,
}

impl Mover for Swarm<'_> {
    type Group = Group;

    fn plan(&self, begun: &[Journal<Group>]) -> Result<Vec<Plan<Group>>> {
        let docker = &self.context.docker;
        let mut survey = Survey {
            taken: self.taken()?,
            task_history: docker.info["Swarm"]["Cluster"]["Spec"]["Orchestration"]
                ["TaskHistoryRetentionLimit"]
                .as_i64(),
            ..Survey::default()
        };
        let services = docker.get("/services?status=true")?;
        for service in services.items() {
            let name = service["Spec"]["Name"].text();
            if begun
                .iter()
                .any(|journal| journal.names.contains(plan::stack_of(service)))
            {
                continue;
            } else if service["Spec"]["Labels"].get(LABEL).is_some() {
                say(format!(
                    "{name} belongs to another move; continue on the manager that began it"
                ));
                continue;
            }
            // The list of networks has other IDs for those that are not overlays.
            for id in
                plan::attachments(&service["Spec"]).map(|attachment| attachment["Target"].string())
            {
                survey
                    .objects
                    .insert(id.clone(), docker.get(&format!("/networks/{id}"))?);
            }
            survey.services.push(service.clone());
        }
        survey
            .services
            .sort_by_key(|service| service["Spec"]["Name"].string());
        let all_specs: String = services
            .items()
            .map(|service| service["Spec"].to_string())
            .collect();
        for kind in ["secret", "config"] {
            for file in docker.get(&format!("/{kind}s"))?.items() {
                let id = file["ID"].string();
                let name = file["Spec"]["Name"].string();
                let ours = survey.taken.get(&(kind, name.clone()));
                if !all_specs.contains(&id) && ours != Some(&id) {
                    if ours.is_none() && plan::is_plain(&file["Spec"]) {
                        survey.unused.push((kind, id))
                    } else {
                        say(format!(
                            "The unused {kind} {name} stays in the Swarm: mini has that name, or it has a template or a driver."
                        ))
                    }
                }
                survey.objects.insert(file["ID"].string(), file.clone());
            }
        }
        let tasks = docker.get("/tasks")?;
        survey.completed = tasks
            .items()
            .filter(|task| task["Status"]["State"] == "complete")
            .map(|task| task["ServiceID"].string())
            .collect();
        survey.restarting = tasks
            .items()
            .filter(|task| task["DesiredState"] == "ready")
            .map(|task| task["ServiceID"].string())
            .collect();
        let ours = self.rows(&["node", "ls"])?;
        for (name, inventory) in self.ask_all(|_| Request::Survey)? {
            let in_mini = if ours.iter().any(|known| known["Hostname"] == name) {
                serde_json::from_str::<Value>(&self.minictl(&["node", "inspect", &name], &[])?)?[0]
                    .take()
            } else {
                Value::Null
            };
            survey.nodes.push(Node {
                in_swarm: self.nodes[&name].0.clone(),
                name,
                in_mini,
                inventory,
            });
        }
        let plans = survey.plans(self.context.options.stop_first);
        for (kind, id) in &survey.unused {
            if !plans
                .iter()
                .any(|plan| plan.group.external.contains_key(id))
            {
                let name = survey.objects[id]["Spec"]["Name"].text();
                say(format!(
                    "The unused {kind} {name} stays in the Swarm: no running service is left to move."
                ));
            }
        }
        Ok(plans)
    }

    fn free_bytes(&self) -> Result<BTreeMap<String, u64>> {
        self.ask_all(|_| Request::FreeBytes)
    }

    fn apply(&self, journal: &mut Journal<Group>) -> Result<()> {
        if journal.phase < Phase::Starting {
            self.prepare(journal)?;
            self.check_unchanged(journal)?;
            if !journal.group.overlaps() {
                journal.enter(Phase::Stopping)?;
                self.stop_swarm(journal)?;
            }
            journal.group.completed = self.ask_all(|_| Request::Complete)?;
            journal.enter(Phase::Starting)?;
        } else {
            for (node, completed) in &journal.group.completed {
                if let Some(work) = journal.group.work.get(node) {
                    self.node(node)?
                        .1
                        .ask::<()>(&Request::CheckUnchanged(work.volumes.clone(), *completed))?;
                }
            }
        }
        let group = &journal.group;
        if group.overlaps() {
            self.ask_all::<()>(|_| Request::Share(group.handed_over.clone(), true))?;
        } else {
            self.check_stopped(journal)?;
        }
        say("  starting mini's services");
        self.deploy(group, "--detach")?;
        wait(self.context.options.wait_timeout, SETTLING, || {
            self.pending(group)
        })?;
        if group.overlaps() {
            self.check_unchanged(journal)?;
            say("  leading new connections to them");
            self.set_bypass(group, true)?;
            let tasks: Vec<_> = group
                .services
                .iter()
                .flat_map(|service| service.tasks.keys().cloned())
                .collect();
            self.ask_all::<()>(|_| Request::Drain(tasks.clone()))?;
            // Their last requests may have written files.
            self.check_unchanged(journal)?;
            self.stop_swarm(journal)?;
        }
        self.check_stopped(journal)?;
        // Such files are no reason to go back, because Swarm would start new containers too.
        for service in &group.services {
            if let Err(error) = self.save_late_files(service, journal.phase) {
                say(format!(
                    "  warning: the stopped tasks of {} were not saved; see `docker diff` before dockerd restarts: {}",
                    service.spec["Name"].text(),
                    sys::error::chain(&error)
                ));
            }
        }
        Ok(())
    }

    fn check_stopped(&self, journal: &Journal<Group>) -> Result<()> {
        match self.tasks_of_stacks(journal)?.values().next() {
            Some(node) => fail!(
                "Swarm runs a task of {} on {node}; a stack must not run on both sides, so stop it with `docker service scale NAME=0`, or go back with --undo",
                list(&journal.names)
            ),
            None => Ok(()),
        }
    }

    fn missing(&self, journal: &Journal<Group>) -> Result<Option<String>> {
        for service in &journal.group.services {
            if self
                .context
                .docker
                .find(&format!("/services/{}", service.id))?
                .is_none()
            {
                return Ok(Some(format!("the service {}", service.spec["Name"].text())));
            }
        }
        // No container keeps them from being pruned, and Swarm would create empty ones.
        for (node, work) in journal
            .group
            .work
            .iter()
            .filter(|entry| !entry.1.volumes.is_empty())
        {
            let inventory: node::Inventory = self.node(node)?.1.ask(&Request::Survey)?;
            if let Some(volume) = work
                .volumes
                .iter()
                .find(|volume| !inventory.volumes.contains_key(&volume.name))
            {
                return Ok(Some(format!("the volume {} on {node}", volume.name)));
            }
        }
        Ok(None)
    }

    fn check_running(&self, journal: &Journal<Group>) -> Result<()> {
        wait(self.context.options.wait_timeout, SETTLING, || {
            let mut services = journal.group.services.iter();
            services
                .find_map(|service| self.pending_in_swarm(service).transpose())
                .transpose()
        })
    }

    fn undo(&self, journal: &Journal<Group>) -> Result<()> {
        let Journal {
            id, group, phase, ..
        } = journal;
        self.switch_back(journal)?;
        for (secret, _) in group
            .external
            .iter()
            .filter(|entry| entry.1.kind == "secret")
        {
            self.remove_reader(secret)?;
        }
        if *phase >= Phase::Starting {
            self.remove_tasks(journal)?;
        }
        self.report_all(|node| Request::Release {
            attempt: id.clone(),
            completed: group.completed.get(node).copied(),
            stacks: journal.names.clone(),
        })
    }
}

impl<'a> Swarm<'a> {
    /// Connects to all nodes. Fails if one is missing, because its tasks might still write.
    pub(crate) fn open(context: &'a Context) -> Result<Self> {
        if context.docker.info["Swarm"]["ControlAvailable"] != true {
            fail!(
                "this host does not manage a Swarm; use a manager. A Swarm that was left can't be returned to"
            );
        }
        let mut swarm = Swarm {
            context,
            nodes: BTreeMap::new(),
        };
        for node in context.docker.get("/nodes")?.items() {
            let name = node["Description"]["Hostname"].string();
            if node["Status"]["State"] != "ready" || swarm.nodes.contains_key(&name) {
                fail!(
                    "Swarm's node {name} is not ready, or its name is not unique; repair it, or use `docker node rm`"
                );
            }
            let session = swarm.connect(node)?;
            if session.ask::<Value>(&Request::Identify)?
                != json!([node["ID"], env!("CARGO_PKG_VERSION")])
            {
                fail!(
                    "the address of {name} leads to another host, or it has another version of mini"
                );
            }
            swarm.nodes.insert(name, (node.clone(), session));
        }
        Ok(swarm)
    }

    fn connect(&self, node: &Value) -> Result<Session> {
        let mut command = self.command();
        if node["ID"] != self.context.docker.info["Swarm"]["NodeID"] {
            // The status of a manager may have the address 0.0.0.0.
            let manager = node["ManagerStatus"]["Addr"].text().rsplit_once(':');
            let address = manager.map_or(node["Status"]["Addr"].text(), |parts| {
                parts.0.trim_matches(['[', ']'])
            });
            command = Command::new("ssh");
            command.args([
                "-T",
                "-oBatchMode=yes",
                "-oConnectTimeout=30",
                "-oServerAliveInterval=15",
            ]);
            command.args([
                "--",
                &format!("root@{address}"),
                "minictl",
                "--context=default",
            ]);
        }
        command.args(["adopt", "--node"]);
        Session::open(node["Description"]["Hostname"].text(), command)
    }

    fn node(&self, name: &str) -> Result<&(Value, Session)> {
        self.nodes
            .get(name)
            .ok_or_else(|| Error::Failed(format!("{name} has left the Swarm")))
    }

    fn ask_all<T: DeserializeOwned + Send>(
        &self,
        request: impl Fn(&str) -> Request + Sync,
    ) -> Result<BTreeMap<String, T>> {
        in_parallel(&self.nodes, |(name, (_, session))| {
            Ok((name.clone(), session.ask(&request(name))?))
        })
        .into_iter()
        .collect()
    }

    /// The node of each container that runs for these services of the Swarm.
    fn tasks<'s>(
        &self,
        services: impl IntoIterator<Item = &'s String>,
    ) -> Result<BTreeMap<String, String>> {
        let services: BTreeSet<_> = services.into_iter().cloned().collect();
        let by_node = self.ask_all::<Vec<String>>(|_| Request::Tasks(services.clone()))?;
        Ok(by_node
            .iter()
            .flat_map(|(node, ids)| ids.iter().map(|id| (id.clone(), node.clone())))
            .collect())
    }

    fn set_bypass(&self, group: &Group, is_wanted: bool) -> Result<()> {
        self.ask_all::<()>(|_| Request::Bypass(group.handed_over.clone(), is_wanted))
            .map(drop)
    }

    /// Says why a group is not ready in mini yet.
    fn pending(
        &self,
        Group {
            services,
            handed_over,
            ..
        }: &Group,
    ) -> Result<Option<String>> {
        let tasks = self.rows(&["task", "ls", "--no-trunc"])?;
        if let Some(why) = services.iter().find_map(|service| pending(service, &tasks)) {
            return Ok(Some(why));
        }
        for (node, port) in
            self.ask_all::<Option<u16>>(|_| Request::NotForwarded(handed_over.clone()))?
        {
            if let Some(port) = port {
                return Ok(Some(format!(
                    "mini does not forward port {port} on {node} (see `minictl doctor`)"
                )));
            }
        }
        let ports: BTreeMap<_, _> = services
            .iter()
            .map(|service| (service.name.clone(), service.listens.clone()))
            .collect();
        let by_node = self.ask_all::<Option<String>>(|_| Request::NotListening(ports.clone()))?;
        Ok(by_node.into_values().flatten().next())
    }

    fn file(&self, stack: &str) -> PathBuf {
        self.context.directory().join(format!("{stack}.yaml"))
    }

    fn deploy(&self, group: &Group, option: &str) -> Result<()> {
        for stack in group
            .services
            .iter()
            .map(|service| &service.stack)
            .collect::<BTreeSet<_>>()
        {
            let file = format!("--compose-file={}", self.file(stack).display());
            self.minictl(
                &["stack", "up", "--with-registry-auth", option, &file, stack],
                &[],
            )?;
        }
        Ok(())
    }

    /// See [`Survey::taken`].
    fn taken(&self) -> Result<BTreeMap<(&'static str, String), String>> {
        let mut taken = BTreeMap::new();
        for kind in ["stack", "service", "network", "secret", "config"] {
            for row in self.rows(&[kind, "ls"])? {
                let label = row["Labels"]
                    .text()
                    .split(',')
                    .find_map(|label| label.strip_prefix(LABEL)?.strip_prefix('='));
                taken.insert(
                    (kind, row["Name"].string()),
                    label.unwrap_or_default().to_owned(),
                );
            }
        }
        Ok(taken)
    }

    fn rows(&self, words: &[&str]) -> Result<Vec<Value>> {
        let output = self.minictl(&[words, &["--format=json"]].concat(), &[])?;
        output
            .lines()
            .map(|line| Ok(serde_json::from_str(line)?))
            .collect()
    }

    /// Runs `minictl`, and returns its output. Its warnings and errors go to our caller.
    fn minictl(&self, words: &[&str], input: &[u8]) -> Result<String> {
        let line = format!("`minictl {}`", words.join(" "));
        let run = || {
            // Through a pipe, a command that outlives this process could store half of a secret.
            let file = File::from(memfd_create("input", MemfdFlags::CLOEXEC)?);
            file.write_all_at(input, 0)?;
            self.command()
                .args(words)
                .process_group(0)
                .stdin(file)
                .stderr(Stdio::inherit())
                .output()
        };
        let output = run().map_err(Error::io("run", &line))?;
        // A dry run exits with 2 if there is something to do.
        if output.status.code() != Some(0)
            && (output.status.code() != Some(2) || !words.contains(&"--dry-run"))
        {
            fail!("{line} has failed");
        }
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// `minictl` for this host. Our other variables must not reach compose files.
    fn command(&self) -> Command {
        let config = self.context.engine.config();
        let mut command = Command::new(&config.minictl);
        let kept = ["PATH", "HOME", "DOCKER_CONFIG", "MINI_CONFIG_DIR"];
        command.env_clear().envs(
            kept.iter()
                .filter_map(|name| Some((name, std::env::var_os(name)?))),
        );
        command
            .env("MINI_DATA_ROOT", &config.data_root)
            .env("MINI_RUN_ROOT", &config.run_root);
        command
            .env("MINI_CGROUP_PARENT", &config.cgroup_parent)
            .env("MINI_ADOPT_SOCKET", &self.context.docker.socket);
        command.arg("--context=default");
        command
    }
}

/// Says why a service is not ready in mini yet. `tasks` are the rows of `minictl task ls`.
fn pending(service: &Service, tasks: &[Value]) -> Option<String> {
    let Service { name, has_data, .. } = service;
    let own = || tasks.iter().filter(|task| task["Service"] == *name);
    let ready = own().filter(|task| {
        task["CurrentState"].text().starts_with("Running")
            && !["starting", "unhealthy"].contains(&task["Health"].text())
    });
    let nodes: Vec<_> = ready.map(|task| task["Node"].text()).collect();
    if nodes.len() < service.tasks.len() {
        let states: BTreeSet<_> = own()
            .map(|task| {
                task[if task["Error"] == "" {
                    "CurrentState"
                } else {
                    "Error"
                }]
                .text()
            })
            .collect();
        return Some(format!(
            "{name} has {} of {} tasks ({})",
            nodes.len(),
            service.tasks.len(),
            list(states)
        ));
    }
    let left = service
        .tasks
        .values()
        .find(|node| *has_data && !nodes.contains(&node.as_str()))?;
    Some(format!("{name} has no task with its data on {left}"))
}
