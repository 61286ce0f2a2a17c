//! The newest data wins.

use std::collections::{BTreeMap, BTreeSet};

use super::deployments::Deployments;
use super::line::Line;
use crate::action::{Action, Outcome, Reply, VolumeAction};
use crate::observation::{Container, Disk, Host, Membership, Node, Observation, Owner, Role, Row};
use crate::violation::{Kind, Violation};

/// What was written to the volumes of stacks.
#[derive(Default)]
pub(super) struct Data {
    volumes: BTreeMap<String, History>,
    /// The volumes for which a file has ever allowed failover, or whose failover was asked for.
    may_fail_over: BTreeSet<String>,
    /// The volume with rows that each service has last written to.
    mounts: BTreeMap<ServiceKey, String>,
    /// The rows of the backups that were called good, by their numbers.
    backups: BTreeMap<usize, Vec<Row>>,
    /// The line of the last backup of the managers.
    saved_line: usize,
    /// The rows that volumes had on nodes which restored managers didn't know.
    forgotten: BTreeMap<String, Vec<Row>>,
}

/// A service. That of a project belongs to one host.
type ServiceKey = (Owner, String, Option<Node>);

struct History {
    /// The rows that the next task must find.
    rows: Vec<Row>,
    home: Node,
    /// Every row that must be on some disk, even after a restore or a failover.
    kept: BTreeSet<Row>,
    /// The rows of its last backup.
    backup: Option<Vec<Row>>,
    /// Whether a restore may have replaced its rows by unknown ones.
    is_uncertain: bool,
    /// The hosts that have returned with an old disk.
    gone_back: BTreeSet<Node>,
    /// The hosts that last answered while no service mounted it.
    known_as_unused: BTreeSet<Node>,
}

impl Data {
    pub(super) fn home(&self, volume: &str) -> Option<Node> {
        Some(self.volumes.get(volume)?.home)
    }

    /// Returns the rows that a volume had before this line.
    pub(super) fn rows(&self, volume: &str) -> Option<&[Row]> {
        Some(&self.volumes.get(volume)?.rows)
    }

    pub(super) fn note(&mut self, line: &Line) -> Vec<Violation> {
        for (action, reply) in &line.commands {
            match action {
                _ if reply.outcome == Outcome::Refused => {}
                Action::Deploy { stack, file, .. } if file.failover => {
                    self.may_fail_over.insert(file.volume_name(stack));
                }
                Action::DeployEach(stack, files) => {
                    let failing_over = files.iter().filter(|file| file.failover);
                    let volumes = failing_over.map(|file| file.volume_name(stack));
                    self.may_fail_over.extend(volumes);
                }
                Action::Volume(volume, action) => self.note_operation(line, volume, action, reply),
                Action::RemoveStack(stack) => {
                    let removed = Owner::Stack(stack.clone());
                    self.mounts.retain(|(owner, ..), _| *owner != removed);
                }
                Action::Tidy => self.mounts.retain(|(.., node), _| node.is_none()),
                // The operator was told that changes after the backup are lost.
                Action::RestoreManagers => {
                    self.mounts.retain(|(.., node), _| node.is_some());
                    // The managers can't miss a volume that is younger than their backup.
                    let is_older = |row: &Row| row.line <= self.saved_line;
                    self.volumes
                        .retain(|_, history| history.kept.first().is_some_and(is_older));
                }
                Action::SaveManagers => self.saved_line = line.index,
                Action::RestoreDisk(node) => {
                    for (volume, history) in &mut self.volumes {
                        history.lose_disk(&line.before, volume, *node);
                    }
                }
                _ => {}
            }
        }
        self.mounts.retain(|_, volume| !line.warns_about(volume));
        self.check_bad_disk(line).into_iter().collect()
    }

    fn note_operation(&mut self, line: &Line, volume: &str, action: &VolumeAction, reply: &Reply) {
        let Some(history) = self.volumes.get_mut(volume) else {
            return;
        };
        let is_certain = reply.outcome == Outcome::Done && line.only_command().is_some();
        let restored = match action {
            VolumeAction::Failover(to) => {
                // A person may choose the rows of an old disk.
                history.is_uncertain |= to.is_some_and(|node| history.gone_back.contains(&node));
                self.may_fail_over.insert(volume.to_owned());
                return;
            }
            VolumeAction::Backup { number, .. } => {
                let is_known = is_certain && !history.is_uncertain;
                history.backup = is_known.then(|| history.rows.clone());
                self.backups
                    .extend(history.backup.clone().map(|rows| (*number, rows)));
                return;
            }
            VolumeAction::RestoreBackup => history.backup.clone(),
            VolumeAction::RestoreById(number) => self.backups.get(number).cloned(),
            VolumeAction::RestoreSnapshot(name) => {
                let role = Role::Snapshot(name.clone());
                let mut hosts = line.before.hosts.iter();
                hosts.find_map(|host| Some(host.rows(volume, &role).next()?.to_vec()))
            }
            _ => return,
        };
        match restored.filter(|_| is_certain) {
            Some(rows) => history.rows = rows,
            None => history.is_uncertain = true,
        }
    }

    /// Data can leave a full or read-only disk.
    fn check_bad_disk(&self, line: &Line) -> Option<Violation> {
        let (Action::Volume(volume, VolumeAction::Move(to)), reply) = line.only_command()? else {
            return None;
        };
        let before = &line.before;
        let source = before.host(self.home(volume)?);
        let target = before.host(*to);
        let holders = before
            .hosts
            .iter()
            .filter(|host| host.live(volume).is_some());
        let is_possible = source.answers()
            && source.live(volume).is_some()
            && target.is_well()
            && target.node != source.node
            && holders.count() == 1
            && !before.is_registry_away
            && has_one_good_user(before, volume);
        // After a disk has gone back in time, the operator first has to choose one of the copies.
        let is_asked = !self.volumes.get(volume)?.gone_back.is_empty()
            && reply.error.contains("minictl volume failover");
        let has_failed = reply.outcome != Outcome::Done && !is_asked;
        (source.disk != Disk::Good && is_possible && has_failed).then(|| {
            let detail = format!(
                "{volume} can't leave a {:?} disk: {}",
                source.disk, reply.error
            );
            Violation::new(Kind::StuckOnBadDisk, volume, detail)
        })
    }

    pub(super) fn check(
        &self,
        line: &Line,
        now: &Observation,
        deployments: &Deployments,
    ) -> Vec<Violation> {
        let mut found = self.check_mounts(line, now);
        for (volume, history) in &self.volumes {
            if may_be_deleted(line, now, volume, history) {
                continue;
            }
            let stored = stored_rows(now, volume);
            if let Some(row) = history.kept.difference(&stored).last() {
                let detail = format!("no disk has the row of line {} of {volume}", row.line);
                found.push(Violation::new(Kind::RowsDestroyed, volume, detail));
            }
            if history.is_uncertain || history.rows.is_empty() {
                continue;
            }
            found.extend(match history.current_host(line, now, volume) {
                Some(host) => self.check_rows(line, now, volume, host),
                None => history.check_idle(now, volume, deployments),
            });
            found.extend(history.check_command(line, now, volume));
        }
        found
    }

    /// A task finds all rows, or after the loss of a node the most that the others have.
    fn check_rows(
        &self,
        line: &Line,
        now: &Observation,
        volume: &str,
        host: &Host,
    ) -> Option<Violation> {
        let expected = &self.volumes[volume].rows;
        let rows = host.live(volume)?;
        let found = common_length(rows, expected);
        // Of two lines of descent, the product goes back to the one that it had been following.
        let forgotten = self.forgotten.get(volume);
        let is_found_again =
            forgotten.is_some_and(|old| rows.starts_with(old) && !expected.starts_with(old));
        if found == expected.len() || is_found_again {
            return None;
        }
        let has_more = |other: &&Host| {
            let replicas = other.rows(volume, &Role::Replica);
            let mut copies = replicas.chain(other.live(volume));
            copies.any(|rows| common_length(rows, expected) > found)
        };
        // A person gives up the copy on a read-only disk by naming another node.
        let mut actions = line.commands.iter().map(|(action, _)| action);
        let is_chosen = actions
            .any(|action| matches!(action, Action::Volume(_, VolumeAction::Failover(Some(_)))));
        let mut answering = line.before.hosts.iter().filter(|other| {
            other.answers()
                && now.host(other.node).answers()
                && !(is_chosen && other.disk == Disk::ReadOnly)
        });
        let summary = format!(
            "{volume} on {} has {found} of its {} rows",
            host.node,
            expected.len()
        );
        if rows.iter().all(|row| row.line == line.index)
            && !self.had_empty_replica(line, volume, host)
        {
            Some(Violation::new(Kind::VolumeEmptied, volume, summary))
        } else if let Some(other) = answering.find(has_more) {
            let detail = format!("{summary}, and {} had more", other.node);
            Some(Violation::new(Kind::OlderCopyWins, volume, detail))
        } else if self.may_fail_over.contains(volume) {
            None
        } else {
            Some(Violation::new(Kind::WentBackSilently, volume, summary))
        }
    }

    /// Whether a host may have failed over to a replica that was made before the first row.
    fn had_empty_replica(&self, line: &Line, volume: &str, host: &Host) -> bool {
        let mut replicas = line.before.host(host.node).rows(volume, &Role::Replica);
        self.may_fail_over.contains(volume) && replicas.any(<[Row]>::is_empty)
    }

    /// A mount never turns into a new, empty volume silently.
    fn check_mounts(&self, line: &Line, now: &Observation) -> Vec<Violation> {
        let check = |(host, container): (&Host, &Container)| {
            let volume = container.volume()?;
            let old = self.mounts.get(&service_key(host, container))?;
            let is_new = host.live(volume)?.iter().all(|row| row.line == line.index);
            (old != volume && is_new).then(|| {
                let detail = format!("{container} had {old}, and has started empty");
                Violation::new(Kind::MountEmptiedSilently, old, detail)
            })
        };
        now.containers().filter_map(check).collect()
    }

    pub(super) fn accept(&mut self, line: &Line, now: &Observation) {
        self.volumes.retain(|volume, history| {
            let stored = stored_rows(now, volume);
            history.kept.retain(|row| stored.contains(row));
            if stored.is_empty() {
                return false;
            }
            // Restored managers don't know a node that has joined after their backup.
            if line.restores_managers() && now.host(history.home).membership == Membership::Outside
            {
                self.forgotten.insert(volume.clone(), history.rows.clone());
                return false;
            }
            let hosts = now.hosts.iter();
            let mut counting = hosts.filter(|host| host.answers() || host.node == history.home);
            !may_be_deleted(line, now, volume, history)
                || counting.any(|host| history.is_on(host, volume))
        });
        self.mounts.retain(|(owner, name, node), _| {
            let mut templates = now.services.iter().map(|service| &service.template);
            node.is_some() || templates.any(|found| found.owner == *owner && found.service == *name)
        });
        for (host, container) in now.containers() {
            let Some(volume) = container.volume() else {
                continue;
            };
            let Some(rows) = host.live(volume).filter(|rows| !rows.is_empty()) else {
                continue;
            };
            // A task that is about to be replaced must not undo the warning about its successor.
            let is_current = |service: &crate::Service| service.template == *container;
            if !container.is_task() || now.services.iter().any(is_current) {
                let key = service_key(host, container);
                self.mounts.insert(key, volume.to_owned());
            }
            // The managers may know nothing of a volume that was only seen on a lost host.
            if container.is_task() && (host.answers() || self.volumes.contains_key(volume)) {
                let history = self.volumes.entry(volume.to_owned()).or_insert(History {
                    rows: Vec::new(),
                    home: host.node,
                    kept: BTreeSet::new(),
                    backup: None,
                    is_uncertain: false,
                    gone_back: BTreeSet::new(),
                    known_as_unused: BTreeSet::new(),
                });
                history.kept.extend(rows);
            }
        }
        for (volume, history) in &mut self.volumes {
            if let Some(host) = history.current_host(line, now, volume)
                && let Some(rows) = host.live(volume)
            {
                history.rows = rows.to_vec();
                history.home = host.node;
                history.is_uncertain &= !host.answers();
            } else if let Some(host) = history.idle_holder(now, volume) {
                history.home = host.node;
            }
            for host in now.hosts.iter().filter(|host| host.answers()) {
                if now.users(volume).next().is_some() {
                    history.known_as_unused.remove(&host.node);
                } else {
                    history.known_as_unused.insert(host.node);
                }
            }
        }
    }
}

impl History {
    /// Forgets the rows that only one host had, because its disk is replaced by an older image.
    fn lose_disk(&mut self, before: &Observation, volume: &str, node: Node) {
        let mut rest = before.clone();
        rest.hosts.retain(|host| host.node != node);

        let stored = stored_rows(&rest, volume);
        self.kept.retain(|row| stored.contains(row));
        self.gone_back.insert(node);

        if node == self.home {
            let members = rest
                .hosts
                .iter()
                .filter(|host| host.membership != Membership::Outside);
            let replicas = members.flat_map(|host| host.rows(volume, &Role::Replica));
            let copied = replicas.map(|rows| common_length(rows, &self.rows)).max();
            self.rows.truncate(copied.unwrap_or(0));
        }
    }

    /// Returns the host whose files count, if this line shows that.
    fn current_host<'a>(
        &self,
        line: &Line,
        now: &'a Observation,
        volume: &str,
    ) -> Option<&'a Host> {
        let has_replica = |host: &Host| host.rows(volume, &Role::Replica).next().is_some();
        // A copy can take over while the service has no task that works.
        let has_taken_over = |host: &&Host| {
            let before = line.before.host(host.node);
            !line.restores_disk()
                && has_replica(before)
                && before.live(volume).is_none()
                && !has_replica(host)
                && host.live(volume).is_some()
        };
        let writer = self.writer(now, volume);
        let successor = || now.hosts.iter().find(has_taken_over);
        writer
            .filter(|host| host.answers())
            .or_else(successor)
            .or(writer)
    }

    /// Returns the host on which a task writes to the volume. A task on a lost host only counts
    /// until another one has taken over.
    fn writer<'a>(&self, now: &'a Observation, volume: &str) -> Option<&'a Host> {
        let tasks = now.containers().filter(|(host, container)| {
            container.is_task()
                && container.volume() == Some(volume)
                && (host.answers() || host.node == self.home)
        });
        let hosts = tasks.map(|(host, _)| host);
        hosts.max_by_key(|host| (host.answers(), self.is_on(host, volume)))
    }

    /// Returns the host that has the volume while no task runs, preferably one that answers.
    fn idle_holder<'a>(&self, now: &'a Observation, volume: &str) -> Option<&'a Host> {
        let holders = now.hosts.iter().filter(|host| self.is_on(host, volume));
        holders.max_by_key(|host| (host.answers(), host.node == self.home))
    }

    /// Whether the containers of a host would find all rows.
    fn is_on(&self, host: &Host, volume: &str) -> bool {
        let rows = host.live(volume);
        rows.is_some_and(|rows| rows.starts_with(&self.rows))
    }

    /// Nothing is called missing while a node that could run it has it.
    fn check_idle(
        &self,
        now: &Observation,
        volume: &str,
        deployments: &Deployments,
    ) -> Option<Violation> {
        let service = now.users(volume).next()?;
        let holder = self.idle_holder(now, volume)?;
        let should_run = service.replicas > 0
            && has_one_good_user(now, volume)
            && deployments.has_succeeded(service.template.owner.name());
        // The volume may have gone to another node, which was lost before a task wrote there.
        let has_rival = |host: &Host| !host.is_well() && host.live(volume).is_some();
        let can_run = holder.is_well() && !now.is_registry_away && !now.hosts.iter().any(has_rival);
        // A later copy may have the same rows, which the product can't know.
        let is_asked = !self.gone_back.is_empty() && now.reports("minictl volume failover");
        (should_run && can_run && !is_asked).then(|| {
            let detail = format!(
                "{} has all of {volume}, and {} does not run: {}",
                holder.node,
                service.template.service_name(),
                now.problems.join("; ")
            );
            Violation::new(Kind::DataNotFound, volume, detail)
        })
    }

    /// What a command reports as done is on the disks, and a node hands over before it goes.
    fn check_command(&self, line: &Line, now: &Observation, volume: &str) -> Option<Violation> {
        let (action, reply) = line.only_command()?;
        if reply.outcome != Outcome::Done {
            return None;
        }
        let is_left_on = |node: &Node| {
            let host = line.before.host(*node);
            let mut others = now.hosts.iter().filter(|other| other.node != *node);
            host.answers()
                && self.is_on(host, volume)
                && now.users(volume).next().is_some()
                && !others.any(|other| self.is_on(other, volume))
        };
        // With several volumes of one name, it is not known which one a command has meant.
        let hosts = line.before.hosts.iter();
        let is_unique = hosts.filter(|host| host.live(volume).is_some()).count() == 1;
        let (kind, detail) = match action {
            Action::Leave(node) if is_left_on(node) => {
                (Kind::LeftWithVolume, format!("{node} has left with it"))
            }
            Action::RemoveNode(node) if is_left_on(node) => (
                Kind::RemovedWithVolume,
                format!("{node} was removed with it"),
            ),
            Action::Drain(node) if is_left_on(node) && !reply.warns_about(volume) => {
                (Kind::FalseVolumeSuccess, format!("it is still on {node}"))
            }
            Action::Volume(named, VolumeAction::Move(to))
                if named == volume && is_unique && !self.is_on(now.host(*to), volume) =>
            {
                (Kind::FalseVolumeSuccess, format!("{to} does not have it"))
            }
            Action::Volume(named, VolumeAction::Snapshot(name)) if named == volume && is_unique => {
                let role = Role::Snapshot(name.clone());
                let mut snapshots = now.hosts.iter().flat_map(|host| host.rows(volume, &role));
                if snapshots.any(|rows| rows.starts_with(&self.rows)) {
                    return None;
                }
                (
                    Kind::FalseVolumeSuccess,
                    "its snapshot lacks rows".to_owned(),
                )
            }
            _ => return None,
        };
        Some(Violation::new(kind, volume, format!("{volume}: {detail}")))
    }
}

/// Whether one service with a good version mounts a volume, and nothing else does.
fn has_one_good_user(seen: &Observation, volume: &str) -> bool {
    let users: Vec<_> = seen.users(volume).collect();
    let [user] = users.as_slice() else {
        return false;
    };
    let mut containers = seen.containers().map(|(_, container)| container);
    !user.template.version.is_broken
        && containers.all(|other| other.volume() != Some(volume) || *other == user.template)
}

/// Whether the operator has pruned a volume that no service mounts, or has removed one by name that
/// nothing writes to.
fn may_be_deleted(line: &Line, now: &Observation, volume: &str, history: &History) -> bool {
    let is_unused = || {
        let mut observations = [&line.before, now].into_iter();
        observations.any(|seen| seen.users(volume).next().is_none())
    };
    line.commands.iter().any(|(action, reply)| match action {
        Action::Prune(node) => {
            let host = now.host(*node);
            let cannot_know = !host.answers() && history.known_as_unused.contains(node);
            is_unused() || cannot_know || host.membership == Membership::Outside
        }
        Action::Volume(named, VolumeAction::Remove(_)) => {
            let mut containers = line.before.containers();
            let is_written = containers.any(|(_, found)| found.volume() == Some(volume));
            named == volume && reply.outcome != Outcome::Refused && (is_unused() || !is_written)
        }
        _ => false,
    })
}

fn stored_rows(now: &Observation, volume: &str) -> BTreeSet<Row> {
    let copies = now.hosts.iter().flat_map(|host| &host.copies);
    let own = copies.filter(|copy| copy.volume == volume);
    own.flat_map(|copy| &copy.rows).copied().collect()
}

fn service_key(host: &Host, container: &Container) -> ServiceKey {
    let node = (!container.is_task()).then_some(host.node);
    (container.owner.clone(), container.service.clone(), node)
}

fn common_length(one: &[Row], other: &[Row]) -> usize {
    let pairs = one.iter().zip(other);
    pairs.take_while(|(one, other)| one == other).count()
}
