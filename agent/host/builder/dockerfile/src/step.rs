//! The plan of a build. All variables in it are expanded, and all paths in images are absolute.
//!
//! An [`Action`] can be serialized: together with the files that it reads, that is its key in the
//! build cache.

use serde::Serialize;

use crate::chmod::Chmod;
use crate::config::Config;
use crate::error::{Error, Lines};
use crate::mount::{Mount, MountKind};
use crate::url::GitSource;

/// The stages that a target needs.
#[derive(Debug, Clone, PartialEq)]
pub struct Plan {
    /// The stages, each after those that it reads. The last one is the target.
    pub stages: Vec<Stage>,
    /// What is allowed, but probably a mistake.
    pub warnings: Vec<Error>,
}

/// A stage.
#[derive(Debug, Clone, PartialEq)]
pub struct Stage {
    /// The name after `AS`, or one such as `stage-0`.
    pub name: String,
    /// What it starts from; `None` for `scratch`. Never a context.
    pub base: Option<Input>,
    /// The platform of the stage, as `OS/ARCH[/VARIANT]`.
    pub platform: String,
    /// The steps of the stage, one for each instruction.
    pub steps: Vec<Step>,
    /// The configuration after the last step.
    pub config: Config,
    /// The author that `MAINTAINER` names.
    pub author: Option<String>,
}

/// Where files come from.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Input {
    /// The build context, or the additional one with this name.
    Context(Option<String>),
    /// The result of the stage with this index in [`Plan::stages`].
    Stage(usize),
    /// An image.
    Image(ImageName),
}

/// An image that a build needs.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ImageName {
    /// The reference of the image, as in the Dockerfile.
    pub reference: String,
    /// The platform of the image, as `OS/ARCH[/VARIANT]`.
    pub platform: String,
}

/// An instruction.
#[derive(Debug, Clone, PartialEq)]
pub struct Step {
    /// Its lines; for an `ONBUILD` trigger, those of `FROM`.
    pub lines: Lines,
    /// The instruction as it is written, on one line.
    pub text: String,
    /// Its entry in the image's history.
    pub history: String,
    /// How it makes a layer; `None` if it only changes the configuration.
    pub action: Option<Action>,
}

/// Something that changes files.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub enum Action {
    /// A `RUN` instruction.
    Run(Run),
    /// A `COPY` or `ADD` instruction.
    Copy(Copy),
    /// `WORKDIR`: creates a directory and its parents.
    MakeDirectory {
        /// The directory.
        path: String,
        /// The owner of new directories; `None` for root.
        owner: Option<String>,
    },
}

/// A command that runs in a container.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Run {
    /// The program and its arguments.
    pub arguments: Vec<String>,
    /// A file that the command executes.
    pub script: Option<Script>,
    /// `NAME=VALUE`, from `ENV` and `ARG`.
    pub env: Vec<String>,
    /// Variables such as `HTTP_PROXY`. They need no `ARG`, and don't affect the cache.
    #[serde(skip)]
    pub proxy_env: Vec<String>,
    /// `USER[:GROUP]`; empty for root.
    pub user: String,
    /// The working directory.
    pub workdir: String,
    /// The mounts given with `--mount`.
    pub mounts: Vec<Mount>,
    /// The source of the files of each mount.
    #[serde(skip)]
    pub mount_inputs: Vec<Option<Input>>,
    /// The network chosen with `--network`.
    pub network: Network,
    /// Whether the command has `--security=insecure`.
    pub privileged: bool,
}

/// A here-document that begins with `#!`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Script {
    /// Where the command expects it.
    pub path: String,
    /// The content of the script.
    pub content: String,
}

/// The network of a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub enum Network {
    /// The command uses the network of the build.
    Default,
    /// The command has only a loopback interface.
    None,
    /// The command uses the host's network.
    Host,
}

/// Files that are copied into the image.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Copy {
    /// Where sources that are paths are. The cache depends only on their content.
    #[serde(skip)]
    pub from: Input,
    /// What is copied, in this order.
    pub sources: Vec<Source>,
    /// An absolute path.
    pub destination: String,
    /// The destination was written as a directory, so files are copied into it.
    pub into_directory: bool,
    /// `USER[:GROUP]` of the copies and of new directories.
    pub chown: Option<String>,
    /// The mode of the copies.
    pub chmod: Option<Chmod>,
    /// Patterns of files to leave out, relative to each source.
    pub exclude: Vec<String>,
    /// The directories that lead to each source are copied too.
    pub parents: bool,
    /// The layer is made without looking at the layers below it.
    pub link: bool,
}

/// A source of `COPY` or `ADD`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub enum Source {
    /// Files of the input.
    Path {
        /// It may have wildcards.
        pattern: String,
        /// Tar archives are extracted.
        unpack: bool,
    },
    /// A here-document.
    Text {
        /// The name of the file.
        name: String,
        /// The content of the file.
        content: String,
    },
    /// A file to download.
    Url {
        /// The URL of the file, which begins with `http://` or `https://`.
        url: String,
        /// The expected digest, `sha256:HEX`.
        checksum: Option<String>,
        /// A tar archive is extracted.
        unpack: bool,
    },
    /// A Git repository.
    Git(GitSource),
}

impl Action {
    /// The paths that it reads, each with its input. Those of `COPY` may have wildcards.
    pub fn paths(&self) -> Vec<(&Input, &str)> {
        match self {
            Action::Run(run) => run
                .mounts
                .iter()
                .zip(&run.mount_inputs)
                .filter_map(|(mount, input)| match &mount.kind {
                    MountKind::Bind { source } | MountKind::Cache { source, .. } => {
                        Some((input.as_ref()?, &**source))
                    }
                    _ => None,
                })
                .collect(),
            Action::Copy(copy) => copy
                .sources
                .iter()
                .filter_map(|source| match source {
                    Source::Path { pattern, .. } => Some((&copy.from, &**pattern)),
                    _ => None,
                })
                .collect(),
            Action::MakeDirectory { .. } => Vec::new(),
        }
    }

    /// The inputs that it reads, besides the layers below it.
    pub fn inputs(&self) -> Vec<&Input> {
        match self {
            Action::Run(run) => run.mount_inputs.iter().flatten().collect(),
            Action::Copy(copy) => vec![&copy.from],
            Action::MakeDirectory { .. } => Vec::new(),
        }
    }
}
