//! `minictl update`: other limits for containers that exist.

use spec::resources::Resources;

use crate::container::options::ChangeableLimits;
use crate::container::request;
use crate::container::suggest::explain;
use crate::context::Context;
use crate::failure::{Failure, Outcome, for_each, print, warn};

/// Change the limits of containers, at once if they run
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl update --memory 1g --cpus 2 web")]
pub(crate) struct Args {
    #[command(flatten)]
    limits: ChangeableLimits,
    /// Names or IDs
    #[arg(required = true, value_name = "CONTAINER")]
    containers: Vec<String>,
}

pub(crate) fn update(args: Args, context: &Context) -> Outcome {
    let limits = request::changeable(&args.limits)?;
    if limits == Resources::default() {
        return Err(Failure::new("no limits given; see `minictl update --help`"));
    }
    let engine = context.engine()?;
    for_each(&args.containers, |name| {
        let warning = engine
            .update(name, &limits)
            .map_err(explain(context, "update", name))?;
        if let Some(warning) = warning {
            warn(&warning);
        }
        print(&format!("{name}\n"))
    })
}
