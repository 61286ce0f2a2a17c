//! Parses instructions, and groups them into stages.

use spec::duration::Span;
use spec::health::HealthCheck;

use crate::error::{Error, Lines};
use crate::instruction::{Command, CopyLine, FromLine, Instruction, Kind, RunLine, Setting};
use crate::lines::{self, Statement};
use crate::mistake::InstructionError;
use crate::words::{self, Flags};

/// A Dockerfile whose syntax is valid.
#[derive(Debug, Clone, PartialEq)]
pub struct Dockerfile {
    pub(crate) escape: char,
    pub(crate) enforces_checks: bool,
    /// The `ARG` instructions before the first stage.
    pub(crate) arguments: Vec<Instruction>,
    pub(crate) stages: Vec<StageText>,
}

/// A stage as it is written.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct StageText {
    pub(crate) from: FromLine,
    pub(crate) lines: Lines,
    pub(crate) instructions: Vec<Instruction>,
}

/// The known instructions, each with its flags and an example.
const INSTRUCTIONS: [(&str, &[&str], &str); 18] = [
    ("ADD", ADD_FLAGS, "app.tar.gz /srv/"),
    ("ARG", &[], "VERSION=1.0"),
    ("CMD", &[], r#"["node", "server.js"]"#),
    ("COPY", COPY_FLAGS, "package.json /srv/"),
    ("ENTRYPOINT", &[], r#"["/entrypoint.sh"]"#),
    ("ENV", &[], "NAME=value"),
    ("EXPOSE", &[], "80"),
    ("FROM", &["platform"], "debian:13 AS build"),
    ("HEALTHCHECK", HEALTH_FLAGS, "CMD curl -f localhost"),
    ("LABEL", &[], "name=value"),
    ("MAINTAINER", &[], "Ada"),
    ("ONBUILD", &[], "COPY . /srv/"),
    ("RUN", &["mount", "network", "security"], "make"),
    ("SHELL", &[], r#"["/bin/bash", "-c"]"#),
    ("STOPSIGNAL", &[], "SIGQUIT"),
    ("USER", &[], "app"),
    ("VOLUME", &[], "/data"),
    ("WORKDIR", &[], "/srv"),
];
const COPY_FLAGS: &[&str] = &["from", "chown", "chmod", "link", "parents", "exclude"];
const ADD_FLAGS: &[&str] = &[
    "chown",
    "chmod",
    "link",
    "exclude",
    "checksum",
    "keep-git-dir",
    "unpack",
];
const HEALTH_FLAGS: &[&str] = &[
    "interval",
    "timeout",
    "start-period",
    "start-interval",
    "retries",
];

impl Dockerfile {
    /// Parses a Dockerfile.
    ///
    /// # Errors
    /// The first mistake, with its lines.
    pub fn parse(text: &str) -> Result<Dockerfile, Error> {
        let (directives, statements) = lines::read(text)?;
        let mut file = Dockerfile {
            escape: directives.escape,
            enforces_checks: directives.enforces_checks,
            arguments: Vec::new(),
            stages: Vec::new(),
        };
        for statement in &statements {
            let fail = Error::at(statement.lines);
            let instruction = instruction(statement, file.escape).map_err(&fail)?;
            match (&instruction.kind, file.stages.last_mut()) {
                (Kind::From(from), _) => file.stages.push(StageText {
                    from: from.clone(),
                    lines: instruction.lines,
                    instructions: Vec::new(),
                }),
                (_, Some(stage)) => stage.instructions.push(instruction),
                (Kind::Arg(_), None) => file.arguments.push(instruction),
                (_, None) => {
                    return Err(fail(InstructionError::BeforeFrom));
                }
            }
        }
        if file.stages.is_empty() {
            Err(Error::new(
                "it has no FROM instruction; begin with a line such as FROM debian:13",
            ))
        } else {
            Ok(file)
        }
    }
}

/// Parses one instruction that is not part of a file: an `ONBUILD` trigger, or a change of
/// `commit`.
pub(crate) fn single(text: &str) -> Result<Instruction, InstructionError> {
    let (directives, statements) =
        lines::read(text).map_err(|error| InstructionError::Unreadable(error.message))?;
    match statements.as_slice() {
        [statement] => instruction(statement, directives.escape),
        _ => Err(InstructionError::NotOneInstruction),
    }
}

fn instruction(statement: &Statement, escape: char) -> Result<Instruction, InstructionError> {
    let (written, rest) = words::keyword(&statement.text);
    let mut known = INSTRUCTIONS.iter();
    let &(keyword, flags, example) = known
        .find(|(keyword, ..)| keyword.eq_ignore_ascii_case(written))
        .ok_or_else(|| unknown(written, escape))?;
    let (flags, rest) = Flags::take(keyword, rest, flags)?;
    let usage = |why| InstructionError::Usage {
        keyword,
        why,
        example,
    };
    if rest.is_empty() && !matches!(keyword, "CMD" | "ENTRYPOINT") {
        return Err(usage("needs an argument"));
    }
    let list = || -> Result<Vec<String>, InstructionError> {
        Ok(words::json(rest)?.unwrap_or_else(|| lines::arguments(rest, escape)))
    };
    let pairs = || pairs(rest, escape).ok_or_else(|| usage("needs a value for each name"));
    let kind = match keyword {
        "FROM" => Kind::From(from(rest, &flags, usage)?),
        "ARG" => Kind::Arg(arguments(rest, escape).ok_or_else(|| usage("needs a name"))?),
        "RUN" => Kind::Run(run(statement, rest, &flags)?),
        "COPY" | "ADD" => Kind::Copy(copy(statement, keyword == "ADD", list()?, &flags, usage)?),
        "MAINTAINER" => Kind::Maintainer(rest.to_owned()),
        _ => Kind::Set(match keyword {
            "CMD" => Setting::Cmd(command(rest)?),
            "ENTRYPOINT" => Setting::Entrypoint(command(rest)?),
            "ENV" => Setting::Env(pairs()?),
            "EXPOSE" => Setting::Expose(lines::arguments(rest, escape)),
            "HEALTHCHECK" => Setting::Healthcheck(health_check(rest, &flags, usage)?),
            "LABEL" => Setting::Label(pairs()?),
            "ONBUILD" => Setting::Onbuild(trigger(statement, rest, escape)?),
            "SHELL" => {
                let shell = words::json(rest)?.filter(|shell| !shell.is_empty());
                Setting::Shell(shell.ok_or_else(|| usage("needs a list in JSON"))?)
            }
            "STOPSIGNAL" => Setting::StopSignal(rest.to_owned()),
            "USER" => Setting::User(rest.to_owned()),
            "VOLUME" => Setting::Volume(list()?),
            _ => Setting::Workdir(rest.to_owned()),
        }),
    };
    Ok(Instruction {
        lines: statement.lines,
        text: statement.text.clone(),
        kind,
    })
}

fn unknown(written: &str, escape: char) -> InstructionError {
    let keywords = INSTRUCTIONS.map(|(keyword, ..)| keyword);
    match spec::suggest::nearest(&written.to_uppercase(), keywords) {
        Some(keyword) => InstructionError::Misspelled {
            written: written.to_owned(),
            keyword,
        },
        None => InstructionError::UnknownInstruction {
            written: written.to_owned(),
            escape,
        },
    }
}

fn from(
    text: &str,
    flags: &Flags,
    usage: impl Fn(&'static str) -> InstructionError,
) -> Result<FromLine, InstructionError> {
    let (image, name) = match text.split_whitespace().collect::<Vec<_>>()[..] {
        [image] => (image, None),
        [image, word, name] if word.eq_ignore_ascii_case("AS") => (image, Some(name)),
        _ => return Err(usage("takes an image, and optionally AS and a name")),
    };
    let is_valid = |name: &str| {
        name.starts_with(|letter: char| letter.is_ascii_alphabetic())
            && name
                .chars()
                .all(|letter| letter.is_ascii_alphanumeric() || "-_.".contains(letter))
    };
    if let Some(name) = name.filter(|name| !is_valid(name)) {
        return Err(InstructionError::StageName {
            name: name.to_owned(),
        });
    }
    Ok(FromLine {
        image: image.to_owned(),
        platform: flags.one("platform")?,
        name: name.map(str::to_lowercase),
    })
}

fn arguments(text: &str, escape: char) -> Option<Vec<(String, Option<String>)>> {
    let argument = |word: &str| match word.split_once('=') {
        Some(("", _)) => None,
        Some((name, default)) => Some((name.to_owned(), Some(default.to_owned()))),
        None => Some((word.to_owned(), None)),
    };
    let words = words::split(text, escape);
    words.into_iter().map(argument).collect()
}

/// `a=1 b=2`, or the old form, `a the value`.
fn pairs(text: &str, escape: char) -> Option<Vec<(String, String)>> {
    let words = words::split(text, escape);
    if !words.first()?.contains('=') {
        let (name, value) = words::keyword(text);
        return (!value.is_empty()).then(|| vec![(name.to_owned(), value.to_owned())]);
    }
    let pair = |word: &str| {
        let (name, value) = word.split_once('=')?;
        (!name.is_empty()).then(|| (name.to_owned(), value.to_owned()))
    };
    words.into_iter().map(pair).collect()
}

fn command(text: &str) -> Result<Command, InstructionError> {
    Ok(words::json(text)?.map_or_else(|| Command::Shell(text.to_owned()), Command::Exec))
}

fn run(statement: &Statement, text: &str, flags: &Flags) -> Result<RunLine, InstructionError> {
    let is_only_heredoc = lines::arguments(text, '\\').len() == 1;
    let (command, script) = match statement.heredocs.as_slice() {
        [] => (command(text)?, None),
        [heredoc] if is_only_heredoc => (
            Command::Shell(heredoc.body.clone()),
            heredoc.body.starts_with("#!").then(|| heredoc.clone()),
        ),
        _ => (Command::Shell(statement.with_heredocs(text)), None),
    };
    if command == Command::Exec(Vec::new()) {
        return Err(InstructionError::EmptyRun);
    }
    Ok(RunLine {
        command,
        script,
        mounts: flags.all("mount")?,
        network: flags.one("network")?,
        security: flags.one("security")?,
    })
}

fn copy(
    statement: &Statement,
    is_add: bool,
    mut sources: Vec<String>,
    flags: &Flags,
    usage: impl Fn(&'static str) -> InstructionError,
) -> Result<CopyLine, InstructionError> {
    let is_path = |word: &String| lines::heredoc_word(word).is_none();
    let destination = sources
        .pop()
        .filter(|last| is_path(last) && !sources.is_empty())
        .ok_or_else(|| usage("needs a source and a destination"))?;
    sources.retain(is_path);
    Ok(CopyLine {
        is_add,
        sources,
        heredocs: statement.heredocs.clone(),
        destination,
        from: flags.one("from")?,
        chown: flags.one("chown")?,
        chmod: flags.one("chmod")?,
        checksum: flags.one("checksum")?,
        exclude: flags.all("exclude")?,
        link: flags.switch("link")?.unwrap_or(false),
        parents: flags.switch("parents")?.unwrap_or(false),
        keep_git_dir: flags.switch("keep-git-dir")?.unwrap_or(false),
        unpack: flags.switch("unpack")?,
    })
}

fn health_check(
    text: &str,
    flags: &Flags,
    usage: impl Fn(&'static str) -> InstructionError,
) -> Result<HealthCheck, InstructionError> {
    let (form, rest) = words::keyword(text);
    let test = match (form.to_uppercase().as_str(), command(rest)?) {
        ("NONE", _) if rest.is_empty() => vec!["NONE".to_owned()],
        ("CMD", Command::Exec(words)) => [vec!["CMD".to_owned()], words].concat(),
        ("CMD", Command::Shell(line)) if !line.is_empty() => vec!["CMD-SHELL".to_owned(), line],
        _ => return Err(usage("takes NONE, or CMD and a command")),
    };
    let duration = |name| -> Result<_, InstructionError> {
        let span = flags.one(name)?.map(|text| text.parse::<Span>());
        Ok(span.transpose()?.map(|span| span.0))
    };
    let retries = flags.one("retries")?.map(|text| {
        text.parse()
            .map_err(|_| InstructionError::Retries { text: text.clone() })
    });
    let check = HealthCheck {
        test,
        interval: duration("interval")?,
        timeout: duration("timeout")?,
        start_period: duration("start-period")?,
        start_interval: duration("start-interval")?,
        retries: retries.transpose()?,
    };
    check.validate()?;
    Ok(check)
}

/// Checks the instruction after `ONBUILD`, and returns the text that is stored in the image.
fn trigger(statement: &Statement, text: &str, escape: char) -> Result<String, InstructionError> {
    let keyword = words::keyword(text).0.to_uppercase();
    if matches!(keyword.as_str(), "ONBUILD" | "FROM" | "MAINTAINER") {
        return Err(InstructionError::Trigger { keyword });
    }
    let inner = Statement {
        text: text.to_owned(),
        ..statement.clone()
    };
    instruction(&inner, escape)?;
    Ok(statement.with_heredocs(text))
}
