#![forbid(unsafe_code)]
//! Compose files: read, filled in, laid over each other, checked, and turned into what a cluster
//! deploys or one host runs.
//!
//! This loads a stack:
//!
//! ```
//! use compose::{Request, Source};
//!
//! let file = "services: {web: {image: 'nginx:${TAG:-1.27}'}}";
//! let loaded = compose::load(&Request {
//!     stack: "shop".to_owned(),
//!     files: vec![Source::Stdin(file.to_owned())],
//!     directory: "/srv/shop".into(),
//!     ..Request::default()
//! })?;
//!
//! let web = &loaded.stack.services[0];
//! assert_eq!(web.name, "shop/web");
//! assert_eq!(web.task.container.image, "nginx:1.27");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! The files become trees whose every node knows its place (`read`), short forms become long ones
//! (`canonical`), several files one (`project`), and that a [`StackSpec`] or a [`Project`]
//! (`convert`). Nothing of a file is left unread: an unsupported key is a [`Warning`], an unknown
//! one an [`Error`]. The crate reads files and never writes one, and knows no cluster.

mod canonical;
mod convert;
mod discover;
mod document;
mod dotenv;
mod empty;
pub mod encoded;
mod environment;
mod error;
mod extends;
mod extension_keys;
mod file_system;
mod host;
mod include;
mod interpolate;
mod location;
mod merge;
mod profiles;
mod project;
mod read;
mod render;
mod request;
mod resolve;
mod template;
#[cfg(test)]
mod tests;
mod tree;
mod values;
mod view;
mod write;

use std::path::PathBuf;

use model::StackSpec;

pub use discover::{discover, with_stored};
pub use document::Document;
pub use environment::read_env_files;
pub use error::{Error, Location, Warning};
pub use file_system::{FileSystem, PathKind, PlainFile};
pub use host::{
    Build, BuildSecret, HostOptions, Network, Project, Service, Volume, WatchAction, WatchRule,
    built_image,
};
pub use request::{Dialect, Request, Source, Stored, Unresolved};
pub use template::Variable;

use error::{Fault, Result as Outcome};
use location::{Notes, Path};
use project::Merged;
use tree::Node;

/// The result of loading files.
#[derive(Clone, Debug)]
pub struct Loaded {
    /// The stack. `prune` and `allow_dip` are not set, because they are not part of files.
    pub stack: StackSpec,
    /// What is needed to build images and to send files: the directory, the sources of bind mounts,
    /// and the services with their `build` if they have no `image`.
    pub sources: Project,
    /// Ignored or surprising settings, in file order.
    pub warnings: Vec<Warning>,
}

/// Loads files. Returns the first error.
pub fn load(request: &Request) -> Result<Loaded, Error> {
    let notes = Notes::new(request);
    let (stack, sources) = resolved(request, &notes)
        .and_then(Resolved::named)
        .and_then(|resolved| resolved.convert(&notes))
        .map_err(|fault| fault.into_error(&notes))?;
    Ok(Loaded {
        stack,
        sources,
        warnings: error::warnings(&notes),
    })
}

/// The files as one, everything resolved and in long form, as YAML. Loading that gives the same
/// stack. It needs no name.
pub fn render(request: &Request) -> Result<String, Error> {
    let notes = Notes::new(request);
    let rendered = resolved(request, &notes).and_then(|resolved| {
        resolved.convert(&notes)?;
        Ok(write::write(&render::arrange(
            resolved.stack.as_deref(),
            &resolved.root,
            true,
        )))
    });
    rendered.map_err(|fault| fault.into_error(&notes))
}

/// Loads files for one host. The project has the name in the request, in `COMPOSE_PROJECT_NAME`, in
/// the files, or else that of its directory. Returns the first error.
pub fn load_project(request: &Request) -> Result<(Project, Vec<Warning>), Error> {
    // The name comes first, because the files may use it as a variable.
    let request = Request {
        stack: project_name(request)?,
        ..request.clone()
    };
    let mut notes = Notes::for_host(&request);
    if !request.services.is_empty() && !request.only_outline {
        let (outline, _) = load_project(&Request {
            only_printed: true,
            only_outline: true,
            ..request.clone()
        })?;
        notes.needed = Some(outline.with_dependencies(&request.services));
    }
    let loaded = resolved(&request, &notes).and_then(|resolved| {
        Ok(Project {
            directory: resolved.directory,
            files: resolved.files,
            env_files: resolved.env_files,
            disabled: resolved.disabled,
            bind_sources: notes.bind_sources.take(),
            all_resources: request.all_resources,
            ..convert::project(&request.stack, &resolved.root, &notes)?
        })
    });
    let project = loaded.map_err(|fault| fault.into_error(&notes))?;
    Ok((project, error::warnings(&notes)))
}

/// The name of the project, as [`load_project`] finds it. Only the form of the files is checked.
pub fn project_name(request: &Request) -> Result<String, Error> {
    let notes = Notes::for_host(request);
    let found = match request.stack.as_str() {
        "" => match project::load_all(request, &notes) {
            Ok(merged) => Ok(merged.project_name()),
            Err(fault) => name_without_variables(request).ok_or(fault),
        },
        given => Ok(given.to_owned()),
    };
    let checked = found.and_then(|text| name(&text, "project").map_err(Fault::bare));
    checked.map_err(|fault| fault.into_error(&notes))
}

/// Returns the name of files that need variables, unless the name depends on them. A server may
/// have those variables, under that name.
fn name_without_variables(request: &Request) -> Option<String> {
    let [one, other] = ["1", "2"].map(|stand_in| {
        let request = Request {
            stand_in: Some(stand_in),
            ..request.clone()
        };
        let merged = project::load_all(&request, &Notes::for_host(&request));
        merged.ok().map(|merged| merged.project_name())
    });
    one.filter(|name| other.as_ref() == Some(name))
}

struct Resolved {
    /// The directory that paths are relative to.
    directory: PathBuf,
    files: Vec<PathBuf>,
    env_files: Vec<PathBuf>,
    /// Services whose profiles are not enabled.
    disabled: Vec<String>,
    /// `None` if there is no name.
    stack: Option<String>,
    root: Node,
}

impl Resolved {
    fn named(self) -> Outcome<Resolved> {
        match self.stack {
            Some(_) => Ok(self),
            None => {
                let why = "the stack has no name: give one on the command line, or add `name` to the file";
                Err(Fault::new(self.root.at, &Path::default(), why))
            }
        }
    }

    fn convert(&self, notes: &Notes) -> Outcome<(StackSpec, Project)> {
        let stack = self.stack.as_deref().unwrap_or("unnamed");
        let (mut spec, services) = convert::convert(stack, &self.root, notes)?;
        let sources = Project {
            name: stack.to_owned(),
            directory: self.directory.clone(),
            files: self.files.clone(),
            env_files: self.env_files.clone(),
            services,
            disabled: self.disabled.clone(),
            bind_sources: notes.bind_sources.take(),
            ..Project::default()
        };

        for service in &mut spec.services {
            if let Some(naming) = &mut service.task.naming {
                naming.origin = sources.origin();
            }
        }
        Ok((spec, sources))
    }
}

fn resolved(request: &Request, notes: &Notes) -> Outcome<Resolved> {
    let Merged {
        directory,
        files,
        mut root,
        environment,
        at,
    } = project::load_all(request, notes)?;
    let stack = if request.stack.is_empty() {
        match root.given("name") {
            Some(node) => {
                let fault = |why| Fault::new(node.at, &Path::of("name"), why);
                Some(name(node.as_text().unwrap_or_default(), "stack").map_err(fault)?)
            }
            None => None,
        }
    } else {
        Some(name(&request.stack, "stack").map_err(Fault::bare)?)
    };
    let disabled = profiles::select(&mut root, request, &environment, notes)?;
    resolve::resolve(&mut root, &environment, notes)?;
    notes.check_variables()?;
    let env_files = request.env_files.iter();
    Ok(Resolved {
        directory,
        files,
        env_files: env_files.map(|path| request.directory.join(path)).collect(),
        disabled,
        stack,
        root: Node::map(root, at),
    })
}

/// A name as a stack or a project (`what`) may have it.
fn name(text: &str, what: &str) -> Result<String, String> {
    let fits = |c: char| c.is_ascii_alphanumeric() || "_-".contains(c);
    let begins = text.starts_with(|c: char| c.is_ascii_alphanumeric());
    if begins && text.chars().all(fits) && text.len() <= 63 {
        Ok(text.to_owned())
    } else {
        Err(format!(
            "`{text}` is not a valid {what} name: use at most 63 letters, digits, `_` and `-`, and begin with a letter or a digit"
        ))
    }
}
