//! A command line that isn't understood: what is wrong with it in one sentence, and the exit code.

pub(crate) mod alert;
mod alternatives;
pub(crate) mod builder;
pub(crate) mod compose;
pub(crate) mod container;
pub(crate) mod docker_options;
pub(crate) mod everyday;
pub(crate) mod follow;
pub(crate) mod image;
pub(crate) mod manifest;
pub(crate) mod network;
pub(crate) mod quota;
pub(crate) mod reach;
pub(crate) mod site;
mod spellings;
pub(crate) mod standalone;
pub(crate) mod system;
pub(crate) mod volume;

use std::error::Error as _;
use std::ffi::OsString;
use std::num::{IntErrorKind, ParseIntError};

use clap::error::{ContextKind, ContextValue, ErrorKind};
use console::{print_error, print_stderr};

use crate::command_line::CommandLine;
use crate::failure::{Failure, print};

/// Reads a command line. As in Docker, a switch may have a value: `--init=true`, `-d=false`.
pub(crate) fn parse<T>(
    mut words: Vec<OsString>,
    read: impl Fn(&[OsString]) -> Result<T, clap::Error>,
) -> Result<T, clap::Error> {
    loop {
        match read(&words) {
            Err(error) if resolve_switch(&error, &mut words).is_some() => {}
            Err(error) if spellings::respell(&error, &mut words, CommandLine::tree()).is_some() => {
            }
            parsed => return parsed,
        }
    }
}

/// If the error is about a switch with a value, replaces that word by the switch, or removes it.
fn resolve_switch(error: &clap::Error, words: &mut Vec<OsString>) -> Option<()> {
    let option = context(error, ContextKind::InvalidArg);
    let is_meant = |name: &str| match error.kind() {
        ErrorKind::TooManyValues => name == option,
        // The sign was read as one more letter.
        ErrorKind::UnknownArgument => option == "-=" && name.len() == 2 && name.starts_with('-'),
        _ => false,
    };

    let (index, name, value) = words.iter().enumerate().find_map(|(index, word)| {
        let (name, value) = word.to_str()?.split_once('=')?;
        is_meant(name).then(|| (index, name.to_owned(), value.to_lowercase()))
    })?;

    match value.as_str() {
        "true" | "1" => words[index] = name.into(),
        "false" | "0" => drop(words.remove(index)),
        _ => return None,
    }
    Some(())
}

/// Prints what is wrong with the command line, or the help that was asked for, and returns the exit
/// code: 0 for help, 125 for what isn't understood, as Docker has it, 1 for what is missing (125 in
/// the verbs that start a process).
pub(crate) fn refuse<'a>(error: &clap::Error, tree: impl FnOnce() -> &'a clap::Command) -> i32 {
    let text = without_global_options(&error.render().to_string());
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => {
            return print(&text).map_or_else(Failure::report, |()| 0);
        }
        ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            print_stderr(&text);
            return 1;
        }
        _ => {}
    }

    let typed: Vec<String> = std::env::args_os()
        .skip(1)
        .map(|word| word.to_string_lossy().into_owned())
        .collect();
    if typed == ["help", "all"] {
        return print(&CommandLine::full_help()).map_or_else(Failure::report, |()| 0);
    }

    let (command, path) = command_of(tree(), error, &typed);
    print_error(&message(error, command, &path));
    code(error, &path)
}

/// A verb's help without the options that all verbs have: they would be half of it.
fn without_global_options(help: &str) -> String {
    // A section is a line that is not indented, with the indented and empty lines after it.
    let mut sections: Vec<String> = Vec::new();
    for line in help.split_inclusive('\n') {
        match sections.last_mut() {
            Some(section) if line.starts_with([' ', '\n']) => section.push_str(line),
            _ => sections.push(line.to_owned()),
        }
    }

    let is_global = |section: &String| section.starts_with("Global options:\n");
    let lists_options = |section: &String| {
        let first = section.lines().nth(1);
        first.is_some_and(|line| line.trim_start().starts_with('-'))
    };
    let (Some(global), Some(last)) = (
        sections.iter().position(is_global),
        sections.iter().rposition(lists_options),
    ) else {
        return help.to_owned();
    };

    sections.remove(global);
    let before = sections[..last].concat();
    let after = sections[last..].concat();
    let before = before.trim_end();
    let gap = if after.is_empty() { "" } else { "\n" };
    format!("{before}\n\nGlobal options: see minictl help all\n{gap}{after}")
}

fn code(error: &clap::Error, path: &str) -> i32 {
    let starts_process = matches!(
        path.trim_start_matches("minictl ")
            .trim_start_matches("container "),
        "run" | "create" | "exec"
    );
    match error.kind() {
        ErrorKind::MissingRequiredArgument
        | ErrorKind::TooFewValues
        | ErrorKind::InvalidSubcommand
            if !starts_process =>
        {
            1
        }
        _ => 125,
    }
}

/// What is wrong, and what to use instead or where to read on.
pub(crate) fn message(error: &clap::Error, command: &clap::Command, path: &str) -> String {
    let typed = context(error, ContextKind::InvalidArg);
    let verbs = path.strip_prefix("minictl").unwrap_or(path).trim_start();
    let what = match error.kind() {
        ErrorKind::UnknownArgument if typed.starts_with('-') => {
            let typed = typed.split('=').next().unwrap_or_default();
            let what = format!("unknown option {typed} for {path}");
            if let Some((_, why)) = docker_options::missing(verbs, typed) {
                return format!("{typed} is not supported: {why}");
            }
            if let Some(instead) = alternatives::flag(command, verbs, typed) {
                return format!("{what}: {instead}");
            }

            let flags = command.get_arguments().filter_map(clap::Arg::get_long);
            let flags = flags.map(|flag| format!("--{flag}"));
            format!("{what}{}", did_you_mean(typed, flags))
        }
        ErrorKind::UnknownArgument => format!("{path} takes no argument {typed:?}"),
        ErrorKind::InvalidSubcommand => {
            let typed = context(error, ContextKind::InvalidSubcommand);
            let what = format!("{path} has no command {typed:?}");
            if let Some(instead) = alternatives::verb(command, verbs, &typed) {
                return format!("{what}: {instead}");
            }

            let known = command.get_subcommands().filter(|verb| !verb.is_hide_set());
            let known = known.flat_map(clap::Command::get_name_and_visible_aliases);
            format!("{what}{}", did_you_mean(&typed, known.map(str::to_owned)))
        }
        ErrorKind::MissingRequiredArgument | ErrorKind::TooFewValues => {
            let missing = typed.replace(['<', '>'], "").replace("...", "");
            format!(
                "{path} needs {}",
                missing.split(", ").collect::<Vec<_>>().join(" and ")
            )
        }
        ErrorKind::ValueValidation if let Some(what) = invalid_value(error) => what,
        _ => {
            let text = error.render().to_string();
            let first = text.split("\n\n").next().unwrap_or_default();
            first
                .strip_prefix("error: ")
                .unwrap_or(first)
                .trim_end()
                .replace("\n ", "")
        }
    };

    format!("{what}; see `{path} --help`")
}

/// The error of an option's own parser, if that is about a number or quotes the value, with the
/// option in place of the kind of value. Clap would put its own "invalid value" in front.
fn invalid_value(error: &clap::Error) -> Option<String> {
    let option = context(error, ContextKind::InvalidArg);
    let option = option
        .split(' ')
        .next()
        .filter(|name| name.starts_with('-'))?;

    if let Some(not_a_number) = error.source()?.downcast_ref::<ParseIntError>() {
        let why = match not_a_number.kind() {
            IntErrorKind::PosOverflow | IntErrorKind::NegOverflow => "the number is too large",
            _ => "it is not a valid number",
        };
        let value = context(error, ContextKind::InvalidValue);
        return Some(format!("invalid {option} {value:?}: {why}"));
    }

    let told = error.source()?.to_string();
    let (_, rest) = told.strip_prefix("invalid ")?.split_once(" \"")?;
    Some(format!("invalid {option} \"{rest}"))
}

/// The known word that was mistyped, if there is one: what only begins alike is another word.
fn did_you_mean(typed: &str, known: impl Iterator<Item = String>) -> String {
    let most = if typed.trim_start_matches('-').len() < 5 {
        1
    } else {
        2
    };
    let near = known.map(|word| (strsim::osa_distance(typed, &word), word));
    match near.filter(|(distance, _)| *distance <= most).min() {
        Some((_, word)) => format!(" (did you mean {word}?)"),
        None => String::new(),
    }
}

fn context(error: &clap::Error, kind: ContextKind) -> String {
    match error.get(kind) {
        Some(ContextValue::String(text)) => text.clone(),
        Some(ContextValue::Strings(texts)) => texts.join(", "),
        _ => String::new(),
    }
}

/// The command that refused what was typed, and how it is called: `minictl network create`.
pub(crate) fn command_of<'a>(
    mut command: &'a clap::Command,
    error: &clap::Error,
    typed: &[String],
) -> (&'a clap::Command, String) {
    let unknown = context(error, ContextKind::InvalidSubcommand);
    let mut path = "minictl".to_owned();
    for word in typed {
        if !command.has_subcommands() || *word == unknown {
            break;
        }
        if let Some(verb) = command.find_subcommand(word) {
            path = format!("{path} {}", verb.get_name());
            command = verb;
        }
    }
    (command, path)
}

#[cfg(test)]
mod wording;

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[test]
    fn switches_may_have_a_value() {
        fn check(line: &str, same_as: Option<&str>) {
            let parsed = |line: &str| {
                let words = line.split_whitespace().map(OsString::from);
                parse(words.collect(), CommandLine::read)
                    .ok()
                    .map(|line| format!("{line:?}"))
            };
            assert_eq!(
                parsed(line),
                same_as.map(|line| parsed(line).unwrap()),
                "{line}"
            );
        }
        check(
            "minictl run -e A=true --rm=true --privileged=False -d=true -t=false alpine x --rm=true",
            Some("minictl run -e A=true --rm -d alpine x --rm=true"),
        );
        check("minictl ps --all=1", Some("minictl ps --all"));
        check("minictl run --rm=maybe alpine", None);
    }

    #[test]
    fn a_verbs_help_leaves_out_what_all_verbs_have() {
        fn check(line: &str, expected: &str, missing: &str) {
            let error = CommandLine::try_parse_from(line.split_whitespace()).unwrap_err();
            let help = without_global_options(&error.render().to_string());
            assert!(help.contains(expected), "{line}:\n{help}");
            assert!(!help.contains(missing), "{line}:\n{help}");
        }
        let all = "--data-root <DIR>";
        assert!(CommandLine::full_help().contains(all));
        check("minictl rm --help", "see minictl help all\n\nExample", all);
        check("minictl cluster --help", "see minictl help all\n", all);
        check("minictl help network create", "--subnet", all);
    }

    #[test]
    fn refusals_are_one_sentence_with_dockers_codes() {
        fn check(line: &str, expected: &str, expected_code: i32) {
            let error = CommandLine::try_parse_from(line.split_whitespace()).unwrap_err();
            let typed: Vec<String> = line.split_whitespace().skip(1).map(str::to_owned).collect();
            let (command, path) = command_of(CommandLine::tree(), &error, &typed);
            assert_eq!(
                (
                    message(&error, command, &path).as_str(),
                    code(&error, &path)
                ),
                (expected, expected_code),
                "{line}"
            );
        }
        check(
            "minictl run --foo alpine",
            "unknown option --foo for minictl run; see `minictl run --help`",
            125,
        );
        check(
            "minictl ps --formt x",
            "unknown option --formt for minictl ps (did you mean --format?); see `minictl ps --help`",
            125,
        );
        check(
            "minictl ps web",
            "minictl ps takes no argument \"web\"; see `minictl ps --help`",
            125,
        );
        check(
            "minictl run",
            "minictl run needs IMAGE; see `minictl run --help`",
            125,
        );
        check(
            "minictl exec web",
            "minictl exec needs CONTAINER COMMAND; see `minictl exec --help`",
            125,
        );
        check(
            "minictl rm",
            "minictl rm needs CONTAINER; see `minictl rm --help`",
            1,
        );
        check(
            "minictl rename a",
            "minictl rename needs NEW_NAME; see `minictl rename --help`",
            1,
        );
        check(
            "minictl network create",
            "minictl network create needs NAME; see `minictl network create --help`",
            1,
        );
        check(
            "minictl strat x",
            "minictl has no command \"strat\" (did you mean start?); see `minictl --help`",
            1,
        );
        // A common prefix doesn't make a typo.
        check(
            "minictl frobnicate",
            "minictl has no command \"frobnicate\"; see `minictl --help`",
            1,
        );
        check(
            "minictl deploy stack",
            "minictl has no command \"deploy\": use `minictl up -d` in the folder of the compose file, on one host or in a cluster",
            1,
        );
        check(
            "minictl service restart web",
            "minictl service has no command \"restart\": use `minictl restart APPLICATION/SERVICE`, or `minictl service update --force SERVICE`",
            1,
        );
        check(
            "minictl secrets",
            "minictl has no command \"secrets\": use `minictl secret ls`",
            1,
        );
        check(
            "minictl service update --env=A=b web",
            "unknown option --env for minictl service update: use --env-add ENV or --env-rm NAME",
            125,
        );
        check(
            "minictl node update --label a=b node1",
            "unknown option --label for minictl node update: use --label-add KEY[=VALUE] or --label-rm KEY",
            125,
        );
        check(
            "minictl service create --env-add A=b nginx",
            "unknown option --env-add for minictl service create: use --env ENV",
            125,
        );
        check(
            "minictl run --detach-keys ctrl- alpine",
            "invalid --detach-keys \"ctrl-\": write keys separated by \
             commas, such as ctrl-p,ctrl-q or ctrl-x,a; see `minictl run --help`",
            125,
        );
        check(
            "minictl run --stop-timeout 5s alpine",
            "invalid --stop-timeout \"5s\": it is not a valid number; see `minictl run --help`",
            125,
        );
        check(
            "minictl run --name",
            "a value is required for '--name <NAME>' but none was supplied; see `minictl run --help`",
            125,
        );
    }
}
