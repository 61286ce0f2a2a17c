//! `minictl secret create`.

use std::io::{IsTerminal, stdin};

use api::v1::CreateSecretRequest;
use model::SecretSpec;

use crate::commands::cluster::single;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;
use crate::output::pairs;
use crate::stored_file::read_file;
use crate::terminal::prompt::hidden;

const LARGEST: u64 = SecretSpec::MAX_BYTES as u64;
/// So much of a file is read. With SOPS, it is larger than the secret that it holds.
const LARGEST_ENCRYPTED: u64 = 16 * LARGEST;

/// Create a secret from a file or standard input
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl secret create db_password ./password.txt
  minictl secret create --label env=prod db_password - < password.txt")]
pub(crate) struct Args {
    /// Add a label: KEY=VALUE
    #[arg(short, long, value_name = "KEY=VALUE")]
    label: Vec<String>,
    /// Name of the secret
    #[arg(value_name = "NAME")]
    name: String,
    /// File to read, or - for standard input
    #[arg(value_name = "FILE", default_value = "-")]
    file: String,
}

pub(crate) fn create(args: &Args, invocation: &Invocation) -> Outcome {
    let data = read(args)?;
    if data.is_empty() {
        return Err(Failure::new(match args.file.as_str() {
            "-" => "no secret was given on standard input".to_owned(),
            path => format!("{path} is empty: a secret can't be empty"),
        }));
    }
    if data.len() as u64 > LARGEST {
        return Err(Failure::new(format!(
            "{} is too large: a secret can have at most {} KiB",
            args.file,
            LARGEST >> 10
        )));
    }
    let spec = SecretSpec {
        name: args.name.clone(),
        labels: pairs(&args.label),
        data: data.into(),
    };
    let request = CreateSecretRequest { spec: Some(spec) };
    let reply = single::ensure(invocation)?.create_secret(request)?;
    print(&format!("{}\n", reply.secret.unwrap_or_default().id))?;
    Ok(0)
}

/// Reads the secret, and decrypts it if it is encrypted. Asks for it on a terminal.
fn read(args: &Args) -> Result<Vec<u8>, Failure> {
    if args.file == "-" && stdin().is_terminal() {
        return Ok(hidden(&format!("Secret {}: ", args.name))?.into_bytes());
    }

    let content = read_file(&args.file, LARGEST_ENCRYPTED)?;
    let decrypted = remote::sops::decrypt(args.file.as_ref(), &content, remote::sops::Keys::OfUser)
        .map_err(|error| format!("read {}: {error}", args.file))?;
    Ok(decrypted.unwrap_or(content))
}
