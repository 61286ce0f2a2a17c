//! `minictl system install`.

use std::path::PathBuf;

use provision::Server;

use crate::failure::Outcome;

/// Install or upgrade mini on a server that is in no cluster, over ssh
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Example: minictl system install ssh://root@prod --package mini_0.2.0_amd64.deb"
)]
pub(crate) struct Args {
    /// Install this Debian package of mini (or the right one in this folder)
    #[arg(long, value_name = "PATH")]
    package: PathBuf,
    /// Server: USER@HOST[:PORT], as root or with sudo
    #[arg(value_name = "URL")]
    server: Server,
}

pub(crate) fn install(args: &Args) -> Outcome {
    let facts = args.server.facts()?;
    args.server.prepare(&facts, Some(&args.package), &[])?;
    Ok(0)
}
