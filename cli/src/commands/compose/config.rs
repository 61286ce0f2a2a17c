//! `minictl compose config`.

use compose::{Document, Request, Unresolved};
use engine::{Engine, Reference};
use serde_json::{Value, json};

use super::source::load;
use crate::arguments::compose::information::ConfigArgs;
use crate::commands::compose::source::ProjectSource;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;
use crate::output::format::{Columns, listing, pretty};

const VARIABLES: Columns = Columns {
    all: &[
        ("Name", "NAME"),
        ("Required", "REQUIRED"),
        ("DefaultValue", "DEFAULT VALUE"),
        ("PresenceValue", "ALTERNATE VALUE"),
    ],
    shown: &["Name", "Required", "DefaultValue", "PresenceValue"],
};

pub(super) fn config(
    args: &ConfigArgs,
    source: &ProjectSource,
    invocation: &Invocation,
) -> Outcome {
    let mut document = args.load(source)?;
    if args.resolve_image_digests || args.lock_image_digests {
        let engine = invocation.engine()?;
        document.pin_images(args.lock_image_digests, |name| pinned(&engine, name))?;
    }
    let sections = [
        (args.services, "services"),
        (args.volumes, "volumes"),
        (args.networks, "networks"),
    ];
    let text = if args.quiet {
        return Ok(0);
    } else if let Some((_, section)) = sections.iter().find(|(is_asked, _)| *is_asked) {
        lines(document.names(section))
    } else if args.images {
        lines(document.images().into_values())
    } else if args.models {
        lines(document.models().map(str::to_owned))
    } else if args.profiles {
        lines(document.profiles())
    } else if args.environment {
        let variables = source.found()?.env.iter();
        lines(variables.map(|(name, value)| format!("{name}={value}")))
    } else if args.variables {
        variables(&document, args.format.is_some())?
    } else if args.format.as_deref() == Some("json") {
        format!("{:#}\n", document.to_json())
    } else {
        document.to_yaml()
    };
    match &args.output {
        Some(path) => invocation.caller.write(path, text.as_bytes())?,
        None => print(&text)?,
    }
    Ok(0)
}

impl ConfigArgs {
    fn load(&self, source: &ProjectSource) -> Result<Document, Failure> {
        let request = Request {
            only_printed: true,
            ..source.request(&self.names)?
        };
        let mut shown = request.clone();
        shown.unresolved = Unresolved {
            variables: self.no_interpolate || self.variables,
            paths: self.no_path_resolution,
            env_files: self.no_env_resolution || self.profiles,
            defaults: self.no_normalize,
        };
        if self.profiles || self.variables {
            shown.profiles = vec!["*".to_owned()];
        }
        let mut document = Document::load(&shown).map_err(|error| Failure::of(&error))?;
        let is_checked = !(self.no_consistency || shown.unresolved.variables || self.profiles);
        // Only a project that loads tells which services depend on which.
        if is_checked || !self.names.is_empty() {
            let project = load(&Request {
                only_outline: self.no_env_resolution,
                ..request
            })?;
            let services = project::select(&project, &self.names, true)?;
            for section in ["services", "jobs"] {
                document.retain(section, |name| services.iter().any(|one| one.name == name));
            }
            if self.networks {
                document.retain("networks", |key| {
                    project.networks_of(&services).any(|one| one.key == key)
                });
            }
        }
        Ok(document)
    }
}

fn pinned(engine: &Engine, name: &str) -> Result<String, Failure> {
    let reference: Reference = name.parse().map_err(|error| Failure::of(&error))?;
    if reference.digest().is_some() {
        return Ok(name.to_owned());
    }
    let remote = engine::remote_manifest(&reference, false, &engine.images().pull_options(None)?);
    Ok(format!(
        "{name}@{}",
        remote.map_err(engine::Error::from)?.digest
    ))
}

/// A table, or else JSON, which is also YAML.
fn variables(document: &Document, as_json: bool) -> Result<String, Failure> {
    let found = document.variables().map_err(|error| Failure::of(&error))?;
    let rows = found.iter().map(|(name, variable)| {
        json!({"Name": name, "DefaultValue": variable.default, "PresenceValue": variable.other, "Required": variable.required})
    });
    Ok(if as_json {
        pretty(&found.keys().zip(rows).collect::<Value>()) + "\n"
    } else {
        listing(&rows.collect::<Vec<_>>(), &VARIABLES, None)?
    })
}

fn lines(items: impl IntoIterator<Item = String>) -> String {
    items.into_iter().map(|item| item + "\n").collect()
}
