//! The current nodes, services and tasks, and what each viewer has yet to see of them. Pure.
//!
//! Every object has the number of its last change, and a viewer is only a position among these
//! numbers. So a slow viewer costs no memory, and never gets a state that is already out of date.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;

use api::overview::Subject;
use api::v1::{NodeSummary, Overview, RequestCount, ServiceSummary, TaskSummary, VolumeSummary};
use model::CertificateSummary;

use crate::text::make_printable;

/// The maximum number of changes in one message to a viewer.
const MAX_CHANGES: usize = 100;
/// How many removals are remembered. A viewer who has missed earlier ones starts again.
const MAX_REMOVALS: usize = 2000;

/// The result of a stream of overviews, by ID.
#[derive(Debug, Default)]
pub struct Objects {
    /// The nodes.
    pub nodes: BTreeMap<String, NodeSummary>,
    /// The services.
    pub services: BTreeMap<String, ServiceSummary>,
    /// The tasks. They are boxed because a tree has many unused slots.
    pub tasks: BTreeMap<String, Box<TaskSummary>>,
    /// The volumes.
    pub volumes: BTreeMap<String, VolumeSummary>,
    /// The certificates of its sites.
    pub certificates: BTreeMap<String, CertificateSummary>,
    /// The requests of the last minutes, if a proxy counts them.
    pub requests: Option<RequestCount>,
}

impl Objects {
    /// Applies a message, and returns the IDs of the objects that it has changed or removed.
    pub fn apply(&mut self, overview: Overview) -> Vec<String> {
        let Overview {
            complete,
            nodes,
            services,
            tasks,
            volumes,
            certificates,
            removed,
            requests,
            ..
        } = overview;
        self.requests = requests;
        let mut changed = Vec::new();
        let nodes = nodes.into_iter().map(|node| (node.id.clone(), node));
        merge(&mut self.nodes, nodes, complete, &removed, &mut changed);
        let services = services
            .into_iter()
            .map(|service| (service.id.clone(), service));
        merge(
            &mut self.services,
            services,
            complete,
            &removed,
            &mut changed,
        );
        let tasks = tasks
            .into_iter()
            .map(|task| (task.id.clone(), Box::new(task)));
        merge(&mut self.tasks, tasks, complete, &removed, &mut changed);
        let volumes = volumes
            .into_iter()
            .map(|volume| (volume.id.clone(), volume));
        merge(&mut self.volumes, volumes, complete, &removed, &mut changed);
        let certificates = certificates
            .into_iter()
            .map(|certificate| (certificate.id.clone(), certificate));
        merge(
            &mut self.certificates,
            certificates,
            complete,
            &removed,
            &mut changed,
        );
        changed
    }

    /// Whether these are the containers of a host, not the tasks of a cluster.
    pub fn is_host(&self) -> bool {
        self.nodes.values().any(|node| node.role == "host")
    }

    /// Whether a subject belongs to this host and not to a cluster. A manager may have projects.
    pub fn is_local(&self, subject: &Subject) -> bool {
        let is_of_project = match subject {
            Subject::Service(id) => is_project_service(id),
            Subject::Task(id) => {
                let task = self.tasks.get(id);
                task.is_some_and(|task| is_project_service(&task.service))
            }
            Subject::Stack(name) => {
                let mut services = self.services.values();
                services.any(|service| service.stack == *name && is_project_service(&service.id))
            }
            Subject::Node(_) | Subject::Site(_) | Subject::Volume(_) | Subject::Build(_) => false,
        };
        is_of_project || self.is_host()
    }

    /// Adds an object to a message, or its ID to the removals.
    fn add_to(&self, id: &str, message: &mut Overview) {
        if let Some(task) = self.tasks.get(id) {
            message.tasks.push(TaskSummary::clone(task));
        } else if let Some(service) = self.services.get(id) {
            message.services.push(service.clone());
        } else if let Some(node) = self.nodes.get(id) {
            message.nodes.push(node.clone());
        } else if let Some(volume) = self.volumes.get(id) {
            message.volumes.push(volume.clone());
        } else if let Some(certificate) = self.certificates.get(id) {
            message.certificates.push(certificate.clone());
        } else {
            message.removed.push(id.to_owned());
        }
    }

    fn contains(&self, id: &str) -> bool {
        self.tasks.contains_key(id)
            || self.services.contains_key(id)
            || self.nodes.contains_key(id)
            || self.volumes.contains_key(id)
            || self.certificates.contains_key(id)
    }
}

/// Whether this is the ID of a project's service, which is `PROJECT/SERVICE`.
pub(crate) fn is_project_service(id: &str) -> bool {
    id.contains('/')
}

fn merge<T: PartialEq>(
    table: &mut BTreeMap<String, T>,
    objects: impl Iterator<Item = (String, T)>,
    is_complete: bool,
    removed: &[String],
    changed: &mut Vec<String>,
) {
    let mut unseen = if is_complete {
        std::mem::take(table)
    } else {
        BTreeMap::new()
    };
    changed.extend(
        removed
            .iter()
            .filter_map(|id| Some(table.remove_entry(id)?.0)),
    );
    for (id, object) in objects {
        if unseen.remove(&id).as_ref().or(table.get(&id)) != Some(&object) {
            changed.push(id.clone());
        }
        table.insert(id, object);
    }
    changed.extend(unseen.into_keys());
}

/// The objects, and the order in which they have changed.
#[derive(Debug, Default)]
pub(crate) struct Board {
    pub(crate) objects: Objects,
    /// The ID of each object or removal, by the number of its last change, and the other way round.
    changes: BTreeMap<u64, Arc<str>>,
    numbers: HashMap<Arc<str>, u64>,
    /// The numbers of removals, the oldest first.
    removals: VecDeque<u64>,
    /// The number of the last change.
    latest: u64,
    /// The number of the last removal that is no longer remembered.
    forgotten: u64,
}

/// How far a viewer has come.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Cursor {
    /// The number of the last change that it was sent.
    position: u64,
    /// The latest change when it began. It has never had objects that were removed before.
    began_at: Option<u64>,
}

impl Board {
    pub(crate) fn apply(&mut self, mut overview: Overview) {
        let nodes = overview.nodes.iter_mut();
        make_printable(
            nodes.flat_map(|node| [&mut node.name, &mut node.version, &mut node.problem]),
        );
        let services = overview.services.iter_mut();
        make_printable(
            services
                .flat_map(|service| [&mut service.name, &mut service.stack, &mut service.problem]),
        );
        make_printable(
            overview
                .tasks
                .iter_mut()
                .flat_map(|task| [&mut task.name, &mut task.detail]),
        );
        for id in self.objects.apply(overview) {
            self.latest += 1;
            if !self.objects.contains(&id) {
                self.removals.push_back(self.latest);
            }
            let earlier = self.numbers.get(id.as_str());
            let id = earlier
                .and_then(|position| self.changes.remove(position))
                .unwrap_or_else(|| id.into());
            self.numbers.insert(Arc::clone(&id), self.latest);
            self.changes.insert(self.latest, id);
        }
        let surplus = self.removals.len().saturating_sub(MAX_REMOVALS);
        for number in self.removals.drain(..surplus) {
            self.forgotten = number;
            if let Some(id) = self.changes.remove(&number) {
                self.numbers.remove(&id);
            }
        }
    }

    /// The next message for a viewer, and whether more changes are waiting.
    pub(crate) fn next(&self, cursor: &mut Cursor) -> (Overview, bool) {
        let can_continue = cursor
            .began_at
            .is_some_and(|at| self.forgotten <= at.max(cursor.position));
        if !can_continue {
            *cursor = Cursor {
                position: 0,
                began_at: Some(self.latest),
            };
        }
        let mut message = Overview {
            complete: !can_continue,
            requests: self.objects.requests,
            ..Overview::default()
        };
        for (number, id) in self.changes.range(cursor.position + 1..).take(MAX_CHANGES) {
            self.objects.add_to(id, &mut message);
            cursor.position = *number;
        }
        (message, cursor.position < self.latest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tasks(numbers: std::ops::Range<usize>, detail: &str) -> Overview {
        let task = |number: usize| TaskSummary {
            id: number.to_string(),
            detail: detail.to_owned(),
            ..TaskSummary::default()
        };
        Overview {
            complete: true,
            tasks: numbers.map(task).collect(),
            ..Overview::default()
        }
    }

    /// Reads up to `limit` messages, and returns the number of changes in them.
    fn read(board: &Board, (cursor, objects): &mut (Cursor, Objects), limit: usize) -> usize {
        let mut count = 0;
        for _ in 0..limit {
            let (message, has_more) = board.next(cursor);
            count += message.tasks.len() + message.removed.len();
            objects.apply(message);
            if !has_more {
                assert_eq!(objects.tasks, board.objects.tasks);
                break;
            }
        }
        count
    }

    #[test]
    fn a_viewer_gets_each_change_once_and_only_the_last_of_an_object() {
        let mut board = Board::default();
        let mut viewer = Default::default();
        board.apply(tasks(0..250, "a"));
        assert_eq!(read(&board, &mut viewer, 99), 250);
        // A new leader sends everything again.
        board.apply(tasks(1..251, "a"));
        assert_eq!(read(&board, &mut viewer, 99), 2);
        for detail in ["b", "c", "\x1b[2J"] {
            board.apply(tasks(1..251, detail));
        }
        assert_eq!(read(&board, &mut viewer, 99), 250);
        assert_eq!(viewer.1.tasks["7"].detail, "␛[2J");
    }

    #[test]
    fn viewers_of_any_speed_catch_up_and_the_board_stays_small() {
        let mut board = Board::default();
        let mut viewers: [(Cursor, Objects); 4] = Default::default();
        for round in 0..60 {
            board.apply(tasks(round * 300..round * 300 + 500, "a"));
            for (viewer, limit) in viewers.iter_mut().zip([usize::from(round == 0), 1, 4, 99]) {
                read(&board, viewer, limit);
            }
            assert!(board.numbers.len() <= 500 + MAX_REMOVALS);
        }
        for viewer in &mut viewers {
            read(&board, viewer, 99);
            assert_eq!(viewer.1.tasks, board.objects.tasks);
        }
    }
}
