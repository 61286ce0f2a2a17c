//! Other ways to write a command line: `-p` in any place, and the former names of commands. Pure.
//!
//! A line is only rewritten after the parser has refused it, so a valid one never changes.

use std::ffi::OsString;

use clap::error::{ContextKind, ErrorKind};
use clap::{Arg, Command};

use super::context;

/// The commands that scripts may still have, each with its name today.
const FORMER_NAMES: &[(&str, &str)] = &[
    ("compose env", "env"),
    ("compose history", "deployments"),
    ("compose rollback", "rollback"),
    ("stack history", "deployments"),
    ("stack plan", "stack up --dry-run"),
    ("stack rollback", "rollback"),
    ("follow logs", "deployments --log -p"),
];

/// Docker's commands that have no `-p`, each with the one that does the same for an application.
const FOR_APPLICATIONS: &[(&str, &str)] = &[
    ("doctor", "why"),
    ("events", "compose events"),
    ("service logs", "logs"),
    ("service ls", "stack services"),
    ("volume ls", "compose volumes"),
];

/// The names that the help gives to an argument that is an application.
const APPLICATION_ARGUMENTS: [&str; 2] = ["STACK", "APPLICATION"];

/// Rewrites the `words` that have caused an error. Returns `None` if they have no other meaning.
pub(super) fn respell(
    error: &clap::Error,
    words: &mut Vec<OsString>,
    tree: &Command,
) -> Option<()> {
    match error.kind() {
        ErrorKind::InvalidSubcommand => {
            rename(&context(error, ContextKind::InvalidSubcommand), words, tree)
        }
        ErrorKind::UnknownArgument => {
            let option = context(error, ContextKind::InvalidArg);
            let is_application = matches!(option.as_str(), "-p" | "--project-name");
            is_application.then(|| move_application(&option, words, tree))?
        }
        _ => None,
    }
}

fn rename(verb: &str, words: &mut Vec<OsString>, tree: &Command) -> Option<()> {
    let verb_at = words.iter().rposition(|word| word == verb)?;
    let (noun_at, noun) = *commands(&words[..verb_at], tree).first()?;
    let former = format!("{} {verb}", noun.get_name());
    let (_, name) = FORMER_NAMES.iter().find(|(known, _)| *known == former)?;

    words.remove(verb_at);
    words.splice(noun_at..=noun_at, name.split(' ').map(OsString::from));
    Some(())
}

/// Moves `-p NAME` to the place where its command expects the application.
fn move_application(option: &str, words: &mut Vec<OsString>, tree: &Command) -> Option<()> {
    let at = words.iter().position(|word| word == option)?;
    let name = words.get(at + 1)?.clone();
    let mut others = words.clone();
    let pair: Vec<OsString> = others.drain(at..at + 2).collect();

    let path = commands(&others, tree);
    let names: Vec<&str> = path.iter().map(|(_, command)| command.get_name()).collect();
    if let Some((_, other)) = FOR_APPLICATIONS
        .iter()
        .find(|(known, _)| *known == names.join(" "))
    {
        let (first, last) = (path.first()?.0, path.last()?.0);
        let replacement = other.split(' ').map(OsString::from).chain(pair);
        others.splice(first..=last, replacement);
        *words = others;
        return Some(());
    }

    let takes_option = |command: &Command| {
        let mut options = command.get_arguments();
        options.any(|known| known.get_id() == "project_name")
    };
    if let Some((command_at, _)) = path.iter().find(|(_, command)| takes_option(command)) {
        others.splice(command_at + 1..command_at + 1, pair);
    } else {
        let (_, verb) = path.last()?;
        let operand = verb.get_positionals().next()?;
        let label = operand.get_value_names()?.first()?.as_str();
        if APPLICATION_ARGUMENTS.contains(&label) {
            others.push(name);
        } else if label.starts_with("SERVICE") || names == ["inspect"] {
            qualify_services(name.to_str()?, operand, &mut others, tree)?;
        } else {
            return None;
        }
    }

    (others != *words).then(|| *words = others)
}

/// Puts an application before the services that are the values of `operand`: `shop/web` for `web`.
/// Returns `None` if there is no service, or one is of another application.
fn qualify_services(
    application: &str,
    operand: &Arg,
    words: &mut [OsString],
    tree: &Command,
) -> Option<()> {
    for (index, service) in values_of(operand, words, tree)?.iter().enumerate() {
        let qualified = match service.split_once('/') {
            Some((own, _)) if own == application => continue,
            Some(_) => return None,
            None => format!("{application}/{service}"),
        };

        // The same word may also be the value of an option, so the parser says which one it is.
        let is_operand = |at: &usize| {
            let mut changed = words.to_vec();
            changed[*at] = qualified.clone().into();
            values_of(operand, &changed, tree).is_some_and(|now| now.get(index) == Some(&qualified))
        };
        let at = (1..words.len())
            .filter(|at| words[*at] == **service)
            .find(is_operand)?;
        words[at] = qualified.into();
    }
    Some(())
}

/// Returns the values that the words give to an argument of their verb.
fn values_of(argument: &Arg, words: &[OsString], tree: &Command) -> Option<Vec<String>> {
    let matches = tree.clone().try_get_matches_from(words).ok()?;
    let levels = std::iter::successors(Some(&matches), |above| Some(above.subcommand()?.1));
    let values = levels.last()?.get_raw(argument.get_id().as_str())?;
    values
        .map(|value| Some(value.to_str()?.to_owned()))
        .collect()
}

/// Returns the commands that the words name, each with the position of its name.
fn commands<'a>(words: &[OsString], tree: &'a Command) -> Vec<(usize, &'a Command)> {
    let mut path = Vec::new();
    let mut command = tree;
    for (at, word) in words.iter().enumerate().skip(1) {
        if let Some(below) = command.find_subcommand(word) {
            path.push((at, below));
            command = below;
        }
    }
    path
}

#[cfg(test)]
mod tests {
    use super::super::parse;
    use super::*;
    use crate::command_line::CommandLine;

    fn parsed(line: &str) -> Option<String> {
        let words = ["minictl"].into_iter().chain(line.split(' '));
        let line = parse(words.map(OsString::from).collect(), CommandLine::read);
        line.ok().map(|line| format!("{line:?}"))
    }

    #[test]
    fn the_application_can_be_named_anywhere() {
        for (line, same_as) in [
            ("compose plan -p shop", "compose -p shop plan"),
            ("compose logs -f -p shop web", "compose -p shop logs -f web"),
            ("-p shop logs web", "logs -p shop web"),
            ("-H prod -p shop compose ps", "-H prod compose -p shop ps"),
            ("stack ps -p shop -q", "stack ps -q shop"),
            ("stack up -p shop", "stack up shop"),
            ("service ls -q -p shop", "stack services -q shop"),
            ("follow now --project-name shop", "follow now shop"),
            ("volume ls -p shop", "compose -p shop volumes"),
            ("inspect -p shop web", "inspect shop/web"),
            (
                "service ps -p shop web shop/db",
                "service ps shop/web shop/db",
            ),
            ("service scale -p shop web=3", "service scale shop/web=3"),
            (
                "service update -p shop --hostname web web",
                "service update --hostname web shop/web",
            ),
        ] {
            assert_eq!(parsed(line), Some(parsed(same_as).unwrap()), "{line}");
        }
        for line in [
            "node ls -p shop",
            "rm -p shop",
            "service rm -p shop bank/web",
            "stack up -p shop blog",
            "-p shop",
        ] {
            assert_eq!(parsed(line), None, "{line}");
        }
    }

    #[test]
    fn former_names_still_work() {
        for (line, same_as) in [
            ("compose -p shop rollback --to 3", "rollback -p shop --to 3"),
            ("stack history shop", "deployments shop"),
            ("stack plan -c a.yaml", "stack up --dry-run -c a.yaml"),
            ("follow logs shop", "deployments -p shop --log"),
        ] {
            assert_eq!(parsed(line), Some(parsed(same_as).unwrap()), "{line}");
        }
    }
}
