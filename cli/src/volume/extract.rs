//! `minictl volume extract`.

use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};

use super::files::in_volume;
use super::repository::RepositoryArgs;
use crate::backups::ChoiceArgs;
use crate::context::Context;
use crate::failure::{Failure, Outcome, print};
use crate::output::instant::time;
use crate::{archive_file, caller};

/// Copy a file or a folder out of a backup of a volume; by default out of the latest one
///
/// The volume is not touched. On standard output, a folder is written as a tar archive.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl volume extract --at 36h shop_uploads /invoices/17.pdf 17.pdf
  minictl volume extract shop_uploads /invoices - > invoices.tar")]
pub(crate) struct Args {
    #[command(flatten)]
    choice: ChoiceArgs,
    #[command(flatten)]
    repository: RepositoryArgs,
    /// Name of the volume
    #[arg(value_name = "VOLUME")]
    volume: String,
    /// File or folder, relative to the top of the volume
    #[arg(value_name = "PATH")]
    path: PathBuf,
    /// Path to create, or - for standard output
    #[arg(value_name = "TARGET")]
    target: PathBuf,
}

pub(crate) fn extract(args: &Args, context: &Context) -> Outcome {
    let target = &args.target;
    let is_stream = target == Path::new("-");
    if !is_stream && caller::link().is_none() {
        if target.symlink_metadata().is_ok() {
            return Err(format!("{} exists; name a new path", target.display()).into());
        }
        archive_file::will_write(Some(target));
    }
    let browser = args
        .repository
        .browse(&args.volume, &args.choice, context)?;
    let path = in_volume(&args.path);
    let failed = |error: backup::Error| Failure::of(&error);
    if is_stream || caller::is_remote() {
        let is_file = browser.is_file(&path).map_err(failed)?;
        if !is_file && !is_stream {
            let instead = "write it to standard output with -, as a tar archive";
            caller::require_same_machine("extracting a folder to a path", instead)?;
        } else if !is_file && io::stdout().is_terminal() {
            return Err(Failure::new(
                "refusing to write a tar archive to the terminal",
            ));
        }
        archive_file::write(Some(target), |out| browser.dump(&path, out).map_err(failed))?;
    } else {
        browser.extract(&path, target).map_err(failed)?;
    }
    if !is_stream {
        let instant = time(browser.backup().taken_ms);
        print(&format!("Extracted {} as of {instant}\n", target.display()))?;
    }
    Ok(0)
}
