//! `minictl top`: the processes of a container.

use engine::ProcessTable;

use super::suggest::explain;
use crate::context::Context;
use crate::failure::{Outcome, print};
use crate::output::table::Table;

/// Show the processes of a container
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl top web")]
pub(crate) struct Args {
    /// Name or ID
    container: String,
}

pub(crate) fn top(args: Args, context: &Context) -> Outcome {
    let processes =
        context
            .engine()?
            .top(&args.container)
            .map_err(explain(context, "top", &args.container))?;
    print(&table(processes).to_string())?;
    Ok(0)
}

pub(crate) fn table(processes: ProcessTable) -> Table {
    let mut table = Table::new(processes.titles);
    processes.rows.into_iter().for_each(|row| table.row(row));
    table
}
