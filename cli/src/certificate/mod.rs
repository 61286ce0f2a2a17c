//! `minictl certificate ...`: one file per verb.

mod ls;
mod renew;
mod root;
pub(crate) mod scope;
mod settings;

use clap::Subcommand;

use crate::context::Context;
use crate::failure::Outcome;

/// Manage the HTTPS certificates of sites: on a manager those of the cluster, otherwise this host's
#[derive(Debug, Subcommand)]
pub(crate) enum CertificateCommand {
    #[command(visible_alias = "list")]
    Ls(ls::Args),
    Renew(renew::Args),
    Root(root::Args),
    Settings(Box<settings::Args>),
}

pub(crate) fn perform(command: CertificateCommand, context: &Context) -> Outcome {
    match command {
        CertificateCommand::Ls(args) => ls::list(&args, context),
        CertificateCommand::Renew(args) => renew::renew(&args, context),
        CertificateCommand::Root(args) => root::root(&args, context),
        CertificateCommand::Settings(args) => settings::settings(*args, context),
    }
}
