//! Random tests of a cluster: a seed decides on services of all kinds, and on one failure after
//! another. In the end all failures are repaired, and everything that should run has to run, once.

mod end;
mod services;

use std::collections::BTreeMap;
use std::time::Duration;

use model::{Availability, FailureAction, StackSpec, StartMode, SuspensionKind};
use orchestrator::autoscale::Usage;
use orchestrator::stack::Operation;
use spec::Timestamp;

use crate::World;
use crate::rng::Rng;

/// Nodes that are there in the end.
const NODES: [&str; 5] = ["n1", "n2", "n3", "n4", "n5"];
/// Most events of a life.
const EVENTS: u64 = 40;
const MINUTE: Duration = Duration::from_mins(1);

/// The result of a run without errors.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Life {
    /// The number of events that happened.
    pub events: u64,
    /// The number of committed transactions.
    pub commits: u64,
    /// Milliseconds that passed in the world.
    pub passed_ms: u64,
    /// Tasks that were only moved to spread them evenly.
    pub rebalanced: u64,
    /// Changes by the autoscaler.
    pub scaled: u64,
}

/// Runs the test of a seed. Panics with the seed and the time if something goes wrong.
pub fn live(seed: u64, tell: &mut dyn FnMut(&str)) -> Life {
    let mut chaos = Chaos::new(seed);
    let events = 1 + chaos.rng.below(EVENTS);
    for _ in 0..events {
        let event = chaos.draw();
        tell(&format!("{:>9} ms  {event:?}", chaos.passed_ms()));
        let before = chaos.suspended();
        chaos.apply_event(event);
        chaos.check_suspended(&before, event);
    }
    tell(&format!("{:>9} ms  all is well", chaos.passed_ms()));
    chaos.end();
    Life {
        events,
        commits: chaos.world.commits(),
        passed_ms: chaos.passed_ms(),
        rebalanced: chaos.world.ended_because("rebalanced"),
        scaled: chaos.scaled,
    }
}

/// What befalls the world.
#[derive(Clone, Copy, Debug)]
enum Event {
    Crash(&'static str),
    Restart(&'static str),
    Partition(&'static str),
    Heal(&'static str),
    /// It stops programming changes, or continues.
    StopProgramming(&'static str),
    Listen(&'static str),
    Drain(&'static str),
    Pause(&'static str),
    Activate(&'static str),
    /// It is removed, and rejoins.
    Lose(&'static str),
    /// A node that was not there joins.
    Join,
    Zone(&'static str, &'static str),
    KillLeader,
    KillLeaderAfter(u64),
    Scale(u64),
    Update(u64),
    /// Update to an image whose health check never passes.
    Spoil(FailureAction),
    /// Update to an image that cannot be pulled.
    Misspell,
    RollBack,
    Approve,
    Cancel,
    RunAgain,
    Deploy(u64),
    RollBackStack,
    RemoveStack,
    /// Deploys the stack as `up --no-start` does.
    Create(u64),
    /// An operation on some services of the stack.
    Operate(&'static [&'static str], Operation),
    /// Sets the load that the tasks of `web` share, in tenths of a CPU, for a number of ticks of
    /// five seconds.
    Load(u64, u64),
    Pass(u64),
}

struct Chaos {
    world: World,
    rng: Rng,
    began_at: Timestamp,
    scaled: u64,
}

impl Chaos {
    fn new(seed: u64) -> Self {
        let mut rng = Rng::new(seed.wrapping_mul(0x9e37_79b9).wrapping_add(1));
        let mut world = World::new(seed);
        let first = 3 + usize::try_from(rng.below(2)).unwrap_or(0);
        for node in &NODES[..first] {
            world.node(node, &[("zone", zone(&mut rng))]);
        }
        world.commit_in_steps_of(match rng.below(3) {
            0 => usize::MAX,
            _ => 1 + usize::try_from(rng.below(4)).unwrap_or(0),
        });
        let began_at = world.now();
        let mut chaos = Chaos {
            world,
            rng,
            began_at,
            scaled: 0,
        };
        chaos.make_services();
        chaos
    }

    fn passed_ms(&self) -> u64 {
        spec::duration::whole_millis(self.world.now() - self.began_at)
    }

    fn here(&self, node: &str) -> bool {
        self.world.view().nodes().get(node).is_some()
    }

    fn draw(&mut self) -> Event {
        let rng = &mut self.rng;
        let node = NODES[usize::try_from(rng.below(NODES.len() as u64)).unwrap_or(0)];
        match rng.below(37) {
            0 => Event::Crash(node),
            1 | 2 => Event::Restart(node),
            3 => Event::Partition(node),
            4 | 5 => Event::Heal(node),
            6 => Event::Drain(node),
            7 => Event::Pause(node),
            8 | 9 => Event::Activate(node),
            10 => Event::Lose(node),
            11 => Event::Join,
            12 => Event::Zone(node, zone(rng)),
            13 => Event::KillLeader,
            14 => Event::KillLeaderAfter(1 + rng.below(20)),
            15 => Event::Scale(rng.below(9)),
            16 | 17 => Event::Update(1 + rng.below(3)),
            18 => Event::Spoil(if rng.once_in(2) {
                FailureAction::Pause
            } else {
                FailureAction::Rollback
            }),
            19 => Event::Misspell,
            20 => Event::RollBack,
            21 => Event::RunAgain,
            22 => Event::Deploy(1 + rng.below(3)),
            23 => {
                if rng.once_in(2) {
                    Event::RollBackStack
                } else {
                    Event::RemoveStack
                }
            }
            24 => Event::Load(rng.below(60), 1 + rng.below(24)),
            25 => Event::StopProgramming(node),
            26 => Event::Listen(node),
            27 => Event::Approve,
            28 => Event::Cancel,
            29 => Event::Pass(1 + rng.below(400_000)),
            30 => Event::Pass(1 + rng.below(40_000)),
            31 => Event::Create(1 + rng.below(3)),
            32..=35 => Event::Operate(part_of_shop(rng), operation(rng)),
            _ => Event::Pass(1 + rng.below(500)),
        }
    }

    fn apply_event(&mut self, event: Event) {
        let world = &mut self.world;
        match event {
            Event::Crash(node)
            | Event::Restart(node)
            | Event::Partition(node)
            | Event::Heal(node)
            | Event::StopProgramming(node)
            | Event::Listen(node)
            | Event::Drain(node)
            | Event::Pause(node)
            | Event::Activate(node)
            | Event::Lose(node)
            | Event::Zone(node, _)
                if world.view().nodes().get(node).is_none() => {}
            Event::Crash(node) => world.crash_node(node),
            Event::Restart(node) => world.restart_node(node),
            Event::Partition(node) => world.partition(node),
            Event::Heal(node) => world.heal(node),
            Event::StopProgramming(node) => world.stop_programming(node),
            Event::Listen(node) => world.resume_programming(node),
            Event::Drain(node) => world.availability(node, Availability::Drain),
            Event::Pause(node) => world.availability(node, Availability::Pause),
            Event::Activate(node) => world.availability(node, Availability::Active),
            Event::Lose(node) => {
                world.remove_node(node);
                world.run_for(Duration::from_millis(10));
                world.node(node, &[("zone", "a")]);
            }
            Event::Zone(node, zone) => world.change_node(node, |node| {
                node.spec.labels.insert("zone".to_owned(), zone.to_owned());
            }),
            Event::Join => self.join(),
            Event::KillLeader => world.kill_leader(),
            Event::KillLeaderAfter(commits) => world.kill_leader_after(commits),
            Event::Scale(replicas) => world.scale("web", replicas),
            Event::Update(version) => world.update("web", |spec| {
                spec.task.container.image = format!("web:{version}");
            }),
            Event::Spoil(action) => world.update("web", |spec| {
                "ill".clone_into(&mut spec.task.container.image);
                if let Some(update) = &mut spec.update {
                    update.failure_action = action.into();
                }
            }),
            Event::Misspell => world.update("api", |spec| {
                "missing".clone_into(&mut spec.task.container.image);
            }),
            // There may be nothing to roll back, to approve or to cancel.
            Event::RollBack => drop(world.roll_back("web")),
            Event::Approve => drop(world.approve("web")),
            Event::Cancel => drop(world.cancel("web")),
            Event::RunAgain => world.update("once", |spec| spec.task.force += 1),
            // It may be on its way out, or not be there.
            Event::Deploy(version) => drop(world.deploy(&services::shop(version))),
            Event::Create(version) => drop(world.deploy(&StackSpec {
                start: StartMode::Nothing.into(),
                ..services::shop(version)
            })),
            // A paused service can't be started, nor one paused that is being updated.
            Event::Operate(names, operation) => drop(world.operate(names, operation)),
            Event::RollBackStack => drop(world.roll_back_stack("shop", None)),
            Event::RemoveStack => {
                if world.view().stacks().named("shop").is_some() {
                    world.remove_stack("shop");
                }
            }
            Event::Load(tenths, ticks) => self.load(tenths as f64 / 10.0, ticks),
            Event::Pass(ms) => world.run_for(Duration::from_millis(ms)),
        }
    }

    /// Returns the services of the stack that are stopped or paused, unless it is being removed.
    fn suspended(&self) -> BTreeMap<String, SuspensionKind> {
        let view = self.world.view();
        let stacks = view.stacks().iter().filter(|stack| !stack.removing);
        stacks
            .flat_map(|stack| view.services_of(&stack.id))
            .filter_map(|service| Some((service.spec.name.clone(), service.suspended()?)))
            .collect()
    }

    /// Only a command for its stack changes whether a service is stopped or paused.
    fn check_suspended(&self, before: &BTreeMap<String, SuspensionKind>, event: Event) {
        let is_command = matches!(
            event,
            Event::Deploy(_)
                | Event::Create(_)
                | Event::Operate(..)
                | Event::RollBackStack
                | Event::RemoveStack
        );
        let after = self.suspended();
        if !is_command && after != *before {
            self.world
                .panic(&format!("{event:?} has changed {before:?} to {after:?}"));
        }
    }

    fn join(&mut self) {
        let absent = NODES.into_iter().find(|node| !self.here(node));
        if let Some(node) = absent {
            let zone = zone(&mut self.rng);
            self.world.node(node, &[("zone", zone)]);
        }
    }

    fn load(&mut self, cpus: f64, ticks: u64) {
        for _ in 0..ticks {
            self.world.run_for(Duration::from_secs(5));
            let running = self.world.running("web");
            let usage: BTreeMap<String, Usage> = running
                .iter()
                .map(|task| {
                    let usage = Usage {
                        cpus: cpus / running.len() as f64,
                        ..Usage::default()
                    };
                    (task.id.clone(), usage)
                })
                .collect();
            let decided = self.world.autoscale("web", &usage);
            self.scaled += u64::from(decided.is_some());
        }
    }
}

fn zone(rng: &mut Rng) -> &'static str {
    if rng.once_in(2) { "a" } else { "b" }
}

fn part_of_shop(rng: &mut Rng) -> &'static [&'static str] {
    match rng.below(4) {
        0 => &["shop/db"],
        1 => &["shop/front"],
        _ => &["shop/db", "shop/migrate", "shop/front"],
    }
}

fn operation(rng: &mut Rng) -> Operation {
    match rng.below(10) {
        0..=2 => Operation::Stop { timeout_ms: None },
        3 | 4 => Operation::Start,
        5 => Operation::Kill,
        6 => Operation::Pause,
        7 => Operation::Unpause,
        8 => Operation::RemoveContainers,
        _ => Operation::Restart {
            timeout_ms: None,
            with_dependents: rng.once_in(2),
        },
    }
}
