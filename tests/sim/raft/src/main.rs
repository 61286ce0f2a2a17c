#![forbid(unsafe_code)]
//! Runs many simulations, and reports the seeds that broke a rule.

use std::error::Error;
use std::ops::Range;
use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use lexopt::prelude::*;
use simulation::{Plan, Planted, Report, run};

const USAGE: &str =
    "soak [--seeds FROM..TO] [--seed N] [--jobs N] [--storm MILLISECONDS] [--planted NAME]";

struct Arguments {
    seeds: Range<u64>,
    jobs: u64,
    plan: Plan,
}

fn parse_arguments() -> Result<Arguments, Box<dyn Error>> {
    let mut parse_arguments = Arguments {
        seeds: 0..1000,
        jobs: 2,
        plan: Plan::default(),
    };
    let mut arguments = lexopt::Parser::from_env();
    while let Some(argument) = arguments.next()? {
        match argument {
            Long("seeds") => {
                let text = arguments.value()?.string()?;
                let (from, to) = text.split_once("..").ok_or("--seeds wants FROM..TO")?;
                parse_arguments.seeds = from.parse()?..to.parse()?;
            }
            Long("seed") => {
                let seed: u64 = arguments.value()?.parse()?;
                (
                    parse_arguments.seeds,
                    parse_arguments.jobs,
                    parse_arguments.plan.verbose,
                ) = (seed..seed + 1, 1, true);
            }
            Long("jobs") => parse_arguments.jobs = arguments.value()?.parse()?,
            Long("storm") => parse_arguments.plan.storm = arguments.value()?.parse()?,
            Long("planted") => {
                let name = arguments.value()?.string()?;
                let found = Planted::ALL
                    .into_iter()
                    .find(|planted| format!("{planted:?}") == name);
                parse_arguments.plan.planted = Some(
                    found
                        .ok_or_else(|| format!("no such mistake; there are {:?}", Planted::ALL))?,
                );
            }
            _ => return Err(USAGE.into()),
        }
    }
    Ok(parse_arguments)
}

fn main() -> ExitCode {
    let parse_arguments = match parse_arguments() {
        Ok(parse_arguments) => parse_arguments,
        Err(error) => {
            eprintln!("{error}");
            return ExitCode::FAILURE;
        }
    };
    let began = Instant::now();
    let next = AtomicU64::new(parse_arguments.seeds.start);
    let reports: Mutex<Vec<Report>> = Mutex::default();
    std::thread::scope(|scope| {
        for _ in 0..parse_arguments.jobs {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= parse_arguments.seeds.end {
                        break;
                    }
                    let report = run(seed, &parse_arguments.plan);
                    for failure in &report.failures {
                        println!("seed {seed}: {failure}");
                        println!("  again: cargo run -p simulation --bin soak -- --seed {seed}");
                    }
                    reports
                        .lock()
                        .unwrap_or_else(std::sync::PoisonError::into_inner)
                        .push(report);
                }
            });
        }
    });
    let reports = reports.into_inner().unwrap_or_default();
    println!("{}", summary(&reports));
    println!("{:.1} s", began.elapsed().as_secs_f64());
    if reports.iter().all(|report| report.failures.is_empty()) {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

fn summary(reports: &[Report]) -> String {
    let sum = |of: fn(&Report) -> u64| reports.iter().map(of).sum::<u64>();
    let mut failed: Vec<u64> = reports
        .iter()
        .filter(|report| !report.failures.is_empty())
        .map(|report| report.seed)
        .collect();
    failed.sort_unstable();
    format!(
        "{} seeds, {} simulated seconds, operations {} answered {} refused {} unknown, {} elections, {} crashes, {} partitions, {} snapshots taken over, {} changes of the group, {} histories undecided, {} failures{}",
        reports.len(),
        sum(|report| report.simulated) / 1000,
        sum(|report| report.operations[0]),
        sum(|report| report.operations[1]),
        sum(|report| report.operations[2]),
        sum(|report| report.elections),
        sum(|report| report.crashes),
        sum(|report| report.partitions),
        sum(|report| report.snapshots),
        sum(|report| report.changes),
        sum(|report| report.undecided),
        failed.len(),
        if failed.is_empty() {
            String::new()
        } else {
            format!(": {failed:?}")
        },
    )
}
