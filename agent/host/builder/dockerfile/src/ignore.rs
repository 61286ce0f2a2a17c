//! The patterns of `.dockerignore` and of `COPY --exclude`.

use crate::path;
use crate::pattern::{Pattern, PatternError};

/// Patterns that exclude files. The last one that matches a path, or one of its parents, decides.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Ignore(Vec<Rule>);

#[derive(Debug, Clone, PartialEq, Eq)]
struct Rule {
    pattern: Pattern,
    /// The rule as it was written, with a clean path.
    text: String,
    /// It begins with `!`, and includes files again.
    is_exception: bool,
}

impl Ignore {
    /// Parses the text of a `.dockerignore` file. Only a `#` in the first column begins a comment.
    ///
    /// # Errors
    /// An invalid pattern.
    pub fn parse(text: &str) -> Result<Ignore, PatternError> {
        let text = text.strip_prefix('\u{feff}').unwrap_or(text);
        Ignore::new(text.lines().filter(|line| !line.starts_with('#')))
    }

    /// Parses single patterns.
    ///
    /// # Errors
    /// An invalid pattern.
    pub fn new<'p>(patterns: impl IntoIterator<Item = &'p str>) -> Result<Ignore, PatternError> {
        let mut rules = Vec::new();
        for text in patterns.into_iter().map(str::trim) {
            let exception = text.strip_prefix('!').map(str::trim);
            let cleaned = path::clean(exception.unwrap_or(text));
            if !cleaned.is_empty() {
                rules.push(Rule {
                    pattern: Pattern::for_paths(&cleaned)?,
                    text: format!("{}{cleaned}", exception.map_or("", |_| "!")),
                    is_exception: exception.is_some(),
                });
            }
        }
        Ok(Ignore(rules))
    }

    /// Excludes everything that none of these patterns covers; nothing if there are none.
    ///
    /// # Errors
    /// An invalid pattern.
    pub fn all_but(patterns: &[String]) -> Result<Ignore, PatternError> {
        let everything = patterns.first().map(|_| "*");
        let exceptions: Vec<String> = patterns
            .iter()
            .map(|pattern| format!("!{pattern}"))
            .collect();
        Ignore::new(
            everything
                .into_iter()
                .chain(exceptions.iter().map(String::as_str)),
        )
    }

    /// Whether a path is included, or something below it may be.
    pub fn may_include(&self, path: &str) -> bool {
        !self.excludes(path) || self.has_exceptions_below(path)
    }

    /// The patterns in their order, with clean paths.
    pub fn patterns(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|rule| &*rule.text)
    }

    /// Whether a relative path is excluded. The root, whose path is empty, never is.
    pub fn excludes(&self, path: &str) -> bool {
        let last = self.0.iter().rfind(|rule| rule.pattern.covers(path));
        !path.is_empty() && last.is_some_and(|rule| !rule.is_exception)
    }

    /// Whether an exception could include something below an excluded directory, so that it must be
    /// searched.
    pub fn has_exceptions_below(&self, directory: &str) -> bool {
        let mut exceptions = self.0.iter().filter(|rule| rule.is_exception);
        exceptions.any(|rule| rule.pattern.reaches_below(directory))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_matching_pattern_decides() {
        for (text, excluded, included) in [
            ("a", "a a/b", "ab b/a"),
            ("/a/./b/", "a/b a/b/c", "a"),
            ("*.md\n! keep.md", "x.md", "keep.md d/x.md"),
            ("!keep.md\n*.md", "keep.md", "x"),
            ("#x\n #y", "#y", "#x"),
            ("a/**", "a/b a/b/c", "a"),
            ("**/*.log", "x.log a/b/x.log", "a/log"),
            ("*\n!**/a.txt", "d d/b.txt", "a.txt d/e/a.txt"),
            ("*/t?p\n[a-c]x\n[^a-y]", "d/tmp bx z", "tmp d/e/tmp dx y"),
            ("\u{feff}a\r\n.\r\n", "a", "b"),
        ] {
            let ignore = Ignore::parse(text).unwrap();
            for path in excluded.split(' ') {
                assert!(ignore.excludes(path), "{text:?} excludes {path}");
            }
            for path in included.split(' ').chain([""]) {
                assert!(!ignore.excludes(path), "{text:?} includes {path}");
            }
        }
        assert!(
            Ignore::parse("a[")
                .unwrap_err()
                .to_string()
                .contains("not closed")
        );
    }

    #[test]
    fn excluded_directories_are_searched_only_for_exceptions() {
        let ignore = Ignore::parse("*\n!src/*/keep\n!README").unwrap();
        assert!(ignore.has_exceptions_below("src"));
        assert!(ignore.has_exceptions_below("src/a"));
        assert!(!ignore.has_exceptions_below("src/a/b"));
        assert!(!ignore.has_exceptions_below("node_modules"));
        let anywhere = Ignore::parse("*\n!**/a.txt").unwrap();
        assert!(anywhere.has_exceptions_below("d/e"));
    }
}
