//! The two ends of `cp`.

use std::ffi::OsStr;
use std::fmt;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

/// The source or the target of `cp`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place<'a> {
    /// A path on the caller's machine.
    Host(&'a Path),
    /// The name of a container, and a path in it.
    Container(&'a str, &'a Path),
    /// `-`: a tar archive on standard input or output.
    Stream,
}

impl Place<'_> {
    /// Parses an argument. A path on the host that contains a colon must start with `/` or `.`.
    pub fn of(argument: &Path) -> Place<'_> {
        let text = argument.as_os_str().as_bytes();
        if text == b"-" {
            return Place::Stream;
        }
        if let Some(colon) = text.iter().position(|byte| *byte == b':')
            && !matches!(text[0], b'/' | b'.' | b':')
            && let Ok(container) = str::from_utf8(&text[..colon])
        {
            return Place::Container(container, Path::new(OsStr::from_bytes(&text[colon + 1..])));
        }
        Place::Host(argument)
    }
}

impl fmt::Display for Place<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Place::Host(path) => write!(f, "{}", path.display()),
            Place::Container(name, path) => write!(f, "{name}:{}", path.display()),
            Place::Stream => f.write_str("-"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_colon_names_a_container_unless_the_path_is_explicit() {
        let path = Path::new;
        for (text, expected) in [
            ("-", Place::Stream),
            ("file", Place::Host(path("file"))),
            ("web:/a:b", Place::Container("web", path("/a:b"))),
            ("web:", Place::Container("web", path(""))),
            ("./a:b", Place::Host(path("./a:b"))),
            ("/a:b", Place::Host(path("/a:b"))),
        ] {
            assert_eq!(Place::of(path(text)), expected);
        }
    }
}
