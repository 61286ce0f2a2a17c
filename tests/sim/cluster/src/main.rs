#![forbid(unsafe_code)]
//! Runs the races of many seeds and reports those that fail, or shows the log of one.

use std::error::Error;
use std::ops::Range;
use std::process::{Command, ExitCode};
use std::sync::Mutex;

use cluster_sim::{Transition, Workload, log, race, simulate};
use lexopt::prelude::*;

const USAGE: &str = "races [--seeds FROM..TO] [--jobs N] [--seed N] [--all-requests]";

fn main() -> Result<ExitCode, Box<dyn Error>> {
    let mut seeds = 0..1000;
    let mut single = None;
    let mut jobs = 2;
    let mut all_requests = false;
    let mut arguments = lexopt::Parser::from_env();
    while let Some(argument) = arguments.next()? {
        match argument {
            Long("seeds") => {
                let text = arguments.value()?.string()?;
                let (from, to) = text.split_once("..").ok_or(USAGE)?;
                seeds = from.parse()?..to.parse()?;
            }
            Long("seed") => single = Some(arguments.value()?.parse()?),
            Long("jobs") => jobs = arguments.value()?.parse()?,
            Long("all-requests") => all_requests = true,
            _ => return Err(USAGE.into()),
        }
    }

    if let Some(seed) = single {
        show(seed, all_requests);
        return Ok(ExitCode::SUCCESS);
    }

    let failed = soak(seeds.clone(), jobs, all_requests);
    println!(
        "{} seeds, {} failures: {failed:?}",
        seeds.len(),
        failed.len()
    );
    Ok(ExitCode::from(u8::from(!failed.is_empty())))
}

/// Consecutive seeds go through all pairs of a transition and a workload.
fn choose(seed: usize, all_requests: bool) -> (Transition, Vec<Workload>) {
    let transition = Transition::ALL[seed % Transition::ALL.len()];
    if all_requests {
        return (transition, Workload::ALL.to_vec());
    }

    let round = seed / Transition::ALL.len();
    (transition, vec![Workload::ALL[round % Workload::ALL.len()]])
}

fn show(seed: usize, all_requests: bool) {
    let (transition, workloads) = choose(seed, all_requests);
    simulate(seed as u64, async || {
        race(transition, &workloads).await;
        print!("{}", log());
    });
}

/// Returns the seeds that have failed.
fn soak(seeds: Range<usize>, jobs: usize, all_requests: bool) -> Vec<usize> {
    let failed = Mutex::new(Vec::new());
    std::thread::scope(|scope| {
        for job in 0..jobs {
            let own = seeds.clone().skip(job).step_by(jobs);
            scope.spawn(|| {
                for seed in own.filter(|seed| !passes(*seed, all_requests)) {
                    failed.lock().expect("no job has panicked").push(seed);
                }
            });
        }
    });

    let mut failed = failed.into_inner().expect("no job has panicked");
    failed.sort_unstable();
    failed
}

/// Runs a seed in a process of its own, so that it doesn't depend on the seeds before it.
fn passes(seed: usize, all_requests: bool) -> bool {
    let mut options = vec![format!("--seed={seed}")];
    if all_requests {
        options.push("--all-requests".to_owned());
    }
    let mut command = Command::new(std::env::current_exe().expect("this program"));
    let output = command
        .args(&options)
        .env("RUST_BACKTRACE", "0")
        .output()
        .expect("this program starts");

    if !output.status.success() {
        let printed = String::from_utf8_lossy(&output.stderr);
        // The message of a panic follows the line with its place.
        let reason = printed.trim().lines().nth(1).unwrap_or(&printed);
        let (transition, _) = choose(seed, all_requests);
        println!(
            "seed {seed}, {transition:?}: {reason}\n  again: cargo run -p cluster-sim -- {}",
            options.join(" ")
        );
    }
    output.status.success()
}
