//! Finds the volumes and paths of this host for the managers. A thread of its own does that, so
//! that a file server that hangs doesn't stop the heartbeats.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use api::v1::{StorageQuery, StorageReport};
use engine::{Config, Engine, Record};
use model::NodeStorage;
use model::volume::VolumeWriter;
use safeguards::writer::Owner;
use tokio::sync::watch;

/// The time between two scans without a new query.
const INTERVAL: Duration = Duration::from_secs(5);

/// The last query that was scanned for, and the result.
type Answer = Option<(StorageQuery, NodeStorage)>;

/// Answers the leader's queries. Its thread ends when it is dropped.
pub(crate) struct StorageScanner {
    query: Option<StorageQuery>,
    begin_scan: Box<dyn Fn(StorageQuery) + Send>,
    answers: watch::Receiver<Answer>,
}

impl StorageScanner {
    /// Starts the thread, which waits for the first query.
    pub(crate) fn start(config: Config, is_alone: watch::Receiver<bool>) -> Self {
        let (queries, received) = mpsc::channel();
        let (sender, answers) = watch::channel(None);
        std::thread::spawn(move || answer(&config, &is_alone, &received, &sender));
        StorageScanner {
            query: None,
            // The thread runs as long as the sender exists.
            begin_scan: Box::new(move |query| drop(queries.send(query))),
            answers,
        }
    }

    /// Returns a scanner that finds nothing, and needs no thread.
    #[cfg(feature = "simulation")]
    pub(crate) fn of_empty_host() -> Self {
        let (sender, answers) = watch::channel(None);
        StorageScanner {
            query: None,
            begin_scan: Box::new(move |query| {
                sender.send_replace(Some((query, NodeStorage::default())));
            }),
            answers,
        }
    }

    /// Sets the query to answer. After `None`, the same query is answered again.
    pub(crate) fn ask(&mut self, query: Option<StorageQuery>) {
        if let Some(new) = query.clone().filter(|_| query != self.query) {
            (self.begin_scan)(new);
        }
        self.query = query;
    }

    /// Waits for the answer to a new query, or for a change of the answer. Cancel safe.
    pub(crate) async fn next_report(&mut self) -> StorageReport {
        while self.answers.changed().await.is_ok() {
            if let Some((query, storage)) = &*self.answers.borrow_and_update()
                && self.query.as_ref() == Some(query)
            {
                return StorageReport {
                    number: query.number,
                    storage: Some(storage.clone()),
                };
            }
        }
        std::future::pending().await
    }
}

fn answer(
    config: &Config,
    is_alone: &watch::Receiver<bool>,
    queries: &mpsc::Receiver<StorageQuery>,
    answers: &watch::Sender<Answer>,
) {
    let Ok(mut query) = queries.recv() else {
        return;
    };
    let mut last: Option<NodeStorage> = None;
    let mut is_answered = false;
    // Finding them takes reading all containers, and they only matter for a new deployment.
    let mut projects = find_projects(config);
    let mut volumes = engine::volume_cache(&config.data_root);
    loop {
        let reserve = if *is_alone.borrow() {
            spec::disk::LAST_RESERVE
        } else {
            spec::disk::RESERVE
        };
        let scanned = volumes
            .get_or_read(|| engine::named_volumes(&config.data_root))
            .and_then(|volumes| scan(&config.data_root, volumes, &query.paths, reserve));
        let storage = match scanned {
            Ok(storage) => Some(NodeStorage {
                project_writers: projects.writers.clone(),
                projects: projects.names.iter().cloned().collect(),
                ..storage
            }),
            // An empty report would mean that the volumes were removed.
            Err(error) => {
                tracing::warn!(%error, "can't report this host's volumes to the managers");
                last.clone()
                    .filter(|_| is_disk_failure(&error))
                    .map(|last| NodeStorage {
                        fault: spec::disk::FAILED.to_owned(),
                        ..last
                    })
            }
        };
        if let Some(storage) = storage
            && (!is_answered || last.as_ref() != Some(&storage))
        {
            is_answered = true;
            last = Some(storage.clone());
            answers.send_replace(Some((query.clone(), storage)));
        }
        match queries.recv_timeout(INTERVAL) {
            Ok(next) => {
                query = queries.try_iter().last().unwrap_or(next);
                is_answered = false;
                projects = find_projects(config);
            }
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return,
        }
    }
}

fn is_disk_failure(error: &engine::Error) -> bool {
    let cause = sys::error::root(error).downcast_ref::<io::Error>();
    cause.and_then(io::Error::raw_os_error) == Some(nix::errno::Errno::EIO as i32)
}

/// The projects of this host.
#[derive(Default)]
struct Projects {
    /// The names of those that have containers.
    names: BTreeSet<String>,
    /// Their services that write to volumes.
    writers: Vec<VolumeWriter>,
}

/// If the projects can't be listed, a plan misses them, but the engine still refuses to start a
/// task that writes to their volumes.
fn find_projects(config: &Config) -> Projects {
    let find = || -> engine::Result<Projects> {
        let engine = Engine::open(config.clone())?;
        let mut names = BTreeSet::new();
        let has_project =
            |record: &Record| record.own_label(engine::COMPOSE_PROJECT_LABEL).is_some();
        for container in engine.containers().list_where(has_project)? {
            names.extend(
                container
                    .own_label(engine::COMPOSE_PROJECT_LABEL)
                    .map(str::to_owned),
            );
        }
        let active = engine.volumes().active_writers()?.into_iter();
        let writers = active
            .filter(|active| matches!(active.writer.owner, Owner::Project(_)))
            .map(|active| VolumeWriter::new(active.volume, active.writer));
        Ok(Projects {
            names,
            writers: writers.collect(),
        })
    };
    find().unwrap_or_else(|error| {
        tracing::debug!(%error, "can't find the projects of this host");
        Projects::default()
    })
}

/// `volumes` has the name of each volume, and whether its files are on this host.
fn scan(
    data_root: &Path,
    volumes: Vec<(String, bool)>,
    paths: &[String],
    reserve: u64,
) -> engine::Result<NodeStorage> {
    let mut storage = NodeStorage::default();
    for (name, is_local) in volumes {
        let list = if is_local {
            &mut storage.local
        } else {
            &mut storage.remote
        };
        list.push(name);
    }
    for path in paths {
        match is_empty_directory(Path::new(path)) {
            Ok(true) => storage.empty.push(path.clone()),
            Err(error)
                if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {}
            // A path that can't be read may have data.
            Ok(false) | Err(_) => storage.local.push(path.clone()),
        }
    }
    if let Some(fault) = engine::disk_fault(data_root, reserve) {
        storage.fault = fault.to_owned();
    }
    Ok(storage.sorted())
}

/// The root of a new ext4 file system counts as empty.
fn is_empty_directory(path: &Path) -> io::Result<bool> {
    Ok(path.metadata()?.is_dir()
        && path
            .read_dir()?
            .all(|entry| entry.is_ok_and(|entry| entry.file_name() == "lost+found")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_have_content_are_empty_or_are_missing() {
        let root = tempfile::tempdir().unwrap();
        let path = |name: &str| root.path().join(name).display().to_string();
        for directory in ["empty", "new-disk/lost+found", "used"] {
            std::fs::create_dir_all(path(directory)).unwrap();
        }
        std::fs::write(path("used/file"), "").unwrap();
        let asked = [
            "used",
            "used/file",
            "used/file/below",
            "missing",
            "new-disk",
            "empty",
        ];
        let storage = scan(root.path(), Vec::new(), &asked.map(path), 0).unwrap();
        assert_eq!(storage.local, ["used", "used/file"].map(path));
        assert_eq!(storage.empty, ["empty", "new-disk"].map(path));
    }
}
