//! Services that are enabled by profiles.

use std::collections::BTreeMap;

use crate::environment::Environment;
use crate::error::{Fault, Result};
use crate::location::{Notes, Path};
use crate::request::Request;
use crate::tree::{Map, Node, Value};

/// Removes the services whose profiles are not enabled, and optional dependencies on them. Returns
/// their names.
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
    let all = enabled.iter().any(|profile| profile == "*");
    let Some(services) = root.get_mut("services").and_then(Node::as_map_mut) else {
        return Ok(Vec::new());
    };
    for (key, service) in &services.0 {
        if request.services.contains(&key.text) {
            let path = Path::of("services").key(&key.text).key("profiles");
            enabled.extend(profiles(service, &path)?);
        }
    }
    let mut disabled: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (key, service) in &services.0 {
        let path = Path::of("services").key(&key.text).key("profiles");
        let profiles = profiles(service, &path)?;
        let is_enabled = |profile: &String| enabled.contains(profile);
        if !profiles.is_empty() && !all && !profiles.iter().any(is_enabled) {
            disabled.insert(key.text.clone(), profiles);
        }
    }
    services
        .0
        .retain(|(key, _)| !disabled.contains_key(&key.text));
    for (key, service) in &mut services.0 {
        let path = Path::of("services").key(&key.text).key("depends_on");
        let depends_on = service
            .as_map_mut()
            .and_then(|map| map.get_mut("depends_on"));
        if let Some(Value::Map(map)) = depends_on.map(|node| &mut node.value) {
            forget(map, &disabled, &path, notes)?;
        }
    }
    Ok(disabled.into_keys().collect())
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
