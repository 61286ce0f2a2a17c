//! Secrets and configs as files of containers: on a file system in memory, never on a disk. It is
//! mounted when the first task needs it, and unmounted when none does any more.

use std::fs::{self, DirBuilder};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use model::{FileKind, FileReference, MountedFile};
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use sys::files::{Draft, Durable, if_there, names, remove_tree};

use crate::assigned_task::AssignedTask;
use crate::failure::Failure;

/// A file for a container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct MemoryFile {
    /// Its path on the tmpfs.
    pub(super) source: PathBuf,
    /// Its path in the container.
    pub(super) target: PathBuf,
}

/// The files of all tasks of this node.
#[derive(Debug)]
pub(super) struct MemoryFiles {
    root: PathBuf,
    changing: Mutex<()>,
}

impl MemoryFiles {
    pub(super) fn at(root: PathBuf) -> Self {
        MemoryFiles {
            root,
            changing: Mutex::default(),
        }
    }

    /// Writes the files of a task, if they are not there yet, and says which they are.
    pub(super) fn write(&self, assigned: &AssignedTask) -> Result<Vec<MemoryFile>, Failure> {
        let directory = self.of_task(&assigned.task.id);
        let files = plan(assigned)?;
        if files.is_empty() {
            return Ok(Vec::new());
        }
        let _changing = self.change();
        self.mount()?;
        let mut result = Vec::new();
        let made = DirBuilder::new().mode(0o700).create(&directory);
        match made {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            other => other.map_err(Failure::io("make", directory.display()))?,
        }
        for (index, planned) in files.into_iter().enumerate() {
            let source = directory.join(index.to_string());
            write(&source, &planned)
                .map_err(Failure::io("write a file in", self.root.display()))?;
            result.push(MemoryFile {
                source,
                target: planned.file.target,
            });
        }
        Ok(result)
    }

    /// Removes the files of a task.
    pub(super) fn remove(&self, task: &str) -> Result<(), Failure> {
        let _changing = self.change();
        remove_tree(&self.of_task(task))
            .map_err(Failure::io("remove files in", self.root.display()))?;
        self.unmount_if_empty();
        Ok(())
    }

    /// Removes the files of all tasks that `keep` rejects.
    pub(super) fn sweep(&self, keep: impl Fn(&str) -> bool) -> Result<(), Failure> {
        let _changing = self.change();
        for name in names(&self.root).map_err(Failure::io("list", self.root.display()))? {
            if !keep(&name) {
                remove_tree(&self.of_task(&name))
                    .map_err(Failure::io("remove files in", self.root.display()))?;
            }
        }
        self.unmount_if_empty();
        Ok(())
    }

    fn change(&self) -> MutexGuard<'_, ()> {
        self.changing.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn of_task(&self, task: &str) -> PathBuf {
        self.root.join(task)
    }

    fn mount(&self) -> Result<(), Failure> {
        let failed = |what| Failure::io(what, self.root.display());
        let made = DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&self.root);
        made.map_err(failed("make"))?;
        // Not MS_NOEXEC: scripts are configs too, and containers have the files by bind mounts,
        // which inherit it.
        let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
        if !self.is_mounted().map_err(failed("stat"))? {
            let attempt = |options: &str| {
                mount(
                    Some("mini-secrets"),
                    &self.root,
                    Some("tmpfs"),
                    flags,
                    Some(options),
                )
            };
            // Kernels before 6.4 have no noswap.
            attempt("mode=0700,noswap")
                .or_else(|_| attempt("mode=0700"))
                .map_err(|errno| failed("mount memory on")(errno.into()))?;
        }
        let found = fs::symlink_metadata(&self.root).map_err(failed("stat"))?;
        if found.is_dir() && found.uid() == 0 && found.mode() & 0o7777 == 0o700 {
            return Ok(());
        }
        Err(Failure::Invalid(format!(
            "{} contains secrets but is not private to root: run `chown root` and `chmod 700` on it",
            self.root.display()
        )))
    }

    fn is_mounted(&self) -> io::Result<bool> {
        let parent = self.root.parent().unwrap_or(Path::new("/"));
        let Some(own) = if_there(fs::symlink_metadata(&self.root))? else {
            return Ok(false);
        };
        Ok(own.dev() != fs::metadata(parent)?.dev())
    }

    fn unmount_if_empty(&self) {
        if names(&self.root).is_ok_and(|names| names.is_empty()) {
            // If this fails, the mount is reused, or a later task cleans it up.
            if self.is_mounted().unwrap_or(false) {
                let _ = umount2(&self.root, MntFlags::MNT_DETACH);
            }
            let _ = fs::remove_dir(&self.root);
        }
    }
}

/// A file that is to be written.
struct Planned<'a> {
    file: MountedFile,
    data: &'a [u8],
}

fn plan(assigned: &AssignedTask) -> Result<Vec<Planned<'_>>, Failure> {
    let container = &assigned.revision.task.container;
    let mut files = Vec::new();
    for reference in &container.secrets {
        let secret = assigned
            .secrets
            .iter()
            .find(|secret| secret.spec.name == reference.source);
        let data = secret.map(|secret| secret.spec.data.as_ref());
        files.push(planned(FileKind::Secret, reference, data)?);
    }
    for reference in &container.configs {
        let config = assigned
            .configs
            .iter()
            .find(|config| config.spec.name == reference.source);
        let data = config.map(|config| config.spec.data.as_ref());
        files.push(planned(FileKind::Config, reference, data)?);
    }
    Ok(files)
}

fn planned<'a>(
    kind: FileKind,
    reference: &FileReference,
    data: Option<&'a [u8]>,
) -> Result<Planned<'a>, Failure> {
    let name = &reference.source;
    Ok(Planned {
        file: reference
            .mounted(kind)
            .map_err(|why| Failure::Invalid(why.to_string()))?,
        data: data
            .ok_or_else(|| Failure::Invalid(format!("{kind} {name} was not sent to this node")))?,
    })
}

/// Writes a file atomically. No other user has access meanwhile.
fn write(path: &Path, planned: &Planned<'_>) -> io::Result<()> {
    if path.exists() {
        return Ok(());
    }
    let mut draft = Draft::new(path)?;
    draft.write_all(planned.data)?;
    fchown(&*draft, Some(planned.file.uid), Some(planned.file.gid))?;
    draft.set_permissions(fs::Permissions::from_mode(planned.file.mode))?;
    draft.publish(Durable::No)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::MetadataExt;
    use std::sync::Arc;

    use model::{FileReference, Revision, Secret, Task};
    use nix::sys::statvfs::{FsFlags, statvfs};

    use super::{MemoryFiles, plan};
    use crate::assigned_task::AssignedTask;

    fn assigned_task(target: &str, uid: &str, mode: Option<u32>) -> AssignedTask {
        let mut revision = Revision::default();
        revision.task.container.secrets.push(FileReference {
            source: "password".to_owned(),
            target: target.to_owned(),
            uid: uid.to_owned(),
            gid: String::new(),
            mode,
        });
        let mut secret = Secret::default();
        secret.spec.name = "password".to_owned();
        secret.spec.data = "hush".into();
        AssignedTask {
            task: Task {
                id: "t1".to_owned(),
                ..Task::default()
            },
            revision: Arc::new(revision),
            networks: Vec::new(),
            secrets: vec![Arc::new(secret)],
            configs: Vec::new(),
        }
    }

    #[test]
    fn targets_and_owners_are_checked() {
        fn check(target: &str, uid: &str, expected: Result<&str, &str>) {
            let assigned = assigned_task(target, uid, None);
            let found = plan(&assigned)
                .map(|files| files[0].file.target.display().to_string())
                .map_err(|failure| failure.to_string());
            match (found, expected) {
                (Ok(found), Ok(expected)) => assert_eq!(found, expected),
                (Err(found), Err(expected)) => assert!(found.contains(expected), "{found}"),
                (found, expected) => panic!("{target}: {found:?}, not {expected:?}"),
            }
        }
        check("", "", Ok("/run/secrets/password"));
        check("db/key", "1000", Ok("/run/secrets/db/key"));
        check("/etc/key", "", Ok("/etc/key"));
        check("../../etc/passwd", "", Err("not the path of a file"));
        check("dir/", "", Err("not the path of a file"));
        check(
            "key",
            "postgres",
            Err("the owner `postgres` must be a number"),
        );
    }

    #[test]
    fn files_are_in_memory_as_long_as_a_task_needs_them() {
        if !testkit::has(testkit::Need::Privileges) {
            return;
        }
        let outer = tempfile::tempdir().unwrap();
        let root = outer.path().join("secrets");
        let files = MemoryFiles::at(root.clone());
        let mut assigned = assigned_task("key", "33", Some(0o400));
        let first = files.write(&assigned).unwrap();
        let meta = fs::metadata(&first[0].source).unwrap();
        assert_eq!(
            (meta.uid(), meta.gid(), meta.mode() & 0o777),
            (33, 0, 0o400)
        );
        assert_eq!(fs::read(&first[0].source).unwrap(), b"hush");
        assert_ne!(meta.dev(), fs::metadata(outer.path()).unwrap().dev());
        let flags = statvfs(&first[0].source).unwrap().flags();
        assert!(!flags.contains(FsFlags::ST_NOEXEC), "scripts are executed");
        assert_eq!(fs::metadata(&root).unwrap().mode() & 0o777, 0o700);
        assert_eq!(
            files.write(&assigned).unwrap(),
            first,
            "they stay as they are"
        );

        assigned.task.id = "t2".to_owned();
        files.write(&assigned).unwrap();
        files.sweep(|task| task == "t2").unwrap();
        assert!(!root.join("t1").exists() && root.join("t2").exists());
        files.remove("t2").unwrap();
        assert!(!root.exists(), "nothing is left, mounted or not");
        files.remove("t2").unwrap();
    }
}
