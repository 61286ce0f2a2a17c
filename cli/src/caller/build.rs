//! A build on another host, with the caller's contexts, secrets and outputs.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use builder::{CachePlace, Dockerfile, Request, Secret, Source, Target};
use compose::BuildSecret;
use dockerfile::{DOCKERFILES, Ignore};
use sys::error::at;

use super::build_inputs::{find_dockerfile, offer_context};
use crate::caller::{self, Destination, FILES, Link, require_same_machine};
use crate::failure::Failure;

/// Makes a request read from the caller, if that is another machine.
pub(crate) fn adapt(mut request: Request) -> Result<Request, Failure> {
    if !caller::is_remote() {
        return Ok(request);
    }
    refuse_unsupported(&request)?;
    let dockerfile = read_dockerfile(&mut request)?;
    adapt_context(&mut request.context, dockerfile)?;
    for context in request.contexts.values_mut() {
        adapt_context(context, None)?;
    }
    let secrets = std::mem::take(&mut request.secrets);
    for secret in secrets.values() {
        // An error is recorded too, and fails only a step that uses the secret.
        let _ = read_secret(secret);
    }
    request.client = Some(Arc::new(Files {
        secrets,
        ..Files::default()
    }));
    for (path, destination) in outputs(&mut request) {
        caller::expect(path, destination);
    }
    Ok(request)
}

/// Lets `build` write its outputs to the empty directory `staging`, and sends them to the caller.
pub(crate) fn with_outputs<T>(
    link: &Link,
    mut request: Request,
    staging: &Path,
    build: impl FnOnce(&Request) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let mut written = Vec::new();
    for (number, (path, _)) in outputs(&mut request).enumerate() {
        let staged = staging.join(number.to_string());
        written.push((std::mem::replace(path, staged.clone()), staged));
    }
    let built = build(&request)?;
    for (path, staged) in written {
        link.write(&path, |out| {
            if staged.is_dir() {
                Ok(engine::archive_directory(&staged, out)?)
            } else {
                Ok(io::copy(&mut File::open(&staged)?, out).map(drop)?)
            }
        })?;
    }
    Ok(built)
}

fn outputs(request: &mut Request) -> impl Iterator<Item = (&mut PathBuf, Destination)> {
    request
        .outputs
        .iter_mut()
        .filter_map(|output| match &mut output.target {
            Target::Directory(path, _) => Some((path, Destination::Directory)),
            Target::Tar(Some(path)) | Target::Archive(Some(path)) => {
                Some((path, Destination::File))
            }
            _ => None,
        })
}

fn refuse_unsupported(request: &Request) -> Result<(), Failure> {
    let mut caches = request.cache_from.iter().chain(&request.cache_to);
    if caches.any(|cache| matches!(cache.place, CachePlace::Layout(_))) {
        require_same_machine(
            "a cache with type=local",
            "that host has its own cache, or use type=registry",
        )?;
    }
    if request
        .outputs
        .iter()
        .any(|output| matches!(output.target, Target::Layout(_)))
    {
        require_same_machine("an output with tar=false", "write an archive")?;
    }
    if request.ssh.values().any(Option::is_some) {
        require_same_machine(
            "the socket of an SSH agent",
            "use `default`, with ForwardAgent in ~/.ssh/config",
        )?;
    }
    Ok(())
}

/// Puts the text of the Dockerfile into the request. Returns its path.
fn read_dockerfile(request: &mut Request) -> Result<Option<PathBuf>, Failure> {
    let (path, text) = match (&request.dockerfile, &request.context) {
        (Dockerfile::Text(text), _) => {
            request.dockerfile = Dockerfile::Read(DOCKERFILES[0].to_owned(), text.clone());
            return Ok(None);
        }
        (_, Source::Path(context)) if !FILES.is_directory(context) => return Ok(None),
        (Dockerfile::Default, Source::Path(context)) => find_dockerfile(context, None)?,
        (Dockerfile::Path(path), Source::Path(context)) => find_dockerfile(context, Some(path))?,
        (Dockerfile::Path(path), _) if path.is_absolute() => {
            find_dockerfile(Path::new("/"), Some(path))?
        }
        _ => return Ok(None),
    };
    request.dockerfile = Dockerfile::Read(
        path.file_name().unwrap_or_default().display().to_string(),
        text,
    );
    Ok(Some(path))
}

fn adapt_context(context: &mut Source, dockerfile: Option<PathBuf>) -> Result<(), Failure> {
    let root = match &*context {
Source::Path(path) if FILES.is_directory(path) => caller::directory()?.join(path),
Source::Path(path) => return Err(format!("the build context {} is not a directory; for another host, give an archive as `- <FILE`", path.display()).into()),
Source::Layout(_) => return require_same_machine("a context with oci-layout://", "load the image there, and use docker-image://"),
Source::Git(url) if url.starts_with("file://") => return require_same_machine("a context with file://", "name the directory"),
Source::Stdin => return Ok(caller::open_input(false)?),
_ => return Ok(()),
};
    let ignore = offer_context(&root, dockerfile)?;
    *context = Source::Client(
        Arc::new(Files {
            ignore,
            ..Files::default()
        }),
        root.display().to_string(),
    );
    Ok(())
}

/// A secret and its ID, for a request.
pub(crate) fn secret((id, secret): (String, BuildSecret)) -> (String, Secret) {
    match secret {
        BuildSecret::File(path) => (id, Secret::File(path)),
        BuildSecret::Value(value) => (id, Secret::Value(value)),
        BuildSecret::Variable(name) => (id, Secret::Env(name)),
    }
}

fn read_secret(secret: &Secret) -> io::Result<Vec<u8>> {
    match secret {
        Secret::File(path) => caller::read(path).map_err(at(path)),
        Secret::Value(value) => Ok(value.clone().into_bytes()),
        Secret::Env(name) => caller::variable(name)
            .map(String::into_bytes)
            .ok_or_else(|| io::Error::other(format!("the variable {name} is not set"))),
    }
}

/// A context or the secrets of the caller, for the builder.
#[derive(Debug, Default)]
struct Files {
    ignore: Ignore,
    secrets: BTreeMap<String, Secret>,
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
        let link = caller::link().ok_or(io::ErrorKind::NotConnected)?;
        let top = |path: &String| {
            let name = dockerfile::path::clean(path).split('/').next()?.to_owned();
            (!name.is_empty() && !name.contains(['*', '?', '[', '\\'])).then_some(name)
        };
        let names: Option<Vec<String>> = paths.iter().map(top).collect();
        let copy = cache.join("files");
        link.fetch(Path::new(directory), names.unwrap_or_default(), &copy)?;
        Ok((copy, self.ignore.clone()))
    }

    fn secret(&self, id: &str) -> io::Result<Option<Vec<u8>>> {
        self.secrets.get(id).map(read_secret).transpose()
    }

    /// Agents are forwarded by ssh itself, to `SSH_AUTH_SOCK`.
    fn has_agent(&self, _: &str) -> io::Result<bool> {
        Ok(false)
    }

    fn forward_agent(&self, _: &str, _: UnixStream) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}
