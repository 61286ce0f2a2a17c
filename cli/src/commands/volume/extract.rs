//! `minictl volume extract`.

use std::io::{self, IsTerminal};
use std::path::Path;

use console::instant::time;

use super::files::in_volume;
use crate::archive_file;
use crate::arguments::volume::backups::ExtractArgs;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;

pub(crate) fn extract(args: &ExtractArgs, invocation: &Invocation) -> Outcome {
    let target = &args.target;
    let is_stream = target == Path::new("-");
    let caller = &invocation.caller;
    // Another machine has checked that before it sent the command.
    let is_remote = caller.link().is_some();
    if !is_stream && !is_remote && target.symlink_metadata().is_ok() {
        return Err(format!("{} exists; name a new path", target.display()).into());
    }
    let browser = args
        .repository
        .browse(&args.volume, &args.choice, invocation)?;
    let path = in_volume(&args.path);
    let failed = |error: backup::Error| Failure::of(&error);
    if is_stream || is_remote {
        let is_file = browser.is_file(&path).map_err(failed)?;
        if !is_file && !is_stream {
            let instead = "write it to standard output with -, as a tar archive";
            caller.require_same_machine("extracting a folder to a path", instead)?;
        } else if !is_file && io::stdout().is_terminal() {
            return Err(Failure::new(
                "refusing to write a tar archive to the terminal",
            ));
        }
        archive_file::write(Some(target), caller, |out| {
            browser.dump(&path, out).map_err(failed)
        })?;
    } else {
        browser.extract(&path, target).map_err(failed)?;
    }
    if !is_stream {
        let instant = time(browser.backup().taken_at);
        print(&format!("Extracted {} as of {instant}\n", target.display()))?;
    }
    Ok(0)
}
