//! The thread of a simulation: its paused runtime, the process that each task belongs to, and the
//! log.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::{Builder, RngSeed, Runtime, UnhandledPanic};
use tokio::task::{Id, JoinHandle};
use tokio::time::{Instant, timeout};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::SubscriberExt;

use crate::network::Process;
use crate::system;

/// The simulated time after which a test counts as hanging.
const TIME_LIMIT: Duration = Duration::from_secs(600);
/// Unoptimised futures are large.
const STACK_BYTES: usize = 64 << 20;
/// `MINID_LOG` adds to this filter.
const LOG_FILTER: &str = "info,openraft=off,api::retry=debug";

thread_local! {
    static CURRENT: RefCell<Option<Arc<Process>>> = const { RefCell::new(None) };
    static OWNERS: RefCell<BTreeMap<Id, Arc<Process>>> = const { RefCell::new(BTreeMap::new()) };
    static LOG: RefCell<String> = const { RefCell::new(String::new()) };
}

/// Runs a test in a simulation. Only the first one of a process is exactly repeatable, because
/// statics draw their random values once.
///
/// # Panics
/// If the test or any task panics, or the test hangs. The log is printed first.
pub fn simulate<T: Send>(seed: u64, test: impl AsyncFnOnce() -> T + Send) -> T {
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
        let running = thread.spawn_scoped(scope, || run(seed, test));
        let result = running.expect("a thread").join();
        result.unwrap_or_else(|panic| resume_unwind(panic))
    })
}

/// Returns all that the hosts and the test have logged so far.
pub fn log() -> String {
    LOG.with_borrow(Clone::clone)
}

/// Starts a task that belongs to a process, as do all tasks that it starts.
pub(crate) fn spawn_in<T: Send + 'static>(
    process: &Arc<Process>,
    task: impl Future<Output = T> + Send + 'static,
) -> JoinHandle<T> {
    within(process, || tokio::spawn(task))
}

/// Calls a function in the name of a process.
pub(crate) fn within<T>(process: &Arc<Process>, action: impl FnOnce() -> T) -> T {
    let before = switch_to(Some(process.clone()));
    let result = action();
    switch_to(before);
    result
}

fn switch_to(process: Option<Arc<Process>>) -> Option<Arc<Process>> {
    api::simulation::set_host(process.clone().map(|process| process as _));
    CURRENT.replace(process)
}

fn run<T>(seed: u64, test: impl AsyncFnOnce() -> T) -> T {
    system::take_over(seed);

    let filter = match std::env::var("MINID_LOG") {
        Ok(more) => format!("{LOG_FILTER},{more}"),
        Err(_) => LOG_FILTER.to_owned(),
    };
    let lines = tracing_subscriber::fmt::layer()
        .with_writer(|| LogWriter)
        .with_ansi(false)
        .without_time();
    let subscriber = tracing_subscriber::registry()
        .with(lines)
        .with(filter.parse::<Targets>().expect("a log filter"));
    let _logging = tracing::subscriber::set_default(subscriber);

    let runtime = paused_runtime(seed);
    let limited = async { timeout(TIME_LIMIT, test()).await.expect("the test ends") };
    catch_unwind(AssertUnwindSafe(|| runtime.block_on(limited))).unwrap_or_else(|panic| {
        print!("{}", log());
        resume_unwind(panic)
    })
}

/// Returns a runtime whose time jumps to the next timer whenever all tasks wait.
fn paused_runtime(seed: u64) -> Runtime {
    let start = Instant::now();
    Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .rng_seed(RngSeed::from_bytes(&seed.to_le_bytes()))
        .unhandled_panic(UnhandledPanic::ShutdownRuntime)
        .on_thread_unpark(move || system::set_elapsed(start.elapsed()))
        .on_task_spawn(|task| {
            if let Some(process) = CURRENT.with_borrow(Clone::clone) {
                OWNERS.with_borrow_mut(|owners| owners.insert(task.id(), process));
            }
        })
        .on_before_task_poll(|task| {
            switch_to(OWNERS.with_borrow(|owners| owners.get(&task.id()).cloned()));
        })
        .on_after_task_poll(|_| drop(switch_to(None)))
        .build()
        .expect("a runtime")
}

/// Adds the time and the host to each line.
struct LogWriter;

impl io::Write for LogWriter {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let process = CURRENT.with_borrow(Clone::clone);
        if process.as_ref().is_none_or(|process| process.is_alive()) {
            let host = process.as_ref().map_or("--", |process| &process.host);
            let seconds = system::elapsed().as_secs_f64();
            let text = String::from_utf8_lossy(line);
            LOG.with_borrow_mut(|log| *log += &format!("{seconds:7.3} [{host}] {text}"));
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
