//! Addresses that were released a moment ago. Other hosts may still take them for those of an
//! endpoint that is gone, so they are given out last. Each is a file, whose time says when it was
//! released.

use std::fs::{self, File};
use std::net::Ipv4Addr;
use std::path::Path;
use std::time::{Duration, SystemTime};

use crate::error::{Error, Result};
use crate::state::{entries, make_dir, remove};

/// How long an address is not reused, while there are others.
const REUSE_DELAY: Duration = Duration::from_secs(60);

/// Notes that an address was released.
pub(crate) fn note_release(directory: &Path, address: Ipv4Addr) -> Result<()> {
    make_dir(directory)?;
    let path = directory.join(address.to_string());
    File::create(&path)
        .map(drop)
        .map_err(Error::system("create", path.display()))
}

/// The addresses that were released recently, the oldest first. Others are forgotten.
pub(crate) fn recently_released(directory: &Path) -> Result<Vec<Ipv4Addr>> {
    let mut recent = Vec::new();
    for path in entries(directory)? {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        // Skip a file that was removed meanwhile.
        let since = fs::metadata(&path).and_then(|metadata| metadata.modified());
        let (Ok(address), Ok(since)) = (name.parse::<Ipv4Addr>(), since) else {
            continue;
        };
        // A time in the future means that the clock was set back: don't wait for it.
        match SystemTime::now().duration_since(since) {
            Ok(age) if age < REUSE_DELAY => recent.push((since, address)),
            _ => remove(&path)?,
        }
    }
    recent.sort_unstable();
    Ok(recent.into_iter().map(|(_, address)| address).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn releases_are_remembered_for_a_while() {
        let roots = tempfile::tempdir().unwrap();
        let directory = roots.path().join("resting");
        assert_eq!(
            recently_released(&directory).unwrap(),
            Vec::<Ipv4Addr>::new()
        );
        let [one, two, three] = [1, 2, 3].map(|last| Ipv4Addr::new(10, 0, 0, last));
        let age = |address: Ipv4Addr, seconds: u64| {
            note_release(&directory, address).unwrap();
            let file = File::open(directory.join(address.to_string())).unwrap();
            let at = SystemTime::now() - Duration::from_secs(seconds);
            file.set_modified(at).unwrap();
        };
        age(one, 10);
        age(two, 30);
        age(three, 61);
        assert_eq!(recently_released(&directory).unwrap(), [two, one]);
        assert!(!directory.join(three.to_string()).exists());
        note_release(&directory, two).unwrap();
        assert_eq!(recently_released(&directory).unwrap(), [one, two]);
    }
}
