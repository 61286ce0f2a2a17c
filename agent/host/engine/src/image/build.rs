//! What a builder needs of the engine: temporary directories, and containers on layers that are not
//! an image yet.

use std::fs::{self, DirBuilder};
use std::os::fd::BorrowedFd;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use images::{Digest, Image, Layer};
use sys::files::Durable;

use crate::container::id;
use crate::container::request::RunSpec;
use crate::engine::Engine;
use crate::error::{Error, Result};
use crate::files::rootfs;
use crate::lifecycle::create;
use crate::lifecycle::remove;
use crate::state::json;
use crate::state::lock::Lock;
use crate::state::private::private_directory;

/// A temporary directory of a build, with at most one container. Both are removed on drop, or by
/// [`Engine::heal`] if this process is killed.
#[derive(Debug)]
pub struct BuildWorkspace<'a> {
    engine: &'a Engine,
    id: String,
    directory: PathBuf,
    _lock: Lock,
}

impl Engine {
    /// Creates a workspace for a build.
    pub fn build_workspace(&self) -> Result<BuildWorkspace<'_>> {
        loop {
            let id = id::random_id()?;
            let directory = self.layout.workspace(&id);
            DirBuilder::new()
                .recursive(true)
                .mode(0o700)
                .create(&directory)
                .map_err(Error::io("make", &directory))?;
            // Before it is locked, another command may remove it as a leftover.
            if let Some(lock) = Lock::wait(&directory)? {
                return Ok(BuildWorkspace {
                    engine: self,
                    id,
                    directory,
                    _lock: lock,
                });
            }
        }
    }
}

impl BuildWorkspace<'_> {
    /// The directory, on the file system of the data root.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// A second directory below the run root, which is in memory on most hosts.
    pub fn secrets_directory(&self) -> Result<PathBuf> {
        let directory = self.engine.layout.workspace_secrets(&self.id);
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
        Ok(create::create_step(self.engine, &spec, &image)?.id)
    }
}

impl Drop for BuildWorkspace<'_> {
    fn drop(&mut self) {
        // Best effort: the next command removes the rest.
        let _ = remove_workspace(self.engine, &self.id);
    }
}

/// Looks up `USER[:GROUP]` in the /etc/passwd and /etc/group below `root`, and returns both IDs.
pub fn user_in(root: BorrowedFd<'_>, user: &str) -> Result<(u32, u32)> {
    let root = root.try_clone_to_owned();
    let identity = rootfs::identity(&root.map_err(Error::io("open", "/"))?, user, &[])?;
    Ok((identity.uid, identity.gid))
}

/// Removes a workspace if its builder was killed.
pub(crate) fn remove_if_abandoned(engine: &Engine, id: &str) -> Result<()> {
    match Lock::attempt(&engine.layout.workspace(id))? {
        Some(_lock) => remove_workspace(engine, id),
        None => Ok(()),
    }
}

/// The directory goes last: as long as it exists, the next command tries again.
fn remove_workspace(engine: &Engine, id: &str) -> Result<()> {
    let layout = &engine.layout;
    let name = container_name(id);
    if fs::symlink_metadata(layout.name(&name)).is_ok() {
        match remove::remove(engine, &name, true, true) {
            Ok(()) => engine.networks.sweep()?,
            Err(Error::NotFound { .. }) => {}
            Err(error) => return Err(error),
        }
    }
    json::remove_tree(&layout.workspace_secrets(id))?;
    json::remove_tree(&layout.workspace(id))
}

fn container_name(workspace: &str) -> String {
    format!("build-{}", crate::container::short(workspace))
}
