//! Services that are enabled by profiles.

use std::collections::{BTreeMap, BTreeSet};

use crate::canonical::WORKLOADS;
use crate::environment::Environment;
use crate::error::{Fault, Result};
use crate::location::{Notes, Path};
use crate::request::Request;
use crate::resolve::workloads;
use crate::tree::{Map, Node, Value};

/// Removes the services and jobs whose profiles are not enabled, and optional dependencies on them.
/// Returns their names.
pub(crate) fn select(
    root: &mut Map,
    request: &Request,
    environment: &Environment,
    notes: &Notes,
) -> Result<Vec<String>> {
    let from_environment = environment.get("COMPOSE_PROFILES").unwrap_or_default();
    let mut enabled = request.profiles.clone();
    if enabled.is_empty() {
        enabled.extend(
            from_environment
                .split(',')
                .map(|name| name.trim().to_owned()),
        );
    }
    refuse_shared_names(root)?;

    let all = enabled.iter().any(|profile| profile == "*");
    for (path, key, service) in workloads(root) {
        if request.services.contains(&key.text) {
            enabled.extend(profiles(service, &path.key("profiles"))?);
        }
    }
    let mut disabled: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (path, key, service) in workloads(root) {
        let profiles = profiles(service, &path.key("profiles"))?;
        let is_enabled = |profile: &String| enabled.contains(profile);
        if !profiles.is_empty() && !all && !profiles.iter().any(is_enabled) {
            disabled.insert(key.text.clone(), profiles);
        }
    }
    for section in WORKLOADS {
        if let Some(entries) = root.get_mut(section).and_then(Node::as_map_mut) {
            entries
                .0
                .retain(|(key, _)| !disabled.contains_key(&key.text));
        }
    }
    for (path, _, service) in workloads(root) {
        let path = path.key("depends_on");
        let depends_on = service
            .as_map_mut()
            .and_then(|map| map.get_mut("depends_on"));
        if let Some(Value::Map(map)) = depends_on.map(|node| &mut node.value) {
            forget(map, &disabled, &path, notes)?;
        }
    }
    Ok(disabled.into_keys().collect())
}

/// A name selects a service or a job, so the two can't share one, even in different profiles.
fn refuse_shared_names(root: &mut Map) -> Result<()> {
    let mut names = BTreeSet::new();
    for (path, key, _) in workloads(root) {
        if !names.insert(&key.text) {
            let why = format!("`{}` is both a service and a job; rename one", key.text);
            return Err(Fault::new(key.at, &path, why));
        }
    }
    Ok(())
}

fn profiles(service: &Node, path: &Path) -> Result<Vec<String>> {
    let Some(node) = service.as_map().and_then(|map| map.given("profiles")) else {
        return Ok(Vec::new());
    };
    let items = node.as_list().unwrap_or_default();
    let names = items.iter().map(|item| match item.as_text() {
        Some(text) if !text.is_empty() => Ok(text.to_owned()),
        _ => Err(Fault::new(item.at, path, "a profile must be a name")),
    });
    names.collect()
}

fn forget(
    map: &mut Map,
    disabled: &BTreeMap<String, Vec<String>>,
    path: &Path,
    notes: &Notes,
) -> Result<()> {
    for (key, dependency) in &map.0 {
        let Some(profiles) = disabled.get(&key.text) else {
            continue;
        };
        let path = path.key(&key.text);
        let required = dependency.as_map().and_then(|map| map.get("required"));
        if required.and_then(Node::as_text) != Some("false") {
            let why = format!(
                "`{}` needs the profile {}: add --profile {}, or set `required: false`",
                key.text,
                profiles.join(" or "),
                profiles[0]
            );
            return Err(Fault::new(key.at, &path, why));
        }
        let why = format!("`{}` is ignored: its profile is not enabled", key.text);
        notes.warn(key.at, &path, why);
    }
    map.0.retain(|(key, _)| !disabled.contains_key(&key.text));
    Ok(())
}
