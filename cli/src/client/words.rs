//! Splits a command line into its verb, options and operands, without the verb's own parser. The
//! server checks them. It is not asked what they mean, because that decides which files it gets.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;

/// A line for each verb, which a test generates from the complete program:
/// `NOUN VERB|ALIAS: --option|-o= --switch|-s ...`. Switches with only one name are left out. The
/// dots mean that options end at the first operand.
const GRAMMAR: &str = include_str!("grammar.txt");

#[derive(Debug, Default)]
pub(super) struct Words {
    /// Its usual name, such as `volume rm`.
    pub(super) verb: String,
    /// The long names and the values of the options. A switch has the value `true`.
    options: Vec<(String, OsString)>,
    pub(super) operands: Vec<PathBuf>,
}

impl Words {
    pub(super) fn read(typed: impl IntoIterator<Item = impl Into<OsString>>) -> Words {
        let mut words = Words::default();
        let mut typed = typed.into_iter().map(Into::into);
        let global = GRAMMAR
            .lines()
            .find_map(|line| line.strip_prefix(':'))
            .unwrap_or_default();
        let mut own = "";
        while let Some(word) = typed.next() {
            let known = [own, global];
            match word.as_bytes() {
                b"--" => break,
                long @ [b'-', b'-', ..] => {
                    let end = long
                        .iter()
                        .position(|byte| *byte == b'=')
                        .unwrap_or(long.len());
                    words.add_option(known, &long[..end], &long[end..], &mut typed);
                }
                [b'-', letters @ ..] if !letters.is_empty() => {
                    for (index, letter) in letters.iter().enumerate() {
                        if words.add_option(
                            known,
                            &[b'-', *letter],
                            &letters[index + 1..],
                            &mut typed,
                        ) {
                            break;
                        }
                    }
                }
                _ if words.operands.is_empty()
                    && let Some((verb, options)) = find_verb(&words.verb, &word) =>
                {
                    (words.verb, own) = (verb.to_owned(), options)
                }
                _ => {
                    words.operands.push(word.into());
                    if own.ends_with("...") {
                        break;
                    }
                }
            }
        }
        words.operands.extend(typed.map(PathBuf::from));
        words
    }

    /// `rest` follows the name in the same word. Returns whether the option has a value.
    fn add_option(
        &mut self,
        known: [&str; 2],
        name: &[u8],
        rest: &[u8],
        typed: &mut impl Iterator<Item = OsString>,
    ) -> bool {
        let name = String::from_utf8_lossy(name);
        let mut known = known.into_iter().flat_map(str::split_whitespace);
        let option = known
            .find(|entry| entry.split(['|', '=']).any(|spelling| spelling == name))
            .unwrap_or(&name);
        let value = match (rest, option.ends_with('=')) {
            ([], true) => Some(typed.next().unwrap_or_default()),
            ([b'=', value @ ..], _) | (value, true) => Some(OsStr::from_bytes(value).to_owned()),
            (_, false) => None,
        };
        let long = option.split(['|', '=']).take(1).collect();
        let has_value = value.is_some();
        self.options.push((long, value.unwrap_or("true".into())));
        has_value
    }

    pub(super) fn paths(&self, option: &str) -> Vec<PathBuf> {
        let given = self.options.iter().filter(|(name, _)| name == option);
        given.map(|(_, value)| value.into()).collect()
    }

    pub(super) fn texts(&self, option: &str) -> Vec<String> {
        self.paths(option)
            .iter()
            .map(|path| path.display().to_string())
            .collect()
    }

    pub(super) fn is_on(&self, switch: &str) -> bool {
        self.texts(switch)
            .iter()
            .any(|text| text == "1" || text.eq_ignore_ascii_case("true"))
    }
}

/// The whole name and the options of the verb that `word` means after `noun`.
fn find_verb(noun: &str, word: &OsStr) -> Option<(&'static str, &'static str)> {
    GRAMMAR.lines().find_map(|line| {
        let (verb, options) = line.split_once(':')?;
        let (above, names) = verb.rsplit_once(' ').unwrap_or(("", verb));
        (above == noun && names.split('|').any(|name| name == word))
            .then_some((verb.split('|').next()?, options))
    })
}

#[cfg(test)]
mod tests {
    use clap::Subcommand;

    use super::*;
    use crate::command::CommandLine;

    fn describe(command: &clap::Command, verb: &str, text: &mut String) {
        *text += &([verb]
            .into_iter()
            .chain(command.get_all_aliases())
            .collect::<Vec<_>>()
            .join("|")
            + ":");
        let has_parser = verb.split_once(' ').is_some_and(|(noun, _)| {
            noun != "system" && crate::client::Command::has_subcommand(noun)
        });
        for option in command
            .get_arguments()
            .filter(|argument| !has_parser && (verb.is_empty() || !argument.is_global_set()))
        {
            let longs = option
                .get_long()
                .into_iter()
                .chain(option.get_all_aliases().unwrap_or_default());
            let shorts = option
                .get_short()
                .into_iter()
                .chain(option.get_all_short_aliases().unwrap_or_default());
            let names: Vec<_> = longs
                .map(|name| format!("--{name}"))
                .chain(shorts.map(|letter| format!("-{letter}")))
                .collect();
            if !option.is_positional()
                && option.get_action().takes_values()
                && !option.is_require_equals_set()
            {
                assert_eq!(option.get_num_args(), Some(1.into()), "{verb} {option}");
                *text += &format!(" {}=", names.join("|"));
            } else if names.len() > 1 && (verb.is_empty() || names[0] != "--help") {
                *text += &format!(" {}", names.join("|"));
            }
        }
        let is_trailing = command
            .get_positionals()
            .any(clap::Arg::is_trailing_var_arg_set);
        *text += if is_trailing { " ...\n" } else { "\n" };
        for below in command.get_subcommands().filter(|subcommand| {
            subcommand.get_name() != "help" && !matches!(verb, "internal" | "lab")
        }) {
            describe(below, format!("{verb} {}", below.get_name()).trim(), text);
        }
    }

    #[test]
    fn the_grammar_has_the_wording_of_the_complete_program() {
        let mut text = String::new();
        describe(CommandLine::tree(), "", &mut text);
        if std::env::var("INSTA_UPDATE").is_ok_and(|value| value == "always") {
            return std::fs::write("src/client/grammar.txt", text).unwrap();
        }
        assert!(
            text == GRAMMAR,
            "run this test with INSTA_UPDATE=always; if a new option names a file, add it to client/files.rs"
        );
    }

    #[test]
    fn options_are_told_from_values_and_operands() {
        for (line, expected) in [
            ("-H a ps", "ps; --host=a; "),
            (
                "ps -aHb -fname=H",
                "ps; --all=true --host=b --filter=name=H; ",
            ),
            (
                "buildx build -t / --pull .",
                "builder build; --tag=/ --pull=true; .",
            ),
            (
                "exec web curl -H a --env-file b",
                "exec; ; web curl -H a --env-file b",
            ),
            (
                "compose -f up logs -f web --context=c",
                "compose logs; --file=up --follow=true --context=c; web",
            ),
            ("cp -L=false - -- -H", "cp; --follow-link=false; - -H"),
            ("stack deploy", "stack up; ; "),
            ("typo ps", "; ; typo ps"),
        ] {
            let words = Words::read(line.split(' '));
            let options: Vec<_> = words
                .options
                .iter()
                .map(|(name, value)| format!("{name}={}", value.display()))
                .collect();
            let operands: Vec<_> = words
                .operands
                .iter()
                .map(|operand| operand.display().to_string())
                .collect();
            assert_eq!(
                [words.verb, options.join(" "), operands.join(" ")].join("; "),
                expected
            );
        }
    }
}
