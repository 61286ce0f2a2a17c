//! restic's [locks], which `rustic_core` doesn't know.
//!
//! Reading or adding data takes a shared lock, and deleting data takes an exclusive one. A
//! process writes its lock, and gives it up if it then finds one that excludes it.
//!
//! [locks]: https://restic.readthedocs.io/en/stable/100_references.html#locks

use std::io;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use rustic_core::jiff::Timestamp;
use rustix::process::{Pid, test_kill_process};
use serde::{Deserialize, Serialize};
use sys::files::if_there;

use crate::error::{Error, Result};
use crate::key::{self, Cipher};
use crate::repository::Repository;
use crate::storage::{Storage, locked, within};

const LOCKS: &str = "locks";

/// A lock that is older has no process any more. Both times are restic's.
const STALE_AGE: Duration = Duration::from_secs(30 * 60);
const REFRESH_INTERVAL: Duration = Duration::from_secs(5 * 60);

const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// How often the locks are listed while they change.
const MAX_LISTINGS: usize = 20;

/// How long a process that is told to end tries to remove its locks.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(5);

/// The first byte of a file that is compressed.
const COMPRESSED: u8 = 2;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    Shared,
    Exclusive,
}

#[derive(Serialize, Deserialize)]
struct LockFile {
    time: Timestamp,
    exclusive: bool,
    #[serde(default)]
    hostname: String,
    #[serde(default)]
    username: String,
    #[serde(default)]
    pid: i32,
}

impl LockFile {
    fn is_stale(&self) -> bool {
        let age = Timestamp::now().duration_since(self.time).unsigned_abs();
        let has_ended = Pid::from_raw(self.pid.max(0))
            .is_some_and(|pid| test_kill_process(pid) == Err(rustix::io::Errno::SRCH));
        age > STALE_AGE || (self.hostname == hostname() && has_ended)
    }
}

fn hostname() -> String {
    let system = rustix::system::uname();
    system.nodename().to_string_lossy().into_owned()
}

/// The lock that a job has, so that another thread can remove it before it ends the process.
#[derive(Clone, Default)]
pub struct HeldLocks(Arc<Mutex<Option<HeldLock>>>);

struct HeldLock {
    storage: Arc<dyn Storage>,
    cipher: Cipher,
    mode: Mode,
    path: String,
}

impl HeldLocks {
    /// Removes the lock, and ends the process before the job can do anything without it.
    pub fn release_and_exit(&self, code: i32) -> ! {
        let locks = self.clone();
        // A lock that stays is stale.
        let _ = within::<()>(RELEASE_TIMEOUT, move || {
            let mut held = locked(&locks.0);
            if let Some(held) = held.take() {
                let _ = held.storage.remove(&held.path);
            }
            std::process::exit(code)
        });
        std::process::exit(code)
    }

    /// Writes a new lock in place of the one that is held.
    fn write(&self, storage: &Arc<dyn Storage>, cipher: &Cipher, mode: Mode) -> io::Result<()> {
        let mut held = locked(&self.0);
        let path = write_file(&**storage, cipher, mode)?;
        let old = held.replace(HeldLock {
            storage: storage.clone(),
            cipher: cipher.clone(),
            mode,
            path,
        });
        old.map_or(Ok(()), |old| storage.remove(&old.path))
    }

    /// A lock that has disappeared is not written again, so that [`Lock::require_held`] notices it.
    fn refresh(&self) -> io::Result<()> {
        if let Some(held) = &mut *locked(&self.0) {
            held.storage.read(&held.path, None)?;
            let path = write_file(&*held.storage, &held.cipher, held.mode)?;
            held.storage
                .remove(&std::mem::replace(&mut held.path, path))?;
        }
        Ok(())
    }

    fn release(&self) -> io::Result<()> {
        let held = locked(&self.0).take();
        held.map_or(Ok(()), |held| held.storage.remove(&held.path))
    }
}

fn write_file(storage: &dyn Storage, cipher: &Cipher, mode: Mode) -> io::Result<String> {
    let file = LockFile {
        time: Timestamp::now(),
        exclusive: mode == Mode::Exclusive,
        hostname: hostname(),
        username: "mini".to_owned(),
        pid: std::process::id().cast_signed(),
    };
    let content = cipher.encrypt(&serde_json::to_vec(&file)?)?;
    let path = format!("{LOCKS}/{}", key::name_of(&content).to_hex().as_str());
    storage.write(&path, content.into())?;
    Ok(path)
}

/// A lock on a repository, which is refreshed until it is dropped.
pub(crate) struct Lock {
    storage: Arc<dyn Storage>,
    cipher: Cipher,
    held: HeldLocks,
    /// Dropping it ends the thread that refreshes the lock.
    _refreshing: mpsc::Sender<()>,
}

impl Lock {
    /// Takes a shared lock.
    pub(crate) fn shared(
        repository: &Repository,
        held: &HeldLocks,
        max_wait: Duration,
    ) -> Result<Lock> {
        let (refreshing, dropped) = mpsc::channel();
        let refreshed = held.clone();
        std::thread::Builder::new().spawn(move || {
            while dropped.recv_timeout(REFRESH_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                // There are five more attempts before it is stale.
                let _ = refreshed.refresh();
            }
        })?;
        let lock = Lock {
            storage: repository.backend.storage.clone(),
            cipher: repository.cipher.clone(),
            held: held.clone(),
            _refreshing: refreshing,
        };
        lock.acquire(Mode::Shared, max_wait, || lock.held.release())?;
        Ok(lock)
    }

    /// Takes a shared lock, unless the repository can only be read. That is safe, because all that
    /// is read is checked.
    pub(crate) fn for_reading(
        repository: &Repository,
        held: &HeldLocks,
        max_wait: Duration,
    ) -> Result<Option<Lock>> {
        match Lock::shared(repository, held, max_wait) {
            Err(Error::Io(_)) => Ok(None),
            taken => taken.map(Some),
        }
    }

    /// Makes the lock exclusive. If that fails with [`Error::Locked`], the lock is still a shared
    /// one.
    pub(crate) fn make_exclusive(&self, max_wait: Duration) -> Result<()> {
        self.acquire(Mode::Exclusive, max_wait, || self.make_shared())
    }

    pub(crate) fn make_shared(&self) -> io::Result<()> {
        self.held.write(&self.storage, &self.cipher, Mode::Shared)
    }

    /// Fails if another process has removed the lock, and so may have deleted data meanwhile.
    pub(crate) fn require_held(&self) -> Result<()> {
        let held = locked(&self.held.0);
        let path = held.as_ref().map_or(LOCKS, |held| &held.path);
        let found = if_there(self.storage.read(path, None))?;
        let lost = || Error::Repository("its lock was removed while we needed it".to_owned());
        found.map(drop).ok_or_else(lost)
    }

    fn acquire(
        &self,
        mode: Mode,
        max_wait: Duration,
        step_back: impl Fn() -> io::Result<()>,
    ) -> Result<()> {
        let began = Instant::now();
        loop {
            let mut rival = self.rival(mode)?;
            if rival.is_none() {
                self.held.write(&self.storage, &self.cipher, mode)?;
                rival = self.rival(mode)?;
                if rival.is_some() {
                    step_back()?;
                }
            }
            match rival {
                None => return Ok(()),
                Some(other) if began.elapsed() >= max_wait => {
                    return Err(Error::Locked(format!(
                        "process {} of {} on {}",
                        other.pid, other.username, other.hostname
                    )));
                }
                Some(_) => std::thread::sleep(RETRY_INTERVAL),
            }
        }
    }

    /// Finds a lock that excludes one of this mode. Stale ones are removed, as by `restic unlock`.
    fn rival(&self, mode: Mode) -> io::Result<Option<LockFile>> {
        let held = locked(&self.held.0);
        'list: for _ in 0..MAX_LISTINGS {
            for (name, _) in self.storage.list(LOCKS)? {
                let path = format!("{LOCKS}/{name}");
                if held.as_ref().is_some_and(|own| own.path == path) {
                    continue;
                }
                // Its owner may have replaced it by one that the list doesn't have.
                let Some(content) = if_there(self.storage.read(&path, None))? else {
                    continue 'list;
                };
                match self.decode(&content) {
                    Some(other) if other.is_stale() => self.storage.remove(&path)?,
                    Some(other) if other.exclusive || mode == Mode::Exclusive => {
                        return Ok(Some(other));
                    }
                    _ => {}
                }
            }
            return Ok(None);
        }
        Err(io::Error::other(
            "the list of its locks has files that don't exist",
        ))
    }

    fn decode(&self, content: &[u8]) -> Option<LockFile> {
        let text = self.cipher.decrypt(content)?;
        match text.split_first()? {
            (&COMPRESSED, rest) => serde_json::from_slice(&zstd::decode_all(rest).ok()?).ok(),
            _ => serde_json::from_slice(&text).ok(),
        }
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        // A lock that stays is stale once this process has ended.
        let _ = self.held.release();
    }
}
