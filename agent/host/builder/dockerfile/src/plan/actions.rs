//! Turns `RUN`, `COPY` and `ADD` into actions. Each function also returns the line for the image's
//! history.

use std::collections::BTreeMap;

use spec::environment;

use super::state::State;
use crate::chmod::Chmod;
use crate::error::{Error, Lines};
use crate::expand::Scope;
use crate::ignore::Ignore;
use crate::instruction::{Command, CopyLine, RunLine};
use crate::mistake::InstructionError;
use crate::mount::{self, MountKind};
use crate::path;
use crate::step::{Action, Copy, Input, Network, Run, Script, Source, Step};
use crate::url::{GitSource, is_git_url, without_password};

const PROXY_VARIABLES: [&str; 5] = [
    "HTTP_PROXY",
    "HTTPS_PROXY",
    "FTP_PROXY",
    "NO_PROXY",
    "ALL_PROXY",
];

pub(super) fn run(
    line: &RunLine,
    lines: Lines,
    state: &State,
    args: &BTreeMap<String, String>,
    mut input: impl FnMut(&str) -> Result<Input, Error>,
) -> Result<(String, Option<Action>), Error> {
    let fail = Error::at(lines);
    let workdir = path::absolute("/", &state.config.working_dir);
    let mut mounts = Vec::new();
    let mut mount_inputs = Vec::new();
    for (index, text) in line.mounts.iter().enumerate() {
        let (mount, from) = mount::parse(text, index, state.scope(), &workdir)
            .map_err(|why| fail(format!("invalid --mount={text}: {why}")))?;
        mount_inputs.push(match (from, &mount.kind) {
            (Some(name), _) => Some(input(&name)?),
            (None, MountKind::Bind { .. }) => Some(Input::Context(None)),
            (None, _) => None,
        });
        mounts.push(mount);
    }
    let script = line.script.as_ref().map(|heredoc| Script {
        path: "/dev/pipes/script".to_owned(),
        content: heredoc.body.clone(),
    });
    let command = match &script {
        Some(script) => &Command::Shell(script.path.clone()),
        None => &line.command,
    };
    let run = Run {
        arguments: state.config.arguments(command),
        script,
        env: state.variables.clone(),
        proxy_env: proxy_env(args, &state.variables),
        user: state.config.user.clone(),
        workdir,
        mounts,
        mount_inputs,
        network: network(line.network.as_deref()).map_err(Error::at(lines))?,
        privileged: is_privileged(line.security.as_deref()).map_err(Error::at(lines))?,
    };
    let mut history = vec!["RUN".to_owned()];
    if !state.arguments.is_empty() {
        history.push(format!("|{}", state.arguments.len()));
        history.extend(state.arguments.iter().cloned());
    }
    history.extend(state.config.arguments(&line.command));
    Ok((history.join(" "), Some(Action::Run(run))))
}

fn network(flag: Option<&str>) -> Result<Network, InstructionError> {
    match flag {
        None | Some("default") => Ok(Network::Default),
        Some("none") => Ok(Network::None),
        Some("host") => Ok(Network::Host),
        Some(other) => Err(InstructionError::Network {
            value: other.to_owned(),
        }),
    }
}

fn is_privileged(flag: Option<&str>) -> Result<bool, InstructionError> {
    match flag {
        None | Some("sandbox") => Ok(false),
        Some("insecure") => Ok(true),
        Some(other) => Err(InstructionError::Security {
            value: other.to_owned(),
        }),
    }
}

/// The proxies of `--build-arg` in upper and lower case, unless the stage sets them itself.
fn proxy_env(args: &BTreeMap<String, String>, variables: &[String]) -> Vec<String> {
    let mut env = Vec::new();
    for (name, value) in args {
        if PROXY_VARIABLES.contains(&name.to_uppercase().as_str()) {
            for name in [name.to_uppercase(), name.to_lowercase()] {
                if environment::get(variables, &name).is_none() {
                    environment::set(&mut env, format!("{name}={value}"));
                }
            }
        }
    }
    env
}

pub(super) fn copy(
    line: &CopyLine,
    lines: Lines,
    state: &State,
    mut input: impl FnMut(&str) -> Result<Input, Error>,
) -> Result<(String, Option<Action>), Error> {
    let from = match line.from.as_deref() {
        None | Some("") => Input::Context(None),
        Some(name) => input(name)?,
    };
    let (history, copy) = expand_copy(line, from, state).map_err(Error::at(lines))?;
    Ok((history, Some(Action::Copy(copy))))
}

fn expand_copy(
    line: &CopyLine,
    from: Input,
    state: &State,
) -> Result<(String, Copy), InstructionError> {
    let scope = state.scope();
    let flag = |value: &Option<String>| -> Result<Option<String>, InstructionError> {
        let value = scope.optional(value.as_deref())?;
        Ok(value.filter(|value| !value.is_empty()))
    };
    let chown = flag(&line.chown)?;
    let chmod = flag(&line.chmod)?;
    let mut history = vec![if line.is_add { "ADD" } else { "COPY" }.to_owned()];
    history.extend(line.parents.then(|| "--parents".to_owned()));
    history.extend(chown.iter().map(|owner| format!("--chown={owner}")));
    history.extend(chmod.iter().map(|mode| format!("--chmod={mode}")));

    let mut sources = Vec::new();
    for word in &line.sources {
        let word = scope.word(word)?;
        history.push(without_password(&word));
        sources.push(source(word, line, flag(&line.checksum)?)?);
    }
    for heredoc in &line.heredocs {
        history.push(format!("<<{}", heredoc.name));
        sources.push(Source::Text {
            name: path::clean(&heredoc.name),
            content: if heredoc.expand {
                scope.heredoc(&heredoc.body)?
            } else {
                heredoc.body.clone()
            },
        });
    }
    let destination = scope.word(&line.destination)?;
    history.push(destination.clone());
    let copy = Copy {
        from,
        sources,
        into_directory: matches!(destination.rsplit('/').next(), Some("" | ".")),
        destination: path::absolute(&state.config.working_dir, &destination),
        chown,
        exclude: exclude(&line.exclude, scope)?,
        parents: line.parents,
        // As in BuildKit, where people rely on it to keep the modes of existing directories.
        link: line.link && chmod.is_none(),
        chmod: chmod.map(|mode| mode.parse()).transpose()?,
    };
    Ok((history.join(" "), copy))
}

fn exclude(patterns: &[String], scope: Scope<'_>) -> Result<Vec<String>, InstructionError> {
    let expanded = patterns.iter().map(|pattern| scope.word(pattern));
    let patterns = expanded.collect::<Result<Vec<_>, _>>()?;
    Ignore::new(patterns.iter().map(String::as_str))?;
    Ok(patterns)
}

fn source(
    word: String,
    line: &CopyLine,
    checksum: Option<String>,
) -> Result<Source, InstructionError> {
    let is_url = word.starts_with("http://") || word.starts_with("https://");
    if !is_url && !is_git_url(&word) {
        return match checksum {
            Some(_) => Err(InstructionError::ChecksumOfPath { path: word }),
            None => Ok(Source::Path {
                pattern: word,
                unpack: line.unpack.unwrap_or(line.is_add),
            }),
        };
    }
    if !line.is_add {
        return Err(InstructionError::CopyOfUrl);
    }
    if is_git_url(&word) {
        let mut source = GitSource::parse(&word, checksum)?;
        source.keep_git_dir |= line.keep_git_dir;
        return Ok(Source::Git(source));
    }
    let is_sha256 = |text: &str| {
        let hex = text.strip_prefix("sha256:").unwrap_or_default();
        hex.len() == 64 && hex.bytes().all(|digit| digit.is_ascii_hexdigit())
    };
    match checksum {
        Some(text) if !is_sha256(&text) => Err(InstructionError::Checksum { text }),
        _ => Ok(Source::Url {
            url: word,
            checksum: checksum.map(|text| text.to_lowercase()),
            unpack: line.unpack.unwrap_or(false),
        }),
    }
}

/// The first step of a stage that starts from the files of a context.
pub(super) fn copy_everything(from: Input, lines: Lines) -> Step {
    let copy = Copy {
        from,
        sources: vec![Source::Path {
            pattern: "/".to_owned(),
            unpack: false,
        }],
        destination: "/".to_owned(),
        into_directory: true,
        chown: None,
        chmod: None,
        exclude: Vec::new(),
        parents: false,
        link: false,
    };
    Step {
        lines,
        text: "COPY / /".to_owned(),
        history: "COPY / /".to_owned(),
        action: Some(Action::Copy(copy)),
    }
}

pub(super) fn warning(action: &Action) -> Option<String> {
    match action {
        Action::Copy(Copy {
            chmod: Some(Chmod::Octal(mode)),
            into_directory: true,
            ..
        }) if mode & 0o111 == 0 => Some(format!(
            "--chmod={mode:o} also applies to directories that are copied or created, and only root can enter those; use a mode such as u=rwX,go=rX"
        )),
        _ => None,
    }
}
