//! Errors with their causes.

use std::error::Error;
use std::io;
use std::iter;
use std::path::Path;

/// An error and its causes in one line, separated by `: `. A cause whose words are there already is
/// left out, and so are all causes if the error itself names the last one.
pub fn chain(error: &dyn Error) -> String {
    let causes = iter::successors(error.source(), |cause| (*cause).source());
    let causes: Vec<String> = causes.map(ToString::to_string).collect();
    let mut text = error.to_string();
    if causes.last().is_some_and(|root| says(&text, root)) {
        return text;
    }
    for words in &causes {
        if !says(&text, words) {
            text.push_str(": ");
            text.push_str(words);
        }
    }
    text
}

/// Whether `text` has these words, in whatever case and without the number that the kernel's errors
/// carry.
fn says(text: &str, words: &str) -> bool {
    let words = words.split(" (os error ").next().unwrap_or(words);
    text.to_lowercase().contains(&words.to_lowercase())
}

/// The last cause of an error, or the error itself if it has none: "connection refused" says more
/// than "transport error".
pub fn root<'a>(error: &'a (dyn Error + 'static)) -> &'a (dyn Error + 'static) {
    let mut root = error;
    while let Some(cause) = root.source() {
        root = cause;
    }
    root
}

/// Returns a function for `map_err` that names the file that an error is about.
pub fn at(path: &Path) -> impl FnOnce(io::Error) -> io::Error {
    let path = path.display().to_string();
    move |error| io::Error::new(error.kind(), format!("{path}: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug)]
    struct Nested(&'static str, Option<Box<Nested>>);

    impl std::fmt::Display for Nested {
        fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str(self.0)
        }
    }

    impl Error for Nested {
        fn source(&self) -> Option<&(dyn Error + 'static)> {
            self.1
                .as_deref()
                .map(|cause| cause as &(dyn Error + 'static))
        }
    }

    #[test]
    fn causes_follow_their_error_once() {
        fn check(words: &[&'static str], expected: &str) {
            let error = words
                .iter()
                .rev()
                .fold(None, |cause, words| Some(Box::new(Nested(words, cause))))
                .unwrap();
            assert_eq!(chain(&*error), expected);
        }
        check(&["start web"], "start web");
        check(
            &["start web", "mount /proc", "permission denied"],
            "start web: mount /proc: permission denied",
        );
        check(&["start web: no space", "no space"], "start web: no space");
        check(
            &[
                "get x: connection refused; is it running?",
                "send",
                "Connection refused (os error 111)",
            ],
            "get x: connection refused; is it running?",
        );
    }
}
