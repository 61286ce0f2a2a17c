//! The first use of an empty volume: the image's files at its target are copied into it, as Docker
//! does. The source is a detached, read-only mount of the root file system, walked by descriptor;
//! no name in it can lead out of it.

use std::fs::{self, File};
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;

use images::layer::{Extractor, Owner};
use nix::fcntl::OFlag;
use sys::files::{if_there, remove_tree};

use crate::error::{Error, Result};
use crate::rootfs::in_root;
use crate::state::json;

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

/// Copies `source`, which is at `target` of the image, into the volume at `volume` if that is
/// empty. The caller holds the lock on the volume.
///
/// The copy is completed beside the volume's files and then moved there. So an interruption leaves
/// no partial file in the volume, and nothing in it is ever deleted or replaced.
pub(crate) fn copy_up(source: &OwnedFd, target: &Path, volume: &Path) -> Result<()> {
    let [data, draft, complete] = ["_data", "copying", "copied"].map(|name| volume.join(name));
    json::remove_tree(&draft)?;
    if !complete.exists() {
        if !is_empty(&data)? {
            return Ok(());
        }
        fs::create_dir(&draft).map_err(Error::io("create", &draft))?;
        if let Err(error) = copy(source, target, &draft) {
            json::remove_tree(&draft)?;
            return Err(error);
        }
        fs::rename(&draft, &complete).map_err(Error::io("rename", &draft))?;
    }
    move_content(&complete, &data).map_err(Error::io("move the image's files to", &data))?;
    json::remove_tree(&complete)?;
    json::sync_parent(&complete)
}

/// Moves the entries that `to` lacks, and the attributes. The directory itself must stay, because
/// another container may have mounted it.
fn move_content(from: &Path, to: &Path) -> io::Result<()> {
    let source = File::open(from)?;
    let target = File::open(to)?;
    let modified = source.metadata()?.modified()?;
    for entry in fs::read_dir(from)? {
        let name = entry?.file_name();
        match if_there(to.join(&name).symlink_metadata())? {
            Some(_) => remove_tree(&from.join(&name))?,
            None => fs::rename(from.join(&name), to.join(&name))?,
        }
    }
    source.set_modified(modified)?;
    Extractor::new(target.as_fd(), Path::new("/"), Owner::Original)
        .mirror(source.as_fd())
        .map_err(io::Error::other)?;
    target.sync_all()
}

/// Copies the image's files into an empty volume that is mounted at `data`. Others may write there
/// too, so nothing is removed: an interrupted copy stays as it is.
pub(crate) fn copy_up_shared(source: &OwnedFd, target: &Path, data: &Path) -> Result<()> {
    if is_empty(data)? {
        copy(source, target, data)
    } else {
        Ok(())
    }
}

fn copy(source: &OwnedFd, target: &Path, data: &Path) -> Result<()> {
    let volume = File::open(data).map_err(Error::io("open", data))?;
    Extractor::new(volume.as_fd(), Path::new("/"), Owner::Original)
        .durable()
        .mirror(source.as_fd())
        .map_err(|error| {
            Error::io("copy into the volume from the image", target)(io::Error::other(error))
        })
}

fn is_empty(directory: &Path) -> Result<bool> {
    let mut entries = fs::read_dir(directory).map_err(Error::io("read", directory))?;
    Ok(entries.next().is_none())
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

        // An interrupted copy is completed, but not over what a container has written since.
        for (name, text) in [
            ("copying/half", ""),
            ("copied/one", "image"),
            ("copied/rest", "image"),
        ] {
            let path = volume.join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        fill(&root, "/srv", &volume);
        assert_eq!(fs::read_to_string(data.join("one")).unwrap(), "1");
        assert_eq!(json::names(&data).unwrap(), ["link", "one", "rest", "sub"]);
        assert_eq!(json::names(&volume).unwrap(), ["_data"]);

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
