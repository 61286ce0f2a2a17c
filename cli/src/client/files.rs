//! Which words of a forwarded command name files. This takes the place of the verb's first run (see
//! [`crate::caller`]): the server can read and write nothing else.
//!
//! Mistakes in the words and in the files are ignored here, because the server reports them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use compose::{Project, Request};
use spec::security::SecurityOption;

use super::words::Words;
use crate::caller::build_inputs::{self, Inputs};
use crate::caller::place::{self, Place};
use crate::caller::{self, Destination, FILES, Source};
use crate::compose_files;
use crate::failure::Failure;

/// Records the small files of a command, and offers its trees and destinations.
pub(super) fn offer(words: &Words) -> Result<(), Failure> {
    let (noun, name) = words.verb.split_once(' ').unwrap_or(("", &words.verb));
    for option in ["--env-file", "--label-file", "--secret-file"] {
        words
            .paths(option)
            .iter()
            .for_each(|path| caller::attach(path));
    }
    attach_filters(&words.texts("--security-opt"));
    match (name, &words.operands[..]) {
        ("build", [context]) if noun != "compose" => offer_build(words, context)?,
        ("cp", [source, target]) => place::announce(
            Place::of(source),
            Place::of(target),
            words.is_on("--follow-link"),
            words.is_on("--archive"),
        ),
        ("config" | "export" | "save", _) => expect_file(words, "--output"),
        ("extract", [_, _, target]) if target != Path::new("-") => {
            if target.symlink_metadata().is_ok() {
                return Err(format!("{} exists; name a new path", target.display()).into());
            }
            caller::expect(target, Destination::File);
        }
        ("import", [path, ..]) => caller::offer(path, Source::default()),
        ("load", _) if let Some(path) = words.paths("--input").pop() => {
            caller::offer(&path, Source::default())
        }
        ("set", _) if noun == "alert" => {
            for url in [words.texts("--webhook"), words.texts("--heartbeat")].concat() {
                if let Some(path) = url.strip_prefix('@') {
                    caller::attach(Path::new(path));
                }
            }
        }
        _ => {}
    }
    match (noun, name, &words.operands[..]) {
        ("compose", "ls" | "version", _) => Ok(()),
        ("compose", _, _) | ("", "up" | "down", _) | ("", "why", []) => offer_project(words, name),
        _ => Ok(()),
    }
}

fn expect_file(words: &Words, option: &str) {
    if let Some(path) = words.paths(option).pop() {
        caller::expect(&path, Destination::File);
    }
}

fn attach_filters(security_options: &[String]) {
    for option in security_options {
        if let Ok(SecurityOption::SeccompFile(path)) = option.parse() {
            caller::attach(&path);
        }
    }
}

fn offer_build(words: &Words, context: &Path) -> Result<(), Failure> {
    let mut dockerfile = words.paths("--file").pop();
    let is_inline = dockerfile.take_if(|name| name == "-").is_some();
    if is_inline && context != "-" {
        caller::read_input()?;
    }
    if let Some(path) = &mut dockerfile
        && FILES.is_directory(context)
    {
        *path = caller::directory()?.join(&path);
    }
    expect_file(words, "--iidfile");
    expect_file(words, "--metadata-file");
    for (path, destination) in words
        .texts("--output")
        .iter()
        .filter_map(|text| output(text))
    {
        caller::expect(&path, destination);
    }
    let secret =
        |text: &String| build_inputs::secret(text, |name| caller::variable(name).is_some());
    let inputs = Inputs {
        context: context.to_owned(),
        dockerfile,
        is_inline,
        contexts: words
            .texts("--build-context")
            .iter()
            .filter_map(|text| Some(text.split_once('=')?.1.into()))
            .collect(),
        secrets: words
            .texts("--secret")
            .iter()
            .flat_map(secret)
            .map(|(_, path)| path)
            .collect(),
    };
    inputs.offer()
}

/// Where an `--output` of a build is written, unless that is standard output or the server.
fn output(text: &str) -> Option<(PathBuf, Destination)> {
    if !text.contains('=') {
        return (text != "-").then(|| (text.into(), Destination::Directory));
    }
    let mut fields = BTreeMap::from_iter(spec::fields::fields(text).ok()?);
    let path = fields.remove("dest")?.filter(|path| path != "-")?;
    Some(match fields.remove("type").flatten().as_deref() {
        Some("local") => (path.into(), Destination::Directory),
        _ => (path.into(), Destination::File),
    })
}

/// Loads the compose files as the verb will, which records all that they refer to.
fn offer_project(words: &Words, verb: &str) -> Result<(), Failure> {
    let directory = words.paths("--project-directory").pop();
    let found = compose_files::request(
        &words.paths("--file"),
        &words.paths("--env-file"),
        directory.as_deref(),
    )?;
    let _ = compose::read_env_files(&words.paths("--env-from-file"), &found);
    let starts = matches!(verb, "create" | "run" | "scale" | "up");
    let loads = starts || matches!(verb, "build" | "config" | "pull" | "push" | "why");
    // `run` has a command after its service, and `scale` has SERVICE=NUMBER.
    let services = words
        .operands
        .iter()
        .take(if verb == "run" { 1 } else { usize::MAX });
    let services =
        services.filter_map(|service| Some(service.to_str()?.split('=').next()?.to_owned()));
    let request = Request {
        stack: words.texts("--project-name").pop().unwrap_or_default(),
        profiles: words.texts("--profile"),
        services: services.filter(|_| loads).collect(),
        all_resources: words.is_on("--all-resources"),
        only_printed: !starts,
        only_outline: !loads,
        ..found
    };
    let Ok((project, _)) = compose::load_project(&request) else {
        return Ok(());
    };
    if starts || verb == "build" {
        build_inputs::offer_project(&project);
    }
    if starts {
        attach_files(&project);
        // The server also looks for writable mounts in the other profiles.
        let everything = compose::load_project(&Request {
            profiles: vec!["*".to_owned()],
            only_printed: true,
            only_outline: true,
            ..request
        });
        if let Ok((everything, _)) = everything {
            caller::binds::offer(&everything)?;
        }
    }
    Ok(())
}

fn attach_files(project: &Project) {
    let secrets = project.secrets.iter().map(|secret| &secret.labels);
    let labels = secrets.chain(project.configs.iter().map(|config| &config.labels));
    for path in labels.filter_map(|labels| labels.get(Project::FILE_LABEL)) {
        // The answer is recorded, so that the server can refuse a directory.
        FILES.is_directory(Path::new(path));
    }
    for container in project
        .services
        .iter()
        .map(|service| &service.spec.task.container)
    {
        attach_filters(&container.security_opt);
    }
}
