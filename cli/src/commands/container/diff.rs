//! `minictl diff`: the files that a container has changed.

use engine::ChangeKind;

use crate::arguments::container::information::DiffArgs;
use crate::commands::container::suggest::explain;
use crate::failure::{Outcome, print};
use crate::invocation::Invocation;

pub(crate) fn diff(args: DiffArgs, invocation: &Invocation) -> Outcome {
    let name = &args.container;
    let changes = invocation.engine()?.containers().changes(name);

    let mut text = String::new();
    for change in changes.map_err(explain(invocation, "diff", name))? {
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
