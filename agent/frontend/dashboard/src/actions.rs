//! The actions of a subject: the `minictl` line of each action, its warning, and how to undo it.
//! Pure.

use api::overview::{Phase, Subject};
use api::v1::{NodeSummary, ServiceSummary, TaskSummary, VolumeSummary};
use serde::{Deserialize, Serialize};

use crate::board::Objects;
use crate::headline::plural;

const ROLLBACK_WARNING: &str = "Its services will return to an earlier deployment, and services that were added since will be removed.";

/// A change that a viewer can ask for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// Set the number of tasks of a service.
    Scale(u64),
    /// Replace the tasks of a service, or restart a container.
    Restart,
    /// Return a service or a stack to its previous configuration.
    RollBack,
    /// Return a stack to the deployment with this number.
    RollBackTo(u64),
    /// Let the other tasks of a service follow its canaries.
    Approve,
    /// Cancel the update of a service.
    Cancel,
    /// Move the tasks of a node to other nodes.
    Drain,
    /// Let a node keep its tasks, and give it no new ones.
    Pause,
    /// Let a node have tasks again.
    Activate,
    /// Stop a container.
    Stop,
    /// Start a container.
    Start,
    /// Back a volume up now.
    BackUp,
    /// Restore the newest backup of a volume beside it, and check that it works.
    Drill,
}

/// An action that is possible now.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct AvailableAction {
    /// The text of its button.
    pub label: &'static str,
    /// [`Action::Scale`] has the current number.
    pub action: Action,
}

/// The description of an action, which the viewer must confirm.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Plan {
    /// The target of the action.
    pub subject: Subject,
    /// The action.
    pub action: Action,
    /// The title of the action, such as `Scale web`.
    pub title: String,
    /// The command line, as a person would type it.
    pub command: String,
    /// The harm that it may do; empty if there is none.
    pub warning: String,
    /// The changes of a rollback, one line each.
    pub preview: Vec<String>,
    /// The action that undoes it.
    pub undo: Option<Action>,
    #[serde(skip)]
    pub(crate) arguments: Vec<String>,
}

impl Action {
    fn label(self) -> &'static str {
        match self {
            Action::Scale(_) => "Scale",
            Action::Restart => "Restart",
            Action::RollBack | Action::RollBackTo(_) => "Roll back",
            Action::Approve => "Approve",
            Action::Cancel => "Cancel update",
            Action::Drain => "Drain",
            Action::Pause => "Pause",
            Action::Activate => "Activate",
            Action::Stop => "Stop",
            Action::Start => "Start",
            Action::BackUp => "Back up",
            Action::Drill => "Drill",
        }
    }
}

/// The actions that are possible for a subject.
pub(crate) fn offers(objects: &Objects, subject: &Subject) -> Vec<AvailableAction> {
    use Action::*;
    let replicas = match subject {
        Subject::Service(id) => objects
            .services
            .get(id)
            .and_then(|service| service.replicas),
        _ => None,
    };
    let actions = [
        Approve,
        Cancel,
        Scale(replicas.unwrap_or(0)),
        Restart,
        RollBack,
        Drain,
        Activate,
        Stop,
        Start,
        BackUp,
        Drill,
    ];
    let possible = actions
        .into_iter()
        .filter(|action| plan(objects, subject, *action).is_some());
    possible
        .map(|action| AvailableAction {
            label: action.label(),
            action,
        })
        .collect()
}

/// `None` if the action is not possible for the subject, or no longer.
pub(crate) fn plan(objects: &Objects, subject: &Subject, action: Action) -> Option<Plan> {
    let (name, step) = match (subject, objects.is_local(subject)) {
        (Subject::Task(id), true) => objects
            .tasks
            .get(id)
            .map(|task| (&task.name, of_container(task, action)))?,
        (Subject::Service(id), false) => objects
            .services
            .get(id)
            .map(|service| (&service.name, of_service(service, action)))?,
        (Subject::Node(id), false) => objects
            .nodes
            .get(id)
            .map(|node| (&node.name, of_node(objects, node, action)))?,
        (Subject::Stack(name), false) => (name, of_stack(objects, name, action)),
        (Subject::Volume(id), _) => objects
            .volumes
            .get(id)
            .map(|volume| (&volume.name, of_volume(objects, volume, action)))?,
        _ => return None,
    };
    let Step {
        verb,
        target,
        warning,
        undo,
    } = step?;
    let arguments: Vec<String> = verb.split(' ').map(str::to_owned).chain([target]).collect();
    Some(Plan {
        subject: subject.clone(),
        action,
        title: format!("{} {name}", action.label()),
        command: format!("minictl {}", spec::shell_words::join(&arguments)),
        warning,
        preview: Vec::new(),
        undo,
        arguments,
    })
}

/// The arguments of `minictl` that open a shell; `None` unless the subject is a task that runs.
pub fn shell_arguments(objects: &Objects, subject: &Subject) -> Option<Vec<String>> {
    let Subject::Task(id) = subject else {
        return None;
    };
    let task = objects.tasks.get(id)?;
    let verb: &[&str] = if objects.is_local(subject) {
        &["exec"]
    } else {
        &["service", "exec"]
    };
    let words = [verb, &["-it", &task.id, "sh"]].concat();
    let runs = task.has_process && task.phase() != Phase::Unknown;
    runs.then(|| words.into_iter().map(str::to_owned).collect())
}

struct Step {
    /// The arguments before the target, separated by spaces.
    verb: String,
    target: String,
    warning: String,
    undo: Option<Action>,
}

fn step(verb: &str, target: &str, warning: &str, undo: Option<Action>) -> Option<Step> {
    Some(Step {
        verb: verb.to_owned(),
        target: target.to_owned(),
        warning: warning.to_owned(),
        undo,
    })
}

fn of_service(service: &ServiceSummary, action: Action) -> Option<Step> {
    let name = &service.name;
    let update = service.update.clone().unwrap_or_default();
    match action {
        Action::Scale(wanted) => {
            let now = service.replicas?;
            let warning = match wanted {
                0 if now > 0 => {
                    "All of its tasks will be stopped, and their logs removed.".to_owned()
                }
                _ if wanted < now => format!("{} will be stopped.", plural(now - wanted, "task")),
                _ => String::new(),
            };
            step(
                "service scale -d",
                &format!("{name}={wanted}"),
                &warning,
                Some(Action::Scale(now)),
            )
        }
        Action::Restart if service.is_job => step(
            "service update -d --force",
            name,
            "The job will run again.",
            None,
        ),
        Action::Restart => step(
            "service update -d --force",
            name,
            "All of its tasks will be replaced.",
            None,
        ),
        Action::RollBack if service.can_roll_back && !update.can_cancel => {
            let warning = "Its last change will be reverted, which may replace all of its tasks.";
            step("service rollback -d", name, warning, Some(Action::RollBack))
        }
        Action::Approve if update.can_approve => step(
            "service approve -d",
            name,
            "Its other tasks will be updated too.",
            None,
        ),
        Action::Cancel if update.can_cancel => step(
            "service cancel -d",
            name,
            "Its updated tasks will be rolled back.",
            None,
        ),
        _ => None,
    }
}

fn of_stack(objects: &Objects, name: &str, action: Action) -> Option<Step> {
    let service = objects
        .services
        .values()
        .find(|service| service.stack == name)?;
    let verb = match action {
        Action::RollBack if service.deployment > 1 => "rollback -d -p".to_owned(),
        Action::RollBackTo(number) => format!("rollback -d --to {number} -p"),
        _ => return None,
    };
    step(
        &verb,
        name,
        ROLLBACK_WARNING,
        Some(Action::RollBackTo(service.deployment)),
    )
}

fn of_volume(objects: &Objects, volume: &VolumeSummary, action: Action) -> Option<Step> {
    // Nodes report the names of their volumes, and one may look like an option.
    if !volume.has_backups || !volume.name.starts_with(char::is_alphanumeric) {
        return None;
    }
    let (verb, warning) = match action {
        Action::BackUp => (
            "volume backup",
            "Its containers may be paused for a moment.",
        ),
        Action::Drill if volume.backup_ms != 0 => ("volume drill", ""),
        _ => return None,
    };
    let mut others = objects
        .volumes
        .values()
        .filter(|other| other.id != volume.id);
    if others.any(|other| other.name == volume.name) {
        return step(
            &format!("{verb} --node {}", volume.node_id),
            &volume.name,
            warning,
            None,
        );
    }
    step(verb, &volume.name, warning, None)
}

fn of_node(objects: &Objects, node: &NodeSummary, action: Action) -> Option<Step> {
    const AVAILABILITIES: [(Action, &str); 3] = [
        (Action::Activate, "active"),
        (Action::Pause, "pause"),
        (Action::Drain, "drain"),
    ];
    let (_, wanted) = AVAILABILITIES
        .iter()
        .find(|(offered, word)| *offered == action && *word != node.availability)?;
    let undo = AVAILABILITIES
        .iter()
        .find(|(_, word)| *word == node.availability);
    let is_here = |task: &TaskSummary| {
        task.node == node.id
            && matches!(
                task.phase(),
                Phase::Running | Phase::Starting | Phase::Waiting
            )
    };
    let warning = match objects.tasks.values().filter(|task| is_here(task)).count() {
        count if count > 0 && action == Action::Drain => format!(
            "{} will be moved. A task that no other node can run may stay, or be stopped.",
            plural(count as u64, "task")
        ),
        _ => String::new(),
    };
    // Nodes choose their own names. One may look like an option, or like another node.
    let is_ambiguous = |other: &NodeSummary| {
        other.id != node.id && (other.name == node.name || other.id == node.name)
    };
    let is_plain =
        node.name.starts_with(char::is_alphanumeric) && node.name.is_ascii() && node.name != "self";
    let target = if is_plain && !objects.nodes.values().any(is_ambiguous) {
        &node.name
    } else {
        &node.id
    };
    step(
        &format!("node update --availability {wanted}"),
        target,
        &warning,
        undo.map(|(opposite, _)| *opposite),
    )
}

fn of_container(container: &TaskSummary, action: Action) -> Option<Step> {
    let name = &container.name;
    let has_ended = container.has_ended;
    match action {
        Action::Restart if !has_ended => step(
            "restart",
            name,
            "It won't answer until it has started again.",
            None,
        ),
        Action::Stop if !has_ended => {
            step("stop", name, "It will be stopped.", Some(Action::Start))
        }
        Action::Start if has_ended => step("start", name, "", Some(Action::Stop)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use api::v1::{Overview, UpdateSummary};

    use super::*;

    fn cluster() -> Objects {
        let node = |id: &str, name: &str| NodeSummary {
            id: id.to_owned(),
            name: name.to_owned(),
            availability: "pause".to_owned(),
            ..NodeSummary::default()
        };
        let service = |name: &str, replicas, has_canaries: bool| ServiceSummary {
            id: name.to_owned(),
            name: name.to_owned(),
            stack: "blog".to_owned(),
            deployment: 4,
            replicas,
            can_roll_back: true,
            update: Some(UpdateSummary {
                can_approve: has_canaries,
                can_cancel: has_canaries,
                ..UpdateSummary::default()
            }),
            ..ServiceSummary::default()
        };
        let mut objects = Objects::default();
        objects.apply(Overview {
            nodes: vec![
                node("n1", "one"),
                node("n2", "twin"),
                node("n3", "twin"),
                node("n4", "--role=manager"),
            ],
            services: vec![service("web", Some(3), false), service("agent", None, true)],
            ..Overview::default()
        });
        objects
    }

    #[test]
    fn each_action_has_its_command_and_its_undo() {
        use Action::*;
        use Subject::{Node, Service, Stack};
        fn check(
            subject: fn(String) -> Subject,
            id: &str,
            action: Action,
            command: &str,
            undo: Option<Action>,
        ) {
            let plan = plan(&cluster(), &subject(id.to_owned()), action).expect("a plan");
            assert_eq!((plan.command.as_str(), plan.undo), (command, undo));
        }
        check(
            Service,
            "web",
            Scale(5),
            "minictl service scale -d web=5",
            Some(Scale(3)),
        );
        check(
            Service,
            "web",
            RollBack,
            "minictl service rollback -d web",
            Some(RollBack),
        );
        check(
            Service,
            "agent",
            Cancel,
            "minictl service cancel -d agent",
            None,
        );
        check(
            Stack,
            "blog",
            RollBack,
            "minictl rollback -d -p blog",
            Some(RollBackTo(4)),
        );
        check(
            Node,
            "n1",
            Drain,
            "minictl node update --availability drain one",
            Some(Pause),
        );
        check(
            Node,
            "n2",
            Drain,
            "minictl node update --availability drain n2",
            Some(Pause),
        );
        check(
            Node,
            "n4",
            Activate,
            "minictl node update --availability active n4",
            Some(Pause),
        );
    }

    #[test]
    fn only_possible_actions_are_offered() {
        let labels = |subject| -> Vec<&str> {
            offers(&cluster(), &subject)
                .iter()
                .map(|offer| offer.label)
                .collect()
        };
        assert_eq!(
            labels(Subject::Service("web".to_owned())),
            ["Scale", "Restart", "Roll back"]
        );
        assert_eq!(
            labels(Subject::Service("agent".to_owned())),
            ["Approve", "Cancel update", "Restart"]
        );
        assert_eq!(
            labels(Subject::Node("n1".to_owned())),
            ["Drain", "Activate"]
        );
        assert!(labels(Subject::Stack("--help".to_owned())).is_empty());
    }

    #[test]
    fn fewer_tasks_get_a_warning() {
        let warning = |count| {
            plan(
                &cluster(),
                &Subject::Service("web".to_owned()),
                Action::Scale(count),
            )
            .expect("a plan")
            .warning
        };
        assert_eq!(
            [0, 2, 4].map(warning),
            [
                "All of its tasks will be stopped, and their logs removed.",
                "1 task will be stopped.",
                ""
            ]
        );
    }
}
