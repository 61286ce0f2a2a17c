//! Reads directives, drops comments, joins continued lines, and collects here-documents.

use std::iter::{Peekable, Zip};
use std::ops::RangeFrom;
use std::str::SplitInclusive;

use crate::error::{Error, Lines};
use crate::mistake::InstructionError;
use crate::words;

/// The parser directives at the top of a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Directives {
    pub(crate) escape: char,
    /// BuildKit would fail if one of its lint rules is broken.
    pub(crate) enforces_checks: bool,
}

/// An instruction before it is parsed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Statement {
    pub(crate) lines: Lines,
    /// The instruction on one line, without here-documents.
    pub(crate) text: String,
    pub(crate) heredocs: Vec<Heredoc>,
}

/// A here-document: `<<NAME`, and the lines up to `NAME`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Heredoc {
    pub(crate) name: String,
    /// The name is not quoted, so variables are expanded.
    pub(crate) expand: bool,
    /// The lines of the document. With `<<-`, tabs at their beginning are already removed.
    pub(crate) body: String,
}

impl Statement {
    /// Appends the here-documents to a part of the text, as they were written.
    pub(crate) fn with_heredocs(&self, text: &str) -> String {
        let mut whole = text.to_owned();
        for Heredoc { name, body, .. } in &self.heredocs {
            whole.push_str(&format!("\n{body}{name}"));
        }
        whole
    }
}

/// The lines of a file with their numbers and line ends.
type Numbered<'t> = Peekable<Zip<RangeFrom<usize>, SplitInclusive<'t, char>>>;

pub(crate) fn read(text: &str) -> Result<(Directives, Vec<Statement>), Error> {
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    let mut lines: Numbered<'_> = (1..).zip(text.split_inclusive('\n')).peekable();
    let directives = directives(&mut lines)?;
    let mut statements = Vec::new();
    while let Some(mut statement) = statement(&mut lines, directives.escape) {
        for word in heredoc_words(&statement.text) {
            let (heredoc, last) = heredoc(&word, &mut lines).map_err(Error::at(statement.lines))?;
            statement.heredocs.push(heredoc);
            statement.lines.last = last;
        }
        statements.push(statement);
    }
    Ok((directives, statements))
}

/// Refuses a frontend image of BuildKit other than that for Dockerfiles.
///
/// # Errors
/// It would give the file another meaning.
pub fn check_frontend(image: &str) -> Result<(), Error> {
    if image.contains("docker/dockerfile") {
        Ok(())
    } else {
        Err(Error::new(format!(
            "the frontend {image} can't be run here; only the syntax of docker/dockerfile is understood"
        )))
    }
}

/// Directives end at the first line that isn't one, even if that is empty or a comment.
fn directives(lines: &mut Numbered<'_>) -> Result<Directives, Error> {
    let mut directives = Directives {
        escape: '\\',
        enforces_checks: false,
    };
    let mut seen = Vec::new();
    while let Some(&(number, line)) = lines.peek() {
        let comment = line.trim_start().strip_prefix('#');
        let Some((name, value)) = comment.and_then(|comment| comment.split_once('=')) else {
            break;
        };
        let fail = Error::at(Lines {
            first: number,
            last: number,
        });
        let name = name.trim().to_lowercase();
        match (name.as_str(), value.trim()) {
            _ if seen.contains(&name) => {
                return Err(fail(format!(
                    "the directive {name} is given twice; remove one"
                )));
            }
            ("escape", "\\") => directives.escape = '\\',
            ("escape", "`") => directives.escape = '`',
            ("escape", other) => {
                return Err(fail(format!(
                    "{other:?} is not a valid escape character; use \\ or `"
                )));
            }
            ("syntax", image) => check_frontend(image).map_err(|error| fail(error.message))?,
            ("check", rules) => directives.enforces_checks = rules.contains("error=true"),
            _ => break,
        }
        seen.push(name);
        lines.next();
    }
    Ok(directives)
}

fn statement(lines: &mut Numbered<'_>, escape: char) -> Option<Statement> {
    let mut text = String::new();
    let mut span: Option<Lines> = None;
    for (number, line) in lines {
        let line = line.trim_end_matches(['\r', '\n']);
        if line.trim().is_empty() || line.trim_start().starts_with('#') {
            continue;
        }
        span = Some(Lines {
            first: span.map_or(number, |span| span.first),
            last: number,
        });
        let continued = line.trim_end_matches([' ', '\t']).strip_suffix(escape);
        match continued.filter(|start| !start.ends_with(escape)) {
            Some(start) => text.push_str(start),
            None => {
                text.push_str(line);
                break;
            }
        }
    }
    Some(Statement {
        lines: span?,
        text: text.trim().to_owned(),
        heredocs: Vec::new(),
    })
}

/// What follows each `<<` in an instruction that can have here-documents.
fn heredoc_words(text: &str) -> Vec<String> {
    let (keyword, rest) = words::keyword(text);
    match keyword.to_uppercase().as_str() {
        "ONBUILD" => heredoc_words(rest),
        "RUN" | "COPY" | "ADD" => {
            let words = arguments(rest, '\\');
            let names = words.iter().filter_map(|word| heredoc_word(word));
            names.map(str::to_owned).collect()
        }
        _ => Vec::new(),
    }
}

/// Splits like [`words::split`], but keeps `<< NAME` together. In arithmetic, `$((1 << 2))`, it is
/// a shift instead.
pub(crate) fn arguments(text: &str, escape: char) -> Vec<String> {
    let mut arguments: Vec<String> = Vec::new();
    let mut in_arithmetic = false;
    for word in words::split(text, escape) {
        match arguments.last_mut() {
            Some(last) if in_arithmetic || last == "<<" || last == "<<-" => last.push_str(word),
            _ => arguments.push(word.to_owned()),
        }
        in_arithmetic = (in_arithmetic || word.contains("$((")) && !word.contains("))");
    }
    arguments
}

/// The `-"NAME"` of `2<<-"NAME"`; `None` if the word doesn't begin a here-document.
pub(crate) fn heredoc_word(word: &str) -> Option<&str> {
    let word = word.trim_start_matches(|letter: char| letter.is_ascii_digit());
    let rest = word.strip_prefix("<<")?;
    (!rest.contains('<') && !matches!(rest, "" | "-")).then_some(rest)
}

/// Returns the here-document and the number of its last line.
fn heredoc(word: &str, lines: &mut Numbered<'_>) -> Result<(Heredoc, usize), InstructionError> {
    let quoted = word.strip_prefix('-').unwrap_or(word);
    let name = words::unquote(quoted);
    let mut body = String::new();
    for (number, line) in lines {
        let line = if word.starts_with('-') {
            line.trim_start_matches('\t')
        } else {
            line
        };
        if line.trim_end_matches(['\r', '\n']) == name {
            let expand = name == quoted;
            return Ok((Heredoc { name, expand, body }, number));
        }
        body.push_str(line);
    }
    Err(InstructionError::EndlessHeredoc { name })
}
