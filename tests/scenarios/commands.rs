//! The commands that the operator types for each action.

use std::fs;
use std::time::Duration;

use scenario::{
    Action, Container, File, FileSettings, Link, Membership, Node, Outcome, Owner, Reply,
    SITE_PORT, VolumeAction,
};
use tests::{Output, Running, wait};

use crate::lab::{IMAGE, Lab, MANAGER};

/// The option of commands that would wait for ever for a host that is lost.
const WAIT: &str = "--wait-timeout 15s";

/// After this time, the operator interrupts a command.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(75);

/// The time after which the operator interrupts a command whose result the model does not judge.
const SHORT_TIMEOUT: Duration = Duration::from_secs(15);

const FAILOVER_TIMEOUT: Duration = Duration::from_secs(60);

impl Lab {
    pub(crate) fn carry_out(&self, action: &Action) -> Reply {
        match action {
            Action::Deploy {
                stack,
                file,
                is_pushed: true,
                ..
            } => self.push(stack, file),
            Action::Deploy {
                stack, file, prune, ..
            } => {
                let path = self.write_file(file, Owner::Stack(stack.clone()));
                let prune = if *prune { "--prune" } else { "" };
                self.deploy(&format!("stack up {WAIT} {prune} -c {path} {stack}"))
            }
            Action::DeployEach(stack, files) => self.deploy_each(stack, files),
            Action::Rollback(stack) => self.deploy(&format!("rollback {WAIT} {stack}")),
            Action::RemoveStack(stack) => self.manage_briefly(&format!("stack down {stack}")),
            Action::Scale(service, replicas) => {
                self.manage_briefly(&format!("service scale {service}={replicas}"))
            }
            Action::Stop(stack, service) => {
                self.manage_briefly(&format!("compose -p {stack} stop {service}"))
            }
            Action::Start(stack, service) => {
                self.manage_briefly(&format!("compose -p {stack} start {service}"))
            }
            Action::ProjectUp(name, node, file) => self.compose(name, *node, file, "up -d"),
            Action::ProjectRun(name, node, file) => {
                self.compose(name, *node, file, "run --rm -T tool")
            }
            Action::StackRun { stack, service } => {
                self.manage_briefly(&format!("compose -p {stack} run -T {service} true"))
            }
            Action::Restart(stack) => self.manage_briefly(&format!("compose -p {stack} restart")),
            Action::Run(node, volume) => {
                let name = format!("shell{}", self.next_serial());
                self.state().tidying.push((*node, format!("rm -f {name}")));
                let who = Container::by_hand(volume);
                let options = format!("--name {name} -e WHO={who} -v {volume}:/data");
                self.on_worker(*node, &format!("run -d {options} {IMAGE}:v1"))
            }
            Action::Tidy => self.tidy(),
            Action::Volume(volume, action) => self.operate(volume, action),
            Action::Prune(node) => self.on_worker(*node, "volume prune --all --force"),
            Action::Drain(node) => self.manage(&format!("node drain {}", self.id_of(*node))),
            Action::Activate(node) => {
                let id = self.id_of(*node);
                self.manage(&format!("node update --availability active {id}"))
            }
            Action::Leave(node) => {
                let reply = self.on_worker(*node, "cluster leave");
                self.state().has_left[node.index()] |= reply.outcome == Outcome::Done;
                reply
            }
            Action::RemoveNode(node) => {
                let is_up = self.state().links[node.index()] == Link::Up;
                let option = if is_up {
                    "--force"
                } else {
                    "--allow-duplicate-tasks"
                };
                self.manage(&format!("node rm {option} {}", self.id_of(*node)))
            }
            Action::Rejoin(node) => self.rejoin(*node),
            Action::SaveManagers => {
                let command = format!("cluster backup -o {}", self.path("cluster.backup"));
                reply(&self.cluster.on(MANAGER, command).ok())
            }
            Action::RestoreManagers => self.restore_managers(),
            Action::CreateOverSsh(node, volume) => {
                reply(&self.over_ssh(*node, &format!("volume create {volume}")))
            }
            Action::SetLink(node, link) => happen(|| self.set_link(*node, *link)),
            Action::SetDisk(node, disk) => happen(|| self.set_disk(*node, *disk)),
            Action::SaveDisk(node) => happen(|| self.save_disk(*node)),
            Action::RestoreDisk(node) => happen(|| self.restore_disk(*node)),
            Action::Clone(node) => self.try_clone(*node),
            Action::SetRegistry { is_away: true } => happen(|| self.state().registries.clear()),
            Action::SetRegistry { is_away: false } => happen(|| self.start_registries()),
            Action::SetSite { fails } => happen(|| self.set_site(*fails)),
            Action::Wait => happen(|| {
                wait::within(FAILOVER_TIMEOUT, || {
                    std::thread::sleep(Duration::from_secs(1));
                    (!self.awaits_failover()).then_some(())
                });
            }),
            Action::JumpClock(..) => unreachable!("only simulated clocks can jump"),
        }
    }

    /// Runs `stack up` or `rollback`, and looks at the containers as soon as it returns.
    fn deploy(&self, command: &str) -> Reply {
        let output = self.run(MANAGER, command, COMMAND_TIMEOUT);
        self.deployment_reply(&output, output.stdout.contains("(deployment "))
    }

    /// Commits a file, and follows its branch for that one commit. A follower that stayed would
    /// deploy at moments that the model doesn't know, such as after a restore of the managers.
    fn push(&self, stack: &str, file: &File) -> Reply {
        let path = self.write_file(file, Owner::Stack(stack.to_owned()));
        let repository = format!("{path}.git");
        let commit = format!(
            "git init -q -b main {repository}; cd {repository}; cp {path} compose.yaml; git add .
             git -c user.name=operator -c user.email=operator@example.org commit -qm push"
        );
        self.cluster.sh(MANAGER, &commit).ok();

        let allowances = [
            format!("bind={}", self.shared.path().display()),
            format!("backup={}", self.path("backups")),
            format!("host={stack}.test"),
            format!("port={SITE_PORT}/http"),
            "registry=127.0.0.1:5000".to_owned(),
        ];
        let command = format!(
            "follow add {repository}#main --name {stack} --allow {}",
            allowances.join(" --allow ")
        );
        let output = self.run(MANAGER, &command, COMMAND_TIMEOUT);
        let has_begun = output.code == KILLED || output.stderr.contains("(deployment ");
        let reply = self.deployment_reply(&output, has_begun);

        self.manage(&format!("follow rm {stack}"));
        reply
    }

    fn deployment_reply(&self, output: &Output, has_begun: bool) -> Reply {
        let containers = self.containers().into_iter();
        let links = self.state().links;
        let reachable = containers.filter(|(node, _)| links[node.index()] == Link::Up);
        let mut reply = reply(output);
        reply.running = Some(reachable.map(|(_, container)| container).collect());
        reply.outcome = match output.code {
            0 => Outcome::Done,
            _ if !has_begun => Outcome::Refused,
            2 | KILLED => Outcome::TimedOut,
            _ => Outcome::Failed,
        };
        reply
    }

    fn deploy_each(&self, stack: &str, files: &[File]) -> Reply {
        let mut all = Reply::new(Outcome::Refused, "");
        for file in files {
            let path = self.write_file(file, Owner::Stack(stack.to_owned()));
            let reply = self.manage(&format!("stack up --detach -c {path} {stack}"));
            all.warnings.extend(reply.warnings);
            if reply.outcome != Outcome::Done {
                all.error = reply.error;
                break;
            }
            all.outcome = Outcome::Done;
        }
        all
    }

    fn compose(&self, name: &str, node: Node, file: &File, verb: &str) -> Reply {
        let path = self.write_file(file, Owner::Project(name.to_owned()));
        let compose = format!("compose --local -p {name} -f {path}");
        let down = format!("{compose} down --remove-orphans -t 0");
        self.state().tidying.push((node, down));
        reply(&self.run(
            &node.to_string(),
            &format!("{compose} {verb}"),
            SHORT_TIMEOUT,
        ))
    }

    fn tidy(&self) -> Reply {
        let commands = std::mem::take(&mut self.state().tidying);
        for (node, command) in commands {
            let is_off = self.state().links[node.index()] == Link::Off;
            if is_off {
                self.state().tidying.push((node, command));
            } else {
                self.on_worker(node, &command);
            }
        }
        Reply::done()
    }

    fn operate(&self, volume: &str, action: &VolumeAction) -> Reply {
        let arguments = match action {
            VolumeAction::Move(node) => format!("move {volume} {}", self.id_of(*node)),
            VolumeAction::Failover(None) => format!("failover {volume}"),
            VolumeAction::Failover(Some(node)) => {
                format!("failover {volume} {}", self.id_of(*node))
            }
            VolumeAction::Cancel => format!("cancel {volume}"),
            VolumeAction::Snapshot(name) => format!("snapshot --name {name} {volume}"),
            VolumeAction::RestoreSnapshot(name) => format!("restore {volume} {name}"),
            VolumeAction::Backup { takes_over, number } => {
                return self.back_up(volume, *takes_over, *number);
            }
            VolumeAction::Verify => format!("verify {volume}"),
            VolumeAction::Drill => format!("drill {volume}"),
            VolumeAction::RestoreBackup => format!("restore --at latest {volume}"),
            VolumeAction::RestoreById(number) => match self.state().backup_ids.get(number) {
                Some(id) => format!("restore --backup {id} {volume}"),
                None => return Reply::new(Outcome::Refused, "there is no such backup"),
            },
            VolumeAction::Remove(node) => format!("rm --node {} {volume}", self.id_of(*node)),
        };
        self.manage(&format!("volume {arguments}"))
    }

    /// Makes a backup, and notes its ID.
    fn back_up(&self, volume: &str, takes_over: bool, number: usize) -> Reply {
        let option = if takes_over { "--take-over" } else { "" };
        let made = self.manage(&format!("volume backup {option} {volume}"));
        if made.outcome == Outcome::Done {
            let list = format!("volume backups --format {{{{.ID}}}} {volume}");
            let last = self.cluster.on(MANAGER, list).lines().pop();
            self.state().backup_ids.extend(last.map(|id| (number, id)));
        }
        made
    }

    fn rejoin(&self, node: Node) -> Reply {
        let old = self.node_entries(node);
        // It is refused if the host has left already.
        self.on_worker(node, "cluster leave --force");
        let token = self
            .cluster
            .on(MANAGER, "cluster join-token -q worker")
            .ok();
        let command = format!(
            "cluster join --token {} {}",
            token.text(),
            self.manager_address()
        );
        let joined = self.on_worker(node, &command);
        self.state().has_left[node.index()] = joined.outcome != Outcome::Done;
        for entry in old {
            if entry.membership == Membership::Down {
                self.manage(&format!("node rm --allow-duplicate-tasks {}", entry.id));
            }
        }
        joined
    }

    fn restore_managers(&self) -> Reply {
        let address = self.manager_address();
        let path = self.path("cluster.backup");
        self.cluster.on(MANAGER, "cluster leave --force").ok();
        let command = format!("cluster restore --advertise-addr {address} {path}");
        reply(&self.cluster.on(MANAGER, command).ok())
    }

    fn set_site(&self, fails: bool) {
        let mark = self.shared.path().join("site-fails");
        let has_failed = std::mem::replace(&mut self.state().is_site_broken, fails);
        if fails {
            fs::write(&mark, "").expect("write the mark");
        } else if has_failed {
            fs::remove_file(&mark).expect("remove the mark");
        }
    }

    fn manager_address(&self) -> String {
        let script = "ip -4 -br address show eth0 | awk '{print $3}' | cut -d/ -f1";
        self.cluster.sh(MANAGER, script).ok().text()
    }

    /// Returns the ID of a host's current entry, or its name if it has none.
    fn id_of(&self, node: Node) -> String {
        let entry = self.node_entries(node).into_iter().next();
        entry.map_or_else(|| node.to_string(), |entry| entry.id)
    }

    fn write_file(&self, file: &File, owner: Owner) -> String {
        let settings = FileSettings {
            image: IMAGE.to_owned(),
            shared: self.shared.path().display().to_string(),
            backups: self.path("backups"),
            replicate_every: "1s",
            restart_delay: "500ms",
        };
        let path = self.path(&format!("compose{}.yml", self.next_serial()));
        fs::write(&path, file.text(&owner, &settings)).expect("write the compose file");
        path
    }

    fn path(&self, name: &str) -> String {
        self.cluster.host().path(name).display().to_string()
    }

    fn next_serial(&self) -> usize {
        let mut state = self.state();
        state.serial += 1;
        state.serial
    }

    fn manage(&self, command: &str) -> Reply {
        reply(&self.run(MANAGER, command, COMMAND_TIMEOUT))
    }

    fn manage_briefly(&self, command: &str) -> Reply {
        reply(&self.run(MANAGER, command, SHORT_TIMEOUT))
    }

    fn on_worker(&self, node: Node, command: &str) -> Reply {
        reply(&self.run(&node.to_string(), command, COMMAND_TIMEOUT))
    }

    /// Runs `minictl`, and kills it if it takes too long.
    fn run(&self, node: &str, arguments: &str, limit: Duration) -> Output {
        let limit = wait::scaled(limit);
        let mut command = self.cluster.command(node, "timeout");
        command.args([
            "--foreground",
            "-sKILL",
            &limit.as_secs().to_string(),
            "minictl",
        ]);
        command.args(arguments.split_whitespace());
        Running::start(command).wait_for(limit + wait::timeout())
    }
}

/// The exit code of a command that was killed.
const KILLED: i32 = 137;

/// Lets something happen that is not a command.
fn happen(event: impl FnOnce()) -> Reply {
    event();
    Reply::done()
}

/// A command that fails without having shown any progress counts as refused.
fn reply(output: &Output) -> Reply {
    assert!(!output.stderr.contains("panicked at"), "{output}");
    let (warnings, rest): (Vec<&str>, Vec<&str>) = output
        .stderr
        .lines()
        .partition(|line| line.to_lowercase().contains("warning"));
    let (errors, progress): (Vec<&str>, Vec<&str>) = rest
        .into_iter()
        .partition(|line| line.starts_with("minictl: "));
    let outcome = match output.code {
        0 => Outcome::Done,
        KILLED => Outcome::TimedOut,
        _ if progress.is_empty() && output.stdout.is_empty() => Outcome::Refused,
        _ => Outcome::Failed,
    };
    Reply {
        warnings: warnings.into_iter().map(str::to_owned).collect(),
        ..Reply::new(outcome, errors.join("; "))
    }
}
