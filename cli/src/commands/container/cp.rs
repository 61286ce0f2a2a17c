//! `minictl cp`: copies files between a container and the host.

use std::ffi::OsStr;
use std::io::{self, IsTerminal};
use std::os::unix::ffi::OsStrExt;

use console::print_stderr;
use engine::{CopyOptions, Engine};
use remote::{Caller, Place};
use spec::units;

use super::suggest;
use crate::archive_file;
use crate::arguments::container::access::{CopyArgs, CpArgs};
use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;

pub(crate) fn copy(args: CpArgs, invocation: &Invocation) -> Outcome {
    let source = Place::of(&args.source);
    let target = Place::of(&args.target);
    let engine = invocation.engine()?;
    for place in [&source, &target] {
        if let Place::Container(name, _) = place {
            let found = engine.containers().get(name);
            found.map_err(suggest::explain(invocation, "cp", name))?;
        }
    }

    args.options
        .copy(&engine, source, target, &invocation.caller)?;
    Ok(0)
}

impl CopyArgs {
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
        caller: &Caller,
    ) -> Result<(), Failure> {
        let options = self.options();
        let copied = match (source, target) {
            (Place::Host(source), Place::Container(name, target))
                if let Some(link) = caller.link() =>
            {
                let files = engine.containers().files(name)?;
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
                if let Some(link) = caller.link() =>
            {
                let files = engine.containers().files(name)?;
                link.write(target, |out| {
                    files
                        .write_archive(source, &options, out)
                        .map_err(Failure::from)
                })?
            }
            (Place::Host(source), Place::Container(name, target)) => engine
                .containers()
                .files(name)?
                .copy_in(source, target, &options)?,
            (Place::Container(name, source), Place::Host(target)) => engine
                .containers()
                .files(name)?
                .copy_out(source, target, &options)?,
            (Place::Stream, Place::Container(name, target)) => {
                let files = engine.containers().files(name)?;
                files.extract(
                    archive_file::complete_input(engine, caller)?,
                    target,
                    &options,
                )?
            }
            (Place::Container(name, source), Place::Stream) => {
                let files = engine.containers().files(name)?;
                archive_file::write(None, caller, |out| {
                    Ok(files.write_archive(source, &options, out)?)
                })?;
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
