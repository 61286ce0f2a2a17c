//! `minictl config create`.

use api::v1::CreateConfigRequest;
use console::announce_input;
use model::ConfigSpec;

use crate::commands::cluster::single;
use crate::failure::{Outcome, print};
use crate::invocation::Invocation;
use crate::output::pairs;
use crate::stored_file::read_file;

/// Create a config from a file or standard input
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl config create nginx.conf ./nginx.conf")]
pub(crate) struct Args {
    /// Add a label: KEY=VALUE
    #[arg(short, long, value_name = "KEY=VALUE")]
    label: Vec<String>,
    /// Name of the config
    #[arg(value_name = "NAME")]
    name: String,
    /// File to read, or - for standard input
    #[arg(value_name = "FILE")]
    file: String,
}

pub(crate) fn create(args: &Args, invocation: &Invocation) -> Outcome {
    if args.file == "-" {
        announce_input("the content");
    }
    let spec = ConfigSpec {
        name: args.name.clone(),
        labels: pairs(&args.label),
        data: read_file(&args.file, u64::MAX)?.into(),
    };
    let request = CreateConfigRequest { spec: Some(spec) };
    let reply = single::ensure(invocation)?.create_config(request)?;
    print(&format!("{}\n", reply.config.unwrap_or_default().id))?;
    Ok(0)
}
