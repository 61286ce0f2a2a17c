//! Finds the caller's files that a build on another host may read.

use std::io;
use std::path::{Path, PathBuf};

use compose::{BuildSecret, Project};
use dockerfile::{DOCKERFILES, IGNORE_FILES, Ignore};
use sys::error::at;
use sys::files::if_there;

use crate::answer::Source;
pub use crate::build_secret::secret;
use crate::{Caller, Error};

/// Lets another host read what the builds of a project need.
pub(crate) fn offer_project(project: &Project, caller: &Caller) {
    let builds = project
        .services
        .iter()
        .flat_map(|service| &service.host.build);
    for build in builds {
        let inputs = Inputs {
            context: project.directory.join(&build.context),
            dockerfile: build.dockerfile.clone(),
            is_inline: build.dockerfile.is_none() && build.dockerfile_inline.is_some(),
            contexts: build
                .contexts
                .values()
                .map(|path| project.directory.join(path))
                .collect(),
            secrets: build.secrets.values().cloned().collect(),
        };
        // That host gets the same error if it has to build the image.
        let _ = inputs.offer(caller);
        for (id, socket) in &build.ssh {
            caller.offer_agent(id, socket.as_deref());
        }
    }
}

/// The paths that a build names. Contexts that are no directories, such as URLs, are skipped.
pub(crate) struct Inputs {
    pub(crate) context: PathBuf,
    /// Absolute, or relative to the context.
    pub(crate) dockerfile: Option<PathBuf>,
    /// The Dockerfile was given as a text.
    pub(crate) is_inline: bool,
    pub(crate) contexts: Vec<PathBuf>,
    pub(crate) secrets: Vec<BuildSecret>,
}

impl Inputs {
    pub(crate) fn offer(&self, caller: &Caller) -> Result<(), Error> {
        let named = self.dockerfile.as_deref();
        let is_here =
            caller.files().is_directory(&self.context) || named.is_some_and(Path::is_absolute);
        let mut dockerfile = if is_here && !self.is_inline {
            Some(find_dockerfile(&self.context, named, caller)?.0)
        } else {
            None
        };
        for context in [&self.context].into_iter().chain(&self.contexts) {
            // Its ignore file applies only to the main context.
            let dockerfile = dockerfile.take();
            if caller.files().is_directory(context) {
                offer_context(&caller.directory()?.join(context), dockerfile, caller)?;
            }
        }
        for secret in &self.secrets {
            if let BuildSecret::File(path) = secret {
                caller.attach(path);
            }
        }
        Ok(())
    }
}

/// The path and the text of the Dockerfile that was named, or of the default one.
pub(crate) fn find_dockerfile(
    context: &Path,
    named: Option<&Path>,
    caller: &Caller,
) -> Result<(PathBuf, String), Error> {
    let candidates = match named {
        Some(path) => vec![context.join(path)],
        None => DOCKERFILES.map(|name| context.join(name)).to_vec(),
    };
    read_first(context, candidates.clone(), caller)?
        .ok_or_else(|| format!("the Dockerfile {} doesn't exist", candidates[0].display()).into())
}

/// Offers a directory without what its ignore file, or that of the Dockerfile, excludes.
pub(crate) fn offer_context(
    root: &Path,
    dockerfile: Option<PathBuf>,
    caller: &Caller,
) -> Result<Ignore, Error> {
    let candidates = dockerfile
        .map(|path| path.with_added_extension("dockerignore"))
        .into_iter()
        .chain(IGNORE_FILES.map(|name| root.join(name)));
    let (path, text) = read_first(root, candidates, caller)?.unwrap_or_default();
    let ignore = Ignore::parse(&text).map_err(|why| format!("{}: {why}", path.display()))?;
    caller.offer(
        root,
        Source {
            ignore: ignore.clone(),
            ..Source::default()
        },
    );
    Ok(ignore)
}

fn read_first(
    context: &Path,
    paths: impl IntoIterator<Item = PathBuf>,
    caller: &Caller,
) -> io::Result<Option<(PathBuf, String)>> {
    for path in paths {
        if let Some(bytes) = if_there(caller.read_for_build(context, &path)).map_err(at(&path))? {
            return Ok(Some((path, String::from_utf8_lossy(&bytes).into_owned())));
        }
    }
    Ok(None)
}

/// Parses the value of `--ssh`, and returns the ID and the socket. Without a socket, the agent is
/// the default one.
pub fn agent(text: &str) -> (String, Option<PathBuf>) {
    match text.split_once('=') {
        Some((id, socket)) => (id.to_owned(), Some(socket.into())),
        None => (text.to_owned(), None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_files_or_variables() {
        let file = |path: &str| Some(BuildSecret::File(path.into()));
        let variable = |name: &str| Some(BuildSecret::Variable(name.to_owned()));
        for (text, expected) in [
            ("id=a,src=f", file("f")),
            ("id=a", file("a")),
            ("id=SET", variable("SET")),
            ("id=a,env=B", variable("B")),
            ("type=env,id=a,src=B", variable("B")),
            ("src=f", None),
            ("id=a,src=f,env=B", None),
        ] {
            let parsed = secret(text, |name| name == "SET");
            assert_eq!(parsed.ok().map(|(_, secret)| secret), expected, "{text}");
        }
    }
}
