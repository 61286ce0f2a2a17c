//! The bind mounts of a project that is deployed from another machine, or from a followed branch.
//!
//! Relative sources are copied to `uploads/PROJECT` in the data root. A read-only copy is never
//! changed. One that a container can write to gets edits file by file, from [`engine::merge`].
//!
//! ```text
//! files/PATH, parent-N/PATH   what a container can write to: never removed as a whole
//! sent.json                   the listing of what was sent there
//! versions/CHECKSUM           each content as it was sent, for read-only mounts and rollbacks
//! latest/CHECKSUM             the same by the checksum of its path, so that only changes are sent
//! ```

mod check;
mod places;
mod writable;

use std::cell::OnceCell;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use compose::{Project, Service};
use engine::Engine;
use engine::uploads::{LATEST, VERSIONS};
use model::MountKind;
use project::{Event, Runner};
use remote::Caller;
use remote::binds::binds;
use remote::tree::{self, Listing};
use rustix::fs::{CWD, RenameFlags, renameat_with, syncfs};
use sys::error::at;
use sys::files::{self, beneath};
use sys::lock::{self, Lock};

use super::source::report;
use crate::commands::compose::source::ProjectSource;
use crate::failure::Failure;
use crate::invocation::Invocation;
use places::{Mounts, Sources, Tree};

const STAGING: &str = "staging";

/// The trees that the containers of a project need from the caller.
pub(super) struct Uploads {
    /// `uploads/PROJECT`.
    base: PathBuf,
    trees: Vec<Upload>,
    /// The places on the server that the services of all profiles name, whether they exist or not.
    places: Vec<PathBuf>,
    /// Keeps other commands from removing versions before this one has created its containers.
    in_use: OnceCell<Lock>,
    caller: Caller,
}

struct Upload {
    /// Its path on the caller's machine.
    source: PathBuf,
    /// The path below the base that its copy has if it can be written to.
    writable_name: PathBuf,
    /// The path of this content below the base, in [`VERSIONS`].
    version: PathBuf,
    /// Its place in [`LATEST`].
    latest: PathBuf,
    access: Access,
    wanted: Listing,
}

impl Upload {
    /// Returns the path below the base of the copy that containers mount.
    fn name(&self) -> &Path {
        match self.access {
            Access::Read => &self.version,
            Access::Write => &self.writable_name,
        }
    }
}

/// What containers may do with a copy.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Access {
    Read,
    Write,
}

impl Uploads {
    /// Replaces the caller's paths in a project by those of their copies.
    pub(super) fn plan(
        project: &mut Project,
        args: &ProjectSource,
        invocation: &Invocation,
    ) -> Result<Uploads, Failure> {
        let data_root = std::path::absolute(invocation.config()?.data_root)?;
        let base = engine::uploads::directory(&data_root, &project.name);
        let mut uploads = Uploads {
            base,
            trees: Vec::new(),
            places: Vec::new(),
            in_use: OnceCell::new(),
            caller: invocation.caller.clone(),
        };

        let caller = &invocation.caller;
        if !caller.sends_files() {
            return Ok(uploads);
        }
        inline_files(project, caller)?;

        let sources = Sources {
            directory: &project.directory,
            as_written: &project.bind_sources,
            caller,
        };
        for hook in project
            .services
            .iter()
            .flat_map(|service| &service.host.pre_start)
        {
            for mount in &hook.spec.task.container.mounts {
                if mount.kind() == model::MountKind::Bind && sources.sent(&mount.source)?.is_some()
                {
                    caller.require_same_machine(
                        &format!("the relative bind mount of a hook of service {}", hook.name),
                        "mount it in the service, whose mounts the hook gets too",
                    )?;
                }
            }
        }
        for volume in &project.volumes {
            if let Some(device) = volume.spec.options.host_directory()
                && sources.sent(device)?.is_some()
            {
                caller.require_same_machine(
                    &format!("the relative `device` of volume {}", volume.key),
                    "use an absolute path of that host",
                )?;
            }
        }

        // Where a tree lies must not depend on the profiles that are active.
        let all = Mounts::of(
            &args.with_all_profiles()?,
            &project.directory,
            &uploads.base,
        );
        let mounts = project
            .services
            .iter_mut()
            .flat_map(|service| &mut service.spec.task.container.mounts);
        for mount in mounts.filter(|mount| mount.kind() == MountKind::Bind) {
            let Some(tree) = sources.sent(&mount.source)? else {
                continue;
            };
            let place = uploads.base.join(&tree.name);
            let copy = if mount.read_only && !all.is_written(&place) {
                uploads.add(tree, Access::Read)?
            } else {
                // What is inside another mount is sent as part of that.
                uploads.add(all.outermost(tree), Access::Write)?;
                place
            };
            mount.source = copy.display().to_string();
        }

        uploads.places = all.places;
        for service in &mut project.services {
            uploads.note_files(service)?;
        }
        Ok(uploads)
    }

    /// Adds a tree to those that are sent, and returns the path of its copy.
    fn add(&mut self, tree: Tree, access: Access) -> io::Result<PathBuf> {
        let Tree { source, name } = tree;
        if let Some(known) = self.trees.iter().find(|tree| tree.source == source) {
            return Ok(self.base.join(known.name()));
        }

        let wanted = self.caller.list(&source, true)?;
        let content: Vec<_> = wanted
            .iter()
            .map(|(path, entry)| (path, entry.identity()))
            .collect();
        let upload = Upload {
            source,
            version: Path::new(VERSIONS).join(checksum(&(&name, content))?),
            latest: self.base.join(LATEST).join(checksum(&name)?),
            writable_name: name,
            access,
            wanted,
        };

        let copy = self.base.join(upload.name());
        self.trees.push(upload);
        Ok(copy)
    }

    /// Creates or updates the copies that these services mount.
    pub(super) fn send(
        &self,
        engine: &Engine,
        project: &Project,
        services: &[&Service],
    ) -> Result<(), Failure> {
        if self.trees.is_empty() {
            return self.check(engine, project, services);
        }

        let latest = self.base.join(LATEST);
        files::create_private_directory(&latest).map_err(at(&latest))?;
        let _lock = Lock::wait(lock::open(&self.base.join("lock"))?)?;
        self.check(engine, project, services)?;

        let in_use = self.base.join("in-use");
        if Lock::attempt(lock::open(&in_use)?)?.is_some() {
            self.remove_unused(engine, &project.name)?;
        }
        let shared = Lock::share(lock::open(&in_use)?)?;
        self.in_use.get_or_init(|| shared);

        let needed = || {
            self.needed(services)
                .filter(|upload| !upload.wanted.is_empty())
        };
        for upload in needed() {
            if !self.base.join(&upload.version).try_exists()? {
                let name = &upload.source.to_string_lossy();
                self.create(upload)
                    .map_err(|error| format!("send {name} to the server: {error}"))?;
                report(Event::Progress {
                    kind: "Files",
                    name,
                    text: "Sent",
                });
            }
        }

        // Nothing that containers see is changed before all files have arrived.
        for upload in needed().filter(|upload| upload.access == Access::Write) {
            self.update_copy(upload)?;
        }
        Ok(())
    }

    fn needed(&self, services: &[&Service]) -> impl Iterator<Item = &Upload> {
        self.trees.iter().filter(move |upload| {
            let copy = self.base.join(upload.name());
            binds(services.iter().copied()).any(|mount| Path::new(&mount.source).starts_with(&copy))
        })
    }

    /// Fetches the version of a tree that the caller has.
    fn create(&self, upload: &Upload) -> io::Result<()> {
        let staging = self.base.join(STAGING);
        files::remove_tree(&staging)?;
        self.caller
            .update(&upload.source, &upload.wanted, &upload.latest)?;

        let share = |name: &&PathBuf| {
            fs::hard_link(
                tree::below(&upload.latest, name),
                tree::below(&staging, name),
            )
        };
        tree::update(&staging, &upload.wanted, |names| {
            names.iter().try_for_each(share)
        })?;
        self.publish(&upload.version)
    }

    /// Gives the complete copy in [`STAGING`] its name, once it is on the disk.
    fn publish(&self, name: &Path) -> io::Result<()> {
        let staging = self.base.join(STAGING);
        // A container may write to the directories above it, so no link is followed.
        let mut parent = File::open(&self.base)?;
        let mut parts = name.iter();
        let last = parts.next_back().unwrap_or_default();
        for part in parts {
            let path = beneath(&parent, part);
            fs::create_dir_all(&path)?;
            parent = File::options()
                .read(true)
                .custom_flags(libc::O_DIRECTORY | libc::O_NOFOLLOW)
                .open(path)?;
        }

        syncfs(&parent)?;
        renameat_with(CWD, &staging, &parent, last, RenameFlags::NOREPLACE)?;
        parent.sync_all()
    }

    /// Removes the read-only copies that neither this command, nor any container, nor a rollback
    /// needs.
    fn remove_unused(&self, engine: &Engine, project: &str) -> Result<(), Failure> {
        // `up` warns if the history can't be read.
        let Ok(history) = Runner::new(engine, project, &report).history() else {
            return Ok(());
        };

        let mut used: Vec<_> = self
            .trees
            .iter()
            .flat_map(|tree| [tree.latest.clone(), self.base.join(&tree.version)])
            .collect();
        for mount in engine
            .containers()
            .list(true)?
            .into_iter()
            .flat_map(|container| container.record.mounts)
        {
            if let engine::MountKind::Bind { source, .. } = mount.kind {
                used.push(source);
            }
        }

        let earlier = history.iter().flat_map(|known| &known.project.services);
        let sent = earlier.clone().flat_map(|service| &service.host.sent_files);
        used.extend(sent.map(|files| self.base.join(&files.version)));
        used.extend(binds(earlier).map(|mount| PathBuf::from(&mount.source)));

        let staging = self.base.join(STAGING);
        for directory in [VERSIONS, LATEST].map(|name| self.base.join(name)) {
            for path in files::names(&directory)?
                .iter()
                .map(|name| directory.join(name))
            {
                if !used.iter().any(|source| source.starts_with(&path)) {
                    // Half a version must not keep its name.
                    files::remove_tree(&staging)
                        .and_then(|()| fs::rename(&path, &staging))
                        .map_err(at(&path))?;
                }
            }
        }
        Ok(files::remove_tree(&staging)?)
    }
}

fn checksum(value: &impl serde::Serialize) -> io::Result<String> {
    tree::checksum(&serde_json::to_vec(value)?[..], io::sink())
}

/// Has secrets, configs and seccomp filters written from their content, which is known.
fn inline_files(project: &mut Project, caller: &Caller) -> Result<(), Failure> {
    let secrets = project.secrets.iter_mut().map(|secret| &mut secret.labels);
    for labels in secrets.chain(project.configs.iter_mut().map(|config| &mut config.labels)) {
        if let Some(path) = labels.remove(Project::FILE_LABEL)
            && caller.files().is_directory(Path::new(&path))
        {
            caller.require_same_machine(
                &format!("the directory {path} as a secret or config"),
                "mount it with `volumes`",
            )?;
        }
    }
    for service in &mut project.services {
        caller.inline_seccomp(&mut service.spec.task.container.security_opt)?;
    }
    Ok(())
}
