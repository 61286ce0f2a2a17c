//! This node's copies of the read-only files that stacks have brought from their projects.
//!
//! Tasks that only read the same files share a copy, which is removed with the last of them. The
//! node that has the project's folder mounts that instead.
//!
//! ```text
//! project-files/IMAGE-ID/content      the copy; it gets this name when it is complete
//! project-files/IMAGE-ID/users/TASK   an empty file for each task that mounts it
//! ```

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use engine::Engine;
use model::{MountKind, ProjectFiles};
use spec::mount::{MountSource, MountSpec};
use sys::files::{create_private_directory, names, remove_tree};

use crate::assigned_task::AssignedTask;
use crate::failure::Failure;
use crate::turns::Locks;

const CONTENT: &str = "content";
const USERS: &str = "users";

/// The read-only copies of all tasks of this node.
#[derive(Debug)]
pub(super) struct FileCopies {
    root: PathBuf,
    /// The lock of each copy, by the ID of its image.
    changing: Locks<String>,
}

impl FileCopies {
    pub(super) fn at(root: PathBuf) -> Self {
        FileCopies {
            root,
            changing: Locks::default(),
        }
    }

    /// Creates the copies of the read-only files of a task, and points its `mounts` to
    /// them. These are in the order of the task's specification.
    pub(super) fn provide(
        &self,
        engine: &Engine,
        assigned: &AssignedTask,
        mounts: &mut [MountSpec],
    ) -> Result<(), Failure> {
        for (requested, mount) in assigned.revision.task.container.mounts.iter().zip(mounts) {
            let Some(files) = &requested.files else {
                continue;
            };
            if requested.kind() == MountKind::Files {
                let folder = files.folder_on(&assigned.task.node_id);
                mount.source = MountSource::Bind {
                    source: match folder {
                        Some(path) => path.into(),
                        None => self.copy(engine, &assigned.task.id, files)?,
                    },
                    create: false,
                    recursive: folder.is_some(),
                };
            }
        }
        Ok(())
    }

    /// Forgets the tasks that `keep` rejects, and removes the copies that no task needs.
    pub(super) fn retain(&self, keep: impl Fn(&str) -> bool) -> Result<(), Failure> {
        let sweep = || -> io::Result<()> {
            for id in names(&self.root)? {
                let directory = self.root.join(&id);
                let users = directory.join(USERS);
                let lock = self.changing.of(id);
                let _changing = match lock.try_lock() {
                    Ok(guard) => guard,
                    // Another task's copy is being made or removed, which may take long.
                    Err(_) if names(&users)?.iter().all(|task| keep(task)) => continue,
                    Err(_) => lock.blocking_lock(),
                };

                for task in names(&users)?.iter().filter(|task| !keep(task)) {
                    fs::remove_file(users.join(task))?;
                }
                if names(&users)?.is_empty() {
                    // Half a copy must not keep its name.
                    let content = directory.join(CONTENT);
                    if content.try_exists()? {
                        remove_tree(&directory.join("draft"))?;
                        fs::rename(content, directory.join("draft"))?;
                    }
                    remove_tree(&directory)?;
                }
            }
            Ok(())
        };
        sweep().map_err(Failure::io("remove files in", self.root.display()))
    }

    /// Returns the path of the file or directory that a task mounts.
    fn copy(&self, engine: &Engine, task: &str, files: &ProjectFiles) -> Result<PathBuf, Failure> {
        let invalid = || Failure::Invalid(format!("the files of {} are damaged", files.path));
        let image = files.image().ok_or_else(invalid)?;
        let id = engine.images().get(image)?.id.hex();
        let directory = self.root.join(&id);
        let content = directory.join(CONTENT);
        let failed = || Failure::io("copy files to", directory.display());

        let _changing = self.changing.of(id).blocking_lock_owned();
        add_user(&directory.join(USERS), task).map_err(failed())?;
        if !content.try_exists().map_err(failed())? {
            let draft = directory.join("draft");
            remove_tree(&draft)
                .and_then(|()| fs::create_dir(&draft))
                .map_err(failed())?;
            engine.images().copy_project_files(image, &draft)?;
            fs::rename(&draft, &content)
                .and_then(|()| File::open(&directory)?.sync_all())
                .map_err(failed())?;
        }

        let Some(name) = files.file_name() else {
            return Ok(content);
        };
        // A link or a path could lead to anything on the node.
        let file = content.join(name);
        let is_plain_name = Path::new(name).file_name() == Some(name.as_ref());
        if is_plain_name && file.symlink_metadata().is_ok_and(|found| found.is_file()) {
            Ok(file)
        } else {
            Err(invalid())
        }
    }
}

fn add_user(users: &Path, task: &str) -> io::Result<()> {
    create_private_directory(users)?;
    File::create(users.join(task))?;
    File::open(users)?.sync_all()
}

/// Returns the images with the read-only files of a task.
pub(super) fn needed_images(assigned: &AssignedTask) -> Vec<String> {
    let mounts = assigned.revision.task.container.mounts.iter();
    mounts
        .filter(|mount| mount.kind() == MountKind::Files)
        .filter_map(|mount| mount.files.as_ref())
        .filter(|files| files.folder_on(&assigned.task.node_id).is_none())
        .filter_map(|files| Some(files.image()?.to_owned()))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_removal_does_not_wait_for_the_copy_of_another_task() {
        let root = tempfile::tempdir().unwrap();
        let copies = FileCopies::at(root.path().to_owned());
        for (image, task) in [("large", "slow"), ("small", "ended")] {
            add_user(&root.path().join(image).join(USERS), task).unwrap();
        }

        let _copying = copies.changing.of("large".to_owned()).blocking_lock_owned();
        copies.retain(|task| task != "ended").unwrap();
        assert_eq!(names(root.path()).unwrap(), ["large"]);
    }
}
