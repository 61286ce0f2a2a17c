//! `minictl cp`: copies files between a container and the host.

use std::ffi::OsStr;
use std::io::{self, IsTerminal};
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;

use engine::{CopyOptions, Engine};
use spec::units;

use crate::archive_file;
use crate::caller;
pub(crate) use crate::caller::place::Place;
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
    let source = Place::of(&args.source);
    let target = Place::of(&args.target);
    args.options.announce(source, target);
    args.options.copy(&context.engine()?, source, target)?;
    Ok(0)
}

impl CopyArgs {
    /// Names the path of the caller, for a copy to or from another host.
    pub(crate) fn announce(&self, source: Place<'_>, target: Place<'_>) {
        caller::place::announce(source, target, self.follow_link, self.archive);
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
                let files = engine.files(name)?;
                let workspace = engine.build_workspace()?;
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
                files.extract(archive_file::complete_input(engine)?, target, &options)?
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
