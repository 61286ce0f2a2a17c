//! Wildcards: `*`, `?`, `[a-z]` and `**`.

use std::iter::Peekable;
use std::str::Chars;

/// A pattern that can't be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the pattern {text} has a [ that is not closed; write [[] to match a [")]
pub struct PatternError {
    /// The pattern as it was written.
    pub text: String,
}

/// A pattern for a name, a path or a text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pattern(Vec<Token>);

#[derive(Debug, Clone, PartialEq, Eq)]
enum Token {
    Letter(char),
    /// One character that is in one of the ranges, or in none of them.
    Class {
        negated: bool,
        ranges: Vec<(char, char)>,
    },
    /// Matches any characters except `/`.
    Name,
    /// Matches any characters.
    Anything,
    /// `**/`: any number of directories, or none.
    Directories,
}

impl Pattern {
    /// Parses a pattern for paths, in the syntax of Go's `filepath.Match`. In addition, `**`
    /// matches any number of directories.
    ///
    /// # Errors
    /// A `[` that is not closed.
    pub fn for_paths(text: &str) -> Result<Pattern, PatternError> {
        let mut tokens = Vec::new();
        let mut letters = text.chars().peekable();
        while let Some(letter) = letters.next() {
            tokens.push(match letter {
                '*' if letters.next_if_eq(&'*').is_none() => Token::Name,
                '*' if letters.next_if_eq(&'/').is_some() => Token::Directories,
                '*' => Token::Anything,
                '?' => any_but(vec![('/', '/')]),
                '[' => class(&mut letters).ok_or_else(|| PatternError {
                    text: text.to_owned(),
                })?,
                '\\' => Token::Letter(letters.next().unwrap_or('\\')),
                letter => Token::Letter(letter),
            });
        }
        Ok(Pattern(tokens))
    }

    /// Parses the pattern of `${NAME#PATTERN}`, where `*` and `?` also match `/`.
    pub(crate) fn for_text(text: &str) -> Pattern {
        let mut tokens = Vec::new();
        let mut letters = text.chars();
        while let Some(letter) = letters.next() {
            tokens.push(match letter {
                '*' => Token::Anything,
                '?' => any_but(Vec::new()),
                '\\' => Token::Letter(letters.next().unwrap_or('\\')),
                letter => Token::Letter(letter),
            });
        }
        Pattern(tokens)
    }

    /// Whether a path has wildcards.
    pub fn has_wildcards(text: &str) -> bool {
        text.contains(['*', '?', '['])
    }

    /// Whether all of `text` matches.
    pub fn matches(&self, text: &str) -> bool {
        matches(&self.0, text, &|tokens, rest| {
            tokens.is_empty() && rest.is_empty()
        })
    }

    /// Whether `path` or one of its parent directories matches.
    pub(crate) fn covers(&self, path: &str) -> bool {
        matches(&self.0, path, &|tokens, rest| {
            tokens.is_empty() && (rest.is_empty() || rest.starts_with('/'))
        })
    }

    /// Whether a path below `directory` could match.
    pub(crate) fn reaches_below(&self, directory: &str) -> bool {
        matches(&self.0, &format!("{directory}/"), &|_, rest| {
            rest.is_empty()
        })
    }
}

fn any_but(ranges: Vec<(char, char)>) -> Token {
    Token::Class {
        negated: true,
        ranges,
    }
}

/// Parses what follows a `[`.
fn class(letters: &mut Peekable<Chars<'_>>) -> Option<Token> {
    let negated = letters.next_if_eq(&'^').is_some();
    let member = |letters: &mut Peekable<Chars<'_>>| match letters.next()? {
        '\\' => letters.next(),
        letter => Some(letter),
    };
    let mut ranges = Vec::new();
    while letters.next_if_eq(&']').is_none() {
        let first = member(letters)?;
        let last = match letters.next_if_eq(&'-') {
            Some(_) => member(letters)?,
            None => first,
        };
        ranges.push((first, last));
    }
    Some(Token::Class { negated, ranges })
}

/// Matches by backtracking, until `is_done` accepts the remaining tokens and text.
fn matches(tokens: &[Token], text: &str, is_done: &impl Fn(&[Token], &str) -> bool) -> bool {
    if is_done(tokens, text) {
        return true;
    }
    let Some((token, rest)) = tokens.split_first() else {
        return false;
    };
    let continues_at = |index: usize| matches(rest, &text[index..], is_done);
    let skips_up_to = |end: usize| {
        (0..=end)
            .filter(|index| text.is_char_boundary(*index))
            .any(continues_at)
    };
    match token {
        Token::Letter(letter) => text.starts_with(*letter) && continues_at(letter.len_utf8()),
        Token::Class { negated, ranges } => text.chars().next().is_some_and(|letter| {
            let mut ranges = ranges.iter();
            let is_member = ranges.any(|(first, last)| (*first..=*last).contains(&letter));
            is_member != *negated && continues_at(letter.len_utf8())
        }),
        Token::Name => skips_up_to(text.find('/').unwrap_or(text.len())),
        Token::Anything => skips_up_to(text.len()),
        Token::Directories => {
            let mut slashes = text.match_indices('/');
            continues_at(0) || slashes.any(|(index, _)| continues_at(index + 1))
        }
    }
}
