//! Reads, writes and removes the files of a hierarchy.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use super::error::{CgroupError, Result};
use super::limits::{IfMissing, Write};
use super::v1;

/// How long killed processes may take to end.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Writes all values. Some depend on each other, such as a quota and its period, so values that the
/// kernel refuses are written again after the others.
pub(super) fn write_all(
    writes: &[Write],
    directory: &dyn Fn(&Write) -> Option<PathBuf>,
) -> Result<()> {
    let mut pending: Vec<&Write> = writes.iter().collect();
    loop {
        let mut refused = Vec::new();
        let mut first = None;
        let before = pending.len();
        for write in pending {
            if let Err(error) = write_limit(write, directory) {
                let again = matches!(&error, CgroupError::Refused { source, .. }
                    if matches!(source.raw_os_error(), Some(libc::EINVAL | libc::EBUSY)));
                if !again {
                    return Err(error);
                }
                refused.push(write);
                first.get_or_insert(error);
            }
        }
        match first {
            None => return Ok(()),
            Some(error) if refused.len() == before => return Err(error),
            Some(_) => pending = refused,
        }
    }
}

fn write_limit(write: &Write, directory: &dyn Fn(&Write) -> Option<PathBuf>) -> Result<()> {
    let directory = directory(write).unwrap_or_default();
    for name in &write.files {
        let file = directory.join(name);
        match self::write(&file, &write.value) {
            Ok(()) => return Ok(()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(source) => {
                return Err(CgroupError::Refused {
                    file,
                    value: write.value.clone(),
                    hint: format!("{} is not possible here; {}", write.limit, write.hint),
                    source,
                });
            }
        }
    }
    let reason = match write.if_missing {
        IfMissing::Ignore => return Ok(()),
        IfMissing::IgnoreWithoutSwap if !swap_is_active() => return Ok(()),
        IfMissing::IgnoreWithoutSwap => v1::no_swap_accounting(),
        IfMissing::Refuse(reason) => reason,
    };
    let file = directory.join(&write.files[0]);
    Err(CgroupError::Unsupported {
        limit: write.limit.clone(),
        reason: format!("{} does not exist: {reason}", file.display()),
    })
}

fn swap_is_active() -> bool {
    fs::read_to_string("/proc/swaps").is_ok_and(|text| text.lines().count() > 1)
}

/// Writes that restore the current values.
fn replaced(writes: &[Write], directory: &dyn Fn(&Write) -> Option<PathBuf>) -> Vec<Write> {
    let mut found = Vec::new();
    for write in writes {
        let directory = directory(write).unwrap_or_default();
        let read = |name: &str| fs::read_to_string(directory.join(name)).ok();
        let present = write
            .files
            .iter()
            .find_map(|name| Some((name, read(name)?)));
        let Some((name, mut text)) = present else {
            continue;
        };
        if text.trim().is_empty() {
            // A cgroup with processes can't get an empty list of processors again, so this uses the
            // effective list.
            text = read(&format!("{name}.effective")).unwrap_or_default();
        }
        found.extend(text.lines().map(|line| Write {
            files: vec![name.clone()],
            value: line.to_owned(),
            ..write.clone()
        }));
    }
    found
}

/// Writes values like [`write_all`], for a cgroup that is in use: if the kernel refuses a value,
/// all are restored. Only new limits of single devices stay.
pub(super) fn change_all(
    writes: &[Write],
    directory: &dyn Fn(&Write) -> Option<PathBuf>,
) -> Result<()> {
    let before = replaced(writes, directory);
    let changed = write_all(writes, directory);
    if changed.is_err() {
        // Report the first error.
        let _ = write_all(&before, directory);
    }
    changed
}

/// Fields of `memory.stat` with memory that the kernel can't reclaim without swap.
const UNRECLAIMABLE: [&str; 8] = [
    "active_anon",
    "inactive_anon",
    "unevictable",
    "slab_unreclaimable",
    "kernel_stack",
    "pagetables",
    "percpu",
    "sock",
];

/// The sum of these fields in a `memory.stat`, in bytes.
pub(super) fn unreclaimable(stat: &str) -> u64 {
    UNRECLAIMABLE
        .iter()
        .filter_map(|key| value_of(stat, key))
        .sum()
}

/// Refuses a memory limit below the unreclaimable memory of a v2 cgroup. On v1, the kernel does
/// this itself. On v2, a write to `memory.max` succeeds, and the kernel kills processes until the
/// rest fits.
pub(super) fn check_memory_fits(group: &Path, limit: u64) -> Result<()> {
    let path = group.join("memory.stat");
    let stat = fs::read_to_string(&path).map_err(CgroupError::io("read", &path))?;
    let needed = unreclaimable(&stat);
    if needed <= limit {
        return Ok(());
    }
    Err(CgroupError::Unsupported {
        limit: format!("memory limit {limit}"),
        reason: format!(
            "the container uses {needed} bytes and would be killed; use a higher limit, or stop some of its processes first"
        ),
    })
}

/// Reads a file that the kernel generates. Its size is not known, and `fs::read_to_string` would
/// ask for it and begin with 32 bytes.
pub(super) fn read(path: &Path) -> io::Result<String> {
    let mut text = String::with_capacity(4096);
    File::open(path)?.take(u64::MAX).read_to_string(&mut text)?;
    Ok(text)
}

/// Writes the value with one write(2), and does not create the file.
pub(super) fn write(path: &Path, value: &str) -> io::Result<()> {
    OpenOptions::new()
        .write(true)
        .open(path)?
        .write_all(value.as_bytes())
}

pub(super) fn open_for_writing(path: &Path) -> Result<OwnedFd> {
    let file = OpenOptions::new()
        .write(true)
        .open(path)
        .map_err(CgroupError::io("open", path))?;
    Ok(file.into())
}

pub(super) fn open_directory(path: &Path) -> Result<OwnedFd> {
    let file = OpenOptions::new()
        .read(true)
        .custom_flags(libc::O_DIRECTORY)
        .open(path);
    Ok(file.map_err(CgroupError::io("open", path))?.into())
}

/// A directory and all directories below it, deepest first.
pub(super) fn tree(directory: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut unvisited = vec![directory.to_owned()];
    while let Some(directory) = unvisited.pop() {
        for entry in fs::read_dir(&directory).into_iter().flatten().flatten() {
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                unvisited.push(entry.path());
            }
        }
        found.push(directory);
    }
    found.reverse();
    found
}

/// The value of a key in a file with lines `key number`.
pub(super) fn read_key(path: &Path, key: &str) -> Option<u64> {
    value_of(&read(path).ok()?, key)
}

pub(super) fn value_of(text: &str, key: &str) -> Option<u64> {
    text.lines().find_map(|line| {
        line.strip_prefix(key)?
            .strip_prefix(' ')?
            .trim()
            .parse()
            .ok()
    })
}

/// The number in a file; `None` for "max" or if the file is missing.
pub(super) fn number(path: &Path) -> Option<u64> {
    read(path).ok()?.trim().parse().ok()
}

/// Removes a directory recursively, and waits for processes that are ending.
pub(super) fn remove(directory: &Path) -> Result<()> {
    // Usually there are no subdirectories and no processes.
    let deadline = Instant::now() + TIMEOUT;
    let mut pause = Duration::from_micros(200);
    loop {
        match fs::remove_dir(directory) {
            Ok(()) => return Ok(()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            Err(error) if error.raw_os_error() != Some(libc::EBUSY) => {
                return Err(CgroupError::io("remove cgroup", directory)(error));
            }
            Err(error) if Instant::now() > deadline => {
                return Err(CgroupError::io(
                    "remove cgroup (processes are left in it)",
                    directory,
                )(error));
            }
            Err(_) => {
                for below in tree(directory) {
                    // If this fails, removing the parent fails too, and reports it.
                    let _ = fs::remove_dir(below);
                }
                if directory.exists() {
                    thread::sleep(pause);
                    pause = (pause * 2).min(Duration::from_millis(50));
                }
            }
        }
    }
}

/// The process IDs in a file, one per line.
pub(super) fn pids(path: &Path) -> Result<Vec<i32>> {
    match read(path) {
        Ok(text) => Ok(text.lines().filter_map(|line| line.parse().ok()).collect()),
        // The directory was removed after it was listed.
        Err(error) if matches!(error.raw_os_error(), Some(libc::ENOENT | libc::ENODEV)) => {
            Ok(Vec::new())
        }
        Err(error) => Err(CgroupError::io("read", path)(error)),
    }
}
