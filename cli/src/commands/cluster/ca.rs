//! `minictl cluster ca`.

use std::time::Duration;

use api::v1::{ClusterView, GetClusterRequest, RotateRootRequest};
use client::Client;
use console::print_stderr;

use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;

/// Show or replace the root certificate of the cluster
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl cluster ca --rotate")]
pub(crate) struct Args {
    /// Create a new root certificate and issue new certificates to all nodes; deploy keys expire
    #[arg(long)]
    rotate: bool,
    /// Exit immediately instead of waiting for all nodes
    #[arg(short, long)]
    detach: bool,
    /// Don't show progress
    #[arg(short, long)]
    quiet: bool,
}

/// Prints the roots; waits for the end of a rotation.
pub(crate) fn ca(args: &Args, invocation: &Invocation) -> Outcome {
    let client = invocation.client()?;
    if args.rotate {
        client.rotate_root(RotateRootRequest {})?;
        if args.detach {
            return Ok(0);
        }
        if !args.quiet {
            print_stderr(
                "waiting until every node has a certificate from the new root; both roots are trusted until then ...\n",
            );
        }
        while cluster(&client)?.rotating_root {
            std::thread::sleep(Duration::from_millis(200));
        }
    }
    print(&format!("{}\n", cluster(&client)?.roots_pem.trim_end()))?;
    Ok(0)
}

fn cluster(client: &Client) -> Result<ClusterView, Failure> {
    Ok(client.get_cluster(GetClusterRequest {})?)
}
