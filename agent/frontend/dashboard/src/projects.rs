//! Puts the projects of a manager's own host on the board of its cluster. Pure.

use std::collections::BTreeSet;

use api::v1::Overview;

use crate::board::is_project_service;

/// Keeps only the services and containers of projects in the overview of a host, and places them
/// on the node with this ID.
pub(crate) fn projects_on(node: &str, of_host: Overview) -> Overview {
    let mut tasks = of_host.tasks;
    tasks.retain(|task| is_project_service(&task.service));
    for task in &mut tasks {
        node.clone_into(&mut task.node);
    }

    Overview {
        services: of_host.services,
        tasks,
        ..Overview::default()
    }
}

/// The IDs of the services and containers of projects that are on the board.
#[derive(Debug, Default)]
pub(crate) struct ShownProjects(BTreeSet<String>);

impl ShownProjects {
    /// Adds the current `projects` to a message of the leader, and the removal of former ones.
    pub(crate) fn add_to(&mut self, message: &mut Overview, projects: &Overview) {
        let services = projects.services.iter().map(|service| &service.id);
        let tasks = projects.tasks.iter().map(|task| &task.id);
        let current: BTreeSet<String> = services.chain(tasks).cloned().collect();

        message.removed.extend(self.0.difference(&current).cloned());
        message.services.extend(projects.services.iter().cloned());
        message.tasks.extend(projects.tasks.iter().cloned());
        self.0 = current;
    }
}

#[cfg(test)]
mod tests {
    use api::overview::Subject;
    use api::v1::{ServiceSummary, TaskSummary};

    use super::*;
    use crate::board::Objects;

    #[test]
    fn a_project_comes_and_goes_and_a_task_is_not_shown_twice() {
        let container = |id: &str, service: &str| TaskSummary {
            id: id.to_owned(),
            service: service.to_owned(),
            ..TaskSummary::default()
        };
        let of_host = Overview {
            services: vec![ServiceSummary {
                id: "shop/web".to_owned(),
                stack: "shop".to_owned(),
                ..ServiceSummary::default()
            }],
            tasks: vec![container("web", "shop/web"), container("of-a-task", "")],
            ..Overview::default()
        };

        let mut shown = ShownProjects::default();
        let mut objects = Objects::default();
        let mut message = Overview::default();
        shown.add_to(&mut message, &projects_on("n1", of_host));
        objects.apply(message);
        assert_eq!(objects.tasks.len(), 1);
        assert_eq!(objects.tasks["web"].node, "n1");
        assert!(objects.is_local(&Subject::Stack("shop".to_owned())));

        let mut message = Overview::default();
        shown.add_to(&mut message, &Overview::default());
        objects.apply(message);
        assert!(objects.tasks.is_empty() && objects.services.is_empty());
    }
}
