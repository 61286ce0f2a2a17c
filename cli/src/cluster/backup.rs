//! `minictl cluster backup`.

use std::io::{self, IsTerminal, Write};
use std::path::{Path, PathBuf};

use api::v1::BackupRequest;
use sys::files::{Draft, Durable};
use tonic::Status;

use crate::context::Context;
use crate::failure::{Failure, Outcome, print_error};
use crate::remote::Client;

/// Back up the state of the cluster to a file
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Example: minictl cluster backup -o cluster.backup

Keep the file secret: it contains the cluster's keys. 'minictl cluster restore' restores it.")]
pub(crate) struct Args {
    /// Write to this file, or - for standard output
    #[arg(short, long, value_name = "FILE", default_value = "-")]
    output: PathBuf,
}

/// Writes it, as a whole or not at all.
pub(crate) fn backup(args: &Args, context: &Context) -> Outcome {
    let client = Client::of(context)?;
    if args.output == Path::new("-") {
        if io::stdout().is_terminal() {
            return Err(Failure::new(
                "refusing to write binary data to the terminal; use -o FILE",
            ));
        }
        fetch(&client, &mut io::stdout().lock())?;
        return Ok(0);
    }
    let failed =
        |error: io::Error| Failure::new(format!("write {}: {error}", args.output.display()));
    let mut draft = Draft::new(&args.output).map_err(failed)?;
    fetch(&client, &mut *draft)?;
    draft.publish(Durable::Yes).map_err(failed)?;
    print_error("the backup contains the cluster's keys: keep it in a safe place");
    Ok(0)
}

fn fetch(client: &Client, to: &mut impl Write) -> Result<(), Failure> {
    client.call_once(async |channel| {
        let mut chunks = api::control(channel)
            .backup(BackupRequest {})
            .await?
            .into_inner();
        while let Some(chunk) = chunks.message().await? {
            to.write_all(&chunk.data)
                .map_err(|error| Status::internal(format!("write the backup: {error}")))?;
        }
        to.flush()
            .map_err(|error| Status::internal(format!("write the backup: {error}")))
    })
}
