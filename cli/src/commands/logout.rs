//! `minictl logout`: forgets a registry's user name and password.

use registries::auth::CredentialSource;
use registries::config_file;

use crate::failure::{Outcome, print};

/// Log out from a registry
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl logout registry.example.com")]
pub(crate) struct Args {
    /// Address of the registry (default: Docker Hub)
    #[arg(value_name = "SERVER", default_value = "", hide_default_value = true)]
    server: String,
}

pub(crate) fn logout(args: &Args) -> Outcome {
    let registry = config_file::registry_of(&args.server)?;
    let known = config_file::log_out(&registry, &CredentialSource::DockerConfig)?;
    print(&if known {
        format!("Removed the login credentials for {registry}\n")
    } else {
        format!("Not logged in to {registry}\n")
    })?;
    Ok(0)
}
