//! The command line of `mini-ingress`.

use std::process::ExitCode;

use lexopt::prelude::*;

use crate::server::{Options, run};

const USAGE: &str = "\
Serve HTTP for services of the cluster. minid starts this program and configures it over a socket.

Usage: mini-ingress --socket PATH [OPTIONS]

Options:
      --socket PATH    Receive the configuration on this socket
      --log FILE       Write the access log and errors to this file; at 16 MiB it is moved to FILE.1
      --take-over      Replace the process at the same socket, without refusing a connection
      --detached       Leave the session of the caller, and print `ready` when connections are accepted
      --threads N      Serve connections with this many threads (default: one per processor, up to 8)
      --connections N  Accept at most this many connections at the same time (default: 10000)
      --memory MIB     Use at most this much memory (default: half of the host's, from 256 to 2048)
      --help           Print help
      --version        Print version
";

struct Arguments {
    options: Options,
    detached: bool,
}

fn arguments() -> Result<Option<Arguments>, lexopt::Error> {
    let mut options = Options::new(Default::default());
    let mut socket = None;
    let mut detached = false;
    let mut parser = lexopt::Parser::from_env();
    while let Some(argument) = parser.next()? {
        match argument {
            Long("socket") => socket = Some(parser.value()?.into()),
            Long("log") => options.log = Some(parser.value()?.into()),
            Long("take-over") => options.take_over = true,
            Long("detached") => detached = true,
            Long("threads") => options.threads = number(&mut parser, 1..=256)?,
            Long("connections") => options.connections = number(&mut parser, 1..=1_000_000)?,
            Long("memory") => {
                options.memory = Some((number(&mut parser, 256..=1 << 20)? as u64) << 20)
            }
            Short('h') | Long("help") => {
                print!("{USAGE}");
                return Ok(None);
            }
            Long("version") => {
                println!("mini-ingress {}", sys::VERSION);
                return Ok(None);
            }
            other => return Err(other.unexpected()),
        }
    }
    options.socket = socket.ok_or("--socket is missing")?;
    Ok(Some(Arguments { options, detached }))
}

fn number(
    parser: &mut lexopt::Parser,
    allowed: std::ops::RangeInclusive<usize>,
) -> Result<usize, lexopt::Error> {
    let value: usize = parser.value()?.parse()?;
    if allowed.contains(&value) {
        return Ok(value);
    }
    Err(format!(
        "{value} is not between {} and {}",
        allowed.start(),
        allowed.end()
    )
    .into())
}

/// The program `mini-ingress`. `minid` starts and configures it, but it outlives `minid`.
pub fn main() -> ExitCode {
    let arguments = match arguments() {
        Ok(Some(arguments)) => arguments,
        Ok(None) => return ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("mini-ingress: {error}");
            return ExitCode::from(2);
        }
    };
    match run(&arguments.options, arguments.detached) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("mini-ingress: {error}");
            ExitCode::FAILURE
        }
    }
}
