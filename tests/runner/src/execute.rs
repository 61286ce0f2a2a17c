//! Runs tests side by side, each in a process group of its own.

use std::cmp::Reverse;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use testkit::Need;
use testkit::needs::{SKIPPED, why_missing};
use tokio::io::AsyncReadExt;
use tokio::net::unix::pipe;
use tokio::process::Command;
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::catalog::Test;
use crate::error::{Error, Result};
use crate::report::{Finished, Outcome, Report};
use crate::settings::{Isolation, Load, Settings, Tier};

/// A process that holds a test's output open for this long after its end was left behind.
const LEAK_TIMEOUT: Duration = Duration::from_secs(2);

/// More isolated tests at once would wait for the disk and for the kernel's network lock.
const MAX_ISOLATED: usize = 4;

/// Runs the tests, and prints their failures and the progress.
pub(crate) fn run(tests: &[&Test]) -> Result<Report> {
    if tests.is_empty() {
        return Err(Error::NothingSelected);
    }
    println!("Tests to run: {}", tests.len());

    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let runtime = runtime.map_err(Error::io("start", "the async runtime"))?;

    let result = runtime.block_on(async {
        tokio::select! {
            report = run_all(tests) => report,
            signal = interruption() => {
                signal.map_err(Error::io("wait for", "signals"))?;
                Err(Error::Interrupted)
            }
        }
    });

    // This kills the tests that still run.
    drop(runtime);
    if result.is_err() && why_missing(Need::Privileges).is_none() {
        sweep().map_err(Error::io("clean up after", "the killed tests"))?;
    }
    result
}

/// Removes the cgroups and files of killed tests. `isolate` does that before it runs anything, for
/// each test whose process has been reaped.
fn sweep() -> io::Result<()> {
    while nix::sys::wait::wait().is_ok() {}

    std::process::Command::new(isolate()?)
        .arg("true")
        .status()?;
    Ok(())
}

fn isolate() -> io::Result<PathBuf> {
    Ok(std::env::current_exe()?.with_file_name("isolate"))
}

/// Starts a busy loop for each processor. They end with this program.
pub(crate) fn keep_processors_busy() {
    for _ in 0..processors() {
        std::thread::spawn(|| {
            loop {
                std::hint::spin_loop();
            }
        });
    }
}

fn processors() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

async fn interruption() -> io::Result<()> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;

    tokio::select! {
        _ = interrupt.recv() => Ok(()),
        _ = terminate.recv() => Ok(()),
    }
}

async fn run_all(tests: &[&Test]) -> Result<Report> {
    let began = Instant::now();
    let slots = 2 * processors();
    let mut report = Report::new(tests.len());

    // The large ones start first, and the small ones fill the gaps.
    let mut waiting = tests.to_vec();
    waiting.sort_by_key(|test| Reverse((test.settings.load, test.settings.speed)));

    let mut running: Vec<Settings> = Vec::new();
    let mut tasks = JoinSet::new();
    loop {
        while let Some(next) = waiting
            .iter()
            .position(|test| may_start(test.settings, &running, slots))
        {
            let test = waiting.remove(next).clone();
            running.push(test.settings);
            tasks.spawn(run_one(test));
        }

        let Some(joined) = tasks.join_next().await else {
            report.took = began.elapsed();
            return Ok(report);
        };
        let finished = joined.expect("the runner doesn't panic")?;
        let place = running
            .iter()
            .position(|settings| *settings == finished.test.settings);
        running.swap_remove(place.expect("the test was running"));
        report.add(finished);
    }
}

/// Decides whether a test fits beside the running ones. A light test takes one slot.
///
/// Isolated tests leave the processors idle for much of their time. So one test without isolation,
/// such as a simulation, may run beside them without a slot.
fn may_start(test: Settings, running: &[Settings], slots: usize) -> bool {
    let mut all = [running, &[test]].concat();
    let has_idle_time = all.iter().any(|other| other.isolation != Isolation::None)
        && all.iter().all(|other| other.load < Load::Heavy);
    if has_idle_time
        && let Some(filler) = all
            .iter()
            .position(|other| other.isolation == Isolation::None)
    {
        all.remove(filler);
    }

    let mut taken = 0;
    let mut isolated = 0;
    for settings in all {
        taken += match settings.load {
            Load::Light => 1,
            Load::Medium => 2,
            Load::Heavy => slots / 2 + 1,
            Load::Exclusive => slots,
        };
        isolated += usize::from(settings.isolation != Isolation::None);
    }

    taken <= slots && isolated <= MAX_ISOLATED
}

async fn run_one(test: Test) -> Result<Finished> {
    let failed = Error::io("run", test.id());
    run_with_debug_log(test).await.map_err(failed)
}

async fn run_with_debug_log(test: Test) -> io::Result<Finished> {
    // Tests also run `minictl` as other users.
    let directory = tempfile::tempdir()?;
    let log = directory.path().join("debug.log");
    fs::write(&log, "")?;
    fs::set_permissions(&log, Permissions::from_mode(0o666))?;
    fs::set_permissions(&directory, Permissions::from_mode(0o711))?;

    let began = Instant::now();
    let (outcome, output) = supervise(command(&test, &log)?, time_limit(test.settings)).await?;

    Ok(Finished {
        test,
        outcome,
        took: began.elapsed(),
        output,
        debug_log: String::from_utf8_lossy(&fs::read(log)?).into_owned(),
    })
}

/// Tests end their own waits much earlier. This is for one that hangs.
fn time_limit(settings: Settings) -> Duration {
    match settings.tier {
        Tier::Quick => Duration::from_mins(5),
        _ => Duration::from_mins(15),
    }
}

fn command(test: &Test, debug_log: &Path) -> io::Result<Command> {
    let isolation = test.settings.isolation;
    let mut words: Vec<PathBuf> = Vec::new();
    if isolation != Isolation::None && why_missing(Need::Privileges).is_none() {
        words.push(isolate()?);
        if isolation == Isolation::Network {
            words.push("--network".into());
        }
    }
    words.push(test.program.clone());

    let repository = std::env::current_dir()?;
    let mut command = Command::new(&words[0]);
    command
        .args(&words[1..])
        .args(["--exact", &test.name, "--nocapture"])
        .current_dir(&test.package.directory)
        .env("INSTA_WORKSPACE_ROOT", repository)
        .env("MINI_DEBUG_FILE", debug_log);

    // The same commit gets the same random cases, and there are two tests for each processor.
    for (name, default) in [
        ("PROPTEST_RNG_SEED", "1"),
        ("MINI_TEST_TIMEOUT_FACTOR", "2"),
    ] {
        if std::env::var_os(name).is_none() {
            command.env(name, default);
        }
    }
    Ok(command)
}

/// Runs the process of a test, and returns how it has ended and all that it has printed.
async fn supervise(mut command: Command, limit: Duration) -> io::Result<(Outcome, String)> {
    let (reader, writer) = io::pipe()?;
    let mut reader = pipe::Receiver::from_owned_fd(reader.into())?;
    command
        .stdin(Stdio::null())
        .stdout(writer.try_clone()?)
        .stderr(writer);

    let mut child = command.process_group(0).spawn()?;
    let _group = child.id().map(ProcessGroup);
    // The command would keep the pipe open.
    drop(command);

    let mut output = Vec::new();
    let exit = timeout(limit, async {
        tokio::select! {
            status = child.wait() => status,
            _ = read_all(&mut reader, &mut output) => child.wait().await,
        }
    });
    let status = exit.await.ok().transpose()?;
    let end_of_output = timeout(LEAK_TIMEOUT, read_all(&mut reader, &mut output)).await;

    let output = String::from_utf8_lossy(&output).into_owned();
    let outcome = match status {
        None => Outcome::Failed(format!("killed after {} s", limit.as_secs())),
        Some(status) if !status.success() => Outcome::Failed(status.to_string()),
        Some(_) if end_of_output.is_err() => Outcome::Failed("left a process behind".to_owned()),
        Some(_) => match output.lines().find_map(|line| line.split_once(SKIPPED)) {
            Some((_, reason)) => Outcome::Skipped(reason.to_owned()),
            None => Outcome::Passed,
        },
    };
    Ok((outcome, output))
}

/// Unlike `read_to_end`, this is documented to lose nothing when it is cancelled.
async fn read_all(reader: &mut pipe::Receiver, output: &mut Vec<u8>) -> io::Result<()> {
    while reader.read_buf(output).await? > 0 {}
    Ok(())
}

/// Dropping this kills what is left of a test, also when the run is interrupted.
struct ProcessGroup(u32);

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        // It fails if nothing is left.
        let _ = killpg(Pid::from_raw(self.0.cast_signed()), Signal::SIGKILL);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn outcome_of(script: &str, limit: Duration) -> Outcome {
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        supervise(command, limit).await.unwrap().0
    }

    fn failed(reason: &str) -> Outcome {
        Outcome::Failed(reason.to_owned())
    }

    #[tokio::test]
    async fn a_test_passes_only_if_it_has_run_and_ended_well() {
        let skip = format!("echo 'test a ... {SKIPPED}no nft'");
        for (script, expected) in [
            ("head -c 1000000 /dev/zero", Outcome::Passed),
            (&skip, Outcome::Skipped("no nft".to_owned())),
            (&format!("{skip}; exit 101"), failed("exit status: 101")),
            ("kill -9 $$", failed("signal: 9 (SIGKILL)")),
            ("sleep 9000 &", failed("left a process behind")),
        ] {
            let outcome = outcome_of(script, testkit::wait::timeout()).await;
            assert_eq!(outcome, expected, "{script}");
        }
    }

    #[tokio::test]
    async fn a_test_that_hangs_fails() {
        let outcome = outcome_of("sleep 9000", Duration::ZERO).await;
        assert_eq!(outcome, failed("killed after 0 s"));
    }

    #[test]
    fn large_tests_keep_apart_and_every_test_fits_an_idle_machine() {
        let [light, medium, heavy, exclusive] =
            [Load::Light, Load::Medium, Load::Heavy, Load::Exclusive].map(|load| Settings {
                load,
                ..Settings::default()
            });

        for slots in [2, 4, 64] {
            for test in [light, medium, heavy, exclusive] {
                assert!(may_start(test, &[], slots));
                assert!(!may_start(test, &[exclusive], slots));
            }
            assert!(!may_start(heavy, &[heavy], slots));
        }
        assert!(may_start(light, &[heavy], 4));
        assert!(!may_start(light, &[heavy, light], 4));
    }

    #[test]
    fn one_simulation_uses_the_idle_time_of_isolated_tests() {
        let simulation = Settings::default();
        let isolated = Settings {
            isolation: Isolation::Processes,
            ..simulation
        };
        let exclusive = Settings {
            load: Load::Exclusive,
            ..isolated
        };

        assert!(may_start(simulation, &[isolated; 2], 2));
        assert!(!may_start(simulation, &[isolated, isolated, simulation], 2));
        assert!(!may_start(simulation, &[simulation; 2], 2));
        assert!(!may_start(simulation, &[exclusive], 2));
    }
}
