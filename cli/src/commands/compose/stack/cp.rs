//! `minictl compose cp` for a stack.

use std::fs::File;
use std::io::{self, IsTerminal, Seek};
use std::os::fd::AsFd;
use std::path::Path;

use api::v1::task_access::What;
use api::v1::{CopyFromTask, CopyToTask};
use remote::Place;
use spec::copy::PathSuffix;

use super::access::TaskOutput;
use super::deployed::{Replica, Stack};
use crate::archive_file;
use crate::arguments::compose::containers::CpArgs;
use crate::arguments::container::access::CopyArgs;
use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;

/// Copies into all running tasks of a service, or out of the first one.
pub(super) fn copy(args: &CpArgs, stack: &Stack, invocation: &Invocation) -> Outcome {
    let CpArgs {
        options,
        index,
        all,
        source,
        target,
    } = args;
    stack.refuse(&[(
        *all,
        "--all",
        "a task of `compose run` is removed when it ends",
    )])?;
    let (service, path) = args.in_service()?;
    let replicas = stack.running(service, *index)?;
    let transfer = Transfer {
        stack,
        options,
        path: path
            .to_str()
            .ok_or_else(|| Failure::new(format!("the path {} must be in UTF-8", path.display())))?,
        invocation,
    };
    match (Place::of(source), Place::of(target)) {
        (Place::Container(..), Place::Container(..)) => {
            return Err(Failure::new(
                "can't copy between services; use `minictl compose cp A:PATH - | minictl compose cp - B:DIRECTORY`",
            ));
        }
        (Place::Container(..), target) => transfer.copy_from(&replicas[0], target)?,
        (Place::Host(source), _) => {
            let (archive, entry) = transfer.pack(source)?;
            transfer.copy_to(&replicas, &archive, Some(&entry))?;
        }
        (Place::Stream, _) => transfer.copy_to(&replicas, &transfer.read_input()?, None)?,
    }
    Ok(0)
}

/// A copy from or to a path in tasks.
struct Transfer<'a> {
    stack: &'a Stack,
    options: &'a CopyArgs,
    path: &'a str,
    invocation: &'a Invocation,
}

impl Transfer<'_> {
    fn copy_from(&self, replica: &Replica, target: Place<'_>) -> Result<(), Failure> {
        let what = What::CopyFrom(CopyFromTask {
            path: self.path.to_owned(),
            follow_link: self.options.follow_link,
        });
        let mut archive = TaskOutput::of(&self.stack.client, &replica.task, what, None)?;
        let caller = &self.invocation.caller;
        let Place::Host(target) = target else {
            return archive_file::write(None, caller, |out| {
                io::copy(&mut archive, out)?;
                Ok(())
            });
        };
        caller.receive_copy(archive, Path::new(self.path), target, self.options.archive)?;
        Ok(())
    }

    fn copy_to(
        &self,
        replicas: &[Replica],
        archive: &File,
        entry: Option<&str>,
    ) -> Result<(), Failure> {
        for replica in replicas {
            let what = What::CopyTo(CopyToTask {
                path: self.path.to_owned(),
                bytes: archive.metadata()?.len(),
                entry: entry.map(str::to_owned),
                archive: self.options.archive,
            });
            let mut input = archive.try_clone()?;
            input.rewind()?;
            let mut reply = TaskOutput::of(&self.stack.client, &replica.task, what, Some(input))?;
            io::copy(&mut reply, &mut io::sink())
                .map_err(|error| format!("copy to {}: {error}", replica.view.name))?;
        }
        Ok(())
    }

    /// Returns an archive of the caller's file or directory, and its name in there.
    fn pack(&self, source: &Path) -> Result<(File, String), Failure> {
        let caller = &self.invocation.caller;
        let ending = PathSuffix::of(source);
        let listing = caller.list(
            source,
            self.options.follow_link || ending != PathSuffix::Name,
        )?;
        if listing.is_empty() {
            let source = source.display();
            return Err(Failure::new(format!("{source}: no such file or directory")));
        }
        // `dir/.` means the content.
        let name = source.file_name().filter(|_| ending != PathSuffix::Dot);
        let top = Path::new(name.unwrap_or_default());
        let file = archive_file::pack(source, &listing, top, self.invocation)?;
        let entry = name.map_or(".".into(), |name| name.to_string_lossy());
        Ok((file, entry.into_owned()))
    }

    /// Stores the archive on standard input, so that each task can get it.
    fn read_input(&self) -> Result<File, Failure> {
        if io::stdin().is_terminal() {
            return Err(Failure::new(
                "refusing to read an archive from a terminal; name a file, or redirect the input",
            ));
        }
        self.invocation.caller.open_input(false)?;
        let input = File::from(io::stdin().as_fd().try_clone_to_owned()?);
        let mut file = tempfile::tempfile()?;
        io::copy(&mut engine::expand_xz_or_bzip2(input)?, &mut file)
            .map_err(|error| format!("receive the archive: {error}"))?;
        Ok(file)
    }
}
