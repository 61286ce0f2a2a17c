//! `minictl certificate ...`: one file per verb.

mod ls;
mod renew;
mod root;
pub(crate) mod scope;
mod settings;

use clap::Subcommand;

use crate::failure::Outcome;
use crate::invocation::Invocation;

/// Manage the HTTPS certificates of sites: on a manager those of the cluster, otherwise this host's
#[derive(Debug, Subcommand)]
pub(crate) enum CertificateCommand {
    #[command(visible_alias = "list")]
    Ls(ls::Args),
    Renew(renew::Args),
    Root(root::Args),
    Settings(Box<settings::Args>),
}

pub(crate) fn perform(command: CertificateCommand, invocation: &Invocation) -> Outcome {
    match command {
        CertificateCommand::Ls(args) => ls::list(&args, invocation),
        CertificateCommand::Renew(args) => renew::renew(&args, invocation),
        CertificateCommand::Root(args) => root::root(&args, invocation),
        CertificateCommand::Settings(args) => settings::settings(*args, invocation),
    }
}
