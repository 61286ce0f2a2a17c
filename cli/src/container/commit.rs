//! `minictl commit`: a new image from a container.

use clap::ArgAction;
use engine::NewImage;

use crate::context::Context;
use crate::failure::{Outcome, print};

/// Create an image from a container, without its volumes
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl commit -c 'ENV DEBUG=1' web web:debug")]
pub(crate) struct Args {
    /// Set the author, such as "Ada <ada@example.org>"
    #[arg(short, long)]
    author: Option<String>,
    /// Apply a Dockerfile instruction to the image, such as CMD, ENV, EXPOSE or USER
    #[arg(short, long = "change", value_name = "INSTRUCTION")]
    changes: Vec<String>,
    /// Add a comment to the history of the image
    #[arg(short, long)]
    message: Option<String>,
    /// Pause the container while its files are read
    #[arg(short, long, value_name = "BOOL", default_value_t = true, action = ArgAction::Set)]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pause: bool,
    /// Don't pause the container; the same as --pause=false
    #[arg(long)]
    no_pause: bool,
    /// Name or ID
    pub(crate) container: String,
    /// Name of the new image
    #[arg(value_name = "REPOSITORY[:TAG]")]
    name: Option<String>,
}

pub(crate) fn commit(args: Args, context: &Context) -> Outcome {
    let new = NewImage {
        name: args.name,
        author: args.author,
        message: args.message,
        changes: args.changes,
    };
    let pause = args.pause && !args.no_pause;
    let image = context.engine()?.commit(&args.container, &new, pause)?;
    print(&format!("{}\n", image.id))?;
    Ok(0)
}
