//! The hooks of a service: `pre_start`, `post_start`, `pre_stop`, and `exec` of `develop.watch`.

use super::container;
use crate::error::Result;
use crate::host::Hook;
use crate::tree::Value;
use crate::view::{Fields, View};

pub(super) fn list(view: &View<'_>) -> Result<Vec<Hook>> {
    view.items()?.iter().map(hook).collect()
}

pub(super) fn hook(view: &View<'_>) -> Result<Hook> {
    read(view, view.fields()?, None)
}

pub(super) fn pre_start(view: &View<'_>) -> Result<Vec<Hook>> {
    let hook = |item: &View<'_>| {
        let fields = item.fields()?;
        if fields.or_default("per_replica", View::boolean)? {
            return Err(
                item.fault("`per_replica` is not supported: the hook runs once for the service")
            );
        }
        let image = fields.maybe("image", View::string)?;
        read(item, fields, image)
    };
    view.items()?.iter().map(hook).collect()
}

fn read(view: &View<'_>, fields: Fields<'_>, image: Option<String>) -> Result<Hook> {
    let hook = Hook {
        command: fields.or_default("command", container::words)?.words,
        user: fields.maybe("user", View::string)?,
        privileged: fields.or_default("privileged", View::boolean)?,
        working_dir: fields.maybe("working_dir", View::string)?,
        environment: fields.or_default("environment", environment)?,
        image,
    };
    fields.finish()?;
    if hook.command.is_empty() && hook.image.is_none() {
        Err(view.fault("must have a `command`"))
    } else {
        Ok(hook)
    }
}

fn environment(view: &View<'_>) -> Result<Vec<String>> {
    match view.node.value {
        Value::List(_) => view.strings(),
        _ => container::environment(view),
    }
}
