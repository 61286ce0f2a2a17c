//! Runs a long suite in the named parts of `parts.toml`. The result of each step is kept, so a run
//! continues where the last one ended.
//!
//! A result only counts for the sources that it was obtained with.

mod progress;
mod results;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Instant;

use clap::Args;
use serde::Deserialize;

use crate::error::{Error, Result};
use crate::git::Sources;
use progress::Progress;
use results::{Results, StepResult};

#[derive(Args)]
pub(crate) struct PartsArgs {
    /// The name of the suite
    suite: String,
    /// Run only these parts
    parts: Vec<String>,
    /// Keep the results and logs in this directory
    #[arg(long)]
    results: PathBuf,
    /// Forget the results of these parts first
    #[arg(long, conflicts_with = "summary")]
    again: bool,
    /// Run nothing, and only print the summary
    #[arg(long)]
    summary: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Suite {
    /// A shell command, in which `{}` stands for a step.
    command: String,
    parts: Vec<Part>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Part {
    name: String,
    steps: Vec<String>,
}

/// Returns whether all steps of the chosen parts have passed with the current sources.
pub(crate) fn run(args: &PartsArgs) -> Result<bool> {
    let suite = Suite::named(&args.suite)?;
    let steps = suite.steps_of(&args.parts)?;
    let results = Results::in_directory(&args.results);

    if !args.summary {
        let _lock = results.lock()?;
        if args.again {
            results.update(|kept| kept.retain(|step, _| !steps.contains(&step.as_str())))?;
        }
        for step in progress(&results)?.steps_to_run(&steps) {
            run_step(&suite, step, &results)?;
        }
    }

    let progress = progress(&results)?;
    println!("\n{}", progress.summary(&suite.parts));
    if !progress.results.is_empty() {
        println!("The output of each step is in {}", args.results.display());
    }

    let left = progress.steps_to_run(&steps).len();
    println!(
        "{} of {} chosen steps have passed with these sources.",
        steps.len() - left,
        steps.len()
    );
    Ok(left == 0)
}

fn progress(results: &Results) -> Result<Progress> {
    Ok(Progress {
        results: results.read()?,
        tree: Sources::current()?.tree,
    })
}

fn run_step(suite: &Suite, step: &str, results: &Results) -> Result<()> {
    // Its log is about to be replaced, and an interrupted step has no result.
    results.update(|kept| {
        kept.remove(step);
    })?;

    let sources = Sources::current()?;
    let line = suite.command.replace("{}", step);
    println!("\n==> {line}");

    let began = Instant::now();
    let passed = run_logged(&line, &results.log_of(step)).map_err(Error::io("run", &line))?;
    let result = StepResult {
        passed,
        seconds: began.elapsed().as_secs(),
        sources,
    };

    results.update(|kept| {
        kept.insert(step.to_owned(), result);
    })
}

/// Runs a shell command, and copies its output to ours and to a file. Returns whether it succeeded.
fn run_logged(line: &str, log: &Path) -> io::Result<bool> {
    let mut log = File::create(log)?;
    let (reader, writer) = io::pipe()?;
    let mut child = Command::new("sh")
        .args(["-c", line])
        .stdin(Stdio::null())
        .stdout(writer.try_clone()?)
        .stderr(writer)
        .spawn()?;

    for printed in BufReader::new(reader).split(b'\n') {
        let printed = String::from_utf8_lossy(&printed?).into_owned();
        println!("{printed}");
        writeln!(log, "{printed}")?;
    }

    Ok(child.wait()?.success())
}

impl Suite {
    fn named(name: &str) -> Result<Suite> {
        let mut suites: BTreeMap<String, Suite> =
            toml::from_str(include_str!("../../parts.toml")).expect("parts.toml is valid");

        suites.remove(name).ok_or_else(|| Error::Unknown {
            kind: "suite",
            name: name.to_owned(),
            known: suites.into_keys().collect(),
        })
    }

    /// Returns the steps of the named parts, or of all parts if there are no names.
    fn steps_of(&self, names: &[String]) -> Result<Vec<&str>> {
        let known: Vec<String> = self.parts.iter().map(|part| part.name.clone()).collect();
        if let Some(name) = names.iter().find(|name| !known.contains(name)) {
            return Err(Error::Unknown {
                kind: "part",
                name: name.clone(),
                known,
            });
        }

        let mut steps = Vec::new();
        for part in &self.parts {
            if names.is_empty() || names.contains(&part.name) {
                steps.extend(part.steps.iter().map(String::as_str));
            }
        }
        Ok(steps)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn test_all_has_every_shard_of_its_tiers() {
        let suite = Suite::named("test-all").unwrap();
        let steps = suite.steps_of(&[]).unwrap();

        for tier in ["ci", "release"] {
            let start = format!("test-tier TIER={tier} SHARD=");
            let shards: Vec<&str> = steps
                .iter()
                .filter_map(|step| step.strip_prefix(&start))
                .collect();

            let count = shards.len().max(1);
            let all: Vec<String> = (1..=count)
                .map(|number| format!("{number}/{count}"))
                .collect();
            assert_eq!(shards, all, "{tier}");
        }
    }
}
