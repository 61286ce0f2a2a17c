//! Runs a script on a driver, and asks the model after each line.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::action::{Action, Driver, Reply, VolumeAction};
use crate::file::{File, Version, WEB};
use crate::model::Model;
use crate::observation::{Disk, Host, Link, Membership, Node, Observation, Owner, Role};
use crate::script::{NAMES, Place, Script, Step, line_text};
use crate::verb::Verb;
use crate::violation::{Kind, Violation};

/// More deployments than the history of a stack keeps.
const MANY_DEPLOYMENTS: u32 = 11;

const CLOCK_JUMP_MS: i64 = 3_600_000;

/// Runs a script, and calls `found` with the index of the line for each violation. After a
/// violation the model accepts what it sees, and the script goes on unless `found` returns false.
pub fn run<D: Driver>(
    driver: &mut D,
    script: &Script,
    is_verbose: bool,
    mut found: impl FnMut(usize, Violation) -> bool,
) {
    let mut model = Model::new(D::STAGE, driver.observe());
    let mut operator = Operator::default();
    let mut reported = BTreeSet::new();
    for (index, line) in script.lines.iter().enumerate() {
        let actions: Vec<Action> = line
            .iter()
            .filter_map(|step| operator.resolve(step, index, &model))
            .collect();
        if is_verbose {
            println!("{index}: {}", line_text(line));
        }
        if actions.is_empty() {
            continue;
        }
        let replies = driver.perform(&actions);
        if is_verbose {
            print_replies(&replies);
        }
        let mut violations = model.note(index, actions.into_iter().zip(replies).collect());
        driver.write_rows(index);
        let (observation, lasting) = watch(driver, &model, &reported, is_verbose);
        violations.extend(lasting);
        if is_verbose {
            print_observation(&observation);
        }
        model.accept(observation);
        for violation in violations {
            let is_new = reported.insert((violation.kind, violation.subject.clone()));
            if is_new && !found(index, violation) {
                return;
            }
        }
    }
}

/// Observes until every new violation has gone away or has outlasted its time limit.
fn watch<D: Driver>(
    driver: &mut D,
    model: &Model,
    reported: &BTreeSet<(Kind, String)>,
    is_verbose: bool,
) -> (Observation, Vec<Violation>) {
    let mut waited = Duration::ZERO;
    let mut lasting: Vec<Violation> = Vec::new();
    // For each violation that the last observation had: when it was first seen.
    let mut suspects: Vec<(Violation, Duration)> = Vec::new();
    loop {
        let observation = driver.observe();
        let earlier = std::mem::take(&mut suspects);
        for violation in model.check(&observation) {
            let is_same = |other: &Violation| {
                other.kind == violation.kind && other.subject == violation.subject
            };
            let key = (violation.kind, violation.subject.clone());
            if reported.contains(&key) || lasting.iter().any(is_same) {
                continue;
            }
            let known = earlier.iter().find(|(other, _)| is_same(other));
            let since = known.map_or(waited, |(_, since)| *since);
            if is_verbose && known.is_none() {
                println!("    watching {:?}: {}", violation.kind, violation.detail);
            }
            if waited - since >= violation.kind.max_wait(D::STAGE) {
                lasting.push(violation);
            } else {
                suspects.push((violation, since));
            }
        }
        if suspects.is_empty() {
            return (observation, lasting);
        }
        waited += driver.pause();
    }
}

/// What the operator remembers.
#[derive(Default)]
struct Operator {
    file: File,
    /// The stack that was deployed last.
    stack: Option<&'static str>,
    snapshot: Option<String>,
    /// How many backups of volumes were asked for.
    backups: usize,
    has_saved_managers: bool,
    /// The host of the last disk image.
    imaged: Option<Node>,
    /// The hosts that are off or cut off, in the order in which they went.
    absent: Vec<Node>,
}

impl Operator {
    /// Returns the action for a step, or `None` if it has nothing to act on.
    fn resolve(&mut self, step: &Step, line: usize, model: &Model) -> Option<Action> {
        for edit in &step.edits {
            self.file.apply(*edit);
        }
        let seen = model.last_observation();
        let name = step.name.unwrap_or(NAMES[0]).to_owned();
        let volume = self.volume(seen);
        let node = locate(step.place.unwrap_or(Place::Home), &volume, model);
        let host = seen.host(node);
        // Nobody can type on a host that is off.
        let running = (host.link != Link::Off).then_some(node);
        let first = |test: fn(&Host) -> bool| Some(seen.hosts.iter().find(|host| test(host))?.node);
        let on_volume = |action| Action::Volume(volume.clone(), action);
        let file = self.file.clone();
        Some(match step.verb {
            Verb::Up | Verb::UpPrune | Verb::Push => {
                self.stack = step.name;
                Action::Deploy {
                    stack: name,
                    file,
                    prune: step.verb == Verb::UpPrune,
                    is_pushed: step.verb == Verb::Push,
                }
            }
            Verb::KeepFailing => Action::DeployEach(name, broken_versions(&file, line)),
            Verb::Rollback => Action::Rollback(name),
            Verb::Down => Action::RemoveStack(name),
            Verb::ScaleToZero => Action::Scale(format!("{name}/{}", file.writer), 0),
            Verb::ScaleToOne => Action::Scale(format!("{name}/{}", file.writer), 1),
            Verb::ScaleWeb => Action::Scale(format!("{name}/{WEB}"), 2),
            Verb::Stop => Action::Stop(name, file.writer),
            Verb::Start => Action::Start(name, file.writer),
            Verb::ProjectUp => Action::ProjectUp(name, running?, file),
            Verb::ProjectRun => Action::ProjectRun(name, running?, file),
            Verb::StackRun => Action::StackRun {
                stack: name,
                service: file.writer,
            },
            Verb::Restart => Action::Restart(name),
            Verb::Run => {
                host.live(&volume)?;
                Action::Run(running?, volume)
            }
            Verb::Tidy => Action::Tidy,
            Verb::Move => on_volume(VolumeAction::Move(node)),
            Verb::Failover => on_volume(VolumeAction::Failover(None)),
            Verb::FailoverOn => on_volume(VolumeAction::Failover(Some(node))),
            Verb::Cancel => on_volume(VolumeAction::Cancel),
            Verb::Snapshot => {
                let snapshot = self.snapshot.insert(format!("line{line}"));
                on_volume(VolumeAction::Snapshot(snapshot.clone()))
            }
            Verb::RestoreSnapshot => {
                on_volume(VolumeAction::RestoreSnapshot(self.snapshot.clone()?))
            }
            Verb::Backup | Verb::TakeOver => {
                self.backups += 1;
                on_volume(VolumeAction::Backup {
                    takes_over: step.verb == Verb::TakeOver,
                    number: self.backups - 1,
                })
            }
            Verb::Verify => on_volume(VolumeAction::Verify),
            Verb::Drill => on_volume(VolumeAction::Drill),
            Verb::RestoreBackup => on_volume(VolumeAction::RestoreBackup),
            Verb::RestoreById => {
                let last = self.backups.checked_sub(1)?;
                on_volume(VolumeAction::RestoreById(last.saturating_sub(1)))
            }
            Verb::Prune => Action::Prune(running?),
            Verb::RemoveVolume => on_volume(VolumeAction::Remove(node)),
            Verb::Drain => Action::Drain(node),
            Verb::Activate => {
                Action::Activate(first(|host| host.membership == Membership::Drained)?)
            }
            Verb::Leave => Action::Leave(host.answers().then_some(node)?),
            Verb::RemoveNode => Action::RemoveNode(node),
            Verb::Rejoin => Action::Rejoin(first(|host| {
                host.link == Link::Up && host.disk == Disk::Good && !host.answers()
            })?),
            Verb::SaveManagers => {
                self.has_saved_managers = true;
                Action::SaveManagers
            }
            Verb::RestoreManagers => self.has_saved_managers.then_some(Action::RestoreManagers)?,
            Verb::PowerOff => self.lose(node, Link::Off)?,
            Verb::CutOff => self.lose(node, Link::Cut)?,
            Verb::ReturnFirst if self.absent.is_empty() => return None,
            Verb::ReturnFirst => Action::SetLink(self.absent.remove(0), Link::Up),
            Verb::ReturnLast => Action::SetLink(self.absent.pop()?, Link::Up),
            Verb::FillDisk | Verb::BreakDisk if host.disk != Disk::Good => return None,
            Verb::FillDisk => Action::SetDisk(running?, Disk::Full),
            Verb::BreakDisk => Action::SetDisk(running?, Disk::ReadOnly),
            Verb::RepairDisk => Action::SetDisk(first(|host| host.disk != Disk::Good)?, Disk::Good),
            Verb::SaveDisk => {
                Action::SaveDisk(*self.imaged.insert(host.is_well().then_some(node)?))
            }
            Verb::OldDisk => {
                let node = self
                    .imaged
                    .filter(|node| seen.host(*node).disk == Disk::Good)?;
                self.absent.retain(|other| *other != node);
                Action::RestoreDisk(node)
            }
            Verb::Clone => Action::Clone(host.is_well().then_some(node)?),
            Verb::ClockAhead => Action::JumpClock(node, CLOCK_JUMP_MS),
            Verb::ClockBack => Action::JumpClock(node, -CLOCK_JUMP_MS),
            Verb::RegistryAway => Action::SetRegistry { is_away: true },
            Verb::RegistryBack => Action::SetRegistry { is_away: false },
            Verb::BreakSite => Action::SetSite { fails: true },
            Verb::RepairSite => Action::SetSite { fails: false },
            Verb::Wait => Action::Wait,
            Verb::Ssh => Action::CreateOverSsh(running?, format!("mark{line}")),
        })
    }

    /// Returns the volume of the stack that was deployed last.
    fn volume(&self, seen: &Observation) -> String {
        let stack = self.stack.unwrap_or(NAMES[0]);
        let owner = Owner::Stack(stack.to_owned());
        let templates = seen.services.iter().map(|service| &service.template);
        let mounted = templates
            .filter(|template| template.owner == owner && template.service == self.file.writer)
            .find_map(|template| template.volume());
        mounted.map_or_else(|| self.file.volume_name(stack), str::to_owned)
    }

    fn lose(&mut self, node: Node, link: Link) -> Option<Action> {
        if self.absent.contains(&node) {
            return None;
        }
        self.absent.push(node);
        Some(Action::SetLink(node, link))
    }
}

fn locate(place: Place, volume: &str, model: &Model) -> Node {
    let home = model.home(volume).unwrap_or(Node::ALL[0]);
    let hosts = model.last_observation().hosts.iter();
    let others = hosts.filter(|host| host.node != home);
    let lacks_replica = |host: &&Host| host.rows(volume, &Role::Replica).next().is_none();
    let other = match place {
        Place::Home => return home,
        Place::Node(node) => return node,
        Place::Copy => others.min_by_key(lacks_replica),
        Place::Spare => others.max_by_key(lacks_replica),
    };
    other.expect("there are other hosts").node
}

fn broken_versions(file: &File, line: usize) -> Vec<File> {
    let first = 100 * (line as u32 + 1);
    let broken = |number| File {
        version: Version {
            number,
            is_broken: true,
        },
        ..file.clone()
    };
    (first..first + MANY_DEPLOYMENTS).map(broken).collect()
}

fn print_replies(replies: &[Reply]) {
    for reply in replies {
        println!("    {:?} {}", reply.outcome, reply.error);
        for warning in &reply.warnings {
            println!("    warning: {warning}");
        }
    }
}

fn print_observation(seen: &Observation) {
    for host in &seen.hosts {
        let Host {
            node,
            link,
            disk,
            membership,
            ..
        } = host;
        let mut parts = vec![format!("{node} {link:?} {disk:?} {membership:?}")];
        parts.extend(host.containers.iter().map(ToString::to_string));
        for copy in &host.copies {
            let lines: Vec<usize> = copy.rows.iter().map(|row| row.line).collect();
            parts.push(format!("{} {:?} {lines:?}", copy.volume, copy.role));
        }
        println!("      {}", parts.join(" | "));
    }
    for problem in &seen.problems {
        println!("      problem: {problem}");
    }
}
