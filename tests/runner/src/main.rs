#![forbid(unsafe_code)]
//! The program behind `make check`, `make test`, `make test-all` and `make bench`. It selects tests
//! by their tier or by what has changed, builds only their programs, and runs each test in a
//! process of its own. It never repeats a failed test. tests/README.md says how it is used.
//!
//! It runs in the root of the repository, and `MINI_BIN_DIR` has the programs to test. It exits
//! with 1 if a test or a part has failed, and with 2 if they could not be run.

mod areas;
mod catalog;
mod command;
mod error;
mod execute;
mod git;
mod parts;
mod report;
mod selection;
mod settings;

use std::process::{Command, ExitCode};

use clap::{Args, Parser};
use testkit::Need;
use testkit::needs::why_missing;

use crate::areas::Areas;
use crate::catalog::{Test, Workspace};
use crate::error::Result;
use crate::selection::{Filter, Shard};
use crate::settings::{Isolation, Tier};

/// Run the tests of mini
#[derive(Parser)]
enum Verb {
    /// Run tests by their tier or their name
    Run(RunArgs),
    /// Run the tests of uncommitted changes, or of the last commit if there are none
    Check {
        /// Test all changes since this commit
        #[arg(long, value_name = "COMMIT")]
        since: Option<String>,
    },
    /// List all tests with their tiers
    List,
    /// Run the parts of a suite that have not passed with these sources
    Parts(parts::PartsArgs),
}

#[derive(Args)]
struct RunArgs {
    /// Run only the tests of this tier
    #[arg(long = "tier")]
    tiers: Vec<Tier>,
    /// Run only a share of the tests, such as 1/2
    #[arg(long)]
    shard: Option<Shard>,
    /// Run each test this often
    #[arg(long, default_value_t = 1)]
    times: usize,
    /// Keep all processors busy meanwhile
    #[arg(long)]
    busy: bool,
    /// Words in the names of end-to-end tests, or CRATE::WORDS for the tests of a crate
    names: Vec<String>,
}

fn main() -> ExitCode {
    let passed = match Verb::parse() {
        Verb::Run(args) => run(&args),
        Verb::Check { since } => check(since.as_deref()),
        Verb::List => list(),
        Verb::Parts(args) => parts::run(&args),
    };

    match passed {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("runner: {error}");
            ExitCode::from(2)
        }
    }
}

fn run(args: &RunArgs) -> Result<bool> {
    let workspace = Workspace::read()?;
    let filter = Filter {
        tiers: &args.tiers,
        names: &args.names,
    };
    let all = workspace.build_tests(|package| filter.needs_package(package))?;

    let is_whole_tier = args.names.is_empty();
    if is_whole_tier {
        selection::check_tiers(&all)?;
        Areas::read().check_names(&all)?;
    }

    let mut tests = filter.apply(&all)?;
    if let Some(shard) = args.shard {
        tests = shard.of(&tests);
    }
    if tests.iter().any(|test| may_need_fixtures(test)) {
        make_fixtures()?;
    }
    if args.busy {
        execute::keep_processors_busy();
    }

    run_and_report(&tests.repeat(args.times))
}

fn check(since: Option<&str>) -> Result<bool> {
    let workspace = Workspace::read()?;
    let changed = git::changed_files(since)?;
    let affected = Areas::read().affected_by(&changed, workspace.packages());
    print!(
        "Changed files: {}. They concern:\n{affected}",
        changed.len()
    );

    if affected.needs_fixtures {
        make_fixtures()?;
    }
    let all = workspace.build_tests(|package| affected.needs_package(package))?;
    let tests: Vec<&Test> = all.iter().filter(|test| affected.includes(test)).collect();

    run_and_report(&tests)
}

fn run_and_report(tests: &[&Test]) -> Result<bool> {
    let report = execute::run(tests)?;
    print!("{report}");

    let no_skips = std::env::var_os("NO_SKIPS").is_some_and(|value| !value.is_empty());
    if no_skips && report.has_skips() {
        println!("This run fails, because NO_SKIPS is set and a test was skipped.");
        return Ok(false);
    }
    Ok(!report.has_failures())
}

fn list() -> Result<bool> {
    let mut lines = String::new();
    for test in Workspace::read()?.build_tests(|_| true)? {
        lines += &format!("{:8}{}\n", test.settings.tier, test.id());
    }

    print!("{lines}");
    Ok(true)
}

fn may_need_fixtures(test: &Test) -> bool {
    test.settings.tier != Tier::Quick && test.settings.isolation != Isolation::None
}

/// Installs the packages and builds the images that tests beyond the quick tier may use. On a
/// machine without privileges, those tests are skipped anyway.
fn make_fixtures() -> Result<()> {
    if why_missing(Need::Privileges).is_some() {
        return Ok(());
    }
    command::run(Command::new("make").arg("fixtures"))
}
