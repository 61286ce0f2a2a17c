//! Measuring in turns.

use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

/// Before each start the machine is left alone for so long.
pub(crate) const PAUSE: Duration = Duration::from_millis(150);

/// Something to be timed: `prepare` is not counted, `command` is from its start to its end.
pub(crate) struct Candidate<'a> {
    pub(crate) prepare: Box<dyn Fn() + 'a>,
    pub(crate) command: Box<dyn Fn() -> Command + 'a>,
}

impl<'a> Candidate<'a> {
    /// A command that needs no preparation.
    pub(crate) fn new(command: impl Fn() -> Command + 'a) -> Candidate<'a> {
        Candidate {
            prepare: Box::new(|| ()),
            command: Box::new(command),
        }
    }

    /// Sets what must be done before each run of the command.
    pub(crate) fn after(mut self, prepare: impl Fn() + 'a) -> Candidate<'a> {
        self.prepare = Box::new(prepare);
        self
    }

    fn time(&self) -> f64 {
        (self.prepare)();
        time([(self.command)()])
    }
}

/// The seconds that the commands take, one after the other. All must succeed.
pub(crate) fn time(commands: impl IntoIterator<Item = Command>) -> f64 {
    let commands: Vec<Command> = commands.into_iter().collect();
    sleep(PAUSE);
    let start = Instant::now();
    for mut command in commands {
        command.stdin(Stdio::null()).stdout(Stdio::null());
        let output = command.output().expect("the command starts");
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.success(),
            "{command:?}: {}: {said}",
            output.status
        );
    }
    start.elapsed().as_secs_f64()
}

/// The time and the memory that a command took.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Cost {
    pub(crate) seconds: f64,
    /// The peak of its resident set, or of that of a child that it has waited for, in MiB.
    pub(crate) memory: f64,
}

/// Runs a command, which must succeed.
#[expect(clippy::zombie_processes, reason = "wait4 reaps it")]
pub(crate) fn cost(mut command: Command) -> Cost {
    command.stdin(Stdio::null()).stdout(Stdio::null());
    sleep(PAUSE);
    let start = Instant::now();
    let child = command.stderr(Stdio::piped()).spawn();
    let mut child = child.expect("the command starts");
    let said = std::io::read_to_string(child.stderr.take().expect("a pipe"));
    let mut status = -1;
    // SAFETY: all zeros are a valid `rusage`, and wait4 writes only to it and to `status`.
    let usage = unsafe {
        let mut usage = std::mem::zeroed();
        libc::wait4(child.id().cast_signed(), &mut status, 0, &mut usage);
        usage
    };
    assert!(status == 0, "{command:?}: {}", said.unwrap_or_default());
    Cost {
        seconds: start.elapsed().as_secs_f64(),
        memory: usage.ru_maxrss as f64 / 1024.0,
    }
}

/// What all rounds and sizes are divided by: `MINI_BENCH_DIVISOR`, or 1.
pub(crate) fn divisor() -> usize {
    let text = std::env::var("MINI_BENCH_DIVISOR");
    text.map_or(1, |text| {
        text.parse().expect("MINI_BENCH_DIVISOR is a whole number")
    })
}

/// A number of rounds or a size, divided by the [`divisor`].
pub(crate) fn scaled(full: usize) -> usize {
    full.div_ceil(divisor())
}

/// A constant that is always [`scaled`], also when it is printed.
pub(crate) struct Count(pub(crate) usize);

impl Count {
    pub(crate) fn get(&self) -> usize {
        scaled(self.0)
    }
}

impl std::fmt::Display for Count {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.get().fmt(f)
    }
}

/// The median seconds of each candidate over `rounds` rounds, in which all take turns; a first
/// round is not counted.
pub(crate) fn in_turns(rounds: usize, candidates: &[Candidate<'_>]) -> Vec<f64> {
    let mut times = vec![Vec::new(); candidates.len()];
    for round in 0..=rounds {
        for (candidate, times) in candidates.iter().zip(&mut times) {
            let took = candidate.time();
            if round > 0 {
                times.push(took);
            }
        }
    }
    times.into_iter().map(median).collect()
}

/// The middle of `values`, or the mean of the two in the middle.
pub(crate) fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    let middle = values.len() / 2;
    if values.len() % 2 == 1 {
        values[middle]
    } else {
        f64::midpoint(values[middle - 1], values[middle])
    }
}

/// The sample of the nearest rank; `part` is between 0 and 1.
pub(crate) fn percentile(samples: &mut [f64], part: f64) -> f64 {
    samples.sort_by(f64::total_cmp);
    samples[(part * (samples.len() - 1) as f64).round() as usize]
}

/// A process's proportional set size (PSS), in MiB.
pub(crate) fn proportional_memory(pid: i32) -> f64 {
    memory_in(&format!("/proc/{pid}/smaps_rollup"), "Pss:")
}

/// Returns a process's proportional set size (PSS), in MB.
pub(crate) fn memory(pid: u32) -> f64 {
    proportional_memory(pid.cast_signed()) * 1.048_576
}

/// The peak of a process's resident set so far, in MiB.
pub(crate) fn peak_memory(pid: i32) -> f64 {
    memory_in(&format!("/proc/{pid}/status"), "VmHWM:")
}

/// Returns a field of a file such as `/proc/PID/status`, in MiB.
pub(crate) fn memory_in(file: &str, field: &str) -> f64 {
    let text = std::fs::read_to_string(file).expect("the process's memory");
    let value = text.lines().find_map(|line| line.strip_prefix(field));
    let kibibytes = value.and_then(|value| value.trim_end_matches("kB").trim().parse::<f64>().ok());
    kibibytes.expect("a number of kB") / 1024.0
}

/// The seconds that a process has run, in user mode and in the kernel.
pub(crate) fn processor_time(pid: i32) -> f64 {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).expect("the process's state");
    let (_, fields) = stat.rsplit_once(") ").expect("a name");
    // Fields 14 and 15 of proc_pid_stat(5), in hundredths of a second.
    let times = fields.split(' ').skip(11).take(2);
    times
        .map(|ticks| ticks.parse::<f64>().expect("a number") / 100.0)
        .sum()
}
