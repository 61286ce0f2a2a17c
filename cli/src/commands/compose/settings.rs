//! The options that hold for the whole process: how progress is shown, and how many images are
//! pulled at once.

use std::io::{self, IsTerminal};
use std::sync::OnceLock;

use clap::ColorChoice;

use crate::arguments::compose::project::{Progress, Settings};
use crate::arguments::image::build::ProgressMode;

/// How many images are pulled at the same time by default.
const PARALLEL_PULLS: usize = 4;

static CURRENT: OnceLock<Settings> = OnceLock::new();

impl Settings {
    /// Makes these the settings of the process.
    pub(super) fn apply(mut self) {
        if self.no_ansi {
            self.ansi = ColorChoice::Never;
        }
        CURRENT.get_or_init(|| self);
    }

    pub(super) fn current() -> Settings {
        CURRENT.get().copied().unwrap_or_default()
    }

    /// How builds and pulls show their steps.
    pub(super) fn steps(self) -> ProgressMode {
        match self.progress {
            Progress::Auto if self.ansi != ColorChoice::Never => ProgressMode::Auto,
            Progress::Auto | Progress::Plain => ProgressMode::Plain,
            Progress::Tty => ProgressMode::Tty,
            Progress::Json | Progress::Quiet => ProgressMode::Quiet,
        }
    }

    pub(super) fn has_colours(self) -> bool {
        match self.ansi {
            ColorChoice::Auto => {
                io::stdout().is_terminal() && std::env::var_os("NO_COLOR").is_none()
            }
            other => other == ColorChoice::Always,
        }
    }

    pub(super) fn parallel_pulls(self) -> usize {
        match self.parallel {
            None => PARALLEL_PULLS,
            Some(..=0) => usize::MAX,
            Some(limit) => limit.unsigned_abs(),
        }
    }
}
