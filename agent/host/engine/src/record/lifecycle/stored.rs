//! Loads and stores the state of a container.
//!
//! A disk that takes no writes must not prevent a stop. The state is then kept below the run root
//! until a later change reaches the disk.

use std::fs::File;
use std::io;
use std::path::Path;
use std::time::SystemTime;

use jiff::Timestamp;
use sys::files::{self, Durable};

use super::{DesiredState, Input, Lifecycle, Step, file};
use crate::error::{Error, Result};
use crate::host;
use crate::record::{Record, exit_file, restart, short};
use crate::state::json;
use crate::state::layout::Layout;
use crate::state::private::private_directory;

/// Reads the state without a lock.
pub(crate) fn read(layout: &Layout, id: &str) -> Result<Lifecycle> {
    Ok(load(layout, id)?.state)
}

/// Removes the files that a container's state has outside its directory.
pub(crate) fn forget(layout: &Layout, id: &str) -> Result<()> {
    restart::cancel(layout, id)?;
    json::remove(&layout.unsaved_state(id))
}

/// The state of a container, opened for changes. The caller holds the container's lock meanwhile.
pub(crate) struct StoredState<'a> {
    layout: &'a Layout,
    pub(crate) record: &'a Record,
    loaded: Loaded,
}

struct Loaded {
    state: Lifecycle,
    version: u64,
    source: Source,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Source {
    Disk,
    RunRoot,
}

impl<'a> StoredState<'a> {
    /// Loads the state, and adds the exit that the monitor may have reported since.
    pub(crate) fn open(layout: &'a Layout, record: &'a Record) -> Result<Self> {
        let loaded = load(layout, &record.id)?;
        let mut stored = StoredState {
            layout,
            record,
            loaded,
        };
        if stored.loaded.source != Source::Disk {
            stored.save(Durable::Yes)?;
        }

        if stored.get().run().is_some() {
            if let Some(exit) = exit_file::read(layout, &record.id)? {
                stored.apply(Input::Exited(exit))?;
            }
        } else if stored.get().awaits_backoff()
            && layout.run_container(&record.id).exists()
            && !restart::is_pending(layout, &record.id)
        {
            // The process that stored the exit was killed right afterwards.
            restart::schedule(layout, &record.id)?;
        }
        Ok(stored)
    }

    pub(crate) fn get(&self) -> &Lifecycle {
        &self.loaded.state
    }

    pub(crate) fn next_step(&self) -> Result<Step> {
        Ok(self
            .get()
            .next_step(self.record.spec.remove, host::uptime()?))
    }

    /// Whether the next boot will find this state.
    pub(crate) fn is_on_disk(&self) -> bool {
        self.loaded.source == Source::Disk
    }

    /// Changes the state, and schedules or cancels the restart by its policy.
    pub(crate) fn apply(&mut self, input: Input) -> Result<()> {
        let id = &self.record.id;
        // After a power cut, it makes no difference how far a run had come.
        let is_progress = matches!(
            input,
            Input::Launched(_) | Input::Signalled(_) | Input::TornDown
        );
        let before = self.get().clone();
        let after = before
            .clone()
            .after(input, self.record.spec.restart, Timestamp::now());
        if after == before {
            return Ok(());
        }
        tracing::debug!(container = short(id), wanted = ?after.wanted, runs = after.run().is_some(), "state");

        // A removal is made durable by the removal of the record.
        let is_removal = matches!(after.wanted, DesiredState::Removed { .. });
        self.loaded.state = after;
        self.save(
            if is_progress || is_removal || self.record.spec.is_temporary() {
                Durable::No
            } else {
                Durable::Yes
            },
        )?;

        let after = self.get();
        if after.awaits_backoff() && (!before.awaits_backoff() || after.backoff != before.backoff) {
            restart::schedule(self.layout, id)?;
        } else if before.awaits_backoff() && !after.awaits_backoff() {
            restart::cancel(self.layout, id)?;
        }
        Ok(())
    }

    fn save(&mut self, durable: Durable) -> Result<()> {
        let unsaved = self.layout.unsaved_state(&self.record.id);
        let value =
            encode(self.get()).map_err(Error::io("encode the state of", &self.record.name))?;
        self.loaded.version += 1;
        let Err(error) = self.save_to_disk(&value, durable) else {
            self.loaded.source = Source::Disk;
            return Ok(());
        };

        tracing::debug!(%error, "the state is kept below the run root");
        self.loaded.source = Source::RunRoot;
        private_directory(&self.layout.unsaved_states())
            .and_then(|()| file::write(&unsaved, self.loaded.version, &value, Durable::No))
            .map_err(Error::io("write", &unsaved))
    }

    fn save_to_disk(&self, value: &str, durable: Durable) -> io::Result<()> {
        let id = &self.record.id;
        file::write(&self.layout.state(id), self.loaded.version, value, durable)?;
        // Caches of containers go by this time.
        File::open(self.layout.container(id))?.set_modified(SystemTime::now())?;
        if self.loaded.source != Source::Disk {
            files::remove(&self.layout.unsaved_state(id))?;
        }
        Ok(())
    }
}

fn load(layout: &Layout, id: &str) -> Result<Loaded> {
    if let Some(unsaved) = load_file(&layout.unsaved_state(id), Source::RunRoot)? {
        return Ok(unsaved);
    }

    let stored = load_file(&layout.state(id), Source::Disk)?;
    Ok(stored.unwrap_or(Loaded {
        state: Lifecycle::default(),
        version: 0,
        source: Source::Disk,
    }))
}

fn load_file(path: &Path, source: Source) -> Result<Option<Loaded>> {
    let Some((version, value)) = file::read(path).map_err(Error::io("read", path))? else {
        return Ok(None);
    };
    let state = serde_json::from_str(&value).map_err(|source| Error::Damaged {
        path: path.to_owned(),
        source,
    })?;
    Ok(Some(Loaded {
        state,
        version,
        source,
    }))
}

/// Encodes a state. Its error messages are shortened if it would not fit into the file.
fn encode(state: &Lifecycle) -> io::Result<String> {
    /// A character takes up to six bytes in JSON, and there may be two messages.
    const SHORT_MESSAGE: usize = 200;

    let whole = serde_json::to_string(state)?;
    if whole.len() <= file::CAPACITY {
        return Ok(whole);
    }

    let mut state = state.clone();
    let of_backoff = state.backoff.as_mut().map(|backoff| &mut backoff.exit);
    for exit in state.last_exit.iter_mut().chain(of_backoff) {
        if let Some(error) = &mut exit.error {
            *error = error.chars().take(SHORT_MESSAGE).collect();
        }
    }
    Ok(serde_json::to_string(&state)?)
}
