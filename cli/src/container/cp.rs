//! `minictl cp`: copies files between a container and the host.

use std::ffi::OsStr;
use std::fmt;
use std::io::{self, IsTerminal};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use engine::{CopyOptions, Engine};
use spec::units;

use crate::archive_file;
use crate::caller::{self, Destination, Source};
use crate::context::Context;
use crate::failure::{Failure, Outcome, print_stderr};

/// Copy files between a container and this host
///
/// The container may be running or stopped. If the target is a directory, the source is copied into
/// it; SOURCE/. copies only the content of a directory. With - as the source, a tar archive from
/// standard input is extracted to a directory of the container. With - as the target, the source is
/// written to standard output as a tar archive.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl cp web:/etc/nginx/nginx.conf .
  minictl cp ./site/. web:/usr/share/nginx/html")]
pub(crate) struct Args {
    #[command(flatten)]
    options: CopyArgs,
    /// CONTAINER:PATH, a path on this host, or -
    source: PathBuf,
    /// CONTAINER:PATH, a path on this host, or -
    target: PathBuf,
}

/// The options of `cp` and `compose cp`.
#[derive(Debug, clap::Args)]
pub(crate) struct CopyArgs {
    /// Give copies in the container to its user; keep the owners of copies on this host
    #[arg(short, long)]
    archive: bool,
    /// If the source is a symbolic link, copy its target
    #[arg(short = 'L', long)]
    follow_link: bool,
    /// Don't print how much was copied
    #[arg(short, long)]
    quiet: bool,
}

pub(crate) fn copy(args: Args, context: &Context) -> Outcome {
    let (source, target) = (Place::of(&args.source), Place::of(&args.target));
    args.options.announce(source, target);
    args.options.copy(&context.engine()?, source, target)?;
    Ok(0)
}

impl CopyArgs {
    /// Names the path of the caller, for a copy to or from another host.
    pub(crate) fn announce(&self, source: Place<'_>, target: Place<'_>) {
        match (source, target) {
            (Place::Host(path), Place::Container(..)) => caller::offer(
                path,
                Source {
                    keep_link: !self.follow_link,
                    ..Source::default()
                },
            ),
            (Place::Container(_, source), Place::Host(path)) => {
                caller::expect(path, Destination::Copy(source.to_owned(), self.options()))
            }
            _ => {}
        }
    }

    fn options(&self) -> CopyOptions {
        CopyOptions {
            follow_link: self.follow_link,
            archive: self.archive,
        }
    }

    /// Copies from a container or into one.
    pub(crate) fn copy(
        &self,
        engine: &Engine,
        source: Place<'_>,
        target: Place<'_>,
    ) -> Result<(), Failure> {
        let options = self.options();
        let copied = match (source, target) {
            (Place::Host(source), Place::Container(name, target))
                if let Some(link) = caller::link() =>
            {
                let (files, workspace) = (engine.files(name)?, engine.build_workspace()?);
                // The copy is named as the source was typed: `dir/.` means the content.
                let typed = source
                    .as_os_str()
                    .as_bytes()
                    .rsplit(|byte| *byte == b'/')
                    .find(|part| !part.is_empty());
                let name = source
                    .file_name()
                    .filter(|name| Some(name.as_bytes()) == typed);
                let directory = workspace.directory().join("copy");
                let copy = directory.join(name.unwrap_or(OsStr::new("content")));
                std::fs::create_dir(directory)?;
                link.fetch(source, Vec::new(), &copy)?;
                files.copy_in(
                    &if name.is_some() { copy } else { copy.join(".") },
                    target,
                    &options,
                )?
            }
            (Place::Container(name, source), Place::Host(target))
                if let Some(link) = caller::link() =>
            {
                let files = engine.files(name)?;
                link.write(
                    target,
                    |out| Ok(files.write_archive(source, &options, out)?),
                )?
            }
            (Place::Host(source), Place::Container(name, target)) => {
                engine.files(name)?.copy_in(source, target, &options)?
            }
            (Place::Container(name, source), Place::Host(target)) => {
                engine.files(name)?.copy_out(source, target, &options)?
            }
            (Place::Stream, Place::Container(name, target)) => {
                let files = engine.files(name)?;
                files.extract(archive_file::open(None, engine)?, target, &options)?
            }
            (Place::Container(name, source), Place::Stream) => {
                let files = engine.files(name)?;
                archive_file::write(None, |out| Ok(files.write_archive(source, &options, out)?))?;
                return Ok(());
            }
            (Place::Container(..), Place::Container(..)) => {
                return Err(Failure::new(
                    "can't copy between containers; use `minictl cp A:PATH - | minictl cp - B:DIRECTORY`",
                ));
            }
            _ => {
                return Err(Failure::new(
                    "either the source or the target must be in a container; write it as CONTAINER:PATH",
                ));
            }
        };
        if !self.quiet && io::stderr().is_terminal() {
            print_stderr(&format!("Copied {} to {target}\n", units::decimal(copied)));
        }
        Ok(())
    }
}

/// A source or a target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Place<'a> {
    Host(&'a Path),
    Container(&'a str, &'a Path),
    /// `-`: a tar archive on standard input or output.
    Stream,
}

impl Place<'_> {
    /// A path on the host that contains a colon must start with `/` or `.`.
    pub(crate) fn of(argument: &Path) -> Place<'_> {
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
