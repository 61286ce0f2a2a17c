//! `rustic_core` only logs a warning when it can't read a file, and goes on without it.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use log::{LevelFilter, Log, Metadata, Record};

static FIRST: FirstWarning = FirstWarning(OnceLock::new());
static IS_LISTENING: AtomicBool = AtomicBool::new(false);

struct FirstWarning(OnceLock<String>);

impl Log for FirstWarning {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        IS_LISTENING.load(Ordering::Relaxed) && metadata.target().starts_with("rustic_core")
    }

    fn log(&self, record: &Record<'_>) {
        if self.enabled(record.metadata()) {
            self.0.get_or_init(|| record.args().to_string());
        }
    }

    fn flush(&self) {}
}

/// Listens while `work` runs. Fails if this process has a logger already.
pub(crate) fn listen_during<T>(work: impl FnOnce() -> T) -> std::io::Result<T> {
    log::set_max_level(LevelFilter::Warn);
    log::set_logger(&FIRST).map_err(|error| std::io::Error::other(error.to_string()))?;
    IS_LISTENING.store(true, Ordering::Relaxed);
    let done = work();
    IS_LISTENING.store(false, Ordering::Relaxed);
    Ok(done)
}

pub(crate) fn first() -> Option<&'static String> {
    FIRST.0.get()
}
