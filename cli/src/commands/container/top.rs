//! `minictl top`: the processes of a container.

use engine::ProcessTable;

use super::suggest::explain;
use crate::arguments::container::information::TopArgs;
use crate::failure::{Outcome, print};
use crate::invocation::Invocation;
use crate::output::table::Table;

pub(crate) fn top(args: TopArgs, invocation: &Invocation) -> Outcome {
    let processes = invocation
        .engine()?
        .containers()
        .top(&args.container)
        .map_err(explain(invocation, "top", &args.container))?;
    print(&table(processes).to_string())?;
    Ok(0)
}

pub(crate) fn table(processes: ProcessTable) -> Table {
    let mut table = Table::new(processes.titles);
    processes.rows.into_iter().for_each(|row| table.row(row));
    table
}
