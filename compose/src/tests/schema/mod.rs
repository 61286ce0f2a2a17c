//! Loads each key of the JSON schema of compose files, in each form that the schema allows.
//!
//! If a newer schema has a key that needs a special value, add it to the tables in `samples`.

mod samples;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::{Document, Request, Source, load, load_project};
use samples::Sample;

testkit::module_settings!(tier = ci);

/// An error with one of these words says why a key is refused. Any other means that its form isn't
/// understood, or that its sample is wrong.
const REASONS: &[&str] = &[
    "not supported",
    "can't",
    "only a cluster",
    "in a cluster",
    // The schema allows these forms, but they mean nothing.
    "must have a `command`",
    "must have a value, but is empty",
    "max-file \"\"",
    "a tmpfs mount has no `source`",
];

/// The ends of the keys that are followed although their samples change nothing.
const WITHOUT_EFFECT: &[&str] = &[
    // The request enables all profiles.
    ".profiles",
    // The default is the only value for a GPU.
    "[].capabilities",
    "[].driver",
    // Only the default is followed, as in Docker Compose.
    ".per_replica",
    // Every container can join a network of one host, and both modes publish a port there.
    ".attachable",
    "ports[].mode",
    // It is only for people.
    "ports[].name",
];

/// The keys of the top level without effect: the request has a name, and versions are obsolete.
const UNUSED: [&str; 2] = ["name", "version"];

/// What happens to a key, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Class {
    Followed,
    Warned,
    Refused,
    /// It changes nothing, and nothing says so.
    Ignored,
    Unknown,
}

#[test]
fn each_key_is_followed_or_warned_about_or_refused() {
    let folder = Folder::new();
    let samples = samples::all();
    let mut failures = BTreeSet::new();

    for kind in ["project", "stack"] {
        let mut classes = BTreeMap::new();
        for sample in &samples {
            let class = folder.classify(sample, kind).unwrap_or_else(|error| {
                failures.insert(format!("{}: {error}", sample.with));
                Class::Unknown
            });
            // A key has the best class of its forms, and of the keys below it.
            for key in keys_on(&sample.path) {
                let known = classes.entry(key).or_insert(class);
                *known = class.min(*known);
            }
        }

        let mut counts = BTreeMap::new();
        for (key, class) in &classes {
            let is_expected =
                UNUSED.contains(key) || WITHOUT_EFFECT.iter().any(|end| key.ends_with(end));
            let class = match class {
                Class::Ignored if is_expected => Class::Followed,
                Class::Ignored => {
                    failures.insert(format!("{key}: a {kind} ignores it in silence"));
                    Class::Ignored
                }
                other => *other,
            };
            *counts.entry(class).or_insert(0) += 1;
        }
        println!(
            "{kind}: {} keys in {} forms: {counts:?}",
            classes.len(),
            samples.len()
        );
    }

    assert!(
        samples.len() > 1000,
        "the walk has missed most of the schema"
    );
    assert!(
        failures.is_empty(),
        "{}",
        Vec::from_iter(failures).join("\n")
    );
}

#[test]
fn a_file_that_is_merged_with_itself_stays_the_same() {
    let folder = Folder::new();
    folder.write("once.yaml", "include: [compose.yaml]");
    folder.write("twice.yaml", "include: [once.yaml, compose.yaml]");
    let mut compared = 0;

    for sample in samples::all() {
        let mut file = completed(&sample.with);
        folder.write("compose.yaml", &file.to_string());
        let Ok(alone) = folder.merged(&["compose.yaml"]) else {
            continue;
        };
        compared += 1;

        let mut ways = vec![vec!["compose.yaml", "compose.yaml"], vec!["twice.yaml"]];
        let section = sample.path.split('.').next().unwrap();
        if let Some(web) = file.pointer_mut(&format!("/{section}/web")) {
            web["extends"] = json!({"file": "compose.yaml", "service": "web"});
            folder.write("extended.yaml", &file.to_string());
            ways.push(vec!["extended.yaml"]);
        }
        for files in ways {
            let merged = folder.merged(&files);
            assert_eq!(merged.as_ref(), Ok(&alone), "{files:?}: {}", sample.with);
        }
    }
    assert!(compared > 1000, "only {compared} samples could be loaded");
}

/// Returns the keys on the way to a value: `a`, `a.b` and `a.b[].c` for `a.b[].c`.
fn keys_on(path: &str) -> impl Iterator<Item = &str> {
    let ends = path
        .match_indices('.')
        .map(|(at, _)| at)
        .chain([path.len()]);
    let keys = ends.map(|end| path[..end].trim_end_matches("[]"));
    keys.filter(|key| !key.ends_with('*'))
}

/// Adds the services and objects that samples refer to. `db` uses those that a sample defines.
fn completed(sample: &Value) -> Value {
    let mut file = json!({
        "services": {
            "base": {"image": "base", "hostname": "base"},
            "db": {
                "image": "db",
                "healthcheck": {"test": "true"},
                "restart": "no",
                "networks": ["default", "item"],
                "volumes": ["item:/data"],
                "secrets": ["item"],
                "configs": ["item"],
            },
        },
        "jobs": {"task": {"image": "task", "hostname": "task", "triggers": {"manual": true}}},
        "networks": {"item": null},
        "volumes": {"item": null},
        "secrets": {"item": {"environment": "TOKEN"}},
        "configs": {"item": {"content": "text"}},
    });
    for (section, value) in sample.as_object().unwrap() {
        match (file[section].as_object_mut(), value.as_object()) {
            (Some(known), Some(entries)) => known.extend(entries.clone()),
            _ => file[section] = value.clone(),
        }
    }
    file
}

/// The folder of a project, with the files that samples name.
struct Folder(TempDir);

impl Folder {
    fn new() -> Folder {
        let folder = Folder(tempfile::tempdir().unwrap());
        folder.write("variables", "NAME=value");
        folder.write("quoted", "QUOTED='value'");
        folder.write(
            "included.yaml",
            "services: {more: {image: 'more${NAME:-}', volumes: ['./a:/a']}}",
        );
        folder.write(
            "other.yaml",
            "services: {base: {image: other, user: other}}
jobs: {task: {image: other, user: other, triggers: {manual: true}}}",
        );
        folder
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.0.path().join(name), text).unwrap();
    }

    fn request(&self, files: &[&str]) -> Request {
        Request {
            stack: "shop".to_owned(),
            files: files.iter().map(|name| Source::File(name.into())).collect(),
            env: BTreeMap::from([("TOKEN".to_owned(), "token".to_owned())]),
            profiles: vec!["*".to_owned()],
            directory: self.0.path().to_owned(),
            ..Request::default()
        }
    }

    /// Returns the class of a sample in a `project` or a `stack`, or an error without a reason.
    fn classify(&self, sample: &Sample, kind: &str) -> Result<Class, String> {
        let loaded = self.load(&sample.with, kind);
        let without = sample.without.as_ref().map(|file| self.load(file, kind));

        match &loaded {
            Err(error) if REASONS.iter().any(|words| error.contains(words)) => Ok(Class::Refused),
            Err(error) => Err(error.clone()),
            Ok((_, warnings)) if *warnings > 0 => Ok(Class::Warned),
            Ok(_) if without.as_ref() == Some(&loaded) => Ok(Class::Ignored),
            Ok(_) => Ok(Class::Followed),
        }
    }

    /// Returns a description of all that is loaded, and the number of warnings.
    fn load(&self, sample: &Value, kind: &str) -> Result<(String, usize), String> {
        self.write("compose.yaml", &completed(sample).to_string());
        let request = self.request(&["compose.yaml"]);

        let loaded = if kind == "project" {
            load_project(&request).map(|(project, warnings)| (format!("{project:?}"), warnings))
        } else {
            load(&request).map(|own| (format!("{:?}", (own.stack, own.sources)), own.warnings))
        };
        match loaded {
            Ok((description, warnings)) => Ok((description, warnings.len())),
            Err(error) => Err(error.message().to_owned()),
        }
    }

    fn merged(&self, files: &[&str]) -> Result<Value, String> {
        let document = Document::load(&self.request(files)).map_err(|error| error.to_string())?;
        Ok(document.to_json())
    }
}
