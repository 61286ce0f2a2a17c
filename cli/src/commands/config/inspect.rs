//! `minictl config inspect`.

use api::v1::GetConfigRequest;
use client::Client;
use docker_objects::file::File;
use model::Config;
use serde_json::Value;

use crate::failure::{Failure, Outcome, for_each, print};
use crate::invocation::Invocation;
use crate::output::inspect::several;

/// Show details of configs
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl config inspect nginx.conf")]
pub(crate) struct Args {
    /// Format the output: json, or a template such as '{{.Spec.Name}}'
    #[arg(short, long, value_name = "TEMPLATE")]
    format: Option<String>,
    /// Print the details and the content in a readable form
    #[arg(long, conflicts_with = "format")]
    pretty: bool,
    /// Names or IDs
    #[arg(required = true, value_name = "CONFIG")]
    configs: Vec<String>,
}

/// Prints those that exist; 1 when one doesn't.
pub(crate) fn inspect(args: &Args, invocation: &Invocation) -> Outcome {
    let client = invocation.client()?;
    if args.pretty {
        return for_each(&args.configs, |name| {
            let config = get(&client, name)?;
            print(&format!(
                "ID:      {}\nName:    {}\nLabels:  {}\nData:\n{}\n",
                config.id,
                config.spec.name,
                crate::output::joined(&config.spec.labels),
                String::from_utf8_lossy(&config.spec.data)
            ))
        });
    }
    several(&args.configs, args.format.as_deref(), |name| {
        object_of(&client, name)
    })
}

fn get(client: &Client, name: &str) -> Result<Config, Failure> {
    let request = GetConfigRequest {
        config: name.to_owned(),
    };
    let reply = client.get_config(request)?;
    Ok(reply.config.unwrap_or_default())
}

/// The config of this name, as JSON; its content is base64, as Docker has it.
pub(crate) fn object_of(client: &Client, name: &str) -> Result<Value, Failure> {
    Ok(File::from(get(client, name)?).show())
}
