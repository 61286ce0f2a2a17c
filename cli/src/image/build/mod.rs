//! `minictl build`: builds an image from a Dockerfile.

mod options;
mod progress;

use std::fs;
use std::panic::resume_unwind;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use builder::Request;
use engine::{Engine, Image, PushEvent};
use sys::error::chain;
use sys::signals::Signals;

use crate::context::Context;
use crate::failure::{Failure, Outcome, print};
pub(crate) use options::Args;
pub(crate) use progress::ProgressMode;
use progress::Reporter;

/// The time between two frames on a terminal.
const FRAME: Duration = Duration::from_millis(100);
/// How long an interrupted build may take to clean up. After that, the next command does it.
const GRACE: Duration = Duration::from_secs(5);

pub(crate) fn build(args: Args, context: &Context) -> Outcome {
    let request = args.request()?;
    let mode = args.progress_mode();
    let engine = context.engine()?;
    let images = run(&engine, &request, mode)?;
    let mut id = images.first().map(|image| image.id.clone());
    for tag in request.tags.iter().filter(|_| args.push) {
        let name = tag.parse().map_err(|error| Failure::of(&error))?;
        let push = |progress: &dyn Fn(PushEvent)| match images.len() {
            1 => engine.push(&name, progress),
            _ => engine.push_index(&name, &images, progress),
        };
        let pushed = match args.quiet {
            true => push(&|_| {})?,
            false => super::push::show(&name, false, push)?,
        };
        // Only their index stands for several images.
        if images.len() > 1 {
            id = Some(pushed.digest);
        }
    }
    let Some(id) = id else { return Ok(0) };
    if let Some(path) = &args.iidfile {
        fs::write(path, id.to_string())
            .map_err(|error| format!("can't write {}: {error}", path.display()))?;
    }
    if args.quiet && !options::writes_to_stdout(&request) {
        print(&format!("{id}\n"))?;
    }
    Ok(0)
}

/// Builds an image, and shows the progress on standard error. The caller must not be catching
/// signals.
pub(crate) fn build_image(
    engine: &Engine,
    request: &Request,
    mode: ProgressMode,
) -> Result<Image, Failure> {
    let image = run(engine, request, mode)?.pop();
    image.ok_or_else(|| Failure::new("the build's output is not an image"))
}

/// The build has its own thread. This one draws, and cancels the build on a signal.
fn run(engine: &Engine, request: &Request, mode: ProgressMode) -> Result<Vec<Image>, Failure> {
    let reporter = Reporter::new(mode);
    let mut signals = Signals::catch([libc::SIGINT, libc::SIGTERM, libc::SIGHUP])?;
    let mut interrupted: Option<(i32, Instant)> = None;
    let (running, finished) = mpsc::channel::<()>();
    let result = thread::scope(|scope| {
        let build = scope.spawn(|| {
            let _running = running;
            builder::build_platforms(engine, request, &reporter).map_err(|error| failure(&error))
        });
        while finished.recv_timeout(FRAME) == Err(RecvTimeoutError::Timeout) {
            match (signals.take(), interrupted) {
                (Some(signal), None) => {
                    interrupted = Some((signal, Instant::now()));
                    reporter.cancel();
                }
                (again, Some((signal, since))) if again.is_some() || since.elapsed() > GRACE => {
                    std::process::exit(128 + signal);
                }
                _ => reporter.draw(),
            }
        }
        build.join().unwrap_or_else(|panic| resume_unwind(panic))
    });
    reporter.finish();
    let signal = interrupted.map(|(signal, _)| signal);
    match (result, signal.or_else(|| signals.take())) {
        (_, Some(signal)) => Err(Failure::new("the build was interrupted").with_code(128 + signal)),
        (Err(failure), None) => Err(failure),
        (Ok(images), None) => {
            reporter.summary(&images, &request.tags);
            Ok(images)
        }
    }
}

/// The message, and below it the lines of the Dockerfile.
fn failure(error: &builder::Error) -> Failure {
    let mut message = chain(error);
    if let builder::Error::Instruction { excerpt, .. } = error {
        message = format!("{message}\n{excerpt}").trim_end().to_owned();
    }
    Failure::new(message)
}
