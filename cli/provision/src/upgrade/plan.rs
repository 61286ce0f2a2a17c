//! The plan of an upgrade: the order of the nodes, and what happens to their tasks. Pure.
//!
//! A reboot moves the tasks without data by itself. A volume only moves if it has `failover`: its
//! service is meant to outlast its node, and a replica makes the move short. All others stay.

use std::collections::BTreeMap;
use std::fmt;

use api::v1::{ServiceView, VolumeSummary};
use model::{Availability, Node, NodeRole, VolumePolicy};

/// The label of a node that records its reboot, so that an upgrade can continue from any machine.
/// Its value is the ID of the boot that is to end, and then [`REBOOTED`].
pub(super) const REBOOT_LABEL: &str = "mini.upgrade";
pub(super) const REBOOTED: &str = "rebooted";

/// The steps of an upgrade, in their order.
pub struct Plan {
    pub(super) steps: Vec<Step>,
    /// The names of the nodes that are left out, because they are down.
    pub skipped: Vec<String>,
}

impl Plan {
    /// Whether the last step reboots the host on which the upgrade runs.
    pub fn reboots_this_host(&self) -> bool {
        self.steps.iter().any(|step| step.ends_command)
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for step in &self.steps {
            write!(f, "{step}")?;
        }
        for name in &self.skipped {
            writeln!(f, "  {name}: skipped, because it is down")?;
        }
        if loses_quorum(&self.steps) {
            writeln!(
                f,
                "With fewer than three managers, the cluster has no leader while one reboots. The tasks on other nodes keep running."
            )?;
        }
        Ok(())
    }
}

/// The work on one node.
#[derive(Default)]
pub(super) struct Step {
    pub(super) node: Node,
    pub(super) is_leader: bool,
    pub(super) installs: bool,
    pub(super) reboots: bool,
    /// Whether the upgrade itself runs on this node, and so can't outlast its reboot.
    pub(super) ends_command: bool,
    /// The volumes that leave before the reboot, each with the name of its new node.
    pub(super) moves: BTreeMap<String, String>,
    /// The tasks that are down during the reboot, each with the reason.
    pub(super) outages: BTreeMap<String, String>,
}

impl Step {
    pub(super) fn name(&self) -> &str {
        &self.node.description.hostname
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let work = match (self.installs, self.reboots) {
            (true, true) => "install the package, and reboot",
            (true, false) => "install the package",
            (false, true) => "reboot",
            (false, false) => "done already",
        };
        writeln!(f, "  {}: {work}", self.name())?;

        for (volume, to) in &self.moves {
            writeln!(
                f,
                "    volume {volume} moves to {to} first, with a short stop of its tasks"
            )?;
        }
        for (task, reason) in &self.outages {
            writeln!(f, "    {task} is down until the node is back: {reason}")?;
        }
        Ok(())
    }
}

/// Returns the ID of the boot that an upgrade has begun to end.
pub(super) fn ending_boot(node: &Node) -> Option<&str> {
    let label = node.spec.labels.get(REBOOT_LABEL)?;
    (label != REBOOTED).then_some(label)
}

/// Whether an upgrade has begun to reboot a node, and has not seen it return.
pub(super) fn is_interrupted(node: &Node) -> bool {
    ending_boot(node).is_some()
}

/// Returns the volumes whose services have asked for a failover.
pub(super) fn with_failover(
    mut volumes: Vec<VolumeSummary>,
    services: &[ServiceView],
) -> Vec<VolumeSummary> {
    let protected: Vec<&str> = services
        .iter()
        .flat_map(|view| &view.service)
        .filter(|service| service.spec.volumes.iter().any(VolumePolicy::fails_over))
        .map(|service| service.spec.name.as_str())
        .collect();

    volumes.retain(|volume| {
        let mut users = volume.users.iter().filter_map(|slot| slot.rsplit_once('.'));
        users.any(|(service, _)| protected.contains(&service))
    });
    volumes
}

/// Puts the steps in order, and adds the moves of the `volumes`. Among workers, and then among
/// managers, nodes without such a volume come first, so that most volumes move only once.
pub(super) fn arrange(steps: &mut [Step], volumes: &[VolumeSummary]) {
    steps.sort_by_key(|step| {
        (
            step.ends_command,
            !is_interrupted(&step.node),
            step.reboots,
            step.node.spec.role() == NodeRole::Manager,
            step.reboots && volumes.iter().any(|volume| volume.node == step.name()),
            step.is_leader,
            step.name().to_owned(),
        )
    });

    for volume in volumes {
        let home = steps
            .iter()
            .position(|step| step.reboots && step.name() == volume.node);
        let target = steps.iter().position(|step| can_take_over(step, volume));
        let Some((home, target)) = home.zip(target) else {
            continue;
        };

        let to = steps[target].name().to_owned();
        steps[home].moves.insert(volume.name.clone(), to);
        steps[home]
            .outages
            .retain(|task, _| !volume.users.contains(task));
        if target > home {
            steps[target]
                .moves
                .insert(volume.name.clone(), volume.node.clone());
        }
    }
}

fn can_take_over(step: &Step, volume: &VolumeSummary) -> bool {
    let mut copies = volume.copies.iter();
    step.node.spec.availability() == Availability::Active
        && step.name() != volume.node
        && copies.any(|copy| copy.node == step.name() && copy.taken_ms != 0)
}

/// Whether one of the reboots leaves other nodes without a leader.
fn loses_quorum(steps: &[Step]) -> bool {
    let mut managers = steps
        .iter()
        .filter(|step| step.node.spec.role() == NodeRole::Manager);
    steps.len() > 1 && managers.clone().count() < 3 && managers.any(|step| step.reboots)
}

/// Returns the reasons why these reboots would do more harm than the plan shows.
pub(super) fn refusals(steps: &[Step], services: &[ServiceView]) -> Vec<String> {
    let mut refusals = Vec::new();
    for step in steps {
        let availability = step.node.spec.availability();
        if let Some(task) = step.outages.keys().next()
            && availability != Availability::Active
        {
            let name = step.name();
            refusals.push(format!(
                "{task} would not start again, because the availability of {name} is {availability}; run `minictl node update --availability active {name}`"
            ));
        }
    }

    for service in services.iter().flat_map(|view| &view.service) {
        if loses_quorum(steps) && service.spec.task.placement.at_most_one {
            refusals.push(format!(
                "service {} would lose its lease while a manager reboots; use three managers",
                service.spec.name
            ));
        }
    }
    refusals
}

#[cfg(test)]
mod tests {
    use api::v1::CopySummary;

    use super::*;

    fn manager(name: &str) -> Step {
        let mut step = Step {
            reboots: true,
            is_leader: name == "leader",
            ..Step::default()
        };
        step.node.description.hostname = name.to_owned();
        step.node.spec.set_role(NodeRole::Manager);
        step
    }

    fn volume(name: &str, node: &str, replica: &str) -> VolumeSummary {
        VolumeSummary {
            name: name.to_owned(),
            node: node.to_owned(),
            users: vec![format!("{name}.1")],
            copies: vec![CopySummary {
                node: replica.to_owned(),
                taken_ms: 1,
                ..CopySummary::default()
            }],
            ..VolumeSummary::default()
        }
    }

    #[test]
    fn an_interrupted_node_is_first_and_the_leader_last() {
        let mut steps = ["leader", "manager", "stopped", "worker"].map(manager);
        steps[2]
            .node
            .spec
            .labels
            .insert(REBOOT_LABEL.to_owned(), "1f".to_owned());
        steps[3].node.spec.set_role(NodeRole::Worker);

        arrange(&mut steps, &[]);

        let names = steps.each_ref().map(Step::name);
        assert_eq!(names, ["stopped", "worker", "manager", "leader"]);
    }

    #[test]
    fn a_volume_moves_once_if_its_replica_can_reboot_first_and_otherwise_returns() {
        let mut steps = ["a", "b", "c"].map(manager);
        for task in ["cache.1", "db.1"] {
            steps[1].outages.insert(task.to_owned(), "data".to_owned());
        }

        arrange(
            &mut steps,
            &[volume("db", "b", "c"), volume("mail", "a", "b")],
        );

        assert_eq!(
            steps.map(|step| step.to_string()).concat(),
            "  c: reboot
  a: reboot
    volume mail moves to b first, with a short stop of its tasks
  b: reboot
    volume db moves to c first, with a short stop of its tasks
    volume mail moves to a first, with a short stop of its tasks
    cache.1 is down until the node is back: data
"
        );
    }

    #[test]
    fn leases_need_a_quorum_and_tasks_an_active_node_to_return_to() {
        let mut steps = ["a", "b", "c"].map(manager);
        let mut service = model::Service::default();
        service.spec.task.placement.at_most_one = true;
        let leased = [ServiceView {
            service: Some(service),
            ..ServiceView::default()
        }];
        let counts = [1, 2, 3].map(|nodes| refusals(&steps[..nodes], &leased).len());
        assert_eq!(counts, [0, 1, 0]);

        steps[0].node.spec.set_availability(Availability::Pause);
        assert!(refusals(&steps, &[]).is_empty());
        steps[0].outages.insert("db.1".to_owned(), String::new());
        assert_eq!(refusals(&steps, &[]).len(), 1);
    }
}
