//! A build on another host, with the caller's contexts, secrets and outputs.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use builder::{CachePlace, Dockerfile, Request, Secret, Source, Target};
use compose::BuildSecret;
use dockerfile::{DOCKERFILES, Ignore};
use engine::Engine;
use model::BuildSpec;
use spec::network::{NetworkAttach, NetworkEndpoint};
use sys::error::at;

use crate::agent::AgentConnection;
use crate::build_inputs::{find_dockerfile, offer_context};
use crate::inputs::may_be_encrypted;
use crate::{Caller, Error};

/// Makes a request read from the caller, if that is another machine or the reader of a commit.
pub fn adapt(mut request: Request, caller: &Caller) -> Result<Request, Error> {
    let Some(link) = caller.link() else {
        decrypt_secrets(&mut request, caller);
        return Ok(request);
    };
    if let Some(tenant) = link.tenant() {
        let own_network = NetworkEndpoint::new(network_of_tenant(tenant.name()));
        request
            .network
            .get_or_insert(NetworkAttach::Network(own_network));
        request.tenant = Some(tenant.clone());
    }

    refuse_unsupported(&request)?;
    let dockerfile = read_dockerfile(&mut request, caller)?;
    adapt_context(&mut request.context, dockerfile, caller)?;
    for context in request.contexts.values_mut() {
        adapt_context(context, None, caller)?;
    }
    let secrets = std::mem::take(&mut request.secrets);
    request.client = Some(Arc::new(Files {
        secrets,
        agents: std::mem::take(&mut request.ssh).into_keys().collect(),
        caller: caller.clone(),
        ..Files::default()
    }));
    Ok(request)
}

/// Returns the name of the network of a tenant's build steps. On the default bridge, they would
/// reach the containers of the host.
pub fn network_of_tenant(name: &str) -> String {
    format!("mini-build.{name}")
}

/// Describes a build of a followed stack for the managers, which decide what it may do. The pattern
/// lists every field, so the compiler makes the author of a new field review it here.
///
/// # Errors
/// The build needs something that only a person's machine has, whatever its rights are.
pub fn describe(request: &Request) -> Result<BuildSpec, Error> {
    let Request {
        context,
        contexts,
        tags,
        outputs,
        cache_from,
        cache_to,
        ssh,
        network,
        ulimits,
        allow_privileged,
        allow_host_network,
        // These come from the reader.
        dockerfile: _,
        secrets: _,
        // These stay inside the containers of its steps, whose memory is limited.
        args: _,
        target: _,
        platform: _,
        labels: _,
        extra_hosts: _,
        shm_size: _,
        pull: _,
        no_cache: _,
        no_cache_stages: _,
        // Compose files don't set these.
        earlier_builds: _,
        client: _,
        policy: _,
        tenant: _,
    } = request;

    let mut sources = contexts.values().chain([context]);
    let is_elsewhere = |source: &Source| !matches!(source, Source::Path(_) | Source::Image(_));
    for (is_used, what) in [
        (
            sources.any(is_elsewhere),
            "a context that is not in its repository",
        ),
        (!tags.is_empty(), "`tags`"),
        (!outputs.is_empty(), "outputs"),
        (!cache_from.is_empty(), "`cache_from`"),
        (!cache_to.is_empty(), "`cache_to`"),
        (!ssh.is_empty(), "`ssh`"),
        (
            *allow_privileged,
            "`privileged` or the entitlement `security.insecure`",
        ),
    ] {
        if is_used {
            return Err(Error::refused(format!(
                "the build of a followed stack can't have {what}; remove that, or deploy with a key from CI"
            )));
        }
    }

    Ok(BuildSpec {
        network: match network {
            None | Some(NetworkAttach::None) => None,
            Some(NetworkAttach::Host) => Some("host".to_owned()),
            Some(NetworkAttach::Container(name)) => Some(format!("container:{name}")),
            Some(NetworkAttach::Network(endpoint)) => {
                if *endpoint != NetworkEndpoint::new(&endpoint.network) {
                    return Err(Error::refused(
                        "the `network` of a followed stack's build can only be a name; remove its options",
                    ));
                }
                Some(endpoint.network.clone())
            }
        },
        host_network: *allow_host_network,
        ulimits: ulimits.iter().map(|limit| limit.name.clone()).collect(),
        ..BuildSpec::default()
    })
}

/// Makes the builder ask for the secrets that have to be decrypted, if it needs them.
fn decrypt_secrets(request: &mut Request, caller: &Caller) {
    let secrets: BTreeMap<String, Secret> = request
        .secrets
        .extract_if(
            ..,
            |_, secret| matches!(secret, Secret::File(path) if may_be_encrypted(path)),
        )
        .collect();

    if !secrets.is_empty() {
        request.client = Some(Arc::new(Files {
            secrets,
            caller: caller.clone(),
            ..Files::default()
        }));
    }
}

/// Calls `build`. If the caller is another machine, the outputs of the request are written to a
/// workspace of the engine, and then sent to it.
pub fn with_outputs<T, E: From<io::Error> + From<engine::Error>>(
    request: &Request,
    engine: &Engine,
    caller: &Caller,
    build: impl FnOnce(&Request) -> Result<T, E>,
) -> Result<T, E> {
    let Some(link) = caller.link() else {
        return build(request);
    };
    let workspace = engine.build_workspace()?;
    let mut request = request.clone();
    let mut written = Vec::new();
    for (number, path) in output_paths(&mut request).enumerate() {
        let staged = workspace.directory().join(number.to_string());
        written.push((std::mem::replace(path, staged.clone()), staged));
    }
    let built = build(&request)?;
    for (path, staged) in written {
        link.write(&path, |out| -> Result<(), E> {
            if staged.is_dir() {
                Ok(engine::archive_directory(&staged, out)?)
            } else {
                Ok(io::copy(&mut File::open(&staged)?, out).map(drop)?)
            }
        })?;
    }
    Ok(built)
}

fn output_paths(request: &mut Request) -> impl Iterator<Item = &mut PathBuf> {
    let targets = request.outputs.iter_mut().map(|output| &mut output.target);
    targets.filter_map(|target| match target {
        Target::Directory(path, _) | Target::Tar(Some(path)) | Target::Archive(Some(path)) => {
            Some(path)
        }
        _ => None,
    })
}

fn refuse_unsupported(request: &Request) -> Result<(), Error> {
    let mut caches = request.cache_from.iter().chain(&request.cache_to);
    if caches.any(|cache| matches!(cache.place, CachePlace::Layout(_))) {
        return Err(Error::needs_same_machine(
            "a cache with type=local",
            "that host has its own cache, or use type=registry",
        ));
    }
    if request
        .outputs
        .iter()
        .any(|output| matches!(output.target, Target::Layout(_)))
    {
        return Err(Error::needs_same_machine(
            "an output with tar=false",
            "write an archive",
        ));
    }
    Ok(())
}

/// Puts the text of the Dockerfile into the request. Returns its path.
fn read_dockerfile(request: &mut Request, caller: &Caller) -> Result<Option<PathBuf>, Error> {
    let (path, text) = match (&request.dockerfile, &request.context) {
        (Dockerfile::Text(text), _) => {
            request.dockerfile = Dockerfile::Read(DOCKERFILES[0].to_owned(), text.clone());
            return Ok(None);
        }
        (_, Source::Path(context)) if !caller.files().is_directory(context) => return Ok(None),
        (Dockerfile::Default, Source::Path(context)) => find_dockerfile(context, None, caller)?,
        (Dockerfile::Path(path), Source::Path(context)) => {
            find_dockerfile(context, Some(path), caller)?
        }
        (Dockerfile::Path(path), _) if path.is_absolute() => {
            find_dockerfile(Path::new("/"), Some(path), caller)?
        }
        _ => return Ok(None),
    };
    request.dockerfile = Dockerfile::Read(
        path.file_name().unwrap_or_default().display().to_string(),
        text,
    );
    Ok(Some(path))
}

fn adapt_context(
    context: &mut Source,
    dockerfile: Option<PathBuf>,
    caller: &Caller,
) -> Result<(), Error> {
    let root = match &*context {
        Source::Path(path) if caller.files().is_directory(path) => caller.directory()?.join(path),
        Source::Path(path) if caller.is_unattended() => {
            return Err(Error::refused(format!(
                "the build context {} is not a directory of the repository",
                path.display()
            )));
        }
        Source::Path(path) => {
            let path = path.display();
            return Err(Error::refused(format!(
                "the build context {path} is not a directory; for another host, give an archive as `- <FILE`"
            )));
        }
        Source::Layout(_) => {
            return Err(Error::needs_same_machine(
                "a context with oci-layout://",
                "load the image there, and use docker-image://",
            ));
        }
        Source::Git(url) if url.starts_with("file://") => {
            return Err(Error::needs_same_machine(
                "a context with file://",
                "name the directory",
            ));
        }
        Source::Stdin => return Ok(caller.open_input(false)?),
        _ => return Ok(()),
    };
    let ignore = offer_context(&root, dockerfile, caller)?;
    *context = Source::Client(
        Arc::new(Files {
            ignore,
            caller: caller.clone(),
            ..Files::default()
        }),
        root.display().to_string(),
    );
    Ok(())
}

/// Converts a secret and its ID for a request.
pub fn secret((id, secret): (String, BuildSecret)) -> (String, Secret) {
    match secret {
        BuildSecret::File(path) => (id, Secret::File(path)),
        BuildSecret::Value(value) => (id, Secret::Value(value)),
        BuildSecret::Variable(name) => (id, Secret::Env(name)),
    }
}

fn read_secret(secret: &Secret, caller: &Caller) -> io::Result<Vec<u8>> {
    match secret {
        Secret::File(path) => Ok(caller.files().read_plain(path).map_err(at(path))?.content),
        Secret::Value(value) => Ok(value.clone().into_bytes()),
        Secret::Env(name) => caller
            .variable(name)
            .map(String::into_bytes)
            .ok_or_else(|| io::Error::other(format!("the variable {name} is not set"))),
    }
}

/// Returns as much of the source of a `COPY` or a mount as means the same in an ignore file,
/// whether it is a pattern or a name such as `[id]`; `None` if that leaves nothing.
fn plain_start(source: &str) -> Option<String> {
    let is_plain = |part: &&str| !part.contains(['[', '\\']) && part.trim() == *part;
    let source = dockerfile::path::clean(source);
    let parts: Vec<&str> = source.split('/').take_while(is_plain).collect();
    Some(parts.join("/")).filter(|start| !start.is_empty())
}

/// A context of the caller, or its secrets and SSH agents, for the builder.
#[derive(Debug, Default)]
struct Files {
    caller: Caller,
    ignore: Ignore,
    secrets: BTreeMap<String, Secret>,
    /// The IDs of the SSH agents.
    agents: BTreeSet<String>,
}

impl builder::Client for Files {
    /// Checkouts in different places share a copy, which is safe because contents are compared.
    fn key(&self, directory: &str) -> String {
        format!("ssh {:?}", Path::new(directory).file_name())
    }

    fn fetch(
        &self,
        directory: &str,
        paths: &[String],
        cache: &Path,
    ) -> io::Result<(PathBuf, Ignore)> {
        let link = self.caller.link().ok_or(io::ErrorKind::NotConnected)?;
        let names: Option<Vec<String>> = paths.iter().map(|path| plain_start(path)).collect();
        let copy = cache.join("files");
        link.fetch(Path::new(directory), names.unwrap_or_default(), &copy)?;
        Ok((copy, self.ignore.clone()))
    }

    fn secret(&self, id: &str) -> io::Result<Option<Vec<u8>>> {
        self.secrets
            .get(id)
            .map(|secret| read_secret(secret, &self.caller))
            .transpose()
    }

    fn has_agent(&self, id: &str) -> io::Result<bool> {
        if !self.agents.contains(id) {
            return Ok(false);
        }
        let link = self.caller.link().ok_or(io::ErrorKind::NotConnected)?;
        AgentConnection::new(id).close(link).map(|()| true)
    }

    fn forward_agent(&self, id: &str, socket: UnixStream) -> io::Result<()> {
        let caller = self.caller.clone();
        let connection = AgentConnection::new(id);
        // After an error, the command of the build sees a closed connection.
        let serve = move || caller.link().map(|link| connection.serve(socket, link));
        std::thread::Builder::new().spawn(serve).map(drop)
    }
}
