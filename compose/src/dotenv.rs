//! Files of `NAME=value` lines, as `.env` and `env_file` have them.

use std::collections::BTreeMap;

use spec::env_file;

use crate::template::substitute;

/// A line that cannot be read. Lines count from 1.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct LineError {
    pub(crate) line: usize,
    pub(crate) message: String,
}

/// A variable that a line uses, and that has no value.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Unset {
    pub(crate) line: usize,
    pub(crate) name: String,
}

pub(crate) type Variables = BTreeMap<String, String>;

/// Reads a file as Compose does, into what was read before it.
///
/// A value ends with its line, or before ` #`. In single quotes it is taken as it is; in double
/// quotes a backslash escapes as in a shell's `echo`. In either it may have several lines, and
/// another variable may follow the closing quote. Outside single quotes `$NAME` and similar forms
/// are expanded, from `lookup` and then from the variables read so far. A bare name takes its value
/// from `lookup`, and is ignored if there is none. Returns the variables that were missing.
pub(crate) fn parse(
    text: &str,
    lookup: &dyn Fn(&str) -> Option<String>,
    variables: &mut Variables,
) -> Result<Vec<Unset>, LineError> {
    let mut unset = Vec::new();
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    let mut reader = Reader {
        rest: text,
        line: 1,
    };
    while reader.skip_to_name() {
        let line = reader.line;
        let (name, has_value) = reader.name()?;
        if !has_value {
            match lookup(&name) {
                Some(value) => drop(variables.insert(name, value)),
                None => unset.push(Unset { line, name }),
            }
            continue;
        }
        let (value, template) = reader.value()?;
        let value = if template {
            let known = |name: &str| lookup(name).or_else(|| variables.get(name).cloned());
            let filled = substitute(&value, &known).map_err(|error| LineError {
                line,
                message: format!("value of {name}: {}", error.message),
            })?;
            unset.extend(
                filled
                    .unset
                    .into_iter()
                    .map(|(name, _)| Unset { line, name }),
            );
            filled.text
        } else {
            value
        };
        variables.insert(name, value);
    }
    Ok(unset)
}

/// Reads a file with raw values: no quotes, no comments after values, no substitution.
pub(crate) fn parse_raw(
    text: &str,
    lookup: &dyn Fn(&str) -> Option<String>,
    variables: &mut Variables,
) -> Result<Vec<Unset>, LineError> {
    let read = env_file::variables(text).map_err(|error| LineError {
        line: error.line,
        message: error.message,
    })?;

    let mut unset = Vec::new();
    for variable in read {
        let name = variable.name.to_owned();
        match variable.value.map(str::to_owned).or_else(|| lookup(&name)) {
            Some(value) => drop(variables.insert(name, value)),
            None => {
                let position = text.lines().position(|line| line.trim() == name);
                let line = position.unwrap_or(0) + 1;
                unset.push(Unset { line, name });
            }
        }
    }
    Ok(unset)
}

struct Reader<'text> {
    rest: &'text str,
    line: usize,
}

/// White space within a line. That is less than `char::is_whitespace` knows, which counts where
/// lines are left out.
fn is_space(c: char) -> bool {
    matches!(
        c,
        ' ' | '\t' | '\u{b}' | '\u{c}' | '\r' | '\u{85}' | '\u{a0}'
    )
}

impl<'text> Reader<'text> {
    fn advance(&mut self, bytes: usize) -> &'text str {
        let (taken, rest) = self.rest.split_at(bytes);
        self.line += taken.matches('\n').count();
        self.rest = rest;
        taken
    }

    fn skip_space(&mut self) {
        let space = self.rest.len() - self.rest.trim_start_matches(is_space).len();
        self.advance(space);
    }

    /// Moves to the next name. Returns false at the end.
    fn skip_to_name(&mut self) -> bool {
        loop {
            let space = self.rest.len() - self.rest.trim_start().len();
            self.advance(space);
            if !self.rest.starts_with('#') {
                return !self.rest.is_empty();
            }
            let end = self.rest.find('\n').unwrap_or(self.rest.len());
            self.advance(end);
        }
    }

    /// A name, and whether a value follows.
    fn name(&mut self) -> Result<(String, bool), LineError> {
        let line = self.line;
        if let Some(after) = self.rest.strip_prefix("export")
            && after.starts_with(is_space)
        {
            self.advance("export".len());
            self.skip_space();
        }
        let end = self.rest.find(['=', ':', '\n']);
        let end = end.unwrap_or(self.rest.len());
        let written = self.rest[..end].trim_end();
        let fits = |c: char| c.is_alphanumeric() || "_.-[]".contains(c);
        if written.is_empty() || !written.chars().all(fits) {
            let shown = self.rest.lines().next().unwrap_or_default();
            return Err(LineError {
                line,
                message: format!("`{}` is not NAME=value", shown.trim_end()),
            });
        }
        self.advance(end);
        let has_value = self.rest.starts_with(['=', ':']);
        if has_value {
            self.advance(1);
            self.skip_space();
        }
        Ok((written.to_owned(), has_value))
    }

    /// A value, and whether variables in it are substituted.
    fn value(&mut self) -> Result<(String, bool), LineError> {
        let line = self.line;
        let Some(quote @ ('"' | '\'')) = self.rest.chars().next() else {
            let end = self.rest.find('\n').unwrap_or(self.rest.len());
            let value = self.advance(end);
            // Only a space makes a comment of it, and only behind a value: colours and channels
            // begin with it too.
            let value = value.split(" #").next().unwrap_or_default();
            return Ok((value.trim_end().to_owned(), true));
        };
        self.advance(1);
        let mut value = String::new();
        let mut chars = self.rest.char_indices();
        while let Some((index, c)) = chars.next() {
            if c == quote {
                self.advance(index + 1);
                return Ok((value, quote == '"'));
            }
            if c != '\\' {
                value.push(c);
                continue;
            }
            match chars.next() {
                Some((_, escaped)) if escaped == quote => value.push(escaped),
                Some((index, '0')) if quote == '"' => {
                    let digits = self.rest[index + 1..].chars().take(3);
                    let digits: String = digits.take_while(char::is_ascii_digit).collect();
                    value.push_str(&octal(&digits));
                    for _ in 0..digits.len() {
                        chars.next();
                    }
                }
                Some((_, escaped)) if quote == '"' => value.push_str(&unescape(escaped)),
                Some((_, other)) => value.extend(['\\', other]),
                None => value.push('\\'),
            }
        }
        Err(LineError {
            line,
            message: format!("the value has no closing {quote}"),
        })
    }
}

fn unescape(c: char) -> String {
    let c = match c {
        'a' => '\u{7}',
        'b' => '\u{8}',
        'f' => '\u{c}',
        'n' => '\n',
        'r' => '\r',
        't' => '\t',
        'v' => '\u{b}',
        '\\' => '\\',
        '$' => return "$$".to_owned(),
        other => return format!("\\{other}"),
    };
    c.to_string()
}

/// `\0123` is an `S`. Invalid codes are kept without the zero.
fn octal(digits: &str) -> String {
    match u8::from_str_radix(digits, 8) {
        Ok(code) if digits.len() == 3 => char::from(code).to_string(),
        _ => format!("\\{digits}"),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn known(name: &str) -> Option<String> {
        (name == "HOST").then(|| "outer".to_owned())
    }

    fn check(text: &str, expected: &[(&str, &str)]) {
        let mut read = Variables::new();
        parse(text, &known, &mut read).unwrap_or_else(|error| panic!("{text:?}: {error:?}"));
        let expected: Variables = expected
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect();
        assert_eq!(read, expected, "{text:?}");
    }

    fn refused(text: &str, line: usize, message: &str) {
        let error = parse(text, &known, &mut Variables::new()).expect_err(text);
        assert_eq!(error.line, line, "{text}");
        assert!(error.message.contains(message), "{}", error.message);
    }

    #[test]
    fn names_and_lines_are_found() {
        check("", &[]);
        check("\n\r\n\t \n # comment\n", &[]);
        check("A=1\nB = 2 \r\n", &[("A", "1"), ("B", "2")]);
        check("\u{feff}A=1\nB=2", &[("A", "1"), ("B", "2")]);
        check(" \tA=1\n\tB =2", &[("A", "1"), ("B", "2")]);
        check("A\u{a0}=\u{a0}\u{b}1\u{a0}", &[("A", "1")]);
        check(
            "export A=1\nexport\tB=2\n  export C=3",
            &[("A", "1"), ("B", "2"), ("C", "3")],
        );
        check(
            "exportA=1\nexport_B =2\nexport.C= 3\nexport=4",
            &[
                ("exportA", "1"),
                ("export_B", "2"),
                ("export.C", "3"),
                ("export", "4"),
            ],
        );
        check("export A=\"export B\"", &[("A", "export B")]);
        check(
            "a.b=1\nc-d=2\ne[1]=3\n9=4\nÄß=ö",
            &[
                ("a.b", "1"),
                ("c-d", "2"),
                ("e[1]", "3"),
                ("9", "4"),
                ("Äß", "ö"),
            ],
        );
        check(
            "A: 1\nB: C=d\nE=1:F",
            &[("A", "1"), ("B", "C=d"), ("E", "1:F")],
        );
        check("A=1\nA=2", &[("A", "2")]);
    }

    #[test]
    fn a_name_alone_has_the_value_that_is_there() {
        check("HOST\nA=1", &[("HOST", "outer"), ("A", "1")]);
        check("A=1\nUNSET\nA\n", &[("A", "1")]);
        check("HOST", &[("HOST", "outer")]);
    }

    #[test]
    fn values_without_quotes_end_with_their_line() {
        check("A=\nB= \nC", &[("A", ""), ("B", "")]);
        check(
            "A=b  c \nB=it's\nC=a\"b\"",
            &[("A", "b  c"), ("B", "it's"), ("C", "a\"b\"")],
        );
        check(
            "A=b # c\nB=b #c\nC=b #\nD=b#c\nE=b\t#c",
            &[
                ("A", "b"),
                ("B", "b"),
                ("C", "b"),
                ("D", "b#c"),
                ("E", "b\t#c"),
            ],
        );
        check(
            "A=#c0ffee\nB= #general\nC=# d # e",
            &[("A", "#c0ffee"), ("B", "#general"), ("C", "# d")],
        );
        check("A=http://u:p@h/?a=b&c=", &[("A", "http://u:p@h/?a=b&c=")]);
        check("A=a\\tb\\n\\", &[("A", "a\\tb\\n\\")]);
    }

    #[test]
    fn quotes_keep_what_is_in_them() {
        check("A='$HOST \\n # b' # c", &[("A", "$HOST \\n # b")]);
        check("A='it\\'s \\\"\\\\'", &[("A", "it's \\\"\\\\")]);
        check(
            "A=''\nB=\"\"\nC = \"'d'\"",
            &[("A", ""), ("B", ""), ("C", "'d'")],
        );
        check("A=\"b#c\"#d\nB=\" e \" # f", &[("A", "b#c"), ("B", " e ")]);
        check(
            "A=\"1\n2\"\nB='3\r\n 4'\nC=5",
            &[("A", "1\n2"), ("B", "3\r\n 4"), ("C", "5")],
        );
        check("A=\"1\" B='2'C=3", &[("A", "1"), ("B", "2"), ("C", "3")]);
        check("A='1' HOST", &[("A", "1"), ("HOST", "outer")]);
    }

    #[test]
    fn double_quotes_have_escapes() {
        check(
            r#"A="\a\b\f\n\r\t\v\\n\"""#,
            &[("A", "\u{7}\u{8}\u{c}\n\r\t\u{b}\\n\"")],
        );
        check(
            r#"A="\$HOST \${HOST} $$HOST""#,
            &[("A", "$HOST ${HOST} $HOST")],
        );
        check(r#"A="\\$HOST""#, &[("A", r"\outer")]);
        check(r#"A="\0123\0101""#, &[("A", "SA")]);
        check(r#"A="\012 \0 \0777 \0189""#, &[("A", r"\12 \ \777 \189")]);
        check(r#"A="\x07 \u12e4 \c \ d""#, &[("A", r"\x07 \u12e4 \c \ d")]);
    }

    #[test]
    fn names_are_filled_in() {
        check(
            "A=1\nB=$A${HOST}\nC=\"${A}x\"",
            &[("A", "1"), ("B", "1outer"), ("C", "1x")],
        );
        check("HOST=inner\nB=$HOST", &[("HOST", "inner"), ("B", "outer")]);
        check(
            "HOST=${HOST:-inner}\nB=${C}",
            &[("HOST", "outer"), ("B", "")],
        );
        check(
            "E=\nA=${E:-d}\nB=${E-d}\nC=${N-d e}\nD=${HOST:?x}\nF=${HOST:+y}",
            &[
                ("E", ""),
                ("A", "d"),
                ("B", ""),
                ("C", "d e"),
                ("D", "outer"),
                ("F", "y"),
            ],
        );
    }

    #[test]
    fn later_files_see_earlier_ones() {
        let mut read = Variables::new();
        parse("A=base\nU=http://$A", &known, &mut read).unwrap();
        parse("B=$U\nA=over\nU=\"http://${A}\"", &known, &mut read).unwrap();
        assert_eq!(read["B"], "http://base");
        assert_eq!(read["U"], "http://over");
    }

    #[test]
    fn invalid_lines_are_refused() {
        refused("A=1\nB C=2", 2, "`B C=2` is not NAME=value");
        refused("=1", 1, "is not NAME=value");
        refused("a$b", 1, "is not NAME=value");
        refused("# c\nA=\"\n x\n\"\nB C\nD=1", 5, "`B C` is not");
        refused("A=1\n\nB=\"x\ny", 3, "no closing \"");
        refused("A=\"x\\\"", 1, "no closing \"");
        refused("A='x\"", 1, "no closing '");
        refused("A='x' y z", 1, "`y z` is not");
        refused("\nA=${B:?none}", 2, "value of A: B must be set: none");
    }

    #[test]
    fn raw_lines_are_taken_as_they_are() {
        let mut read = Variables::new();
        parse_raw("# c\nA='$x' # y\nB\nHOST\n", &known, &mut read).unwrap();
        let read: Vec<_> = read.iter().map(|(n, v)| (n.as_str(), v.as_str())).collect();
        assert_eq!(read, [("A", "'$x' # y"), ("HOST", "outer")]);
    }

    proptest! {
        #[test]
        fn nothing_panics(text in "([A-C=:'\"\\\\$ #0\n]|\\PC)*") {
            let _ = parse(&text, &known, &mut Variables::new());
        }
    }
}
