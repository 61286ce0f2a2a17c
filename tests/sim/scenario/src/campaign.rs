//! Runs many scripts side by side, groups their violations by kind, and shrinks examples of each.
//! This is the whole command line of both drivers.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use lexopt::prelude::*;

use crate::shrink::shrink;
use crate::{Driver, Kind, Script, Stage, Violation, generate, run};

const USAGE: &str = "\
Options:
  --seeds FROM..TO  Run the scripts of these seeds (default: 0..10)
  --steps NUMBER    Give each script this many lines (default: 30)
  --jobs NUMBER     Run this many scripts side by side (default: 2)
  --examples NUMBER Shrink this many scripts for each kind of violation
  --attempts NUMBER Run at most this many scripts to shrink one; 0 shrinks nothing
  --only KIND       Report only this kind of violation
  --seed NUMBER     Run the script of one seed, and print all that happens
  --script TEXT     Run this script, and print all that happens; may be repeated";

/// A violation, with a script that ends in it.
#[derive(Clone, Debug)]
pub struct Finding {
    /// The violation that was found.
    pub violation: Violation,
    /// The lines up to the violation.
    pub script: Script,
}

struct Options {
    seeds: Range<u64>,
    steps: usize,
    jobs: usize,
    examples: usize,
    attempts: usize,
    only: Option<String>,
    seed: Option<u64>,
    scripts: Vec<Script>,
}

/// Does what the arguments of the program say. The exit code is 1 if a promise was broken.
pub fn main<D: Driver>(new_driver: impl Fn() -> D + Sync) -> ExitCode {
    let mut options = match parse_options(D::STAGE) {
        Ok(options) => options,
        Err(error) => {
            eprintln!("{error}\n\n{USAGE}");
            return ExitCode::from(2);
        }
    };
    if let Some(seed) = options.seed {
        options
            .scripts
            .push(generate(seed, options.steps, D::STAGE));
    }
    let is_clean = if options.scripts.is_empty() {
        search(&new_driver, &options)
    } else {
        replay(&new_driver, &options.scripts)
    };
    ExitCode::from(u8::from(!is_clean))
}

/// Runs a script on a new driver, and returns all its violations. A panic is one of them.
pub fn findings<D: Driver>(new_driver: impl Fn() -> D, script: &Script) -> Vec<Finding> {
    try_script(new_driver, script, false, None)
}

fn try_script<D: Driver>(
    new_driver: impl Fn() -> D,
    script: &Script,
    is_verbose: bool,
    stop_at: Option<Kind>,
) -> Vec<Finding> {
    let mut found = Vec::new();
    let ended = catch_unwind(AssertUnwindSafe(|| {
        run(&mut new_driver(), script, is_verbose, |line, violation| {
            if is_verbose {
                println!("    VIOLATION {:?}: {}", violation.kind, violation.detail);
            }
            let goes_on = stop_at != Some(violation.kind);
            let lines = script.lines[..=line].to_vec();
            let script = Script { lines };
            found.push(Finding { violation, script });
            goes_on
        });
    }));
    if let Err(panic) = ended {
        let text = panic.downcast_ref::<String>().map(String::as_str);
        let text = text.or_else(|| panic.downcast_ref::<&str>().copied());
        found.push(Finding {
            violation: Violation::new(Kind::Panic, "", text.unwrap_or("a panic").to_owned()),
            script: script.clone(),
        });
    }
    found
}

fn replay<D: Driver>(new_driver: impl Fn() -> D, scripts: &[Script]) -> bool {
    let mut is_clean = true;
    for script in scripts {
        println!("{script}");
        is_clean &= try_script(&new_driver, script, true, None).is_empty();
    }
    is_clean
}

fn search<D: Driver>(new_driver: impl Fn() -> D + Sync, options: &Options) -> bool {
    let began = Instant::now();
    let seeds: Vec<u64> = options.seeds.clone().collect();
    let results = side_by_side(&seeds, options.jobs, |seed| {
        let began = Instant::now();
        let found = findings(&new_driver, &generate(*seed, options.steps, D::STAGE));
        if D::STAGE == Stage::Lab {
            println!("seed {seed}: {:.0?}", began.elapsed());
            for Finding { violation, script } in &found {
                println!("  {:?}: {}\n    {script}", violation.kind, violation.detail);
            }
        }
        found
    });
    let mut by_kind = BTreeMap::<Kind, BTreeMap<u64, Finding>>::new();
    for (seed, found) in seeds.iter().zip(results) {
        for finding in found {
            let kind = finding.violation.kind;
            if options
                .only
                .as_ref()
                .is_none_or(|only| *only == format!("{kind:?}"))
            {
                let of_kind = by_kind.entry(kind).or_default();
                of_kind.entry(*seed).or_insert(finding);
            }
        }
    }
    println!(
        "{} scripts of {} lines in {:.1?}: {} kinds of violations",
        seeds.len(),
        options.steps,
        began.elapsed(),
        by_kind.len()
    );
    report(&new_driver, &by_kind, options);
    by_kind.is_empty()
}

/// Shrinks the shortest scripts of each kind, and prints those that differ in their verbs.
fn report<D: Driver>(
    new_driver: impl Fn() -> D + Sync,
    by_kind: &BTreeMap<Kind, BTreeMap<u64, Finding>>,
    options: &Options,
) {
    let mut examples = Vec::new();
    for of_kind in by_kind.values() {
        let mut shortest: Vec<(&u64, &Finding)> = of_kind.iter().collect();
        shortest.sort_by_key(|(_, finding)| finding.script.lines.len());
        examples.extend(shortest.into_iter().take(options.examples));
    }
    let mut shrunk = side_by_side(&examples, options.jobs, |(seed, finding)| {
        (
            **seed,
            shrink_finding(&new_driver, finding, options.attempts),
        )
    });
    shrunk.sort_by_key(|(_, finding)| finding.script.lines.len());
    for (kind, of_kind) in by_kind {
        println!("\n{kind:?}: in {} scripts", of_kind.len());
        let mut shown = BTreeSet::new();
        for (seed, Finding { violation, script }) in &shrunk {
            let steps = script.lines.iter().flatten();
            let verbs: BTreeSet<_> = steps.map(|step| step.verb).collect();
            if violation.kind == *kind && shown.insert(verbs) {
                println!("  --script '{script}'");
                println!("      {} (seed {seed})", violation.detail);
            }
        }
    }
}

fn shrink_finding<D: Driver>(
    new_driver: impl Fn() -> D,
    finding: &Finding,
    attempts: usize,
) -> Finding {
    let kind = finding.violation.kind;
    let mut violation = finding.violation.clone();
    let script = shrink(finding.script.clone(), attempts, |candidate| {
        let mut found = try_script(&new_driver, candidate, false, Some(kind)).into_iter();
        let again = found.find(|finding| finding.violation.kind == kind)?;
        violation = again.violation;
        again.script.lines.len().checked_sub(1)
    });
    Finding { violation, script }
}

/// Maps the inputs on several threads, and keeps their order.
fn side_by_side<I: Sync, O: Send>(
    inputs: &[I],
    jobs: usize,
    work: impl Fn(&I) -> O + Sync,
) -> Vec<O> {
    let next = AtomicUsize::new(0);
    let outputs = Mutex::new(BTreeMap::new());
    std::thread::scope(|scope| {
        for _ in 0..jobs.max(1) {
            scope.spawn(|| {
                loop {
                    let index = next.fetch_add(1, Ordering::Relaxed);
                    let Some(input) = inputs.get(index) else {
                        return;
                    };
                    let output = work(input);
                    outputs.lock().expect("no job panics").insert(index, output);
                }
            });
        }
    });
    let outputs = outputs.into_inner().expect("no job panics");
    outputs.into_values().collect()
}

fn parse_options(stage: Stage) -> Result<Options, lexopt::Error> {
    let (examples, attempts) = match stage {
        Stage::Simulation => (5, 500),
        Stage::Lab => (1, 12),
    };
    let mut options = Options {
        seeds: 0..10,
        steps: 30,
        jobs: 2,
        examples,
        attempts,
        only: None,
        seed: None,
        scripts: Vec::new(),
    };
    let mut parser = lexopt::Parser::from_env();
    while let Some(argument) = parser.next()? {
        match argument {
            Long("seeds") => {
                let text = parser.value()?.string()?;
                options.seeds = parse_range(&text).ok_or("--seeds takes a range such as 0..10")?;
            }
            Long("steps") => options.steps = parser.value()?.parse()?,
            Long("jobs") => options.jobs = parser.value()?.parse()?,
            Long("examples") => options.examples = parser.value()?.parse()?,
            Long("attempts") => options.attempts = parser.value()?.parse()?,
            Long("only") => options.only = Some(parser.value()?.string()?),
            Long("seed") => options.seed = Some(parser.value()?.parse()?),
            Long("script") => {
                let script: Script = parser.value()?.parse()?;
                if let Some(verb) = script.unsupported_verb(stage) {
                    return Err(format!("this driver can't carry out `{verb}`").into());
                }
                options.scripts.push(script);
            }
            _ => return Err(argument.unexpected()),
        }
    }
    Ok(options)
}

fn parse_range(text: &str) -> Option<Range<u64>> {
    let (from, to) = text.split_once("..")?;
    Some(from.parse().ok()?..to.parse().ok()?)
}
