//! The parts of the build cache that are not layers. Those are in the image store, whose garbage
//! collection knows them.
//!
//! ```text
//! build-cache/checksums/HEX    the hashes of a context's files, or the checksum of some files of an image
//! build-cache/mounts/HEX/      {data,id}: the directory of a `RUN --mount=type=cache`, locked while it is used
//! build-cache/contexts/HEX/    the same for the copy of a client's context
//! build-cache/steps.lock       one byte of it is locked for each running step
//! ```

use std::fs::File;
use std::path::PathBuf;
use std::thread;
use std::time::Duration;

use engine::Engine;
use images::Digest;
use nix::errno::Errno;
use nix::fcntl::{FcntlArg, fcntl};
use serde::Serialize;

use crate::error::{Error, Result};
use crate::progress::Running;

/// How often a lock is tried. Blocking on it could not be cancelled.
const RETRY: Duration = Duration::from_millis(25);

pub(crate) struct Cache {
    root: PathBuf,
}

/// The key of something in the cache.
pub(crate) fn key(value: &impl Serialize) -> Digest {
    Digest::of(&serde_json::to_vec(value).expect("keys have only strings, numbers and lists"))
}

impl Cache {
    pub(crate) fn open(engine: &Engine) -> Result<Cache> {
        let cache = Cache {
            root: engine.config().data_root.join("build-cache"),
        };
        for directory in [
            &cache.root,
            &cache.checksums(),
            &cache.mounts(),
            &cache.contexts(),
        ] {
            engine::private_directory(directory).map_err(Error::io("create", directory))?;
        }
        Ok(cache)
    }

    pub(crate) fn checksums(&self) -> PathBuf {
        self.root.join("checksums")
    }

    pub(crate) fn checksum_file(&self, subject: &impl Serialize) -> PathBuf {
        self.checksums().join(key(subject).hex())
    }

    pub(crate) fn contexts(&self) -> PathBuf {
        self.root.join("contexts")
    }

    pub(crate) fn mounts(&self) -> PathBuf {
        self.root.join("mounts")
    }

    /// Waits until no other stage or build runs the step with this key. It stays locked until the
    /// file is closed.
    ///
    /// The key selects a byte of one file, so a killed build leaves no lock files (fcntl(2), "Open
    /// file description locks").
    pub(crate) fn lock_step(&self, key: &Digest, step: &Running<'_>) -> Result<File> {
        let path = self.root.join("steps.lock");
        let file = sys::lock::open(&path).map_err(Error::io("open", &path))?;
        let byte = libc::flock {
            l_type: libc::F_WRLCK as libc::c_short,
            l_whence: libc::SEEK_SET as libc::c_short,
            l_start: libc::off_t::from_str_radix(&key.hex()[..15], 16).unwrap_or(0),
            l_len: 1,
            l_pid: 0,
        };
        retry(step, || match fcntl(&file, FcntlArg::F_OFD_SETLK(&byte)) {
            Ok(_) => Ok(Some(())),
            Err(Errno::EAGAIN | Errno::EACCES) => Ok(None),
            Err(errno) => Err(Error::io("lock", &path)(errno)),
        })?;
        Ok(file)
    }
}

/// Repeats `attempt` until it has a result, or the build is cancelled.
pub(crate) fn retry<T>(
    step: &Running<'_>,
    mut attempt: impl FnMut() -> Result<Option<T>>,
) -> Result<T> {
    loop {
        if let Some(result) = attempt()? {
            return Ok(result);
        }
        step.check()?;
        thread::sleep(RETRY);
    }
}
