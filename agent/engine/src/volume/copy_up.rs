//! The first use of an empty volume: the image's files at its target are copied into it, as Docker does. The source is a
//! detached, read-only mount of the root file system, walked by descriptor; no name in it can lead out of it.

use std::fs::{self, File};
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;

use images::layer::{Extractor, Owner};
use nix::fcntl::OFlag;

use crate::error::{Error, Result};
use crate::in_root;

/// What an image has at `target`, in the tree of `root`; none where it has no directory.
pub(crate) fn source(root: &OwnedFd, target: &Path) -> Result<Option<OwnedFd>> {
    match in_root::open(root, target, OFlag::O_RDONLY | OFlag::O_DIRECTORY) {
        Ok(source) => Ok(Some(source)),
        Err(error)
            if matches!(
                error.raw_os_error(),
                Some(libc::ENOENT | libc::ENOTDIR | libc::ELOOP)
            ) =>
        {
            Ok(None)
        }
        Err(error) => Err(Error::io("open in the image", target)(error)),
    }
}

/// Copies `source`, which is at `target` of the image, into the volume at `volume` when that is empty. The caller holds the lock on
/// the volume. A copy that was broken off is begun again.
pub(crate) fn copy_up(source: &OwnedFd, target: &Path, volume: &Path) -> Result<()> {
    let data = volume.join("_data");
    let mark = volume.join("copying");
    if mark.exists() {
        clear(&data)?;
    } else if !is_empty(&data)? {
        return Ok(());
    }
    File::create(&mark).map_err(Error::io("write", &mark))?;
    if let Err(error) = copy(source, target, &data) {
        clear(&data)?;
        let _ = fs::remove_file(&mark);
        return Err(error);
    }
    fs::remove_file(&mark).map_err(Error::io("remove", &mark))
}

/// The same for a mounted volume, at `data`. Others may write there too, so nothing is removed: an interrupted copy stays as it is.
pub(crate) fn copy_up_shared(source: &OwnedFd, target: &Path, data: &Path) -> Result<()> {
    match is_empty(data)? {
        true => copy(source, target, data),
        false => Ok(()),
    }
}

fn copy(source: &OwnedFd, target: &Path, data: &Path) -> Result<()> {
    let volume = File::open(data).map_err(Error::io("open", data))?;
    Extractor::new(volume.as_fd(), Path::new("/"), Owner::Original)
        .mirror(source.as_fd())
        .map_err(|error| {
            Error::io("copy into the volume from the image", target)(io::Error::other(error))
        })
}

fn is_empty(directory: &Path) -> Result<bool> {
    let mut entries = fs::read_dir(directory).map_err(Error::io("read", directory))?;
    Ok(entries.next().is_none())
}

fn clear(directory: &Path) -> Result<()> {
    for entry in fs::read_dir(directory)
        .map_err(Error::io("read", directory))?
        .flatten()
    {
        let path = entry.path();
        let is_dir = entry.file_type().is_ok_and(|kind| kind.is_dir());
        let removed = if is_dir {
            fs::remove_dir_all(&path)
        } else {
            fs::remove_file(&path)
        };
        removed.map_err(Error::io("remove", &path))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};

    use super::*;

    fn fill(root: &OwnedFd, target: &str, volume: &Path) {
        let target = Path::new(target);
        if let Some(source) = source(root, target).unwrap() {
            copy_up(&source, target, volume).unwrap();
        }
    }

    #[test]
    fn files_are_copied_once() {
        let dir = tempfile::tempdir().unwrap();
        let image = dir.path().join("image");
        let volume = dir.path().join("volume");
        fs::create_dir_all(image.join("srv/sub")).unwrap();
        fs::create_dir_all(volume.join("_data")).unwrap();
        fs::write(image.join("srv/one"), "1").unwrap();
        fs::set_permissions(image.join("srv/one"), fs::Permissions::from_mode(0o640)).unwrap();
        fs::hard_link(image.join("srv/one"), image.join("srv/sub/two")).unwrap();
        symlink("../../etc/passwd", image.join("srv/link")).unwrap();
        fs::set_permissions(image.join("srv"), fs::Permissions::from_mode(0o1777)).unwrap();
        symlink("/srv", image.join("alias")).unwrap();
        let root: OwnedFd = File::open(&image).unwrap().into();

        fill(&root, "/alias", &volume);
        let data = volume.join("_data");
        assert_eq!(fs::read_to_string(data.join("one")).unwrap(), "1");
        assert_eq!(
            fs::metadata(data.join("one")).unwrap().mode() & 0o7777,
            0o640
        );
        assert_eq!(fs::metadata(&data).unwrap().mode() & 0o7777, 0o1777);
        assert_eq!(
            fs::metadata(data.join("one")).unwrap().ino(),
            fs::metadata(data.join("sub/two")).unwrap().ino()
        );
        assert_eq!(
            fs::read_link(data.join("link")).unwrap(),
            Path::new("../../etc/passwd")
        );
        assert_eq!(
            fs::metadata(data.join("one")).unwrap().modified().unwrap(),
            fs::metadata(image.join("srv/one"))
                .unwrap()
                .modified()
                .unwrap()
        );

        fs::write(image.join("srv/one"), "changed").unwrap();
        fill(&root, "/srv", &volume);
        assert_eq!(
            fs::read_to_string(data.join("one")).unwrap(),
            "1",
            "not empty any more"
        );

        fs::write(volume.join("copying"), "").unwrap();
        fill(&root, "/srv", &volume);
        assert_eq!(
            fs::read_to_string(data.join("one")).unwrap(),
            "changed",
            "a broken-off copy is begun again"
        );
        assert!(!volume.join("copying").exists());

        let shared = dir.path().join("shared");
        fs::create_dir(&shared).unwrap();
        let srv = source(&root, Path::new("/srv")).unwrap().unwrap();
        copy_up_shared(&srv, Path::new("/srv"), &shared).unwrap();
        assert!(shared.join("one").exists());
        fs::remove_file(shared.join("one")).unwrap();
        copy_up_shared(&srv, Path::new("/srv"), &shared).unwrap();
        assert!(!shared.join("one").exists(), "not empty any more");
    }

    #[test]
    fn a_missing_target_copies_nothing() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir_all(dir.path().join("volume/_data")).unwrap();
        fs::write(dir.path().join("file"), "").unwrap();
        let root: OwnedFd = File::open(dir.path()).unwrap().into();
        for target in ["/missing", "/file", "/../../etc"] {
            fill(&root, target, &dir.path().join("volume"));
        }
        assert!(is_empty(&dir.path().join("volume/_data")).unwrap());
    }
}
