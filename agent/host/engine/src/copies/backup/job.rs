//! Runs the process that works on a repository, until it ends or is cancelled.

use std::io::{self, Read, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use safeguards::backup::{
    Action, BackupSubject, Cause, Destination, Directory, Failure, History, Location, Outcome,
    Plan, Repository, RepositoryRequest,
};
use sys::debug_log::Logged;
use sys::error::chain;
use sys::root::read_at_most;

use crate::TASK_LABEL;
use crate::base::Base;
use crate::copies::handle::Backups;
use crate::error::{Error, Result};
use crate::record::Record;
use crate::state::lock::Lock;
use crate::state::{json, lock};
use crate::volume::Volume;

/// How often work looks whether it was cancelled.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How long a job may take, and how long it may take to release its locks when it is cancelled.
const JOB_TIMEOUT: Duration = Duration::from_secs(48 * 3600);
const CANCEL_TIMEOUT: Duration = Duration::from_secs(60);

/// The most that a job may print: enough for a list of 100,000 backups.
const MAX_OUTPUT_BYTES: u64 = 64 << 20;

/// A volume with all that is needed to work on its backups.
#[derive(Clone)]
pub struct BackupTarget {
    /// The volume.
    pub volume: Volume,
    /// The ID under which its backups are written: see [`safeguards::backup::Backup::owner_id`].
    pub owner_id: String,
    /// The volumes whose files are part of its backups.
    pub nested: Vec<NestedVolume>,
    /// Where its backups are.
    pub destination: Destination,
    /// How they are made and tried out.
    pub plan: Plan,
    /// How they have gone.
    pub history: History,
    /// Who has asked for them. A drill only copies a container of that author.
    pub author: Author,
}

/// The author of the settings of a volume's backups.
#[derive(Clone, Debug)]
pub enum Author {
    /// A person on this host, who may use any container.
    Person,
    /// The services of a cluster that have the tasks with these IDs.
    Tasks(Vec<String>),
}

impl Author {
    /// Returns whether a container is the author's. The labels of its image don't count.
    pub(super) fn owns(&self, record: &Record) -> bool {
        let labels = &record.spec.container.labels;
        match self {
            Author::Person => true,
            Author::Tasks(ids) => labels.get(TASK_LABEL).is_some_and(|id| ids.contains(id)),
        }
    }
}

/// See [`safeguards::backup::Nested`].
#[derive(Clone, Debug)]
pub struct NestedVolume {
    /// Where containers see it, relative to the named volume.
    pub path: PathBuf,
    /// The anonymous volume.
    pub volume: Volume,
}

impl Backups<'_> {
    /// Describes the backups that a person asks for at a destination. The volume need not exist.
    pub fn by_hand(&self, volume: Volume, destination: Destination) -> Result<BackupTarget> {
        Ok(BackupTarget {
            nested: self.nested_volumes(&volume, &[])?,
            owner_id: volume.id(),
            volume,
            destination,
            plan: Plan::default(),
            history: History::default(),
            author: Author::Person,
        })
    }
}

impl BackupTarget {
    /// Returns the volume with an empty path, and then its nested ones.
    pub(in crate::copies) fn parts(&self) -> impl Iterator<Item = (&Path, &Volume)> {
        let nested = self.nested.iter();
        let nested = nested.map(|nested| (nested.path.as_path(), &nested.volume));
        std::iter::once((Path::new(""), &self.volume)).chain(nested)
    }
}

pub(in crate::copies) fn directory(path: &Path, parent: PathBuf) -> Directory {
    Directory {
        path: path.to_owned(),
        parent,
    }
}

/// Lets another thread end some work on backups.
#[derive(Clone, Debug, Default)]
pub struct Cancellation(Arc<AtomicBool>);

impl Cancellation {
    /// Ends the work soon. It then fails with [`Cause::Cancelled`].
    pub fn cancel(&self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Cancels work in another thread when it is dropped, because nobody waits for it any more.
#[derive(Debug, Default)]
pub struct CancelOnDrop(pub Cancellation);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.cancel();
    }
}

/// The right to work on the backups of some volumes. Each has a locked file meanwhile, which
/// another process removes to cancel the work.
#[derive(Default)]
pub(in crate::copies) struct JobGuard {
    marks: Vec<(PathBuf, Lock)>,
    cancellation: Cancellation,
}

impl JobGuard {
    pub(super) fn wait(
        base: &Base,
        volumes: &[BackupTarget],
        cancellation: &Cancellation,
    ) -> Result<JobGuard> {
        let marks = volumes
            .iter()
            .map(|one| base.layout.backup_mark(&one.volume.id()));
        let mut paths: Vec<PathBuf> = marks.collect();
        // Everybody locks them in the same order.
        paths.sort();
        let mut guard = JobGuard {
            marks: Vec::new(),
            cancellation: cancellation.clone(),
        };
        for path in paths {
            let lock = loop {
                sys::lock::open(&path).map_err(Error::io("create", &path))?;
                if let Some(lock) = Lock::wait(&path)? {
                    break lock;
                }
            };
            guard.marks.push((path, lock));
        }
        Ok(guard)
    }

    /// Fails if the work was cancelled.
    pub(super) fn check(&self) -> Result<(), Failure> {
        let is_cancelled = self.cancellation.0.load(Ordering::Relaxed)
            || self.marks.iter().any(|(_, lock)| !lock.is_linked());
        if is_cancelled {
            return Err(Failure::new(Cause::Cancelled, "it was cancelled"));
        }
        Ok(())
    }
}

impl Drop for JobGuard {
    fn drop(&mut self) {
        for (path, _) in self.marks.iter().filter(|(_, lock)| lock.is_linked()) {
            // A mark that is not locked means nothing.
            let _ = json::remove(path);
        }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        match error {
            Error::Backup { failure, .. } => failure,
            other => Failure::new(Cause::Other, chain(&other)),
        }
    }
}

impl Backups<'_> {
    /// Cancels the backup, the check or the drill of a volume that another process of this host is
    /// working on, and waits for its end. Returns whether there was one.
    pub fn cancel(&self, volume: &Volume) -> Result<bool> {
        let path = self.base.layout.backup_mark(&volume.id());
        let mark = sys::files::if_there(std::fs::File::open(&path));
        let Some(mark) = mark.map_err(Error::io("open", &path))? else {
            return Ok(false);
        };
        if !lock::is_held(&path)? {
            return Ok(false);
        }
        json::remove(&path)?;
        sys::lock::wait_until_free(&mark).map_err(Error::io("lock", &path))?;
        Ok(true)
    }

    pub(in crate::copies) fn run_job(
        &self,
        of: &BackupTarget,
        action: Action,
        guard: &JobGuard,
    ) -> Outcome {
        // It becomes part of a path, and may have come from another host.
        let name = spec::mount::volume_name(&of.volume.name);
        let name = name.map_err(|why| Failure::new(Cause::Other, why.to_string()))?;
        let repository = Repository {
            destination: of.destination.clone(),
            of: BackupSubject::Volume(name),
            owner_id: of.owner_id.clone(),
            history: of.history.clone(),
        };
        self.outcome_of(&RepositoryRequest { repository, action }, guard)
    }

    /// Carries out a job on a repository that is not that of a volume.
    pub fn run_job_without_volume(
        &self,
        job: &RepositoryRequest,
        cancellation: &Cancellation,
    ) -> Outcome {
        self.outcome_of(job, &JobGuard::wait(self.base, &[], cancellation)?)
    }

    /// A backup on the disk of its data is lost with that. So is one in the empty mount point of a
    /// disk that is missing.
    fn same_disk_warning(&self, job: &RepositoryRequest) -> Option<String> {
        let (Action::Save(_), Ok(Location::Directory(directory))) =
            (&job.action, Location::parse(&job.repository.destination.to))
        else {
            return None;
        };

        let device = |path: &Path| Some(path.metadata().ok()?.dev());
        (device(&directory)? == device(&self.base.layout.volumes())?).then(|| {
            format!(
                "{} is on the same disk as the data, so both are lost with that; mount another disk there, or use S3",
                directory.display()
            )
        })
    }

    fn outcome_of(&self, job: &RepositoryRequest, guard: &JobGuard) -> Outcome {
        let in_repository = |failure: Failure| {
            let repository = job
                .repository
                .destination
                .repository(job.repository.of.repository_name());
            let message = format!("repository {repository}: {}", failure.message);
            Failure { message, ..failure }
        };
        let failed = |why: String| in_repository(Failure::new(Cause::Other, why));
        guard.check()?;
        let output = self.output_of(job, guard);
        let output = output.map_err(|error| failed(chain(&error)))?;
        match serde_json::from_slice::<Outcome>(&output.stdout) {
            Ok(outcome) => {
                let mut report = outcome.map_err(in_repository)?;
                report.warnings.extend(self.same_disk_warning(job));
                Ok(report)
            }
            Err(_) => {
                guard.check()?;
                let said = String::from_utf8_lossy(&output.stderr).replace('\n', " ");
                let why = format!("its process has ended ({}) {said:.500}", output.status);
                Err(failed(why.trim_end().to_owned()))
            }
        }
    }

    fn output_of(&self, job: &RepositoryRequest, guard: &JobGuard) -> io::Result<Output> {
        let words = self.base.internal_command("backup");
        let mut child = Command::new(&words[0])
            .args(&words[1..])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .logged()
            .spawn()?;
        // The process ends when this is closed, so it doesn't outlive us.
        let mut input = child.stdin.take();
        let pipe = input.as_mut().ok_or(io::ErrorKind::BrokenPipe)?;
        writeln!(pipe, "{}", serde_json::to_string(job)?)?;
        let stdout = collect(child.stdout.take())?;
        let stderr = collect(child.stderr.take())?;
        let mut deadline = Instant::now() + JOB_TIMEOUT;
        let stdout = loop {
            match stdout.recv_timeout(POLL_INTERVAL) {
                Ok(bytes) => break bytes,
                Err(RecvTimeoutError::Disconnected) => break Err(io::ErrorKind::BrokenPipe.into()),
                Err(RecvTimeoutError::Timeout) if Instant::now() > deadline => {
                    break Err(io::Error::other(
                        "its process did not end in time, and was killed",
                    ));
                }
                Err(RecvTimeoutError::Timeout) => {
                    if input.take_if(|_| guard.check().is_err()).is_some() {
                        deadline = Instant::now() + CANCEL_TIMEOUT;
                    }
                }
            }
        };
        // Its output has ended, so it is exiting, or else it is not to go on.
        child.kill()?;
        Ok(Output {
            status: child.wait()?,
            stdout: stdout?,
            stderr: stderr.recv().map_err(io::Error::other)??,
        })
    }
}

/// Reads a pipe to its end, on another thread.
fn collect(
    pipe: Option<impl Read + Send + 'static>,
) -> io::Result<mpsc::Receiver<io::Result<Vec<u8>>>> {
    let pipe = pipe.ok_or(io::ErrorKind::BrokenPipe)?;
    let (sender, collected) = mpsc::channel();
    std::thread::Builder::new().spawn(move || sender.send(read_at_most(pipe, MAX_OUTPUT_BYTES)))?;
    Ok(collected)
}
