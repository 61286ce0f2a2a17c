//! Instructions as they are written, before variables are expanded.

use crate::error::Lines;
use crate::lines::Heredoc;

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Instruction {
    pub(crate) lines: Lines,
    /// The instruction on one line, for progress output.
    pub(crate) text: String,
    pub(crate) kind: Kind,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Kind {
    From(FromLine),
    /// Names with their defaults.
    Arg(Vec<(String, Option<String>)>),
    Run(RunLine),
    /// A `COPY` or `ADD` instruction.
    Copy(CopyLine),
    Maintainer(String),
    Set(Setting),
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct FromLine {
    pub(crate) image: String,
    pub(crate) platform: Option<String>,
    /// The name of the stage, in lower case.
    pub(crate) name: Option<String>,
}

/// An instruction that changes the image's configuration.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Setting {
    Cmd(Command),
    Entrypoint(Command),
    Env(Vec<(String, String)>),
    Expose(Vec<String>),
    Healthcheck(spec::health::HealthCheck),
    Label(Vec<(String, String)>),
    Onbuild(String),
    Shell(Vec<String>),
    StopSignal(String),
    User(String),
    Volume(Vec<String>),
    Workdir(String),
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Command {
    /// The JSON form: a program and its arguments.
    Exec(Vec<String>),
    /// A script for the shell.
    Shell(String),
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct RunLine {
    pub(crate) command: Command,
    /// A here-document that begins with `#!`, and is executed as a file.
    pub(crate) script: Option<Heredoc>,
    pub(crate) mounts: Vec<String>,
    pub(crate) network: Option<String>,
    pub(crate) security: Option<String>,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct CopyLine {
    pub(crate) is_add: bool,
    pub(crate) sources: Vec<String>,
    pub(crate) heredocs: Vec<Heredoc>,
    pub(crate) destination: String,
    pub(crate) from: Option<String>,
    pub(crate) chown: Option<String>,
    pub(crate) chmod: Option<String>,
    pub(crate) checksum: Option<String>,
    pub(crate) exclude: Vec<String>,
    pub(crate) link: bool,
    pub(crate) parents: bool,
    pub(crate) keep_git_dir: bool,
    pub(crate) unpack: Option<bool>,
}
