//! Where a copy goes: the rules of `docker cp`.

use std::os::unix::ffi::OsStrExt;
use std::path::Path;

/// How a path ends, as it was typed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PathSuffix {
    /// The path ends with a name.
    Name,
    /// `dir/`: it must be a directory.
    Slash,
    /// `dir/.`: as a source, it means the content of the directory.
    Dot,
}

impl PathSuffix {
    /// The ending of a path.
    pub fn of(path: &Path) -> PathSuffix {
        let path = path.as_os_str().as_bytes();
        let mut parts = path.rsplit(|byte| *byte == b'/');
        match parts.find(|part| !part.is_empty()) {
            None | Some(b".") => PathSuffix::Dot,
            Some(_) if path.ends_with(b"/") => PathSuffix::Slash,
            Some(_) => PathSuffix::Name,
        }
    }
}

/// What is at the target, after symlinks were followed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Existing {
    /// The path does not exist.
    Nothing,
    /// A regular file.
    File,
    /// A directory.
    Directory,
    /// A device, a FIFO or a socket.
    Special,
}

impl Existing {
    /// Classifies a path that exists.
    pub fn of(is_directory: bool, is_file: bool) -> Existing {
        match (is_directory, is_file) {
            (true, _) => Existing::Directory,
            (_, true) => Existing::File,
            _ => Existing::Special,
        }
    }
}

/// Where the copy is created.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Placement {
    /// The copy is created in the target directory, with the name of the source.
    InTarget,
    /// The copy gets the path of the target.
    AsTarget,
}

/// Decides where the copy is created, or says why there is no such place.
pub fn place(
    source_is_directory: bool,
    target: Existing,
    ending: PathSuffix,
) -> Result<Placement, &'static str> {
    match (target, source_is_directory, ending) {
        (Existing::Directory, _, _) => Ok(Placement::InTarget),
        (Existing::Special, _, _) => Err("it is neither a directory nor a regular file"),
        (Existing::File, true, _) => Err("it is a file, and the source is a directory"),
        (Existing::File, false, PathSuffix::Slash | PathSuffix::Dot) => {
            Err("it is not a directory")
        }
        (Existing::Nothing, false, PathSuffix::Slash | PathSuffix::Dot) => {
            Err("no such directory; create it first")
        }
        (Existing::File | Existing::Nothing, _, _) => Ok(Placement::AsTarget),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endings_are_read_as_they_were_typed() {
        for (path, ending) in [
            ("a", PathSuffix::Name),
            ("a.", PathSuffix::Name),
            ("a/..", PathSuffix::Name),
            ("a/", PathSuffix::Slash),
            ("a/.", PathSuffix::Dot),
            ("a/./", PathSuffix::Dot),
            (".", PathSuffix::Dot),
            ("/", PathSuffix::Dot),
        ] {
            assert_eq!(PathSuffix::of(Path::new(path)), ending, "{path}");
        }
    }

    #[test]
    fn copies_are_placed_as_docker_places_them() {
        use Placement::{AsTarget, InTarget};
        for (directory, target, ending, expected) in [
            (false, Existing::Nothing, PathSuffix::Name, Some(AsTarget)),
            (false, Existing::Nothing, PathSuffix::Slash, None),
            (false, Existing::File, PathSuffix::Name, Some(AsTarget)),
            (false, Existing::File, PathSuffix::Slash, None),
            (false, Existing::Directory, PathSuffix::Name, Some(InTarget)),
            (false, Existing::Special, PathSuffix::Name, None),
            (true, Existing::Nothing, PathSuffix::Name, Some(AsTarget)),
            (true, Existing::Nothing, PathSuffix::Slash, Some(AsTarget)),
            (true, Existing::File, PathSuffix::Name, None),
            (true, Existing::Directory, PathSuffix::Dot, Some(InTarget)),
        ] {
            let placed = place(directory, target, ending).ok();
            assert_eq!(placed, expected, "{directory} {target:?} {ending:?}");
        }
    }
}
