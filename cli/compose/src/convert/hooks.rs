//! Commands that run in the containers of a service: `post_start`, `pre_stop`, and `exec` of
//! `develop.watch`.

use super::container;
use crate::error::Result;
use crate::host::Hook;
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
    match hook.command.is_empty() {
        true => Err(view.fault("must have a `command`")),
        false => Ok(hook),
    }
}

fn environment(view: &View<'_>) -> Result<Vec<String>> {
    match view.node.value {
        Value::List(_) => view.strings(),
        _ => container::environment(view),
    }
}
