//! Takes the state and the images of a cluster to its repository and back.
//!
//! ```text
//! _data/cluster.backup    the state, as `minictl cluster backup -o` writes it
//! _data/images/DIGEST     the blobs of the images that were pushed to the cluster
//! ```
//!
//! The state has the keys of the cluster, so it only lies in the run root, which is in memory.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};

use engine::copies::{CancelOnDrop, Cancellation};
use engine::{Config, Digest, Engine};
use model::ClusterImage;
use safeguards::backup::{
    Action, Backup, BackupSelector, Cause, Directory, Failure, Outcome, Repository,
    RepositoryRequest, Restore, SafetyOverride, SaveRequest,
};
use server::backup::{self, Repositories};
use store::State;
use sys::error::{at, chain};
use sys::lock::{self, Lock};

const DATA: &str = "_data";
const STATE: &str = "cluster.backup";
const IMAGES: &str = "images";

/// Works on repositories with the engine of this host.
pub(crate) struct HostRepositories(pub(crate) Config);

#[tonic::async_trait]
impl Repositories for HostRepositories {
    async fn save(
        &self,
        repository: Repository,
        state: State,
        safety_override: Option<SafetyOverride>,
    ) -> Outcome {
        self.blocking(move |engine, cancellation| {
            save(engine, repository, state, safety_override, cancellation)
        })
        .await
    }

    async fn run(&self, repository: Repository, action: Action) -> Outcome {
        let job = RepositoryRequest { repository, action };
        self.blocking(move |engine, cancellation| {
            engine.backups().run_job_without_volume(&job, cancellation)
        })
        .await
    }
}

impl HostRepositories {
    /// Returns the state in a backup, and adds its images to this host's.
    pub(crate) async fn restore(
        &self,
        repository: Repository,
        wanted: BackupSelector,
    ) -> Result<(State, Backup), Failure> {
        self.blocking(move |engine, cancellation| restore(engine, repository, wanted, cancellation))
            .await
    }

    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Engine, &Cancellation) -> Result<T, Failure> + Send + 'static,
    ) -> Result<T, Failure> {
        let config = self.0.clone();
        let guard = CancelOnDrop::default();
        let cancellation = guard.0.clone();
        let work = move || work(&Engine::open(config)?, &cancellation);
        tokio::task::spawn_blocking(work).await.map_err(failed)?
    }
}

fn save(
    engine: &Engine,
    repository: Repository,
    state: State,
    safety_override: Option<SafetyOverride>,
    cancellation: &Cancellation,
) -> Outcome {
    let taken_at = jiff::Timestamp::now().into();
    let store = engine.images().store()?;
    let blobs = store.staging().map_err(failed)?;
    let memory = StateDirectory::new(engine)?;
    let sources = directories(&memory.path, blobs.path())?;
    create(&memory.path.join(DATA).join(IMAGES))?;

    let own = engine.images().of_cluster()?;
    let mut digests = BTreeSet::new();
    let mut warnings = Vec::new();
    for image in state.images().iter() {
        if own
            .get(&image.id)
            .is_some_and(|manifest| manifest == image.manifest())
        {
            digests.extend(blobs_of(image)?);
        } else if image.nodes.is_empty() {
            let name = image.name();
            warnings.push(format!("image {name} is left out, because no node has it"));
        } else {
            let why = format!(
                "the leader doesn't have image {} yet; see `minictl images --cluster`",
                image.name()
            );
            return Err(Failure::new(Cause::Other, why));
        }
    }

    for digest in &digests {
        let name = blobs.path().join(DATA).join(digest.hex());
        store.link_blob(digest, &name).map_err(failed)?;
    }

    let path = memory.path.join(DATA).join(STATE);
    let written = File::create(&path)
        .and_then(|mut file| backup::write(state).try_for_each(|chunk| file.write_all(&chunk)));
    written.map_err(at(&path)).map_err(failed)?;

    let action = Action::Save(SaveRequest {
        provenance: None,
        sources,
        taken_at,
        safety_override,
    });
    let mut report = engine
        .backups()
        .run_job_without_volume(&RepositoryRequest { repository, action }, cancellation)?;
    report.warnings.extend(warnings);
    Ok(report)
}

fn restore(
    engine: &Engine,
    repository: Repository,
    wanted: BackupSelector,
    cancellation: &Cancellation,
) -> Result<(State, Backup), Failure> {
    let blobs = engine.images().store()?.staging().map_err(failed)?;
    let memory = StateDirectory::new(engine)?;
    let action = Action::Restore(Restore {
        wanted,
        targets: directories(&memory.path, blobs.path())?,
        ignores_mounts: false,
    });
    let mut report = engine
        .backups()
        .run_job_without_volume(&RepositoryRequest { repository, action }, cancellation)?;
    let path = memory.path.join(DATA).join(STATE);
    let content = fs::read(&path).map_err(at(&path)).map_err(failed)?;
    let state = backup::read(&content.into()).map_err(failed)?;

    let files = blobs.path().join(DATA);
    for image in state
        .images()
        .iter()
        .filter(|image| !image.nodes.is_empty())
    {
        let manifest = image.manifest().parse().map_err(failed)?;
        engine
            .images()
            .assemble_from_files(&files, &blobs_of(image)?, &manifest, &image.id)?;
    }
    Ok((state, report.backups.pop().unwrap_or_default()))
}

/// Creates the two parts of a backup's tree.
fn directories(memory: &Path, disk: &Path) -> Result<Vec<Directory>, Failure> {
    let part = |(path, parent): (&str, &Path)| {
        create(&parent.join(DATA))?;
        Ok(Directory {
            path: path.into(),
            parent: parent.to_owned(),
        })
    };
    [("", memory), (IMAGES, disk)]
        .into_iter()
        .map(part)
        .collect()
}

fn create(directory: &Path) -> Result<(), Failure> {
    let created = sys::files::create_private_directory(directory);
    created.map_err(at(directory)).map_err(failed)
}

fn blobs_of(image: &ClusterImage) -> Result<Vec<Digest>, Failure> {
    let digests = image.blobs.iter().map(|blob| blob.digest.parse());
    digests.collect::<Result<_, _>>().map_err(failed)
}

fn failed(error: impl std::error::Error + 'static) -> Failure {
    Failure::new(Cause::Other, chain(&error))
}

/// The directory in memory that has the state while it is backed up or restored.
struct StateDirectory {
    path: PathBuf,
    _lock: Lock,
}

impl StateDirectory {
    /// Waits for other work, and removes what a killed daemon has left.
    fn new(engine: &Engine) -> Result<StateDirectory, Failure> {
        let path = engine.config().run_root.join("cluster-backup");
        let prepare = || {
            let lock = Lock::wait(lock::open(&path.with_extension("lock"))?)?;
            sys::files::remove_tree(&path).map(|()| lock)
        };
        let _lock = prepare().map_err(at(&path)).map_err(failed)?;
        Ok(StateDirectory { path, _lock })
    }
}

impl Drop for StateDirectory {
    fn drop(&mut self) {
        // The next backup tries again.
        let _ = sys::files::remove_tree(&self.path);
    }
}
