//! `minictl context create`.

use std::path::PathBuf;

use client::TlsFiles;
use client::saved::{Contexts, DEFAULT, SavedContext};

use super::{check, existing};
use crate::failure::{Failure, Outcome, print};

/// Create a context: a name for a daemon on another host
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl context create prod --endpoint ssh://root@node1
  minictl context create prod --endpoint tcp://node1:2377 --tls-ca ca.pem --tls-cert node.pem --tls-key node.key")]
pub(crate) struct Args {
    /// Name of the context
    name: String,
    /// Connect to the daemon at this address: unix:///PATH, ssh://[USER@]HOST or tcp://HOST:PORT
    #[arg(long, value_name = "HOST")]
    endpoint: String,
    /// Set the description of the context
    #[arg(long, default_value = "", hide_default_value = true)]
    description: String,
    /// Trust the cluster's root certificates in this PEM file (for tcp://)
    #[arg(long, value_name = "FILE", requires = "tls_cert", requires = "tls_key")]
    tls_ca: Option<PathBuf>,
    /// Use the manager's certificate in this PEM file
    #[arg(long, value_name = "FILE", requires = "tls_ca")]
    tls_cert: Option<PathBuf>,
    /// Use the certificate's key in this PEM file
    #[arg(long, value_name = "FILE", requires = "tls_ca")]
    tls_key: Option<PathBuf>,
}

pub(super) fn create(args: Args, mut contexts: Contexts) -> Outcome {
    if args.name == DEFAULT || contexts.contexts.contains_key(&args.name) {
        return Err(Failure::new(format!(
            "context `{}` already exists",
            args.name
        )));
    }
    let tls = match (args.tls_ca, args.tls_cert, args.tls_key) {
        (Some(ca), Some(cert), Some(key)) => Some(TlsFiles {
            ca: existing(ca)?,
            cert: existing(cert)?,
            key: existing(key)?,
        }),
        _ => None,
    };
    let saved = SavedContext {
        host: args.endpoint,
        description: args.description,
        tls,
        cluster: None,
    };
    check(&saved)?;
    contexts.contexts.insert(args.name.clone(), saved);
    contexts.save()?;
    print(&format!("{}\n", args.name))?;
    Ok(0)
}
