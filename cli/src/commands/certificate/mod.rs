//! `minictl certificate ...`: one file per verb.

mod ls;
mod renew;
mod root;
mod settings;
pub(crate) mod wait;

use clap::Subcommand;

use crate::arguments::reach::Reach;
use crate::failure::Outcome;
use crate::invocation::Invocation;

/// Manage the HTTPS certificates of sites
#[derive(Debug, Subcommand)]
pub(crate) enum CertificateCommand {
    #[command(visible_alias = "list")]
    Ls(ls::Args),
    Renew(renew::Args),
    /// Print the root certificate that clients need for names such as app.localhost
    #[command(after_help = "Example: minictl certificate root > root.pem")]
    Root,
    Settings(Box<settings::Args>),
}

impl CertificateCommand {
    /// Declares where the verb runs, and which files it names.
    pub(crate) fn reach(&self) -> Reach {
        match self {
            Self::Ls(_) | Self::Root => Reach::host_or_cluster(),
            // The order goes on without the command, which only waits for it.
            Self::Renew(_) => Reach::host_or_cluster().on_hangup(remote::Hangup::Kill),
            Self::Settings(args) => args.reach(),
        }
    }
}

pub(crate) fn perform(command: CertificateCommand, invocation: &Invocation) -> Outcome {
    match command {
        CertificateCommand::Ls(args) => ls::list(&args, invocation),
        CertificateCommand::Renew(args) => renew::renew(&args, invocation),
        CertificateCommand::Root => root::root(invocation),
        CertificateCommand::Settings(args) => settings::settings(*args, invocation),
    }
}
