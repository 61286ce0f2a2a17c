#![forbid(unsafe_code)]
//! Runs random scripts with `minictl compose` and with Docker Compose on dockerd, and compares what
//! each command has done.
//!
//! ```text
//! differential FIRST..END [--stack] [--no-shrink]
//! differential FIRST..END --api
//! ```
//!
//! Each seed of the range gives one script. A difference that docs/reference/compose-differences.md
//! doesn't list is printed with a shrunk script that still shows it, and the exit code is 1.
//! With `--stack`, mini is a cluster of one node. With `--api`, each seed gives requests to
//! Docker's API instead.

mod api;
mod engine;
mod script;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::process::ExitCode;

use engine::{Engine, Outcome};
use script::Script;
use tests::intended_differences;

/// How the differences end after which both engines are still in the same state: a stack restarts
/// a service in a new container, and doesn't repeat one that has finished.
const HARMLESS_IN_A_STACK: [&str; 4] = [
    "new running/started running",
    "new exited/started exited",
    "old exited/started exited",
    "passed on/kept",
];

/// What a run of one script on both engines has shown.
#[derive(Default)]
struct Comparison {
    commands: usize,
    /// How many of them succeeded with both. If that is few, the scripts test little.
    successes: usize,
    /// The rows of the table of intended differences that were needed.
    intended: BTreeSet<&'static str>,
    unexplained: Option<Difference>,
}

struct Difference {
    /// The index of the script's line after which it appeared.
    line: usize,
    /// The exit codes and the first fact that differs. Shrinking keeps them, so that it doesn't
    /// drift to another fault.
    fact: String,
    report: String,
}

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let Some(seeds) = read(&arguments) else {
        eprintln!("usage: differential FIRST..END [--stack] [--no-shrink] [--api]");
        return ExitCode::from(2);
    };
    let has = |option: &str| arguments.iter().any(|argument| argument == option);
    let shrinks = !has("--no-shrink");

    let mini = if has("--stack") {
        Engine::stack()
    } else {
        Engine::mini()
    };
    let (Some(mini), Some(docker)) = (mini, Engine::docker()) else {
        return ExitCode::FAILURE;
    };
    let mut engines = [mini, docker];
    if has("--api") {
        return ExitCode::from(u8::from(!api::compare(&mut engines, seeds)));
    }
    let mut commands = 0;
    let mut successes = 0;
    let mut failed = Vec::new();
    let mut intended = BTreeMap::<&str, usize>::new();
    for seed in seeds.clone() {
        let mut script = Script::generate(seed);
        let found = compare(&mut engines, &script);
        commands += found.commands;
        successes += found.successes;
        for row in &found.intended {
            *intended.entry(row).or_default() += 1;
        }
        let Some(mut difference) = found.unexplained else {
            println!("seed {seed}: ok after {} commands", found.commands);
            continue;
        };
        script.end_after(difference.line);
        if shrinks {
            (script, difference) = shrink(&mut engines, script, difference);
        }
        println!("seed {seed}: differs\n{script}{}\n", difference.report);
        failed.push(seed);
    }
    for (row, count) in intended {
        println!("{count:>4} intended: {row}");
    }
    println!(
        "{} scripts, {commands} commands ({successes} succeeded), unexplained: {failed:?}",
        seeds.count()
    );
    ExitCode::from(u8::from(!failed.is_empty()))
}

fn read(arguments: &[String]) -> Option<Range<u64>> {
    let (range, rest) = arguments.split_first()?;
    let (first, end) = range.split_once("..")?;
    let seeds = first.parse().ok()?..end.parse().ok()?;
    let is_known = |option: &String| ["--stack", "--no-shrink", "--api"].contains(&option.as_str());
    rest.iter().all(is_known).then_some(seeds)
}

/// Runs a script until it ends, or the engines are in different states.
fn compare(engines: &mut [Engine; 2], script: &Script) -> Comparison {
    let mut found = Comparison::default();
    for engine in &mut *engines {
        engine.reset();
    }
    for (line, command) in script.lines().enumerate() {
        let outcomes = engines.each_mut().map(|engine| engine.run(line, &command));
        let [Some(ours), Some(theirs)] = outcomes else {
            continue;
        };
        found.commands += 1;
        found.successes += usize::from(ours.output.code == 0 && theirs.output.code == 0);
        let different = differences(&ours, &theirs);
        let codes = format!("exit {}/{}", ours.output.code, theirs.output.code);
        let said = format!(
            "mini said:\n{}Compose said:\n{}",
            ours.output.stderr, theirs.output.stderr
        );
        let mut command = script::without_names(&command);
        if engines[0].is_cluster() {
            command.insert_str(0, "stack: ");
        }
        for (fact, text) in &different {
            let Some(row) =
                intended_differences::find(&format!("{command} ; {codes}; {text}; {said}"))
            else {
                let all: Vec<&str> = different.values().map(String::as_str).collect();
                let report = format!("mini/Compose: {codes}\n{}\n{said}", all.join("\n"));
                found.unexplained = Some(Difference {
                    line,
                    fact: format!("{codes} {fact}"),
                    report: format!("# {}", report.trim().replace('\n', "\n# ")),
                });
                return found;
            };
            found.intended.insert(row);
        }
        let is_lasting = |(fact, text): (&&str, &String)| {
            let is_harmless = HARMLESS_IN_A_STACK.iter().any(|end| text.ends_with(end));
            *fact != engine::RESULT && !(is_harmless && engines[0].is_cluster())
        };
        // The managers may take a moment to replace a container that was removed by hand.
        let is_by_hand = command.starts_with("stack: $engine");
        if is_by_hand || different.iter().any(is_lasting) {
            break;
        }
    }
    found
}

/// The facts that differ, each with the text `FACT: OURS/THEIRS`.
fn differences<'a>(ours: &'a Outcome, theirs: &'a Outcome) -> BTreeMap<&'a str, String> {
    let differs = |fact: &'a String| {
        let [one, other] =
            [ours, theirs].map(|side| side.facts.get(fact).map_or("none", String::as_str));
        (one != other).then(|| (fact.as_str(), format!("{fact}: {one}/{other}")))
    };
    let facts = ours.facts.keys().chain(theirs.facts.keys());
    facts.filter_map(differs).collect()
}

/// Tries the script without each line, and then without each optional part of a line.
fn shrink(
    engines: &mut [Engine; 2],
    mut script: Script,
    mut difference: Difference,
) -> (Script, Difference) {
    let mut next = 0;
    while let Some(mut shorter) = script.shorter().into_iter().nth(next) {
        match compare(engines, &shorter).unexplained {
            Some(found) if found.fact == difference.fact => {
                shorter.end_after(found.line);
                (script, difference) = (shorter, found);
            }
            _ => next += 1,
        }
    }
    (script, difference)
}
