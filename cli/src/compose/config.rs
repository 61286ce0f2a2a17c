//! `minictl compose config`.

use std::path::PathBuf;

use compose::{Document, Request, Unresolved};
use engine::{Engine, Reference};
use serde_json::{Value, json};

use super::source::{ProjectArgs, load};
use crate::caller;
use crate::context::Context;
use crate::failure::{Failure, Outcome, print};
use crate::output::format::{Columns, listing, pretty};

/// Check the compose files, and print them merged, with all variables replaced
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose config --services")]
pub(crate) struct Args {
    /// Only check the files
    #[arg(short, long)]
    quiet: bool,
    /// Print the names of the services
    #[arg(long, group = "list")]
    services: bool,
    /// Print the names of the images
    #[arg(long, group = "list")]
    images: bool,
    /// Print the names of the volumes
    #[arg(long, group = "list")]
    volumes: bool,
    /// Print the names of the networks
    #[arg(long, group = "list")]
    networks: bool,
    /// Print the names of the profiles
    #[arg(long, group = "list")]
    profiles: bool,
    /// Print the names of the models
    #[arg(long, group = "list")]
    models: bool,
    /// Print the variables that the files use, with their defaults
    #[arg(long, group = "list")]
    variables: bool,
    /// Print the variables that are set
    #[arg(long, group = "list")]
    environment: bool,
    /// Format the output
    #[arg(long, value_parser = ["yaml", "json"])]
    format: Option<String>,
    /// Write to this file instead of standard output
    #[arg(short, long, value_name = "FILE")]
    pub(super) output: Option<PathBuf>,
    /// Check only the form of the files
    #[arg(long)]
    no_consistency: bool,
    /// Don't replace variables, and check only the form
    #[arg(long)]
    no_interpolate: bool,
    /// Don't read the env_file of services
    #[arg(long)]
    no_env_resolution: bool,
    /// Don't make paths absolute
    #[arg(long)]
    no_path_resolution: bool,
    /// Don't add defaults, such as the default network
    #[arg(long)]
    no_normalize: bool,
    /// Add to each image the digest that it has in its registry
    #[arg(long)]
    resolve_image_digests: bool,
    /// Print only the images with these digests, as an override file
    #[arg(long)]
    lock_image_digests: bool,
    /// Services, with those that they depend on (default: all)
    #[arg(value_name = "SERVICE")]
    names: Vec<String>,
}

const VARIABLES: Columns = Columns {
    all: &[
        ("Name", "NAME"),
        ("Required", "REQUIRED"),
        ("DefaultValue", "DEFAULT VALUE"),
        ("PresenceValue", "ALTERNATE VALUE"),
    ],
    shown: &["Name", "Required", "DefaultValue", "PresenceValue"],
};

pub(super) fn config(args: &Args, source: &ProjectArgs, context: &Context) -> Outcome {
    let mut document = args.load(source)?;
    if args.resolve_image_digests || args.lock_image_digests {
        let engine = context.engine()?;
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
        caller::require_same_machine("--environment", "use --variables")?;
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
        Some(path) => caller::write(path, text.as_bytes())?,
        None => print(&text)?,
    }
    Ok(0)
}

impl Args {
    fn load(&self, source: &ProjectArgs) -> Result<Document, Failure> {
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
            document.retain("services", |name| {
                services.iter().any(|one| one.name == name)
            });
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
    let remote = engine::remote_manifest(&reference, false, &engine.pull_options(None)?);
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
        listing(&Vec::from_iter(rows), &VARIABLES, None)?
    })
}

fn lines(items: impl IntoIterator<Item = String>) -> String {
    items.into_iter().map(|item| item + "\n").collect()
}
