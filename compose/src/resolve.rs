//! Resolves everything outside the document: variable files, variables, relative paths, the default
//! network.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path as FilePath;

use crate::canonical::WORKLOADS;
use crate::dotenv::{self, Variables};
use crate::environment::{Environment, read_into, unreadable_file};
use crate::error::Result;
use crate::file_system::PlainFile;
use crate::location::{Notes, Path, TextRange};
use crate::tree::{Key, Map, Mark, Node, Value};
use crate::view::View;

/// The network of services that name none.
pub(crate) const DEFAULT_NETWORK: &str = "default";

pub(crate) fn resolve(root: &mut Map, environment: &Environment, notes: &Notes) -> Result<()> {
    for section in ["secrets", "configs"] {
        for (_, object) in entries(root, section) {
            let file = object.as_map_mut().and_then(|map| map.get_mut("file"));
            if let Some(file) = file {
                make_absolute(file, environment, notes);
            }
        }
    }
    for (_, volume) in entries(root, "volumes") {
        device(volume, environment, notes);
    }
    let mut default = None;
    for (path, key, service) in workloads(root) {
        let at = service.at;
        let Some(service) = service.as_map_mut() else {
            continue;
        };
        let is_needed = (notes.needed.as_ref()).is_none_or(|needed| needed.contains(&key.text));
        let reads_files = is_needed && !notes.only_outline;
        container(service, &path, reads_files, environment, notes)?;
        for (index, hook) in hooks(service).enumerate() {
            let path = path.key("pre_start").index(index);
            container(hook, &path, reads_files, environment, notes)?;
        }
        build(service, environment, notes);
        watched_paths(service, environment, notes);
        if notes.unresolved.defaults {
            continue;
        }
        dependencies(service);
        bridge_mode(service, &path, notes);
        if add_default_network(service, at) {
            default = default.or(Some(at));
        }

        // A hook that names no network has those of its service.
        for (index, hook) in hooks(service).enumerate() {
            if hook.given("networks").is_some() || hook.given("network_mode").is_some() {
                bridge_mode(hook, &path.key("pre_start").index(index), notes);
                if add_default_network(hook, at) {
                    default = default.or(Some(at));
                }
            }
        }
    }
    if let Some(at) = default {
        declare_default_network(root, at);
    }
    Ok(())
}

/// Resolves the keys that a service and a `pre_start` hook have in common.
fn container(
    keys: &mut Map,
    path: &Path,
    reads_files: bool,
    environment: &Environment,
    notes: &Notes,
) -> Result<()> {
    if !reads_files {
        for key in ["env_file", "secrets", "configs"] {
            keys.remove(key);
        }
    }
    if !notes.unresolved.variables {
        variables(keys, path, environment, notes)?;
        labels(keys, path, environment, notes)?;
    }
    volumes(keys, environment, notes);
    Ok(())
}

/// Returns the `pre_start` hooks of a service.
fn hooks(service: &mut Map) -> impl Iterator<Item = &mut Map> {
    let items = match service.get_mut("pre_start").map(|node| &mut node.value) {
        Some(Value::List(items)) => items.as_mut_slice(),
        _ => &mut [],
    };
    items.iter_mut().filter_map(Node::as_map_mut)
}

fn entries<'a>(root: &'a mut Map, section: &str) -> impl Iterator<Item = (&'a Key, &'a mut Node)> {
    let map = root.get_mut(section).and_then(Node::as_map_mut);
    map.into_iter()
        .flat_map(|map| map.0.iter_mut().map(|(key, node)| (&*key, node)))
}

/// Returns the services and the jobs, each with its path.
pub(crate) fn workloads(root: &mut Map) -> impl Iterator<Item = (Path, &Key, &mut Node)> {
    let sections = root.0.iter_mut();
    let sections = sections.filter(|(section, _)| WORKLOADS.contains(&section.text.as_str()));
    sections.flat_map(|(section, node)| {
        let path = Path::of(&section.text);
        let entries = node.as_map_mut().into_iter().flat_map(|map| &mut map.0);
        entries.map(move |(key, node)| (path.key(&key.text), &*key, node))
    })
}

/// Names with their values: later ones count.
type Named = BTreeMap<String, (Key, Node)>;

/// Adds the variables that a file has set or changed, with the location of its name.
fn name_new(named: &mut Named, read: &Variables, before: &Variables, at: TextRange) {
    for (text, value) in read
        .iter()
        .filter(|(name, value)| before.get(*name) != Some(*value))
    {
        let key = Key {
            text: text.clone(),
            at,
        };
        named.insert(text.clone(), (key, Node::text(value, at)));
    }
}

fn lay_over(named: &mut Named, over: Option<Node>) {
    if let Some(Value::Map(map)) = over.map(|node| node.value) {
        named.extend(map.0.into_iter().map(|entry| (entry.0.text.clone(), entry)));
    }
}

/// `env_file` and `environment` as one `environment`.
fn variables(
    service: &mut Map,
    path: &Path,
    environment: &Environment,
    notes: &Notes,
) -> Result<()> {
    let files = if notes.unresolved.env_files {
        None
    } else {
        service.remove("env_file")
    };
    let written = service.remove("environment");
    let Some(at) = files.as_ref().or(written.as_ref()).map(|node| node.at) else {
        return Ok(());
    };
    // Variables in files refer to those of the project, then of the service, then of earlier files.
    let own: Variables = written
        .iter()
        .filter_map(Node::as_map)
        .flat_map(|map| &map.0)
        .filter_map(|(key, node)| Some((key.text.clone(), node.as_text()?.to_owned())))
        .collect();
    let lookup = |name: &str| environment.get(name).or_else(|| own.get(name).cloned());
    let mut read = Variables::new();
    let mut named = Named::new();
    if let Some(files) = &files {
        for file in View::new(files, path.key("env_file"), notes).items()? {
            let before = read.clone();
            variables_of(&file, environment, &lookup, notes, &mut read)?;
            name_new(&mut named, &read, &before, file.at());
        }
    }
    lay_over(&mut named, written);
    let mut given: Vec<(Key, Node)> = named.into_values().collect();
    for (key, node) in &mut given {
        if node.is_null() {
            match notes.variable(key.at, &key.text) {
                Some(value) => *node = Node::text(value, node.at),
                None => notes.unset_name(key.at, &key.text),
            }
        }
        // Always text, even if it looks like a number.
        if let Value::Scalar(scalar) = &mut node.value {
            scalar.plain = false;
        }
    }
    service.put("environment", Node::map(Map(given), at));
    Ok(())
}

fn variables_of(
    file: &View<'_>,
    environment: &Environment,
    lookup: &dyn Fn(&str) -> Option<String>,
    notes: &Notes,
    read: &mut Variables,
) -> Result<()> {
    let fields = file.fields()?;
    let path = fields.get("path");
    let required = fields.maybe("required", View::boolean)?.unwrap_or(true);
    let raw = fields.maybe("format", |view| view.choice(&[("raw", true)]))?;
    fields.finish()?;
    let Some(path) = path else {
        return Err(file.fault("`path` must say which file is read"));
    };
    let resolved = absolute(path.text()?, path.at(), environment, notes);
    let resolved = FilePath::new(&resolved);

    let is_dot_env = resolved == notes.dot_env;
    let server_has_it = is_dot_env && (!notes.stored.values.is_empty() || notes.stand_in.is_some());
    let file = match notes.file_system.read_plain(resolved) {
        Ok(file) => file,
        Err(error) if (server_has_it || !required) && error.kind() == ErrorKind::NotFound => {
            PlainFile::default()
        }
        Err(error) => {
            return Err(unreadable_file(
                resolved,
                Some((path.at(), &path.path)),
                error,
            ));
        }
    };
    read_into(read, notes, resolved, &file, |text, read| match raw {
        Some(_) => dotenv::parse_raw(text, lookup, read),
        None => dotenv::parse(text, lookup, read),
    })?;

    if is_dot_env {
        read.extend(notes.stored.values.clone());
    }
    Ok(())
}

/// `label_file` and `labels` as one `labels`.
fn labels(service: &mut Map, path: &Path, environment: &Environment, notes: &Notes) -> Result<()> {
    let Some(files) = service.remove("label_file") else {
        return Ok(());
    };
    let mut read = Variables::new();
    let mut named = Named::new();
    for file in View::new(&files, path.key("label_file"), notes).items()? {
        let resolved = absolute(file.text()?, file.at(), environment, notes);
        let resolved = FilePath::new(&resolved);
        let content = notes
            .file_system
            .read(resolved)
            .map_err(|error| unreadable_file(resolved, Some((file.at(), &file.path)), error))?;
        // Labels only refer to other labels, as in Compose.
        let before = read.clone();
        let file_of_labels = PlainFile {
            content,
            is_decrypted: false,
        };
        read_into(&mut read, notes, resolved, &file_of_labels, |text, read| {
            dotenv::parse(text, &|name| before.get(name).cloned(), read)
        })?;
        name_new(&mut named, &read, &before, file.at());
    }
    lay_over(&mut named, service.remove("labels"));
    let given = Map(named.into_values().collect());
    service.put("labels", Node::map(given, files.at));
    Ok(())
}

fn volumes(service: &mut Map, environment: &Environment, notes: &Notes) {
    let Some(Value::List(items)) = service.get_mut("volumes").map(|node| &mut node.value) else {
        return;
    };
    for mount in items.iter_mut().filter_map(Node::as_map_mut) {
        let kind = mount.get("type").and_then(Node::as_text);
        if kind == Some("bind")
            && let Some(source) = mount.get_mut("source")
        {
            resolve_bind_source(source, environment, notes);
        }
    }
}

/// Makes the contexts of a build absolute, and gives arguments without a value that of the
/// environment.
fn build(service: &mut Map, environment: &Environment, notes: &Notes) {
    let Some(node) = service.get_mut("build") else {
        return;
    };
    let at = node.at;
    let Some(build) = node.as_map_mut() else {
        return;
    };
    if build.given("context").is_none() {
        build.put("context", Node::text(".", at));
    }
    let resolve = |context: &mut Node| {
        let is_elsewhere = |text: &str| {
            text.contains("://") || text.starts_with("git@") || text.starts_with("service:")
        };
        if !context.as_text().is_some_and(is_elsewhere) {
            make_absolute(context, environment, notes);
        }
    };
    build.get_mut("context").into_iter().for_each(resolve);
    entries(build, "additional_contexts").for_each(|(_, context)| resolve(context));
    if !notes.unresolved.variables
        && let Some(args) = build.get_mut("args").and_then(Node::as_map_mut)
    {
        args.0.retain_mut(|(key, node)| {
            if node.is_null() {
                match environment.get(&key.text) {
                    Some(value) => *node = Node::text(value, node.at),
                    None => notes.unset_name(key.at, &key.text),
                }
            }
            !node.is_null()
        });
    }
}

fn watched_paths(service: &mut Map, environment: &Environment, notes: &Notes) {
    let develop = service.get_mut("develop").and_then(Node::as_map_mut);
    let watch = develop.and_then(|develop| develop.get_mut("watch"));
    let Some(Value::List(rules)) = watch.map(|node| &mut node.value) else {
        return;
    };
    for rule in rules.iter_mut().filter_map(Node::as_map_mut) {
        if let Some(path) = rule.get_mut("path") {
            make_absolute(path, environment, notes);
        }
    }
}

/// A directory that is bound as a volume is relative to the file, as one that is mounted by a
/// service.
fn device(volume: &mut Node, environment: &Environment, notes: &Notes) {
    let options = volume
        .as_map_mut()
        .and_then(|map| map.get_mut("driver_opts"));
    let Some(options) = options.and_then(Node::as_map_mut) else {
        return;
    };
    let words = options.get("o").and_then(Node::as_text).unwrap_or_default();
    if words
        .split(',')
        .any(|word| matches!(word, "bind" | "rbind"))
        && let Some(device) = options.get_mut("device")
        && device.as_text().is_some_and(|text| !text.is_empty())
    {
        resolve_bind_source(device, environment, notes);
    }
}

fn resolve_bind_source(node: &mut Node, environment: &Environment, notes: &Notes) {
    let written = node.as_text().map(|path| relative_in_checkout(path, notes));
    make_absolute(node, environment, notes);
    let resolved = node.as_text().map(str::to_owned);
    notes
        .bind_sources
        .borrow_mut()
        .extend(resolved.zip(written));
}

/// In a commit, `${PWD}/x` means one of its files, as `./x` does, and not a path of the server.
fn relative_in_checkout(path: &str, notes: &Notes) -> String {
    let directory = notes.in_checkout.as_ref();
    match directory.and_then(|directory| std::path::Path::new(path).strip_prefix(directory).ok()) {
        Some(rest) => format!("./{}", rest.display()),
        None => path.to_owned(),
    }
}

fn make_absolute(node: &mut Node, environment: &Environment, notes: &Notes) {
    if !notes.unresolved.paths
        && let Some(path) = node.as_final_text(notes)
    {
        let path = absolute(path, node.at, environment, notes);
        *node = Node::text(path, node.at);
    }
}

/// Resolves a path relative to its file; `~` is HOME.
fn absolute(path: &str, at: TextRange, environment: &Environment, notes: &Notes) -> String {
    let home = match path {
        "~" => Some(""),
        path => path.strip_prefix("~/"),
    };
    match (home, environment.get("HOME")) {
        (Some(rest), Some(home)) => FilePath::new(&home).join(rest).display().to_string(),
        _ => notes.resolve(at, path).display().to_string(),
    }
}

fn dependencies(service: &mut Map) {
    let Some(Value::Map(map)) = service.get_mut("depends_on").map(|node| &mut node.value) else {
        return;
    };
    for (key, dependency) in &mut map.0 {
        if dependency.is_null() {
            dependency.value = Value::Map(Map::default());
        }
        let Some(dependency) = dependency.as_map_mut() else {
            continue;
        };
        if dependency.given("condition").is_none() {
            let mut condition = Node::plain("service_started", key.at);
            condition.mark = Mark::Implied;
            dependency.put("condition", condition);
        }
        if dependency.given("required").is_none() {
            dependency.put("required", Node::plain("true", key.at));
        }
    }
}

/// A cluster has no default bridge, so the stack's default network takes its place.
fn bridge_mode(service: &mut Map, path: &Path, notes: &Notes) {
    let mode = service.given("network_mode").and_then(Node::as_text);
    let leaves_bridge = mode == Some("bridge") && !notes.on_host;
    if leaves_bridge && let Some(links) = service.given("external_links") {
        let message = "a stack is not on the default bridge of the host, so these names don't resolve; connect the containers and the service to an `external` network";
        notes.warn(links.at, &path.key("external_links"), message);
    }

    if mode == Some("default") || leaves_bridge {
        service.remove("network_mode");
    }
}

fn add_default_network(service: &mut Map, at: TextRange) -> bool {
    let elsewhere = service.given("network_mode").is_some();
    let named = service.given("networks").and_then(Node::as_map);
    if !elsewhere && named.is_none_or(|map| map.0.is_empty()) {
        let mut networks = Map::default();
        networks.put(DEFAULT_NETWORK, Node::map(Map::default(), at));
        service.put("networks", Node::map(networks, at));
    }
    let networks = service.given("networks").and_then(Node::as_map);
    networks.is_some_and(|map| map.get(DEFAULT_NETWORK).is_some())
}

fn declare_default_network(root: &mut Map, at: TextRange) {
    if root.given("networks").is_none() {
        root.put("networks", Node::map(Map::default(), at));
    }
    if let Some(networks) = root.get_mut("networks").and_then(Node::as_map_mut)
        && networks.get(DEFAULT_NETWORK).is_none()
    {
        networks.put(DEFAULT_NETWORK, Node::null(at));
    }
}
