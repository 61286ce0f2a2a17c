#![forbid(unsafe_code)]
//! A load generator: so many clients, each with a request on its way at all times, told phase by
//! phase what it costs.
//!
//! ```text
//! load [-c 25] [-d SECONDS] [--new-connections] [--pause MS] [--timeout 10] [--json] URL...
//! ```
//!
//! Clients are spread evenly over the URLs. Without `-d` it reads lines from its input: each begins
//! a phase of that name, and the end of the input ends it. A request has failed when its connection
//! is refused or reset, ends early, is silent for longer than the timeout, or when its answer is
//! not 2xx. Ends with 1 when one has.
//!
//! With `--json`, it prints `phase started: NAME` to standard error when the first request of a
//! phase starts.

mod client;
mod tally;

use std::io::BufRead;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use client::{Client, Target};
use tally::{Phases, Tally};

struct Arguments {
    clients: usize,
    seconds: Option<f64>,
    new_connections: bool,
    timeout: Duration,
    /// Between an answer and the next request of a client.
    pause: Duration,
    json: bool,
    targets: Vec<Target>,
}

fn main() -> ExitCode {
    let arguments = match read(std::env::args().skip(1)) {
        Ok(arguments) => arguments,
        Err(reason) => {
            eprintln!(
                "load: {reason}\nusage: load [-c CLIENTS] [-d SECONDS] [--new-connections] [--pause MILLISECONDS] [--timeout SECONDS] [--json] http://HOST:PORT/PATH..."
            );
            return ExitCode::from(2);
        }
    };
    let phases = Arc::new(Phases::default());
    let over = Arc::new(AtomicBool::new(false));
    let clients: Vec<_> = (0..arguments.clients)
        .map(|number| {
            let phases = phases.clone();
            let over = over.clone();
            let target = arguments.targets[number % arguments.targets.len()].clone();
            let pause = arguments.pause;
            let mut client = Client::new(target, arguments.new_connections, arguments.timeout);
            std::thread::spawn(move || {
                let mut tally = Tally::default();
                while !over.load(Ordering::Relaxed) {
                    let phase = phases.start_request();
                    let begun = Instant::now();
                    let outcome = client.request();
                    tally.count(phase, begun.elapsed(), outcome);
                    if !pause.is_zero() {
                        std::thread::sleep(pause);
                    }
                }
                tally
            })
        })
        .collect();
    match arguments.seconds {
        Some(seconds) => {
            phases.begin("all");
            std::thread::sleep(Duration::from_secs_f64(seconds));
        }
        None => {
            for line in std::io::stdin().lock().lines().map_while(Result::ok) {
                phases.begin(line.trim());
                if arguments.json {
                    phases.wait_for_request();
                    eprintln!("phase started: {}", line.trim());
                }
            }
        }
    }
    let took = phases.end();
    over.store(true, Ordering::Relaxed);
    let mut all = Tally::default();
    for client in clients {
        all.add(client.join().unwrap_or_default());
    }
    print!("{}", all.table(&took, arguments.json));
    match all.failed() {
        0 => ExitCode::SUCCESS,
        _ => ExitCode::FAILURE,
    }
}

fn read(words: impl Iterator<Item = String>) -> Result<Arguments, String> {
    let mut arguments = Arguments {
        clients: 25,
        seconds: None,
        new_connections: false,
        timeout: Duration::from_secs(10),
        pause: Duration::ZERO,
        json: false,
        targets: Vec::new(),
    };
    let mut words = words;
    while let Some(word) = words.next() {
        let mut number = || {
            let value = words.next().unwrap_or_default();
            let number = value.parse::<f64>().ok().filter(|number| *number > 0.0);
            number.ok_or_else(|| format!("{word} needs a number above 0, not {value:?}"))
        };
        match word.as_str() {
            "-c" => arguments.clients = number()? as usize,
            "-d" => arguments.seconds = Some(number()?),
            "--pause" => arguments.pause = Duration::from_secs_f64(number()? / 1000.0),
            "--timeout" => arguments.timeout = Duration::from_secs_f64(number()?),
            "--new-connections" => arguments.new_connections = true,
            "--json" => arguments.json = true,
            url => arguments.targets.push(url.parse()?),
        }
    }
    match (arguments.targets.is_empty(), arguments.clients) {
        (true, _) => Err("it needs a URL".to_owned()),
        (_, 0) => Err("-c needs a whole number".to_owned()),
        _ => Ok(arguments),
    }
}
