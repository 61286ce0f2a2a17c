//! The help of every command, word for word: `snapshots/` has a file for each noun.

use std::collections::BTreeSet;

use clap::{Command, CommandFactory};

use super::without_global_options;
use crate::command_line::CommandLine;

/// `--help` of a command line, on a terminal of 100 columns.
fn help(root: &Command, path: &str) -> String {
    let words = path.split(' ').chain(["--help"]);
    let shown = root.clone().try_get_matches_from(words);
    let shown = shown.expect_err("help, which clap counts as an error");
    without_global_options(&shown.render().to_string())
}

/// The path and the help of `command`, and of all commands below it.
fn helps(root: &Command, command: &Command, path: &str) -> Vec<(String, String)> {
    let mut found = vec![(path.to_owned(), help(root, path))];
    for verb in command.get_subcommands().filter(|verb| !verb.is_hide_set()) {
        found.extend(helps(root, verb, &format!("{path} {}", verb.get_name())));
    }
    found
}

/// A help without its usage line, the only one in which `minictl ps` and `minictl container ls`
/// differ.
fn without_usage(help: &str) -> String {
    let lines = help.lines().filter(|line| !line.starts_with("Usage: "));
    lines.collect::<Vec<_>>().join("\n")
}

fn check(name: &str, helps: &[(String, String)]) {
    let texts = helps
        .iter()
        .map(|(path, help)| format!("$ {path} --help\n{help}"));
    let text = texts.collect::<Vec<_>>().join("\n\n");
    insta::with_settings!({ prepend_module_to_snapshot => false, omit_expression => true }, {
        insta::assert_snapshot!(name, text);
    });
}

/// `tests/rules` reads this list.
#[test]
fn command_names() {
    fn names(command: &Command, path: &str, found: &mut Vec<String>) {
        for verb in command.get_subcommands() {
            let path = format!("{path}{}", verb.get_name());
            found.push(path.clone());
            names(verb, &format!("{path} "), found);
        }
    }
    let mut found = Vec::new();
    names(CommandLine::tree(), "", &mut found);
    insta::with_settings!({ prepend_module_to_snapshot => false, omit_expression => true }, {
        insta::assert_snapshot!("commands", found.join("\n"));
    });
}

#[test]
fn every_duration_has_the_same_notation() {
    let mut commands = vec![CommandLine::tree()];
    let mut checked = 0;
    while let Some(command) = commands.pop() {
        commands.extend(command.get_subcommands());
        for option in command.get_arguments() {
            if option
                .get_value_names()
                .is_none_or(|names| names != ["DURATION"])
            {
                continue;
            }

            let value = clap::Arg::new("value").value_parser(option.get_value_parser().clone());
            let alone = Command::new("test").arg(value);
            for (text, is_valid) in [("1m30s", true), ("1.5h", true), ("2d", true), ("1w", false)] {
                let parsed = alone.clone().try_get_matches_from(["test", text]);
                assert_eq!(parsed.is_ok(), is_valid, "{} {text}", option.get_id());
            }
            checked += 1;
        }
    }
    assert!(checked > 20, "{checked}");
}

#[test]
fn help_texts() {
    let root = CommandLine::command().term_width(100);
    let tree = CommandLine::tree();
    let (nouns, verbs): (Vec<&Command>, Vec<&Command>) = tree
        .get_subcommands()
        .filter(|command| !command.is_hide_set())
        .partition(|command| command.has_subcommands());
    let mut seen = BTreeSet::new();
    for noun in nouns {
        let helps = helps(&root, noun, &format!("minictl {}", noun.get_name()));
        check(noun.get_name(), &helps);
        seen.extend(helps.iter().map(|(_, help)| without_usage(help)));
    }
    let mut others = vec![("minictl".to_owned(), help(&root, "minictl"))];
    for verb in verbs {
        let path = format!("minictl {}", verb.get_name());
        let help = help(&root, &path);
        if !seen.contains(&without_usage(&help)) {
            others.push((path, help));
        }
    }
    check("minictl", &others);
}
