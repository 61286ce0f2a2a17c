//! The commands that run in a container: `post_start`, `pre_stop`, and `exec` of `develop.watch`.

use model::Hook;

use super::container;
use crate::error::Result;
use crate::tree::Value;
use crate::view::View;

pub(super) fn list(view: &View<'_>) -> Result<Vec<Hook>> {
    view.items()?.iter().map(hook).collect()
}

pub(super) fn hook(view: &View<'_>) -> Result<Hook> {
    let fields = view.fields()?;
    let hook = Hook {
        command: fields.or_default("command", container::words)?.words,
        user: fields.maybe("user", View::string)?,
        privileged: fields.or_default("privileged", View::boolean)?,
        working_dir: fields.maybe("working_dir", View::string)?,
        environment: fields.or_default("environment", environment)?,
    };
    fields.finish()?;

    if hook.command.is_empty() {
        Err(view.fault("must have a `command`"))
    } else {
        Ok(hook)
    }
}

/// A name without a value gets the value that it has for the files, and is left out if it has none.
fn environment(view: &View<'_>) -> Result<Vec<String>> {
    let entries = match view.node.value {
        Value::List(_) => view.strings()?,
        _ => container::environment(view)?,
    };

    let with_value = |entry: String| {
        if entry.contains('=') {
            return Some(entry);
        }
        let value = view.notes.variable(view.at(), &entry)?;
        Some(format!("{entry}={value}"))
    };
    Ok(entries.into_iter().filter_map(with_value).collect())
}
