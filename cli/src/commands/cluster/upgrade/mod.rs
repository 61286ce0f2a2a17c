//! `minictl cluster upgrade`. It keeps no state on this machine: each server knows its package, and
//! a label of each node how far its reboot is.

mod plan;

use std::path::PathBuf;
use std::time::Duration;

use api::v1::{
    GetClusterRequest, ListNodesRequest, ListServicesRequest, NodeView, ServiceView, host_reply,
};
use client::Client;
use model::{Availability, Node};
use provision::{Facts, Package, SSH_LABEL, Server, wait};

use crate::commands::node::{evacuation, requests};
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;
use plan::{REBOOT_LABEL, Reboot};

/// Install a new version on all nodes, or reboot them, one after another, over ssh
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl cluster upgrade --package mini_0.2.0_amd64.deb
  minictl cluster upgrade --reboot

Workers come first, and the leader last. It stops if a node or a service is not healthy; run it again to continue.
It logs in to the URL in a node's label mini.ssh, which 'node add' sets, or else as root at the node's address.")]
pub(crate) struct Args {
    /// Install this Debian package of mini (or the right one in this folder); containers keep
    /// running
    #[arg(long, value_name = "PATH", required_unless_present = "reboot")]
    package: Option<PathBuf>,
    /// Drain each node, reboot it, and take it back into use
    #[arg(long)]
    reboot: bool,
    /// Wait this long for a node to return, and for the cluster to be healthy
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = super::settings::duration)]
    timeout: Duration,
}

pub(crate) fn upgrade(args: &Args, invocation: &Invocation) -> Outcome {
    let upgrade = Upgrade { args, invocation };
    let nodes = upgrade.check()?;
    for node in &nodes {
        upgrade.node(node).map_err(|failure| {
            format!(
                "the upgrade has stopped at {}: {}\nRun the same command again to continue.",
                node.description.hostname,
                failure.into_message()
            )
        })?;
    }
    upgrade.wait_until_healthy()?;
    for node in nodes.iter().filter(|_| args.reboot) {
        requests::change(&upgrade.client()?, &node.id, |spec| {
            spec.labels
                .retain(|key, value| key != REBOOT_LABEL || *value != Reboot::Done.label());
            Ok(())
        })?;
    }
    print("All nodes are done, and the cluster is healthy.\n")?;
    Ok(0)
}

struct Upgrade<'a> {
    args: &'a Args,
    invocation: &'a Invocation,
}

impl Upgrade<'_> {
    /// A new connection each time, because its manager is restarted too.
    fn client(&self) -> Result<Client, Failure> {
        self.invocation.client()
    }

    fn package_for(&self, server: &Facts) -> Result<Option<Package>, Failure> {
        self.args
            .package
            .as_deref()
            .map(|path| Package::open(path, server))
            .transpose()
            .map_err(Failure::from)
    }

    fn state(&self) -> Result<(Vec<NodeView>, Vec<ServiceView>), Failure> {
        let client = self.client()?;
        let nodes = client.list_nodes(ListNodesRequest {})?;
        let services = client.list_services(ListServicesRequest::default())?;
        Ok((nodes.nodes, services.services))
    }

    /// Looks for obstacles before anything changes. Returns the nodes in their order.
    fn check(&self) -> Result<Vec<Node>, Failure> {
        let (views, services) = self.state()?;
        let nodes = plan::order(views);
        nodes.iter().try_for_each(plan::check_label)?;
        let reply = self.client()?.get_cluster(GetClusterRequest {})?;
        if reply.spec.is_some_and(|spec| spec.autolock) {
            return Err(Failure::new(
                "managers would be locked after their restart; run `minictl cluster update --autolock=false` for the time of the upgrade",
            ));
        }
        if self.args.reboot
            && let Some(why) = plan::against_reboots(&nodes, &services)
        {
            return Err(why.into());
        }
        for node in &nodes {
            match plan::is_interrupted(node) {
                false => drop(self.package_for(&log_in(node)?)?),
                true if self.args.reboot => {}
                true => {
                    return Err(format!(
                        "an earlier upgrade has drained {}; finish it with --reboot",
                        node.description.hostname
                    )
                    .into());
                }
            }
        }
        Ok(nodes)
    }

    fn node(&self, listed: &Node) -> Result<(), Failure> {
        let server = Server::of(listed)?;
        let limit = self.args.timeout;
        let facts = wait(limit, || log_in(listed))?;
        let package = self
            .package_for(&facts)?
            .filter(|package_for| package_for.checksum != facts.package());
        let reboots =
            self.args.reboot && (Reboot::of(listed) != Some(Reboot::Done) || package.is_some());
        if package.is_none() && !reboots {
            server.report("done already");
            return Ok(());
        }
        if !plan::is_interrupted(listed) {
            self.wait_until_healthy()?;
        }
        let drained = reboots
            .then(|| self.drain(&server, listed, &facts))
            .transpose()?;
        if let Some(package) = package {
            server.install(&package)?;
        }
        if let Some((boot_id, _)) = &drained {
            server.report("rebooting");
            server.reboot(boot_id)?;
            wait(limit, || {
                if log_in(listed)?.boot_id() == boot_id {
                    Err(Failure::new("it has not rebooted"))
                } else {
                    Ok(())
                }
            })?;
        }
        // The managers may still know the node as ready from before.
        wait(limit, || match server.daemon()?.host()? {
            host if host.state() == host_reply::State::Active => Ok::<_, Failure>(()),
            host => Err(format!(
                "its minid has not returned to the cluster; see `journalctl -u minid` there. {}",
                host.error
            )
            .into()),
        })?;
        if let Some((_, availability)) = drained {
            wait(limit, || {
                requests::change(&self.client()?, &listed.id, |spec| {
                    spec.availability = availability.into();
                    spec.labels
                        .insert(REBOOT_LABEL.to_owned(), Reboot::Done.label());
                    Ok(())
                })
            })?;
        }
        self.wait_until_healthy()?;
        server.report("done");
        Ok(())
    }

    /// Moves the tasks and volumes of a node away. Returns the boot to end, and the availability to
    /// restore after it.
    fn drain(
        &self,
        server: &Server,
        listed: &Node,
        facts: &Facts,
    ) -> Result<(String, Availability), Failure> {
        server.report("draining");
        let client = self.client()?;
        let (node, _) = requests::get(&client, &listed.id)?;
        let (boot_id, availability) = match Reboot::of(&node) {
            Some(Reboot::Begun {
                boot_id,
                availability,
            }) => (boot_id, availability),
            _ => (facts.boot_id().to_owned(), node.spec.availability()),
        };
        let mut slots = evacuation::slots(&client, &node)?;
        requests::change(&client, &node.id, |spec| {
            let label = Reboot::Begun {
                boot_id: boot_id.clone(),
                availability,
            }
            .label();
            spec.availability = Availability::Drain.into();
            if spec.labels.insert(REBOOT_LABEL.to_owned(), label).as_ref()
                == listed.spec.labels.get(REBOOT_LABEL)
            {
                Ok(())
            } else {
                Err(Failure::new("another upgrade is running"))
            }
        })?;
        slots.extend(evacuation::slots(&client, &node)?);
        let advice = format!(
            "The node stays drained. To give up, run `minictl node update --availability {availability} --label-rm {REBOOT_LABEL} {}`.",
            node.description.hostname
        );
        evacuation::move_volumes(&client, &node)
            .and_then(|()| evacuation::follow(&client, &node, &slots, true))
            .and_then(|_| self.wait_until_healthy())
            .map_err(|failure| format!("{}\n{advice}", failure.into_message()))?;
        Ok((boot_id, availability))
    }

    fn wait_until_healthy(&self) -> Result<(), Failure> {
        let mut shown = String::new();
        wait(self.args.timeout, || {
            let doubt = match self.state() {
                Ok((nodes, services)) => plan::doubt(&nodes, &services),
                Err(failure) => Some(failure.into_message()),
            };
            let Some(doubt) = doubt else {
                return Ok(());
            };
            if doubt != shown {
                console::print_stderr(&format!("waiting: {doubt}\n"));
            }
            shown.clone_from(&doubt);
            Err(doubt.into())
        })
    }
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
