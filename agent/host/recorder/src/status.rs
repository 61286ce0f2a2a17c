//! The state of the recorder, for other processes. It is in the run root, which is in memory, so it
//! can be written although the disk is full.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::{fs, io};

use engine::Config;
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use sys::error::at;
use sys::files::{self, Durable, if_there};
use telemetry::Frame;

/// An older status was left by a recorder that no longer runs.
const MAX_AGE: SignedDuration = SignedDuration::from_mins(1);
/// The counters of a service stay for this long after it has left, so that they are scraped.
const LINGER: SignedDuration = SignedDuration::from_mins(10);

/// The latest results of the recorder.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Status {
    /// The newest frame.
    pub newest: Frame,
    /// The sum of all frames since the recorder started.
    pub total: Frame,
    /// The reason why the newest frame or the newest requests were not stored.
    pub error: Option<String>,
    /// The last frame in which each service of `total` was seen.
    #[serde(skip)]
    seen: BTreeMap<String, Timestamp>,
}

impl Status {
    /// Returns the status; `None` if no recorder runs, or one of another version.
    ///
    /// # Errors
    /// The file exists, but can't be read.
    pub fn read(config: &Config) -> io::Result<Option<Status>> {
        let path = path(config);
        let bytes = if_there(fs::read(&path)).map_err(at(&path))?;
        let status: Option<Status> = bytes.and_then(|bytes| telemetry::decode(&bytes).ok());
        Ok(status.filter(|status| status.newest.start > Timestamp::now() - MAX_AGE))
    }

    pub(crate) fn add(&mut self, frame: Frame) {
        let names = frame
            .services
            .keys()
            .chain(frame.sites.keys().map(|key| &key.service));
        self.seen
            .extend(names.map(|name| (name.clone(), frame.start)));
        self.seen.retain(|_, seen| *seen > frame.start - LINGER);
        self.total.append(&frame);
        self.total.releases.clear();
        self.total
            .services
            .retain(|name, _| self.seen.contains_key(name));
        self.total
            .sites
            .retain(|key, _| self.seen.contains_key(&key.service));
        self.newest = frame;
    }

    pub(crate) fn write(&self, config: &Config) -> io::Result<()> {
        files::replace(&path(config), &telemetry::encode(self), Durable::No)
    }
}

fn path(config: &Config) -> PathBuf {
    config.run_root.join("recorder")
}
