//! Confines the process of a job, before it reads anything from the store.

use std::io;
use std::path::{Path, PathBuf};

use runtime::sandbox::{self, Access, Role, Sandbox, SharedPath};
use safeguards::backup::{Action, Location, Repository, RepositoryRequest, permit};
use sys::files::if_there;

use crate::directory::Directory;
use crate::error::Result;
use crate::source::DATA;
use crate::storage::{TIMEOUT, within};

/// What the C library needs for host names and the names of owners, and the library for times.
const SYSTEM_FILES: [&str; 7] = [
    "/etc/group",
    "/etc/hosts",
    "/etc/localtime",
    "/etc/nsswitch.conf",
    "/etc/passwd",
    "/etc/resolv.conf",
    "/usr/share/zoneinfo",
];

/// A job needs about 100 MB, and more for the index of a large repository. So it gets half of the
/// host's memory, but at least this many bytes.
const MIN_MEMORY: u64 = 1 << 30;

/// Leaves this process with only the files of a job.
pub(crate) fn enter(job: &RepositoryRequest) -> Result<()> {
    let mut paths = Vec::new();
    if sandbox::can_change_root().map_err(io::Error::other)? {
        let files = Files::of(job)?;
        paths = within(TIMEOUT, move || files.open())?;
    }
    let sandbox = Sandbox {
        role: Role::Archiver(paths),
        memory: MIN_MEMORY.max(sandbox::host_memory().map_err(io::Error::other)? / 2),
        file_size: None,
    };
    Ok(sandbox.enter().map_err(io::Error::other)?)
}

/// Returns whether a job would create its repository. If that is missing because a disk is not
/// mounted, not even its directory must appear.
fn may_create(job: &RepositoryRequest) -> bool {
    let Repository {
        owner_id, history, ..
    } = &job.repository;
    match &job.action {
        Action::Save(save) => permit(&[], None, owner_id, history, save.safety_override).is_ok(),
        _ => false,
    }
}

/// The files that a job works on.
struct Files {
    volumes: Vec<(PathBuf, Access)>,
    /// The repository, unless it is on a server.
    repository: Option<Directory>,
    /// Whether a repository that is missing may be created.
    creates_repository: bool,
}

impl Files {
    fn of(job: &RepositoryRequest) -> Result<Files> {
        let (directories, access) = match &job.action {
            Action::Save(save) => (&save.sources[..], Access::Read),
            Action::Restore(restore) => (&restore.targets[..], Access::Write),
            Action::Probe(_) | Action::List | Action::ReadBack(_) | Action::NoteDrill { .. } => {
                (&[][..], Access::Read)
            }
        };
        let name = job.repository.of.repository_name();
        Ok(Files {
            volumes: directories
                .iter()
                .map(|directory| (directory.parent.join(DATA), access))
                .collect(),
            repository: match Location::parse(&job.repository.destination.to)? {
                Location::Directory(parent) => Some(Directory::new(&parent, name)),
                Location::S3 { .. } => None,
            },
            creates_repository: may_create(job),
        })
    }

    fn open(self) -> io::Result<Vec<SharedPath>> {
        let system = SYSTEM_FILES
            .iter()
            .map(Path::new)
            .filter(|path| path.exists());
        let system = system.map(|path| (path.to_owned(), Access::Read));
        let mut shared = Vec::new();
        for (path, access) in system.chain(self.volumes) {
            shared.push(SharedPath::open(&path, access).map_err(io::Error::other)?);
        }
        if let Some(repository) = &self.repository {
            let top = if self.creates_repository {
                repository.create_directory(Path::new(""))
            } else {
                repository.open_directory(Path::new(""))
            };
            if let Some(top) = if_there(top)? {
                let top = SharedPath::new(&repository.path(), top, Access::Write);
                shared.push(top.map_err(io::Error::other)?);
            }
        }
        Ok(shared)
    }
}
