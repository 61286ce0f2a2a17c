//! `minictl cluster upgrade`. It keeps no state on this machine: each server knows its package, and
//! a label of each node how far its reboot is.

mod health;
mod plan;

use std::path::PathBuf;
use std::time::Duration;

use api::v1::{
    GetClusterRequest, ListNodesRequest, ListProblemsRequest, ListServicesRequest, host_reply,
};
use client::Client;
use console::warn;
use diagnosis::Problem;
use model::{Node, OperationKind, VolumeRequest};
use provision::{Facts, Package, SSH_LABEL, Server, wait};

use crate::cluster_volumes;
use crate::commands::node::requests;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;
use client::acknowledged::Acknowledged;
use health::Health;
use plan::{REBOOT_LABEL, REBOOTED, Step};

/// Install a new version on all nodes, or reboot them, one after another, over ssh
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl cluster upgrade --package mini_0.2.0_amd64.deb
  minictl cluster upgrade --reboot --dry-run

It checks all nodes and services, and prints its plan, before it changes anything. To go on despite a problem, see 'minictl alert ack'.
Workers come first. It stops if a node or a service does not come back; run it again to continue.
It logs in to the URL in a node's label mini.ssh, which 'node add' sets, or else as root at the node's address.")]
pub(crate) struct Args {
    /// Install this Debian package of mini (or the right one in this folder); containers keep
    /// running
    #[arg(long, value_name = "PATH", required_unless_present = "reboot")]
    package: Option<PathBuf>,
    /// Reboot each node. Tasks without data and volumes with failover move first; other tasks wait
    /// for their node
    #[arg(long)]
    reboot: bool,
    /// Only check the cluster and print the plan
    #[arg(long)]
    dry_run: bool,
    /// Wait this long for a node to return, and for the cluster to be healthy
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = spec::duration::parse)]
    timeout: Duration,
}

pub(crate) fn upgrade(args: &Args, invocation: &Invocation) -> Outcome {
    let upgrade = Upgrade { args, invocation };
    let (steps, skipped) = upgrade
        .plan()
        .map_err(|failure| format!("{}\nNothing was changed.", failure.into_message()))?;

    print("The plan:\n")?;
    for step in &steps {
        print(&step.to_string())?;
    }
    for name in &skipped {
        print(&format!("  {name}: skipped, because it is down\n"))?;
    }
    if plan::loses_quorum(&steps) {
        print(
            "With fewer than three managers, the cluster has no leader while one reboots. The tasks on other nodes keep running.\n",
        )?;
    }
    if args.dry_run {
        return Ok(0);
    }

    for step in steps.iter().filter(|step| step.installs || step.reboots) {
        upgrade.carry_out(step).map_err(|failure| {
            format!(
                "the upgrade has stopped at {}: {}\nRun the same command again to continue.",
                step.name(),
                failure.into_message()
            )
        })?;
    }
    for step in steps.iter().filter(|_| args.reboot) {
        requests::change(&upgrade.client()?, &step.node.id, |spec| {
            spec.labels.remove(REBOOT_LABEL);
            Ok(())
        })?;
    }

    let health = upgrade.health()?;
    for problem in &health.problems {
        warn(&format!("{}: {problem}", problem.subject));
    }
    for problem in &health.acknowledged {
        warn(&format!("{} (acknowledged): {problem}", problem.subject));
    }

    if let Some(step) = steps.iter().find(|step| step.ends_command) {
        Server::of(&step.node)?.reboot(log_in(&step.node)?.boot_id())?;
        print(
            "This host is the last one, and reboots now. Run `minictl doctor` when it is back.\n",
        )?;
    } else if skipped.is_empty() {
        print("All nodes are done.\n")?;
    } else {
        print(&format!(
            "All nodes except {} are done.\n",
            skipped.join(", ")
        ))?;
    }
    Ok(0)
}

struct Upgrade<'a> {
    args: &'a Args,
    invocation: &'a Invocation,
}

impl Upgrade<'_> {
    /// Looks for obstacles, and changes nothing. Returns the steps in their order, and the names of
    /// the nodes that get none.
    fn plan(&self) -> Result<(Vec<Step>, Vec<String>), Failure> {
        let cluster = self.client()?.get_cluster(GetClusterRequest {})?;
        if cluster.spec.is_some_and(|spec| spec.autolock) {
            return Err(Failure::new(
                "managers would be locked after their restart; run `minictl cluster update --autolock=false` for the time of the upgrade",
            ));
        }

        // An upgrade that continues may find the effects of its own last step.
        let health = self.health()?;
        let mut nodes = health.nodes.iter().flat_map(|view| &view.node);
        if !nodes.any(|node| node.spec.labels.contains_key(REBOOT_LABEL)) {
            refuse(&health.refusals())?;
        }
        let health = self.wait_until_healthy()?;

        let mut steps = Vec::new();
        let mut skipped = Vec::new();
        for node in health.nodes.iter().flat_map(|view| &view.node) {
            if health.is_skipped(node) {
                skipped.push(node.description.hostname.clone());
            } else {
                steps.push(self.step_for(&node.id)?);
            }
        }

        let volumes = cluster_volumes::list(&self.client()?)?;
        plan::arrange(&mut steps, &plan::with_failover(volumes, &health.services));
        refuse(&plan::refusals(&steps, &health.services))?;
        Ok((steps, skipped))
    }

    fn step_for(&self, node_id: &str) -> Result<Step, Failure> {
        let (node, view) = requests::get(&self.client()?, node_id)?;
        let facts = log_in(&node)?;
        let installs = self.new_package(&facts)?.is_some();
        let label = node.spec.labels.get(REBOOT_LABEL);
        let has_rebooted = label.is_some_and(|label| label == REBOOTED);

        let mut step = Step {
            node,
            is_leader: view.leader,
            installs,
            reboots: self.args.reboot && (installs || !has_rebooted),
            ..Step::default()
        };
        if step.reboots {
            Server::of(&step.node)?.check_units()?;
            step.ends_command = is_this_host(&facts);
            step.outages.extend(view.immovable_tasks);
        }
        Ok(step)
    }

    fn carry_out(&self, step: &Step) -> Result<(), Failure> {
        let server = Server::of(&step.node)?;
        let facts = wait(self.args.timeout, || log_in(&step.node))?;

        if let Some(package) = self.new_package(&facts)? {
            server.install(&package)?;
            self.wait_for_return(&server)?;
        }
        if step.ends_command {
            return self.move_volumes(step);
        } else if step.reboots {
            self.reboot(&server, step, &facts)?;
        }
        server.report("done");
        Ok(())
    }

    fn reboot(&self, server: &Server, step: &Step, facts: &Facts) -> Result<(), Failure> {
        let node = &step.node;
        let boot_id = plan::ending_boot(node).unwrap_or(facts.boot_id());
        requests::change(&self.client()?, &node.id, |spec| {
            let before = spec
                .labels
                .insert(REBOOT_LABEL.to_owned(), boot_id.to_owned());
            if before.as_ref() == node.spec.labels.get(REBOOT_LABEL) {
                Ok(())
            } else {
                Err(Failure::new("another upgrade is running"))
            }
        })?;

        if boot_id == facts.boot_id() {
            self.move_volumes(step)?;
            self.wait_until_healthy()?;
            server.report("rebooting");
            server.reboot(boot_id)?;
        }
        wait(self.args.timeout, || {
            if log_in(node)?.boot_id() == boot_id {
                Err(Failure::new("it has not rebooted"))
            } else {
                Ok(())
            }
        })?;
        self.wait_for_return(server)?;

        requests::change(&self.client()?, &node.id, |spec| {
            spec.labels
                .insert(REBOOT_LABEL.to_owned(), REBOOTED.to_owned());
            Ok(())
        })
    }

    /// A volume that can't move after all is rebooted in place, like those that need not.
    fn move_volumes(&self, step: &Step) -> Result<(), Failure> {
        let client = self.client()?;
        for (name, to) in &step.moves {
            // It may have left together with another volume of its service.
            let mut volumes = cluster_volumes::list(&client)?.into_iter();
            if !volumes.any(|volume| volume.name == *name && volume.node_id == step.node.id) {
                continue;
            }

            let request = VolumeRequest {
                to: to.clone(),
                ..cluster_volumes::request(OperationKind::Move, name, Some(&step.node.id))
            };
            if let Err(failure) = cluster_volumes::run(&client, &request) {
                let why = failure.into_message();
                warn(&format!(
                    "volume {name} stays on {} for the reboot: {why}",
                    step.name()
                ));
            }
        }
        Ok(())
    }

    fn wait_for_return(&self, server: &Server) -> Result<(), Failure> {
        // The managers may still know the node as ready from before.
        wait(self.args.timeout, || match server.daemon()?.host()? {
            host if host.state() == host_reply::State::Active => Ok::<_, Failure>(()),
            host => Err(format!(
                "its minid has not returned to the cluster; see `journalctl -u minid` there. {}",
                host.error
            )
            .into()),
        })?;
        self.wait_until_healthy().map(drop)
    }

    fn wait_until_healthy(&self) -> Result<Health, Failure> {
        let mut shown = String::new();
        wait(self.args.timeout, || {
            let reason = match self.health() {
                Ok(health) => match health.reason_to_wait() {
                    Some(reason) => reason,
                    None => return Ok(health),
                },
                Err(failure) => failure.into_message(),
            };

            if reason != shown {
                console::print_stderr(&format!("waiting: {reason}\n"));
                shown.clone_from(&reason);
            }
            Err(reason.into())
        })
    }

    fn health(&self) -> Result<Health, Failure> {
        let client = self.client()?;
        let accepted = Acknowledged::of_cluster(&client)?;
        let list: Vec<Problem> = client.list_problems(ListProblemsRequest::default())?.into();
        let (acknowledged, problems) = list
            .into_iter()
            .filter(Problem::needs_action)
            .partition(|problem| accepted.until(problem).is_some());

        Ok(Health {
            nodes: client.list_nodes(ListNodesRequest {})?.nodes,
            services: client
                .list_services(ListServicesRequest::default())?
                .services,
            problems,
            acknowledged,
        })
    }

    /// Opens a new connection each time, because its manager is restarted too.
    fn client(&self) -> Result<Client, Failure> {
        self.invocation.client()
    }

    /// Returns the package for a server, unless that has it already.
    fn new_package(&self, server: &Facts) -> Result<Option<Package>, Failure> {
        let Some(path) = &self.args.package else {
            return Ok(None);
        };
        let package = Package::open(path, server)?;
        Ok((package.checksum != server.package()).then_some(package))
    }
}

/// Only Linux has this file, and only Linux can be a node.
fn is_this_host(server: &Facts) -> bool {
    std::fs::read_to_string("/proc/sys/kernel/random/boot_id")
        .is_ok_and(|own| own.trim() == server.boot_id())
}

fn refuse(reasons: &[String]) -> Result<(), Failure> {
    if reasons.is_empty() {
        return Ok(());
    }
    Err(format!("the upgrade can't begin:\n{}", reasons.join("\n")).into())
}

/// Logs in to the server of a node, and makes sure that it is that node.
fn log_in(node: &Node) -> Result<Facts, Failure> {
    let server = Server::of(node)?;
    let name = &node.description.hostname;
    let hint = format!(
        "If {name} has another address, run `minictl node update --label-add {SSH_LABEL}=ssh://root@HOST {name}`."
    );
    let facts = server
        .facts()
        .map_err(|error| format!("{}\n{hint}", error.to_string().trim()))?;
    server.check(&facts, &[])?;
    if facts.node_id() == node.id {
        Ok(facts)
    } else {
        Err(format!("{server} is not node {name}, or its minid doesn't run\n{hint}").into())
    }
}
