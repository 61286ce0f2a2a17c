//! What a builder needs of the engine: temporary directories, and containers on layers that are not
//! an image yet.

use std::fs::{self, DirBuilder};
use std::os::fd::BorrowedFd;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use images::{Digest, Image, Layer};
use sys::files::Durable;

use crate::base::Base;
use crate::container::lifecycle::{create, remove};
use crate::error::{Error, Result};
use crate::record::id;
use crate::record::request::RunSpec;
use crate::rootfs;
use crate::state::json;
use crate::state::lock::Lock;
use crate::state::private::private_directory;

/// A temporary directory of a build, with at most one container. Both are removed on drop, or by
/// [`Engine::heal`](crate::Engine::heal) if this process is killed.
#[derive(Debug)]
pub struct BuildWorkspace<'a> {
    base: &'a Base,
    id: String,
    directory: PathBuf,
    _lock: Lock,
}

impl<'a> BuildWorkspace<'a> {
    /// Creates a workspace for a build.
    pub(crate) fn create(base: &'a Base) -> Result<Self> {
        loop {
            let id = id::random_id()?;
            let directory = base.layout.workspace(&id);
            DirBuilder::new()
                .recursive(true)
                .mode(0o700)
                .create(&directory)
                .map_err(Error::io("make", &directory))?;
            // Before it is locked, another command may remove it as a leftover.
            if let Some(lock) = Lock::wait(&directory)? {
                return Ok(BuildWorkspace {
                    base,
                    id,
                    directory,
                    _lock: lock,
                });
            }
        }
    }

    /// The directory, on the file system of the data root.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// A second directory below the run root, which is in memory on most hosts.
    pub fn secrets_directory(&self) -> Result<PathBuf> {
        let directory = self.base.layout.workspace_secrets(&self.id);
        private_directory(&directory).map_err(Error::io("make", &directory))?;
        Ok(directory)
    }

    /// Creates the container of a step on `layers`, bottom first, and returns its ID. It can't be
    /// listed or inspected. `secret_env` has further variables (`NAME=VALUE`), which are only
    /// stored below the run root.
    pub fn create_container(
        &self,
        mut spec: RunSpec,
        secret_env: &[String],
        layers: &[Layer],
    ) -> Result<String> {
        if !secret_env.is_empty() {
            let path = self.secrets_directory()?.join("env.json");
            json::write(&path, &secret_env, Durable::No)?;
            spec.secret_env = Some(path);
        }
        let layers: Vec<Digest> = layers.iter().map(|layer| layer.chain_id.clone()).collect();
        // The layers have no configuration and no manifest, so their chain ID stands in for both.
        let id = layers.last().cloned().unwrap_or_else(|| Digest::of(&[]));
        spec.container.image = id.to_string();
        spec.name = Some(container_name(&self.id));
        spec.build_step = true;
        let image = Image {
            reference: None,
            manifest: id.clone(),
            digest: id.clone(),
            id,
            config: Default::default(),
            layers,
            size: 0,
        };
        Ok(create::create_step(self.base, &spec, &image)?.id)
    }
}

impl Drop for BuildWorkspace<'_> {
    fn drop(&mut self) {
        // Best effort: the next command removes the rest.
        let _ = remove_workspace(self.base, &self.id);
    }
}

/// Looks up `USER[:GROUP]` in the /etc/passwd and /etc/group below `root`, and returns both IDs.
pub fn user_in(root: BorrowedFd<'_>, user: &str) -> Result<(u32, u32)> {
    let root = root.try_clone_to_owned();
    let identity = rootfs::identity(&root.map_err(Error::io("open", "/"))?, user, &[])?;
    Ok((identity.uid, identity.gid))
}

/// Removes a workspace if its builder was killed.
pub(crate) fn remove_if_abandoned(base: &Base, id: &str) -> Result<()> {
    match Lock::attempt(&base.layout.workspace(id))? {
        Some(_lock) => remove_workspace(base, id),
        None => Ok(()),
    }
}

/// The directory goes last: as long as it exists, the next command tries again.
fn remove_workspace(base: &Base, id: &str) -> Result<()> {
    let layout = &base.layout;
    let name = container_name(id);
    if fs::symlink_metadata(layout.name(&name)).is_ok() {
        match remove::remove(base, &name, true, true) {
            Ok(()) => base.networks.sweep()?,
            Err(Error::NotFound { .. }) => {}
            Err(error) => return Err(error),
        }
    }
    json::remove_tree(&layout.workspace_secrets(id))?;
    json::remove_tree(&layout.workspace(id))
}

fn container_name(workspace: &str) -> String {
    format!("build-{}", crate::record::short(workspace))
}
