//! The paths that a forwarded command names. The server can read and write nothing else.
//!
//! Most mistakes in these files are ignored here, because the server reports them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use compose::{Project, Request};
use spec::security::SecurityOption;

use crate::answer::{Destination, Source};
use crate::build_inputs::{self, Inputs};
use crate::{Caller, Error, Place, StackFiles, binds, compose_files};

/// A path of the client that a command line names, and what the command does with it.
#[derive(Debug)]
pub enum FileArgument {
    /// A small file, which is sent with the command.
    SmallFile(PathBuf),
    /// A large file, which the server may ask for.
    Archive(PathBuf),
    /// A file that the command writes.
    Output(PathBuf),
    /// A file that the command writes, and that must not exist yet.
    NewOutput(PathBuf),
    /// The ends of `cp`, as they were typed.
    Copy {
        /// What is copied.
        source: PathBuf,
        /// Where it is copied to.
        target: PathBuf,
        /// Whether the target of a source that is a symbolic link is copied.
        follow_link: bool,
        /// Whether copies on the client keep their owners.
        keep_owners: bool,
    },
    /// A value of `--ssh`: an SSH agent that builds may use.
    Agent(String),
    /// The inputs and outputs of `build`.
    Build(BuildFiles),
    /// Compose files, and all that they refer to.
    Project(ProjectFiles),
}

/// The options of `build` that name paths, as they were typed.
#[derive(Debug)]
pub struct BuildFiles {
    /// The build context: a directory, a URL, or `-`.
    pub context: PathBuf,
    /// The value of `--file`.
    pub dockerfile: Option<PathBuf>,
    /// The values of `--build-context`.
    pub contexts: Vec<String>,
    /// The values of `--secret`.
    pub secrets: Vec<String>,
    /// The values of `--output`.
    pub outputs: Vec<String>,
}

/// The options that choose a compose project or a stack, as they were typed.
#[derive(Debug, Default)]
pub struct ProjectFiles {
    /// What the command does with the project.
    pub purpose: ProjectUse,
    /// The compose files; the default ones if this is empty.
    pub files: Vec<PathBuf>,
    /// The files of variables for the compose files.
    pub env_files: Vec<PathBuf>,
    /// The files of variables for the container of `compose run`.
    pub container_env_files: Vec<PathBuf>,
    /// The directory at which relative paths start.
    pub directory: Option<PathBuf>,
    /// The name of the project or the stack.
    pub name: Option<String>,
    /// The profiles to enable.
    pub profiles: Vec<String>,
    /// The services whose profiles are enabled too.
    pub services: Vec<String>,
    /// Whether networks and volumes that no service uses are included.
    pub all_resources: bool,
}

/// What a command does with compose files. That decides how much of what they name is sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ProjectUse {
    /// It only finds containers by them.
    #[default]
    Select,
    /// It reads the settings of the services.
    Read,
    /// It builds their images.
    Build,
    /// It builds their images, and creates their containers or deploys them as a stack.
    Start,
    /// It builds their images and deploys them as a stack.
    Deploy,
}

impl FileArgument {
    /// Returns the seccomp filters among the values of `--security-opt`.
    pub fn seccomp_filters(options: &[String]) -> impl Iterator<Item = FileArgument> {
        options.iter().filter_map(|option| match option.parse() {
            Ok(SecurityOption::SeccompFile(path)) => Some(FileArgument::SmallFile(path)),
            _ => None,
        })
    }

    /// Records the small files, and offers the trees and the destinations.
    pub(crate) fn offer(self, caller: &Caller) -> Result<(), Error> {
        match self {
            FileArgument::SmallFile(path) => caller.attach(&path),
            FileArgument::Archive(path) => caller.offer(&path, Source::default()),
            FileArgument::NewOutput(path) if path.symlink_metadata().is_ok() => {
                return Err(format!("{} exists; name a new path", path.display()).into());
            }
            FileArgument::Output(path) | FileArgument::NewOutput(path) => {
                caller.expect(&path, Destination::File)
            }
            FileArgument::Copy {
                source,
                target,
                follow_link,
                keep_owners,
            } => match (Place::of(&source), Place::of(&target)) {
                (Place::Host(path), Place::Container(..)) => {
                    let source = Source {
                        keep_link: !follow_link,
                        ..Source::default()
                    };
                    caller.offer(path, source);
                }
                (Place::Container(_, source), Place::Host(path)) => {
                    let source = source.to_owned();
                    caller.expect(
                        path,
                        Destination::Copy {
                            source,
                            keep_owners,
                        },
                    );
                }
                _ => {}
            },
            FileArgument::Agent(text) => {
                let (id, socket) = build_inputs::agent(&text);
                caller.offer_agent(&id, socket.as_deref());
            }
            FileArgument::Build(files) => files.offer(caller)?,
            FileArgument::Project(files) => files.offer(caller)?,
        }
        Ok(())
    }
}

impl BuildFiles {
    fn offer(mut self, caller: &Caller) -> Result<(), Error> {
        let is_inline = self.dockerfile.take_if(|name| name == "-").is_some();
        if is_inline && self.context != Path::new("-") {
            caller.read_input()?;
        }
        if let Some(path) = &mut self.dockerfile
            && caller.files().is_directory(&self.context)
        {
            *path = caller.directory()?.join(&path);
        }
        for (path, destination) in self.outputs.iter().filter_map(|text| output(text)) {
            caller.expect(&path, destination);
        }
        let secret =
            |text: &String| build_inputs::secret(text, |name| caller.variable(name).is_some()).ok();
        let named_context = |text: &String| Some(text.split_once('=')?.1.into());
        let inputs = Inputs {
            context: self.context,
            dockerfile: self.dockerfile,
            is_inline,
            contexts: self.contexts.iter().filter_map(named_context).collect(),
            secrets: self
                .secrets
                .iter()
                .filter_map(secret)
                .map(|(_, source)| source)
                .collect(),
        };
        inputs.offer(caller)
    }
}

/// Returns where an `--output` of a build is written, unless that is standard output or the server.
fn output(text: &str) -> Option<(PathBuf, Destination)> {
    if !text.contains('=') {
        return (text != "-").then(|| (text.into(), Destination::Directory));
    }
    let mut fields = BTreeMap::from_iter(spec::fields::fields(text).ok()?);
    let path = fields.remove("dest")?.filter(|path| path != "-")?;
    Some(match fields.remove("type").flatten().as_deref() {
        Some("local") => (path.into(), Destination::Directory),
        _ => (path.into(), Destination::File),
    })
}

impl ProjectFiles {
    /// Loads the compose files as the verb will, which records all that they refer to.
    fn offer(self, caller: &Caller) -> Result<(), Error> {
        let directory = self.directory.as_deref();
        let found = compose_files::request(&self.files, &self.env_files, directory, caller)?;
        let _ = compose::read_env_files(&self.container_env_files, &found);
        let request = Request {
            stack: self.name.unwrap_or_default(),
            profiles: self.profiles,
            services: self.services,
            all_resources: self.all_resources,
            only_printed: !matches!(self.purpose, ProjectUse::Start | ProjectUse::Deploy),
            only_outline: self.purpose == ProjectUse::Select,
            ..found
        };
        if self.purpose == ProjectUse::Deploy {
            return offer_stack(request, caller);
        }

        // The server may have variables without which the files don't load.
        let loaded = request.with_stand_ins().find_map(|request| {
            let (project, _) = compose::load_project(&request).ok()?;
            Some((project, request))
        });
        let (project, request) = match loaded {
            Some(loaded) => loaded,
            // The server may deploy it as a stack, which can have other settings.
            None if self.purpose == ProjectUse::Start => return offer_stack(request, caller),
            None => return Ok(()),
        };
        if matches!(self.purpose, ProjectUse::Build | ProjectUse::Start) {
            build_inputs::offer_project(&project, caller);
        }
        if self.purpose == ProjectUse::Start {
            // A stack reads more files, such as the secrets of its backups.
            let _ = compose::load(&as_stack(request.clone()));
            caller.commit(&project.directory);
            attach_files(&project, caller)?;
            // The server also looks for writable mounts in the other profiles.
            let mounts = binds::of_all_profiles(&request);
            binds::offer(&mounts.iter().collect::<Vec<_>>(), caller)?;
        }
        Ok(())
    }
}

/// Gives a request the name that a stack needs. The server reports an invalid one.
fn as_stack(mut request: Request) -> Request {
    if let Ok(name) = compose::project_name(&request) {
        request.stack = name;
    }
    request
}

fn offer_stack(request: Request, caller: &Caller) -> Result<(), Error> {
    let request = as_stack(request);

    let mut requests = request.with_stand_ins();
    let loaded = requests.find_map(|request| Some((compose::load(&request).ok()?, request)));
    let Some((loaded, request)) = loaded else {
        return Ok(());
    };
    caller.commit(&loaded.sources.directory);
    StackFiles::new(loaded.stack, loaded.sources, &request).offer(caller)
}

fn attach_files(project: &Project, caller: &Caller) -> Result<(), Error> {
    let secrets = project.secrets.iter().map(|secret| &secret.labels);
    let labels = secrets.chain(project.configs.iter().map(|config| &config.labels));
    for path in labels.filter_map(|labels| labels.get(Project::FILE_LABEL)) {
        // The answer is recorded, so that the server can refuse a directory.
        caller.files().is_directory(Path::new(path));
    }
    for service in &project.services {
        for filter in FileArgument::seccomp_filters(&service.spec.task.container.security_opt) {
            filter.offer(caller)?;
        }
    }
    Ok(())
}
