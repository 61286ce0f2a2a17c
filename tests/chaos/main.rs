#![forbid(unsafe_code)]
//! Injects seeded random faults, one after the other, into a lab cluster whose services are under
//! constant load.
//!
//! ```text
//! cluster-chaos [--seed N] [--minutes 10] [--only WORDS] [--cities]
//! ```
//!
//! The seed decides how many managers there are, which events hit which nodes, and in which order;
//! `--only` keeps only events with those words. When an event is over, each of the
//! `report::QUESTIONS` is asked until the answer is yes, and is late if that takes longer than
//! documented. Only requests that `event::excused` allows may fail. Exits with 1 otherwise.
//!
//! With `--cities`, the nodes are on three continents, and their links lose packets.

mod cluster;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::ExitCode;
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use cluster::ChaosCluster;
use tests::chaos::event;
use tests::chaos::report::{Span, evaluate};
use tests::random::Random;

/// Between two events, with the same load: nothing may fail then.
const REST: Duration = Duration::from_millis(1500);

/// The most draws that are made to get an event that is wanted.
const DRAWS: usize = 10_000;

struct Options {
    seed: u64,
    minutes: f64,
    only: String,
    in_cities: bool,
}

fn main() -> ExitCode {
    let options = match read(std::env::args().skip(1)) {
        Ok(options) => options,
        Err(reason) => {
            eprintln!(
                "cluster-chaos: {reason}\nusage: cluster-chaos [--seed N] [--minutes M] [--only WORDS] [--cities]"
            );
            return ExitCode::from(2);
        }
    };
    let mut random = Random::new(options.seed);
    let managers = *random.one_of(&[1, 3]);
    println!("seed {}: {managers} managers and 2 workers", options.seed);
    let Some(mut chaos) = ChaosCluster::start(managers, 2, options.in_cities) else {
        return ExitCode::FAILURE;
    };
    let began = Instant::now();
    let mut spans = Vec::new();
    let mut lasting = None;
    while lasting.is_none() && began.elapsed().as_secs_f64() < options.minutes * 60.0 {
        chaos.phase("nothing happens");
        sleep(REST);
        spans.push(Span {
            event: None,
            waited: Default::default(),
        });
        let mut drawn =
            (0..DRAWS).map(|_| event::draw(&mut random, chaos.managers(), chaos.workers()));
        let Some(event) = drawn.find(|event| event.to_string().contains(&options.only)) else {
            eprintln!(
                "cluster-chaos: nothing that happens has the words {:?}",
                options.only
            );
            return ExitCode::from(2);
        };
        chaos.phase(&event.to_string());
        let from = Instant::now();
        // What cannot be carried out ends the run, not the account of what was before.
        let performed = catch_unwind(AssertUnwindSafe(|| chaos.perform(&event)));
        let took = from.elapsed().as_secs_f64();
        lasting = match performed {
            Ok(()) => chaos.settle().err(),
            Err(_) => Some("the event did not come to its end: see above".to_owned()),
        };
        let number = spans.len().div_ceil(2);
        let span = Span {
            event: Some(event.clone()),
            waited: chaos.waited(),
        };
        println!(
            "{:>6.1} s  #{number} {event}: over in {took:.1} s; {}",
            began.elapsed().as_secs_f64(),
            span.told()
        );
        spans.push(span);
    }
    let report = evaluate(&spans, &chaos.end());
    println!("\n{}", report.table());
    for line in report.broken.iter().chain(&report.late) {
        println!("{line}");
    }
    if let Some(missing) = &lasting {
        println!("it did not settle: {missing}\n{}", chaos.logs());
    }
    let word = match (&lasting, report.broken.len(), report.late.len()) {
        (None, 0, 0) => "ok",
        (None, 0, _) => "late",
        _ => "broken",
    };
    println!(
        "seed {}: {word} after {} events and {} acknowledged rows",
        options.seed,
        spans.len() / 2,
        chaos.rows()
    );
    ExitCode::from(u8::from(word != "ok"))
}

fn read(words: impl Iterator<Item = String>) -> Result<Options, String> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    let mut options = Options {
        seed: now.map_or(0, |since| since.as_secs() % 100_000),
        minutes: 10.0,
        only: String::new(),
        in_cities: false,
    };
    let mut words = words;
    while let Some(word) = words.next() {
        if word == "--cities" {
            options.in_cities = true;
            continue;
        }
        let value = words.next().unwrap_or_default();
        let wrong = || format!("{word} needs a number, not {value:?}");
        match word.as_str() {
            "--seed" => options.seed = value.parse().map_err(|_| wrong())?,
            "--minutes" => options.minutes = value.parse().map_err(|_| wrong())?,
            "--only" => options.only = value,
            _ => return Err(format!("{word} is not known")),
        }
    }
    Ok(options)
}
