//! Checks after all failures have been repaired.

use std::collections::BTreeMap;
use std::time::Duration;

use model::{Availability, NodeState, Replicated, ServiceMode, SuspensionKind, TaskState};

use super::{Chaos, MINUTE, NODES, services};

impl Chaos {
    /// Repairs everything, retries what was given up, and checks that everything runs.
    pub(super) fn end(&mut self) {
        for node in NODES {
            if self.here(node) {
                self.world.restart_node(node);
                self.world.heal(node);
                self.world.resume_programming(node);
                self.world.availability(node, Availability::Active);
            } else {
                self.world.node(node, &[("zone", "a")])
            }
        }
        self.world.run_for(10 * MINUTE);
        self.suspended_services_rest();
        self.ask_again();
        self.world.run_for(15 * MINUTE);
        // Between two runs of what the clock starts.
        let to_next = self.world.service("tick").next_run.expect("a next run") - self.world.now();
        self.world.run_for(to_next + MINUTE);
        self.everything_runs_once();
        self.is_even("web");
        self.is_at_rest();
        self.world.remove_stack("shop");
        for name in ["web", "api", "log", "once", "tick", "big"] {
            self.world.remove(name);
        }
        self.world.run_for(2 * MINUTE);
        let view = self.world.view();
        let left = (
            view.services().len(),
            view.stacks().len(),
            view.tasks().len(),
        );
        self.hold(left == (0, 0, 0), || {
            format!("of what was removed there are left: {left:?}")
        });
        let processes = self.processes();
        self.hold(processes == 0, || {
            format!("{processes} processes live that nobody knows of")
        });
    }

    /// A stopped service has no process, and a paused one only frozen ones.
    fn suspended_services_rest(&self) {
        for (name, kind) in self.suspended() {
            let tasks = self.world.tasks(&name);
            let active = tasks.iter().find(|task| match kind {
                SuspensionKind::Paused => {
                    task.status.state() == TaskState::Running && !task.status.paused
                }
                _ => task.is_live(),
            });
            self.hold(active.is_none(), || {
                format!("{name} is {kind}, and has {active:?}")
            });
        }
    }

    fn ask_again(&mut self) {
        self.world.update("web", |spec| {
            "web:9".clone_into(&mut spec.task.container.image);
            // Nobody is there to approve them.
            spec.canary = None;
        });
        self.world.update("api", |spec| {
            "api:9".clone_into(&mut spec.task.container.image);
        });
        self.world.update("once", |spec| spec.task.force += 1);
        let deployed = self.world.deploy(&services::shop(9));
        self.hold(deployed.is_ok(), || {
            format!("the stack is refused: {deployed:?}")
        });
    }

    fn everything_runs_once(&self) {
        for (name, status) in self.world.statuses() {
            self.hold(status.converged, || format!("{name}: {status:?}"));
        }
        let mut wanted = 0;
        for service in self.world.view().services().iter() {
            let tasks = match service.spec.mode {
                Some(ServiceMode::Replicated(Replicated { replicas })) => replicas,
                Some(ServiceMode::Global(_)) => NODES.len() as u64,
                _ => 0,
            };
            let name = &service.spec.name;
            let running = self.world.running(name).len() as u64;
            self.hold(running == tasks, || {
                format!("{running} tasks of {name} run, of {tasks}")
            });
            wanted += tasks;
        }
        let processes = self.processes();
        self.hold(processes == wanted, || {
            format!("{processes} processes live, and {wanted} are wanted")
        });
        let view = self.world.view();
        let live = view.tasks().iter().filter(|task| task.is_live()).count() as u64;
        self.hold(live == wanted, || {
            format!("{live} tasks are told to live, and {wanted} are wanted")
        });
        let down = view
            .nodes()
            .iter()
            .find(|node| node.status.state() != NodeState::Ready);
        self.hold(down.is_none(), || format!("a node is not ready: {down:?}"));
        let complete = |name: &str, of_run: u64| {
            let tasks = self.world.tasks(name);
            let well = |task: &&std::sync::Arc<model::Task>| {
                task.job_iteration == of_run && task.status.state() == TaskState::Complete
            };
            tasks.iter().filter(well).count()
        };
        for (name, completions) in [("once", 3), ("tick", 2), ("shop/migrate", 1)] {
            let service = self.world.service(name);
            let done = complete(name, service.job_iteration);
            self.hold(done == completions, || {
                format!("{done} of {completions} tasks of {name} have ended well")
            });
        }
    }

    /// Nodes differ by at most one task, if even spreading was requested and nothing else matters.
    fn is_even(&self, name: &str) {
        let placement = &self.world.service(name).spec.task.placement;
        if !placement.rebalance || !placement.preferences.is_empty() {
            return;
        }
        let mut on: BTreeMap<&str, usize> = NODES.into_iter().map(|node| (node, 0)).collect();
        for task in self.world.running(name) {
            if let Some(count) = on.get_mut(task.node_id.as_str()) {
                *count += 1;
            }
        }
        let most = on.values().max();
        let least = on.values().min();
        let even = most
            .zip(least)
            .is_some_and(|(most, least)| most - least <= 1);
        self.hold(even, || format!("{name} is not spread evenly: {on:?}"));
    }

    /// Nothing more is written, except by schedules.
    fn is_at_rest(&mut self) {
        let before = self.world.commits();
        let to_next = self.world.service("tick").next_run.expect("a next run") - self.world.now();
        self.world
            .run_for(to_next.saturating_sub(Duration::from_secs(1)));
        let commits = self.world.commits() - before;
        self.hold(commits == 0, || {
            format!("{commits} transactions while nothing happens")
        });
    }

    fn processes(&self) -> u64 {
        let processes = NODES.into_iter().map(|node| self.world.processes(node));
        processes.sum::<usize>() as u64
    }

    fn hold(&self, holds: bool, otherwise: impl FnOnce() -> String) {
        if !holds {
            self.world.panic(&otherwise());
        }
    }
}
