//! `minictl config rm`.

use api::v1::RemoveConfigRequest;

use crate::failure::{Outcome, for_each, print};
use crate::invocation::Invocation;

/// Remove configs
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl config rm nginx.conf")]
pub(crate) struct Args {
    /// Names or IDs
    #[arg(required = true, value_name = "CONFIG")]
    configs: Vec<String>,
}

pub(crate) fn remove(args: &Args, invocation: &Invocation) -> Outcome {
    let client = invocation.client()?;
    for_each(&args.configs, |name| {
        let request = RemoveConfigRequest {
            config: name.to_owned(),
        };
        client.remove_config(request)?;
        print(&format!("{name}\n"))
    })
}
