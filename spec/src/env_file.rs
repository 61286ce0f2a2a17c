//! Environment files as `docker run --env-file` reads them, and compose files with `format: raw`:
//! one variable per line. The value is the rest of the line, including quotes.

use std::path::Path;

/// A line that names a variable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Variable<'text> {
    /// The name; it is never empty and has no white space.
    pub name: &'text str,
    /// The value, exactly as written. `None` if the line only has a name: the variable is then
    /// taken from the environment of the caller, if it is set there.
    pub value: Option<&'text str>,
}

/// A line that cannot be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unreadable {
    /// The number of the line, counted from 1.
    pub line: usize,
    /// What is wrong with it.
    pub message: String,
}

/// The variables of a file, in its order. Empty lines and lines that begin with `#` are skipped.
pub fn variables(text: &str) -> Result<Vec<Variable<'_>>, Unreadable> {
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    let mut variables = Vec::new();
    for (index, line) in text.split('\n').enumerate() {
        // White space before the name is ignored; at the end of the line it belongs to the value.
        let line = line.strip_suffix('\r').unwrap_or(line).trim_start();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let (name, value) = match line.split_once('=') {
            Some((name, value)) => (name, Some(value)),
            None => (line, None),
        };
        let wrong = match name {
            "" => Some(format!("`{line}` has no name before the `=`")),
            name if name.contains(char::is_whitespace) => {
                Some(format!("the name `{name}` contains white space"))
            }
            _ => None,
        };
        if let Some(message) = wrong {
            return Err(Unreadable {
                line: index + 1,
                message,
            });
        }
        variables.push(Variable { name, value });
    }
    Ok(variables)
}

/// The [`variables`] in the notation of `--env`: `NAME=VALUE` or `NAME`.
pub fn entries(text: &str) -> Result<Vec<String>, Unreadable> {
    let written = variables(text)?
        .into_iter()
        .map(|variable| match variable.value {
            Some(value) => format!("{}={value}", variable.name),
            None => variable.name.to_owned(),
        });
    Ok(written.collect())
}

impl Unreadable {
    /// The message, with the file and the line.
    pub fn in_file(&self, path: &Path) -> String {
        format!("{}:{}: {}", path.display(), self.line, self.message)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_the_rest_of_their_line() {
        fn check(text: &str, expected: &[(&str, Option<&str>)]) {
            let read = variables(text).unwrap_or_else(|error| panic!("{text:?}: {error:?}"));
            let read: Vec<_> = read
                .iter()
                .map(|variable| (variable.name, variable.value))
                .collect();
            assert_eq!(read, expected, "{text:?}");
        }
        check("", &[]);
        check("A=1\nB=2\n", &[("A", Some("1")), ("B", Some("2"))]);
        check("A=1\r\nB=2\r\n", &[("A", Some("1")), ("B", Some("2"))]);
        check("A=1\r", &[("A", Some("1"))]);
        check("\u{feff}A=1\n\n# no\n  # no\n", &[("A", Some("1"))]);
        check(" \tA=1 ", &[("A", Some("1 "))]);
        check("A='x' # y", &[("A", Some("'x' # y"))]);
        check("A=\"$B\\n\"", &[("A", Some("\"$B\\n\""))]);
        check("A= b", &[("A", Some(" b"))]);
        check("A=b=c", &[("A", Some("b=c"))]);
        check("A=", &[("A", Some(""))]);
        check("A", &[("A", None)]);
        check("A:b", &[("A:b", None)]);
        check("a.b-c=1", &[("a.b-c", Some("1"))]);
    }

    #[test]
    fn names_are_checked() {
        fn check(text: &str, line: usize, part: &str) {
            let error = variables(text).expect_err(text);
            assert_eq!(error.line, line, "{text:?}");
            assert!(error.message.contains(part), "{}", error.message);
        }
        check("=1", 1, "no name");
        check("A=1\nexport B=2", 2, "`export B` contains white space");
        check("\n\nA =1", 3, "`A ` contains");
        check("A ", 1, "contains");
    }
}
