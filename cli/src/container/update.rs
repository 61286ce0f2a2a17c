//! `minictl update`: other limits, or another restart policy, for containers that exist.

use spec::resources::Resources;

use crate::container::options::ChangeableLimits;
use crate::container::request;
use crate::container::suggest::explain;
use crate::context::Context;
use crate::failure::{Failure, Outcome, for_each, print, warn};

/// Update the limits or the restart policy of containers, at once if they run
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  minictl update --memory 1g --cpus 2 web\n  minictl update --restart unless-stopped web"
)]
pub(crate) struct Args {
    /// Set the restart policy: no, on-failure[:RETRIES], always or unless-stopped
    #[arg(long, value_name = "POLICY")]
    restart: Option<String>,
    /// Names or IDs
    #[arg(required = true, value_name = "CONTAINER")]
    containers: Vec<String>,
    #[command(flatten)]
    limits: ChangeableLimits,
}

pub(crate) fn update(args: Args, context: &Context) -> Outcome {
    let limits = request::changeable(&args.limits)?;
    let restart = args.restart.as_deref().map(str::parse).transpose();
    let restart = restart.map_err(String::from)?;
    if limits == Resources::default() && restart.is_none() {
        return Err(Failure::new(
            "no limits or restart policy given; see `minictl update --help`",
        ));
    }
    let engine = context.engine()?;
    for_each(&args.containers, |name| {
        let warning = engine
            .update(name, &limits, restart)
            .map_err(explain(context, "update", name))?;
        if let Some(warning) = warning {
            warn(&warning);
        }
        print(&format!("{name}\n"))
    })
}
