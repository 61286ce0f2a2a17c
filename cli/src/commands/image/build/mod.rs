//! `minictl build`: builds an image from a Dockerfile.

mod options;
mod progress;

use std::panic::resume_unwind;
use std::path::PathBuf;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use builder::{Exported, Request};
use engine::{Engine, Image};
use sys::signals::Signals;

use crate::arguments::image::build::{BuildArgs, ProgressMode};
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;
use progress::Reporter;

pub(crate) use options::caches;

/// The time between two frames on a terminal.
const FRAME: Duration = Duration::from_millis(100);
/// How long an interrupted build may take to clean up. After that, the next command does it.
const GRACE: Duration = Duration::from_secs(5);

pub(crate) fn build(args: BuildArgs, invocation: &Invocation) -> Outcome {
    let request = args.request(&invocation.caller)?;
    let mode = args.progress_mode();
    let engine = invocation.engine()?;
    let exported = remote::build::with_outputs(&request, &engine, &invocation.caller, |request| {
        run(&engine, request, mode)
    })?;
    let write = |path: &Option<PathBuf>, text: String| match path {
        Some(path) => invocation.caller.write(path, text.as_bytes()),
        None => Ok(()),
    };
    write(
        &args.metadata_file,
        format!("{:#}\n", serde_json::Value::from(exported.metadata())),
    )?;
    let Some(id) = exported.id else { return Ok(0) };
    write(&args.iidfile, id.to_string())?;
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
) -> Result<BuiltImage, Failure> {
    let mut exported = run(engine, request, mode)?;
    let image = exported.images.pop();
    Ok(BuiltImage {
        image: image.ok_or_else(|| Failure::new("the build's output is not an image"))?,
        base: exported.base_image,
    })
}

/// The result of [`build_image`].
#[derive(Debug)]
pub(crate) struct BuiltImage {
    pub(crate) image: Image,
    /// See [`Exported::base_image`].
    pub(crate) base: Option<String>,
}

/// The build has its own thread. This one draws, and cancels the build on a signal.
fn run(engine: &Engine, request: &Request, mode: ProgressMode) -> Result<Exported, Failure> {
    let reporter = Reporter::new(mode);
    let mut signals = Signals::catch([libc::SIGINT, libc::SIGTERM, libc::SIGHUP])?;
    let mut interrupted: Option<(i32, Instant)> = None;
    let (running, finished) = mpsc::channel::<()>();
    let result = thread::scope(|scope| {
        let build = scope.spawn(|| {
            let _running = running;
            builder::build(engine, request, &reporter).map_err(|error| Failure::new(error.report()))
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
        (Ok(exported), None) => {
            let names: Vec<_> = exported.names.iter().map(ToString::to_string).collect();
            reporter.summary(&exported.images, &names);
            Ok(exported)
        }
    }
}
