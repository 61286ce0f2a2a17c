//! Checks that all commands and options in README and docs/ exist.

use std::fs;
use std::path::{Path, PathBuf};

use clap::{Arg, Command};

use super::CommandLine;

/// The command lines of a document: in blocks, with or without a prompt, and between backticks.
fn lines(text: &str) -> Vec<String> {
    let mut found = Vec::new();
    let mut in_block = false;
    for line in text.lines() {
        if line.trim_start().starts_with("```") {
            in_block = !in_block;
        } else if in_block {
            let prompted = line.split_once("# ").or_else(|| line.split_once("$ "));
            found.extend(prompted.map(|(_, typed)| typed.to_owned()));
            found.push(line.to_owned());
        } else {
            found.extend(line.split('`').skip(1).step_by(2).map(str::to_owned));
        }
    }
    let typed = found.into_iter().filter_map(|line| {
        // Only the first command of a line counts, without redirections.
        let line = line
            .split(['|', '>', '<', '#', ';', '&', '$'])
            .next()?
            .trim()
            .to_owned();
        line.starts_with("minictl ").then_some(line)
    });
    typed.collect()
}

/// The first word that minictl doesn't know: a verb, or an option of it.
fn unknown(line: &str) -> Option<String> {
    let root = CommandLine::tree();
    let mut command = root;
    let mut words = line.split_whitespace().skip(1);
    while let Some(word) = words.next() {
        let word = word.trim_matches(['[', ']', ',', '\'', '"', '.', '\\']);
        // Every verb has --help, and what follows -- is another program's.
        if matches!(word, "--" | "--help" | "help") {
            return None;
        }
        if let Some(flag) = word.strip_prefix('-').filter(|flag| !flag.is_empty()) {
            let (name, given) = flag
                .split_once('=')
                .map_or((flag, false), |(name, _)| (name, true));
            let known = option(command, name).or_else(|| option(root, name));
            match known {
                None => return Some(word.to_owned()),
                Some(known) if known.get_action().takes_values() && !given => {
                    let optional = known
                        .get_num_args()
                        .is_some_and(|number| number.min_values() == 0);
                    if !optional {
                        words.next();
                    }
                }
                Some(_) => {}
            }
        } else if command.has_subcommands() {
            match command.find_subcommand(word) {
                Some(verb) => command = verb,
                None if word.is_empty() || word.chars().all(|letter| !letter.is_lowercase()) => {
                    return None;
                }
                None => return Some(word.to_owned()),
            }
        } else if command.get_positionals().any(Arg::is_trailing_var_arg_set) {
            return None;
        }
    }
    None
}

/// The last of the options in `-it`, `-H` or `--force`, without the first dash.
fn option<'a>(command: &'a Command, name: &str) -> Option<&'a Arg> {
    let find = |fits: &dyn Fn(&Arg) -> bool| command.get_arguments().find(|known| fits(known));
    match name.strip_prefix('-') {
        Some(long) => find(&|known| {
            let names = known.get_long_and_visible_aliases().unwrap_or_default();
            names.contains(&long)
        }),
        None => {
            let mut last = None;
            for letter in name.chars().take_while(|letter| letter.is_alphabetic()) {
                last = Some(find(&|known| known.get_short() == Some(letter))?);
                if last.is_some_and(|known| known.get_action().takes_values()) {
                    break;
                }
            }
            last
        }
    }
}

/// The Markdown files in `directory` and its subdirectories.
fn pages_below(directory: &Path) -> Vec<PathBuf> {
    let mut pages = Vec::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            pages.extend(pages_below(&path));
        } else if path.extension().is_some_and(|extension| extension == "md") {
            pages.push(path);
        }
    }
    pages
}

#[test]
fn every_command_in_the_documents_parses() {
    let repository = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut pages = pages_below(&repository.join("docs"));
    assert!(pages.len() > 20, "{pages:?}");
    pages.push(repository.join("README.md"));
    let mut seen = 0;
    let mut wrong = Vec::new();
    for page in pages {
        let text = fs::read_to_string(&page).unwrap();
        for line in lines(&text) {
            seen += 1;
            if let Some(word) = unknown(&line) {
                wrong.push(format!("{}: {line}: {word}", page.display()));
            }
        }
    }
    assert!(seen > 150, "{seen} commands were found");
    assert!(wrong.is_empty(), "{wrong:#?}");
}
