//! `minictl diff`: the files that a container has changed.

use engine::ChangeKind;

use crate::context::Context;
use crate::failure::{Outcome, print};

/// List the files that a container has added (A), changed (C) or deleted (D)
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl diff web")]
pub(crate) struct Args {
    /// Name or ID
    container: String,
}

pub(crate) fn diff(args: Args, context: &Context) -> Outcome {
    let mut text = String::new();
    for change in context.engine()?.changes(&args.container)? {
        let letter = match change.kind {
            ChangeKind::Added => 'A',
            ChangeKind::Changed => 'C',
            ChangeKind::Deleted => 'D',
        };
        // The container chooses the names, and must not be able to forge lines or control the
        // terminal.
        let path = change.path.to_string_lossy().replace(char::is_control, "?");
        text.push_str(&format!("{letter} {path}\n"));
    }
    print(&text)?;
    Ok(0)
}
