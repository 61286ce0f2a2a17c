//! Decides which relative bind mounts of a stack are the folders of its project themselves.
//!
//! A folder comes into use when `minictl up` is typed on a single server, and stays in use when the
//! cluster grows. Data that is in a volume already stays there.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use api::v1::VolumeSummary;
use client::Client;
use model::{Folder, MountKind, MountSpec};

use super::trees::Tree;
use crate::cluster_volumes;
use crate::failure::Failure;
use crate::invocation::Invocation;

/// A read-only folder with more than this is not copied for other nodes.
const MAX_COPY: Size = Size {
    bytes: 64 << 20,
    entries: 10_000,
};

/// What a command that is typed on a manager knows about the folders there.
pub(super) struct Folders {
    node_id: String,
    /// Whether the command is `minictl up`, and not one of `minictl stack`.
    is_up: bool,
    is_single_server: bool,
    volumes: Vec<VolumeSummary>,
}

impl Folders {
    /// Asks the daemon of this host.
    pub(super) fn find(
        client: &Client,
        is_up: bool,
        invocation: &Invocation,
    ) -> Result<Folders, Failure> {
        let host = client.host_once()?;
        let mut volumes = cluster_volumes::list(client)?;
        // The managers hear of a `volume rm` on this host a few seconds later.
        if let Some(this_host) = invocation.this_host.filter(|_| host.nodes == 1) {
            let existing = this_host.volume_names(invocation)?;
            volumes
                .retain(|volume| volume.node_id != host.node_id || existing.contains(&volume.name));
        }

        Ok(Folders {
            is_up,
            is_single_server: host.nodes == 1,
            node_id: host.node_id,
            volumes,
        })
    }

    /// Returns the folder for a tree; `None` if the tree is copied. `deployed` are the mounts that
    /// the stack has now.
    pub(super) fn of(&self, tree: &Tree, stack: &str, deployed: &[&MountSpec]) -> Option<Folder> {
        let own = Folder {
            node_id: self.node_id.clone(),
            path: tree.source.display().to_string(),
        };
        let name = tree.volume(stack);
        let is_of_tree = |mount: &&&MountSpec| match mount.kind() {
            MountKind::Volume => tree.is_data && mount.source == name,
            _ => !tree.is_data && mount.source == tree.path,
        };
        let known = deployed.iter().find(is_of_tree);
        let was_folder = known.is_some_and(|mount| {
            mount.files.as_ref().and_then(|files| files.folder.as_ref()) == Some(&own)
        });

        let is_folder = match self.volume(&name) {
            _ if !tree.is_data => self.is_up && (self.is_single_server || was_folder),
            Some(volume) => {
                let is_elsewhere = volume.is_folder && volume.node_id != self.node_id;
                let has_moved = |old: &String| self.is_up && matches!(fs::exists(old), Ok(false));
                let first = volume.first_folder.as_ref();
                first.is_some_and(|first| *first == own.path || has_moved(first)) && !is_elsewhere
            }
            // Its node may not have reported the volume yet.
            None if known.is_some() => was_folder,
            None => self.is_up && self.is_single_server,
        };
        is_folder.then_some(own)
    }

    /// Whether a move has taken the files of a volume out of their folder.
    pub(super) fn has_left_folder(&self, volume: &str) -> bool {
        self.volume(volume).is_some_and(|known| !known.is_folder)
    }

    fn volume(&self, name: &str) -> Option<&VolumeSummary> {
        self.volumes.iter().find(|volume| volume.name == name)
    }
}

/// Whether a read-only file or directory is small, and the caller can read all of it.
pub(super) fn can_be_copied(path: &Path) -> bool {
    let mut left = MAX_COPY;
    path.canonicalize()
        .and_then(|path| fits(&path, &mut left))
        .unwrap_or(false)
}

struct Size {
    bytes: u64,
    entries: u64,
}

/// Takes the size of a tree from what is `left`, and stops as soon as that isn't enough.
fn fits(path: &Path, left: &mut Size) -> io::Result<bool> {
    let status = path.symlink_metadata()?;
    if left.entries == 0 || left.bytes < status.len() {
        return Ok(false);
    }
    left.entries -= 1;

    if status.is_dir() {
        for entry in fs::read_dir(path)? {
            if !fits(&entry?.path(), left)? {
                return Ok(false);
            }
        }
    } else if status.is_file() {
        File::open(path)?;
        left.bytes -= status.len();
    }
    Ok(status.is_dir() || status.is_file() || status.is_symlink())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Decides about `./data`. The words of a case say what the command and the cluster are like.
    fn is_folder(case: &str) -> bool {
        let has = |word| case.split(' ').any(|given| given == word);
        let bind = MountSpec {
            source: "/srv/shop/data".to_owned(),
            read_only: has("read-only"),
            ..MountSpec::default()
        };
        let tree = Tree::of(&bind, &[&bind], Path::new("/srv/shop")).unwrap();
        let folder = Folder {
            node_id: "here".to_owned(),
            path: bind.source.clone(),
        };

        let volume = VolumeSummary {
            name: tree.volume("shop"),
            node_id: if has("elsewhere") { "other" } else { "here" }.to_owned(),
            first_folder: (!has("volume")).then(|| folder.path.clone()),
            is_folder: has("folder"),
            ..VolumeSummary::default()
        };
        let folders = Folders {
            node_id: "here".to_owned(),
            is_up: !has("stack-up"),
            is_single_server: !has("grown"),
            volumes: Vec::from_iter(
                (has("volume") || has("folder") || has("moved")).then_some(volume),
            ),
        };

        let mount = tree.mount(
            &bind,
            "shop",
            None,
            has("deployed-folder").then_some(folder),
        );
        let deployed = (has("deployed-folder") || has("deployed-copy")).then_some(&mount);
        folders.of(&tree, "shop", deployed.as_slice()).is_some()
    }

    #[test]
    fn a_folder_begins_on_a_single_server_and_data_stays_where_it_is() {
        for (case, expected) in [
            ("new", true),
            ("stack-up", false),
            ("grown", false),
            ("volume", false),
            ("deployed-copy", false),
            ("deployed-folder grown", true),
            ("folder grown stack-up", true),
            ("folder grown elsewhere", false),
            // The old files in the folder must not be taken for edits.
            ("moved grown elsewhere", true),
            ("read-only deployed-copy", true),
            ("read-only deployed-folder grown", true),
            ("read-only deployed-copy grown", false),
            ("read-only deployed-folder stack-up", false),
        ] {
            assert_eq!(is_folder(case), expected, "{case}");
        }
    }

    #[test]
    fn only_small_folders_of_ordinary_files_are_copied() {
        let folder = tempfile::tempdir().unwrap();
        let file = File::create(folder.path().join("file")).unwrap();
        assert!(can_be_copied(folder.path()));
        assert!(!can_be_copied(&folder.path().join("missing")));
        assert!(!can_be_copied(Path::new("/dev/null")));

        file.set_len(MAX_COPY.bytes + 1).unwrap();
        assert!(!can_be_copied(folder.path()));
    }
}
