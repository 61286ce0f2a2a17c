//! `develop`: what happens when source files change.

use std::path::PathBuf;

use super::hooks;
use crate::error::Result;
use crate::host::{WatchAction, WatchRule};
use crate::view::View;

/// The rules of `develop.watch`.
pub(super) fn watch(view: &View<'_>, has_build: bool) -> Result<Vec<WatchRule>> {
    let fields = view.fields()?;
    let items = fields.or_default("watch", View::items)?;
    fields.finish()?;
    items.iter().map(|item| rule(item, has_build)).collect()
}

fn rule(view: &View<'_>, has_build: bool) -> Result<WatchRule> {
    let actions = [
        ("sync", WatchAction::Sync),
        ("sync+restart", WatchAction::SyncRestart),
        ("sync+exec", WatchAction::SyncExec),
        ("restart", WatchAction::Restart),
        ("rebuild", WatchAction::Rebuild),
    ];
    let fields = view.fields()?;
    let path = fields.maybe("path", View::text)?;
    let action = fields.maybe("action", |view| view.choice(&actions))?;
    let target = fields.maybe("target", View::text)?.map(PathBuf::from);
    let ignore = fields.or_default("ignore", patterns)?;
    let include = fields.or_default("include", patterns)?;
    let initial_sync = fields.or_default("initial_sync", View::boolean)?;
    let exec = fields.maybe("exec", hooks::hook)?;
    fields.finish()?;
    let (Some(path), Some(action)) = (path, action) else {
        return Err(view.fault("must have `path` and `action`"));
    };
    let copies = !matches!(action, WatchAction::Restart | WatchAction::Rebuild);
    if copies && !target.as_ref().is_some_and(|target| target.is_absolute()) {
        return Err(view.fault("must have `target`, an absolute path in the container"));
    }
    if action == WatchAction::Rebuild && !has_build {
        return Err(view.fault("`rebuild` needs `build` in the service"));
    }
    if action == WatchAction::SyncExec && exec.is_none() {
        return Err(view.fault("`sync+exec` needs `exec` with a `command`"));
    }
    Ok(WatchRule {
        path: PathBuf::from(path),
        action,
        target: target.filter(|_| copies),
        ignore,
        include,
        initial_sync,
        exec,
    })
}

/// Reads one pattern, or a list of patterns.
fn patterns(view: &View<'_>) -> Result<Vec<String>> {
    match view.node.as_text() {
        Some(pattern) => Ok(vec![pattern.to_owned()]),
        None => view.strings(),
    }
}
