//! Prepares what `RUN --mount` asks for, as mounts of the engine.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::{Path, PathBuf};

use dockerfile::{Input, Mount, MountKind, Permissions, Run};
use engine::BuildWorkspace;
use spec::mount::{MountSource, MountSpec};

use super::ssh::{Agent, Upstream};
use crate::error::{Error, Result};
use crate::files::{Query, Selected, Tree, Writer, select};
use crate::progress::Running;
use crate::session::Session;
use crate::{cache, cache_directory};

/// The mounts of one command.
#[derive(Default)]
pub(super) struct Mounts {
    pub(super) specs: Vec<MountSpec>,
    /// Secrets that are variables, and `SSH_AUTH_SOCK`.
    pub(super) env: Vec<String>,
    pub(super) agents: Vec<Agent>,
    /// Cache directories by their names, each with its lock.
    caches: BTreeMap<String, (PathBuf, File)>,
}

/// The files of a mount's `source`.
pub(super) fn query(source: &str) -> Query<'_> {
    Query {
        path: source,
        ..Query::default()
    }
}

impl Mounts {
    pub(super) fn prepare(
        session: &Session<'_>,
        run: &Run,
        workspace: &BuildWorkspace<'_>,
        step: &Running<'_>,
    ) -> Result<Mounts> {
        let mut preparer = Preparer {
            session,
            workspace,
            step,
            mounts: Mounts::default(),
        };
        let mut requested: Vec<_> = run.mounts.iter().zip(&run.mount_inputs).collect();
        // All commands lock cache directories in the same order, so they can't deadlock.
        requested.sort_by_key(|(mount, _)| match &mount.kind {
            MountKind::Cache { id, .. } => Some(id),
            _ => None,
        });
        for (index, (mount, input)) in requested.into_iter().enumerate() {
            let source = preparer.source(mount, input.as_ref(), &index.to_string())?;
            if let (Some(source), Some(target)) = (source, &mount.target) {
                preparer.mounts.add(source, target, mount.read_only);
            }
        }
        let mut mounts = preparer.mounts;
        if let Some(script) = &run.script {
            let path = workspace.directory().join("script");
            fs::write(&path, &script.content)
                .and_then(|()| fs::set_permissions(&path, fs::Permissions::from_mode(0o755)))
                .map_err(Error::io("write", &path))?;
            mounts.add(bind(path), &script.path, true);
        }
        Ok(mounts)
    }

    fn add(&mut self, source: MountSource, target: &str, read_only: bool) {
        self.specs.push(MountSpec {
            source,
            target: target.into(),
            read_only,
            propagation: None,
            subpath: None,
        });
    }
}

struct Preparer<'a> {
    session: &'a Session<'a>,
    workspace: &'a BuildWorkspace<'a>,
    step: &'a Running<'a>,
    mounts: Mounts,
}

impl Preparer<'_> {
    /// Prepares one mount, with `name` for its temporary files. `None` for a secret that is only a
    /// variable, and for an optional secret or agent that the build doesn't have.
    fn source(
        &mut self,
        mount: &Mount,
        input: Option<&Input>,
        name: &str,
    ) -> Result<Option<MountSource>> {
        let path = match &mount.kind {
            MountKind::Tmpfs { size } => {
                return Ok(Some(MountSource::Tmpfs {
                    size: *size,
                    mode: None,
                    options: vec!["exec".to_owned()],
                }));
            }
            MountKind::Bind { source } => {
                let path = self.workspace.directory().join(name);
                self.copy(input.unwrap_or(&Input::Context(None)), source, &path)?;
                Some(path)
            }
            MountKind::Cache {
                id,
                sharing,
                source,
                permissions,
            } => {
                let checksum = |input| self.session.checksum(input, query(source), self.step);
                let key = cache::key(&(id, permissions, input.map(checksum).transpose()?));
                let key = self.session.request.scoped(key).hex();
                if !self.mounts.caches.contains_key(&key) {
                    let fill = |path: &Path| {
                        match input {
                            Some(input) => self.copy(input, source, path)?,
                            None => fs::create_dir(path).map_err(Error::io("create", path))?,
                        }
                        set_permissions(path, permissions)
                    };
                    let session = self.session;
                    let step = self.step;
                    let locked = cache_directory::lock(
                        session.engine,
                        &session.cache.mounts(),
                        &key,
                        id,
                        *sharing,
                        fill,
                        step,
                    )?;
                    self.mounts.caches.insert(key.clone(), locked);
                }
                Some(self.mounts.caches[&key].0.clone())
            }
            MountKind::Secret {
                id,
                env,
                required,
                permissions,
            } => {
                let value = self.secret(id, *required)?;
                if let Some(name) = env {
                    // As in BuildKit, a missing secret is an empty variable, so `set -u` passes.
                    let value = value.as_deref().unwrap_or_default();
                    self.mounts.env.push(variable(name, id, value)?);
                }
                let Some(value) = value.filter(|_| mount.target.is_some()) else {
                    return Ok(None);
                };

                let path = self.workspace.secrets_directory()?.join(name);
                fs::write(&path, value).map_err(Error::io("write", &path))?;
                set_permissions(&path, permissions)?;
                Some(path)
            }
            MountKind::Ssh {
                id,
                required,
                permissions,
            } => self.agent(mount, id, *required, permissions, name)?,
        };
        Ok(path.map(bind))
    }

    /// Copies a file or directory of an input to the new `path`. So the command can't see ignored
    /// files, or change the originals.
    fn copy(&self, input: &Input, source: &str, path: &Path) -> Result<()> {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let writer = Writer {
            target: &Tree::of_directory(path.parent().unwrap_or(path))?,
            owner: None,
            chmod: None,
            check: &|| self.step.check(),
        };
        self.session.read(input, |tree| {
            for selected in select(tree, query(source))? {
                writer.copy(tree, &selected, &name, false)?;
                // The mount shows the directory itself, not only its content.
                if let Selected::Directory(_) = selected
                    && let Some(stat) = tree.stat(&tree.resolve(source)?)?
                {
                    let (uid, gid) = stat.owner;
                    let mode = stat.mode & 0o7777;
                    set_permissions(path, &Permissions { uid, gid, mode })?;
                }
            }
            Ok(())
        })
    }

    fn secret(&self, id: &str, required: bool) -> Result<Option<Vec<u8>>> {
        match self.session.request.secret(id)? {
            None if required => Err(Error::Invalid(format!(
                "the secret {id} is required; build with --secret id={id},src=FILE"
            ))),
            value => Ok(value),
        }
    }

    fn agent(
        &mut self,
        mount: &Mount,
        id: &str,
        required: bool,
        permissions: &Permissions,
        name: &str,
    ) -> Result<Option<PathBuf>> {
        let request = self.session.request;
        let upstream = match &request.client {
            Some(client)
                if client
                    .has_agent(id)
                    .map_err(Error::io("find the SSH agent", id))? =>
            {
                Some(Upstream::Client(client.clone(), id.to_owned()))
            }
            _ => request
                .ssh
                .get(id)
                .map(|socket| Upstream::socket(socket.as_deref()))
                .transpose()?,
        };
        let upstream = match upstream {
            Some(upstream) => upstream,
            None if required => {
                return Err(Error::Invalid(format!(
                    "the SSH agent {id} is required; build with --ssh {id}"
                )));
            }
            None => return Ok(None),
        };
        let directory = self.workspace.secrets_directory()?;
        if self.mounts.agents.is_empty() {
            let targets = mount.target.iter();
            let variable = targets.map(|target| format!("SSH_AUTH_SOCK={target}"));
            self.mounts.env.extend(variable);
        }
        let agent = Agent::listen(upstream, &directory, name)?;
        self.mounts.agents.push(agent);
        let path = directory.join(name);
        set_permissions(&path, permissions)?;
        Ok(Some(path))
    }
}

/// Returns `NAME=VALUE` for the secret `id`.
fn variable(name: &str, id: &str, value: &[u8]) -> Result<String> {
    if value.contains(&0) {
        return Err(Error::Invalid(format!(
            "the secret {id} has a zero byte, which a variable can't hold; mount it with target="
        )));
    }
    Ok(format!("{name}={}", String::from_utf8_lossy(value)))
}

fn bind(source: PathBuf) -> MountSource {
    MountSource::Bind {
        source,
        create: false,
        recursive: false,
    }
}

fn set_permissions(path: &Path, permissions: &Permissions) -> Result<()> {
    chown(path, Some(permissions.uid), Some(permissions.gid))
        .and_then(|()| fs::set_permissions(path, fs::Permissions::from_mode(permissions.mode)))
        .map_err(Error::io("set the permissions of", path))
}
