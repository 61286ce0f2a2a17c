//! `minictl compose kill`.

use project::{Verb, is_active};

use super::source::change_each;
use crate::arguments::compose::lifecycle::KillArgs;
use crate::commands::compose::source::ProjectSource;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(super) fn kill(args: &KillArgs, project: &ProjectSource, invocation: &Invocation) -> Outcome {
    let opened = project.open(invocation)?;
    let mut selection = project.selection(&args.services)?;
    selection.orphans |= args.remove_orphans;
    let mut containers = opened.runner().select(Verb::Kill, &selection)?;
    containers.retain(is_active);
    if project.args.dry_run {
        return change_each(&containers, "Would be signalled", |_| Ok(()));
    }
    let signal = args.signal.as_deref();
    let text = signal.map_or("Killed", |_| "Signalled");
    change_each(&containers, text, |name| {
        opened.engine.containers().kill(name, signal)
    })
}
