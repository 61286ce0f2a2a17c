//! Short forms made long, so that what follows knows one form of everything.

mod ports;
mod volumes;

use std::collections::{HashMap, HashSet};

use crate::error::{Fault, Result};
use crate::extension_keys::{self, IgnoredKey};
use crate::location::{Notes, Path};
use crate::merge;
use crate::tree::{Key, Map, Mark, Node, Value};

/// Sections of a file with named entries.
pub(crate) const SECTIONS: [&str; 6] = [
    "services", "jobs", "networks", "volumes", "secrets", "configs",
];

/// The sections whose entries run containers. They have the same forms, and share their names.
pub(crate) const WORKLOADS: [&str; 2] = ["services", "jobs"];

pub(crate) const NO_SERVICES: &str = "the file has no services: add at least one under `services`";

/// Makes everything in a document long.
pub(crate) fn canonical(document: &mut Map, notes: &Notes) -> Result<()> {
    // The file may be cut off. Beside other files, its services would be removed as orphans.
    if let Some((key, services)) = document.0.iter().find(|(key, _)| key.text == "services")
        && services.is_null()
        && services.mark != Mark::Reset
    {
        return Err(Fault::new(key.at, &Path::of("services"), NO_SERVICES));
    }
    for section in SECTIONS {
        let path = Path::of(section);
        each(document, section, &path, |entries, _| {
            for (key, entry) in &mut expect_map(entries, &path)?.0 {
                let path = path.key(&key.text);
                check_name(key, &path)?;
                match section {
                    "services" | "jobs" => service(entry, &path, notes)?,
                    _ => object(entry, &path)?,
                }
            }
            Ok(())
        })?;
    }
    each(document, "include", &Path::of("include"), list)
}

fn check_name(key: &Key, path: &Path) -> Result<()> {
    // It is indented too little, and would be the name of a service or a volume.
    if let IgnoredKey::Misplaced(why) = extension_keys::judge(&key.text) {
        return Err(Fault::new(key.at, path, why));
    }
    let fits = |c: char| c.is_ascii_alphanumeric() || "_.-".contains(c);
    let begins = key
        .text
        .starts_with(|c: char| c.is_ascii_alphanumeric() || c == '_');
    if begins && key.text.chars().all(fits) {
        Ok(())
    } else {
        Err(Fault::new(
            key.at,
            path,
            "a name must have only letters, digits, `_`, `.` and `-`, and begin with a letter or a digit",
        ))
    }
}

/// The entries of a mapping under a key, if there are any.
fn each(
    map: &mut Map,
    key: &str,
    path: &Path,
    change: impl FnOnce(&mut Node, &Path) -> Result<()>,
) -> Result<()> {
    match map.get_mut(key).filter(|node| !node.is_null()) {
        Some(node) => change(node, path),
        None => Ok(()),
    }
}

fn expect_map<'a>(node: &'a mut Node, path: &Path) -> Result<&'a mut Map> {
    let at = node.at;
    let kind = node.kind();
    node.as_map_mut()
        .ok_or_else(|| Fault::new(at, path, format!("must be a mapping, but is {kind}")))
}

/// A network, volume, secret or config.
fn object(node: &mut Node, path: &Path) -> Result<()> {
    if node.is_null() {
        return Ok(());
    }
    let map = expect_map(node, path)?;
    each(map, "labels", &path.key("labels"), pairs)?;
    let external = map.given("external").and_then(Node::as_map).cloned();
    if let Some(external) = external {
        let at = map.get("external").expect("it is there").at;
        if let Some(name) = external.given("name") {
            map.put("name", name.clone());
        }
        map.put("external", Node::plain("true", at));
    }
    Ok(())
}

fn service(node: &mut Node, path: &Path, notes: &Notes) -> Result<()> {
    if node.is_null() {
        return Ok(());
    }
    let service = expect_map(node, path)?;
    for key in ["environment", "labels", "sysctls", "annotations"] {
        each(service, key, &path.key(key), pairs)?;
    }
    for key in [
        "dns",
        "dns_search",
        "dns_opt",
        "tmpfs",
        "env_file",
        "label_file",
        "profiles",
    ] {
        each(service, key, &path.key(key), list)?;
    }
    each(service, "env_file", &path.key("env_file"), |node, _| {
        long_items(node, "path");
        Ok(())
    })?;
    for key in ["secrets", "configs"] {
        each(service, key, &path.key(key), |node, _| {
            long_items(node, "source");
            Ok(())
        })?;
    }
    each(service, "extends", &path.key("extends"), |node, _| {
        *node = long(node, "service");
        Ok(())
    })?;
    each(service, "networks", &path.key("networks"), |node, path| {
        names(node, path, |_| Map::default())
    })?;
    each(service, "depends_on", &path.key("depends_on"), depends_on)?;
    each(service, "extra_hosts", &path.key("extra_hosts"), hosts)?;
    each(service, "ports", &path.key("ports"), |node, path| {
        ports::long(node, path, notes)
    })?;
    each(service, "build", &path.key("build"), build)?;
    each(service, "volumes", &path.key("volumes"), |node, path| {
        volumes::long(node, path, notes)
    })?;
    each(service, "deploy", &path.key("deploy"), |deploy, path| {
        let deploy = expect_map(deploy, path)?;
        each(deploy, "labels", &path.key("labels"), pairs)
    })?;
    each(
        service,
        "pre_start",
        &path.key("pre_start"),
        |node, path| hooks(node, path, notes),
    )?;
    merge::unique(service, path, notes);
    Ok(())
}

/// Makes the `pre_start` hooks long, which have the keys of a service.
fn hooks(node: &mut Node, path: &Path, notes: &Notes) -> Result<()> {
    if let Value::List(hooks) = &mut node.value {
        for (index, hook) in hooks.iter_mut().enumerate() {
            service(hook, &path.index(index), notes)?;
        }
    }
    Ok(())
}

fn build(node: &mut Node, path: &Path) -> Result<()> {
    *node = long(node, "context");
    let build = expect_map(node, path)?;
    for key in ["args", "labels", "additional_contexts", "ssh"] {
        each(build, key, &path.key(key), pairs)?;
    }
    each(build, "no_cache_filter", &path.key("no_cache_filter"), list)?;
    each(build, "extra_hosts", &path.key("extra_hosts"), hosts)?;
    each(build, "secrets", &path.key("secrets"), |node, _| {
        long_items(node, "source");
        Ok(())
    })
}

/// `- NAME=value` as `NAME: value`; the last of a name counts.
fn pairs(node: &mut Node, path: &Path) -> Result<()> {
    let items = match &mut node.value {
        Value::List(items) => std::mem::take(items),
        Value::Map(_) => return Ok(()),
        _ => {
            let why = format!(
                "must be a mapping or a list of `NAME=value`, but is {}",
                node.kind()
            );
            return Err(Fault::new(node.at, path, why));
        }
    };
    let mut map = Map::default();
    let mut known = HashMap::new();
    for (index, item) in items.into_iter().enumerate() {
        let Some(text) = item.as_text() else {
            let why = match item.as_map().and_then(|map| map.0.first()) {
                Some((key, value)) => format!(
                    "must be `NAME=value`, but is a mapping; write `{}={}`",
                    key.text,
                    value.as_text().unwrap_or("value")
                ),
                None => format!("must be `NAME=value`, but is {}", item.kind()),
            };
            return Err(Fault::new(item.at, &path.index(index), why));
        };
        let (name, value) = match text.split_once('=') {
            Some((name, value)) => (name, Node::text(value, item.at)),
            None => (text, Node::null(item.at)),
        };
        let key = Key {
            text: name.to_owned(),
            at: item.at,
        };
        match known.insert(key.text.clone(), map.0.len()) {
            None => map.0.push((key, value)),
            Some(index) => {
                known.insert(key.text.clone(), index);
                map.0[index] = (key, value);
            }
        }
    }
    node.value = Value::Map(map);
    Ok(())
}

/// Turns a single value into a list of one.
fn list(node: &mut Node, _: &Path) -> Result<()> {
    if node.as_list().is_none() {
        let mut item = node.clone();
        item.mark = Mark::None;
        node.value = Value::List(vec![item]);
    }
    Ok(())
}

/// Every single value of a list as a mapping with one key.
fn long_items(node: &mut Node, key: &str) {
    if let Value::List(items) = &mut node.value {
        for item in items {
            *item = long(item, key);
        }
    }
}

fn long(node: &Node, key: &str) -> Node {
    let Value::Scalar(_) = &node.value else {
        return node.clone();
    };
    let mut value = node.clone();
    value.mark = Mark::None;
    let mut map = Map::default();
    map.put(key, value);
    Node {
        value: Value::Map(map),
        ..*node
    }
}

/// A list of names as a mapping.
fn names(node: &mut Node, path: &Path, entry: impl Fn(&Node) -> Map) -> Result<()> {
    let items = match &mut node.value {
        Value::List(items) => std::mem::take(items),
        Value::Map(_) => return Ok(()),
        _ => {
            let why = format!(
                "must be a list of names or a mapping, but is {}",
                node.kind()
            );
            return Err(Fault::new(node.at, path, why));
        }
    };
    let mut map = Map::default();
    let mut known = HashSet::new();
    for (index, item) in items.iter().enumerate() {
        let Some(text) = item.as_text() else {
            let why = format!("must be a name, but is {}", item.kind());
            return Err(Fault::new(item.at, &path.index(index), why));
        };
        let key = Key {
            text: text.to_owned(),
            at: item.at,
        };
        if !known.insert(text.to_owned()) {
            let why = format!("`{text}` is listed twice");
            return Err(Fault::new(item.at, &path.index(index), why));
        }
        map.0.push((key, Node::map(entry(item), item.at)));
    }
    node.value = Value::Map(map);
    Ok(())
}

fn depends_on(node: &mut Node, path: &Path) -> Result<()> {
    names(node, path, |item| {
        let mut condition = Node::plain("service_started", item.at);
        condition.mark = Mark::Implied;
        let mut map = Map::default();
        map.put("condition", condition);
        map
    })
}

/// A mapping of hosts as a list of `NAME:ADDRESS`.
fn hosts(node: &mut Node, path: &Path) -> Result<()> {
    let mut items = Vec::new();
    match &node.value {
        Value::List(given) => {
            for (index, item) in given.iter().enumerate() {
                let text = item.as_text().unwrap_or_default();
                let Some((name, address)) = text.split_once(['=', ':']) else {
                    let why = "must be `NAME:ADDRESS`";
                    return Err(Fault::new(item.at, &path.index(index), why));
                };
                let address = address.trim_start_matches('[').trim_end_matches(']');
                items.push(Node::text(format!("{name}:{address}"), item.at));
            }
        }
        Value::Map(map) => {
            for (name, value) in map.iter() {
                let addresses = match &value.value {
                    Value::List(addresses) => addresses.as_slice(),
                    _ => std::slice::from_ref(value),
                };
                for address in addresses {
                    let Some(text) = address.as_text() else {
                        let why = format!("must be an address, but is {}", address.kind());
                        return Err(Fault::new(address.at, &path.key(name), why));
                    };
                    let text = text.trim_start_matches('[').trim_end_matches(']');
                    items.push(Node::text(format!("{name}:{text}"), address.at));
                }
            }
        }
        _ => {
            let why = format!("must be a list of `NAME:ADDRESS`, but is {}", node.kind());
            return Err(Fault::new(node.at, path, why));
        }
    }
    node.value = Value::List(items);
    Ok(())
}
