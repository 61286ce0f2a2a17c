//! Decides which files of a project a stack takes along, and how its services mount them.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use model::{FilesContent, Folder, MountKind, MountSpec, ProjectFiles, StackSpec};
use remote::binds::{copy_name, overlap};
use remote::tree;

/// The most characters of a path that become part of a name.
const MAX_KEY_LENGTH: usize = 80;

/// A file or directory of a project that is sent as a whole.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Tree {
    /// Its path on the caller's machine.
    pub(super) source: PathBuf,
    /// Its path from the project's directory, for people: `./html`.
    pub(super) path: String,
    /// Names its image and its volume. It is the same for every checkout.
    pub(super) key: String,
    /// Whether a service may write to it, so that it becomes a volume.
    pub(super) is_data: bool,
    /// The paths in such a volume that have mounts of their own.
    pub(super) mounted: BTreeSet<PathBuf>,
}

impl Tree {
    /// Returns the tree that has the source of `mount`, which is one of `all` relative mounts of
    /// the project in `directory`.
    pub(super) fn of(mount: &MountSpec, all: &[&MountSpec], directory: &Path) -> io::Result<Tree> {
        let own = Path::new(&mount.source);
        let mut written = all.iter().filter(|other| !other.read_only);
        let is_data = written.any(|other| overlap(&other.source, own));
        // What is inside another mount is part of that one's volume.
        let sources = all.iter().map(|other| Path::new(&other.source));
        let outermost = sources.filter(|other| is_data && own.starts_with(other));
        let source = outermost.min().unwrap_or(own);

        let inner = all
            .iter()
            .filter_map(|other| Path::new(&other.source).strip_prefix(source).ok());
        let name = copy_name(directory, source).ok_or(io::ErrorKind::InvalidInput)?;
        Ok(Tree {
            source: source.to_owned(),
            path: relative_path(directory, source),
            key: key(&name)?,
            is_data,
            mounted: inner.filter(|_| is_data).map(Path::to_owned).collect(),
        })
    }

    /// Returns the name of its volume.
    pub(super) fn volume(&self, stack: &str) -> String {
        format!("{stack}_{}", self.key)
    }

    /// Returns what a service mounts in place of the bind mount `bind`.
    pub(super) fn mount(
        &self,
        bind: &MountSpec,
        stack: &str,
        content: Option<FilesContent>,
        folder: Option<Folder>,
    ) -> MountSpec {
        let inside = Path::new(&bind.source).strip_prefix(&self.source).ok();
        let inside = inside.filter(|inside| !inside.as_os_str().is_empty());
        let files = ProjectFiles {
            path: self.path.clone(),
            subpath: inside.map(|inside| inside.display().to_string()),
            content,
            folder,
        };
        let common = MountSpec {
            target: bind.target.clone(),
            read_only: bind.read_only,
            files: Some(files),
            ..MountSpec::default()
        };
        if self.is_data {
            MountSpec {
                kind: MountKind::Volume.into(),
                source: self.volume(stack),
                no_copy: true,
                labels: StackSpec::labels(stack),
                ..common
            }
        } else {
            MountSpec {
                kind: MountKind::Files.into(),
                source: self.path.clone(),
                ..common
            }
        }
    }
}

fn relative_path(directory: &Path, source: &Path) -> String {
    let mut path = PathBuf::new();
    for top in directory.ancestors() {
        if let Ok(rest) = source.strip_prefix(top) {
            let start = if top == directory { ".".into() } else { path };
            return tree::below(&start, rest).display().to_string();
        }
        path.push("..");
    }
    source.display().to_string()
}

/// Turns `files/data` into `files.data`. A checksum keeps other names apart.
fn key(name: &Path) -> io::Result<String> {
    let name = name.to_string_lossy();
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "._-".contains(letter);
    let readable: String = name
        .chars()
        .map(|letter| if is_plain(letter) { letter } else { '.' })
        .take(MAX_KEY_LENGTH)
        .collect();
    let is_simple = name
        .split_once('/')
        .is_some_and(|(_, rest)| rest.chars().all(is_plain));
    if is_simple && readable.len() == name.len() {
        return Ok(readable);
    }
    let checksum = tree::checksum(name.as_bytes(), io::sink())?;
    Ok(format!("{readable}-{checksum:.8}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes `SOURCE[:ro]`, and describes the tree of each.
    fn trees(mounts: &[&str]) -> Vec<String> {
        let bind = |text: &&str| MountSpec {
            source: text.trim_end_matches(":ro").to_owned(),
            read_only: text.ends_with(":ro"),
            ..MountSpec::default()
        };
        let mounts: Vec<MountSpec> = mounts.iter().map(bind).collect();
        let all: Vec<&MountSpec> = mounts.iter().collect();
        let describe = |mount: &MountSpec| {
            let tree = Tree::of(mount, &all, Path::new("/me/shop")).unwrap();
            if tree.is_data {
                format!("{} in {}", tree.path, tree.volume("shop"))
            } else {
                tree.path
            }
        };
        mounts.iter().map(describe).collect()
    }

    #[test]
    fn a_writable_mount_shares_one_volume_with_the_mounts_around_it() {
        assert_eq!(
            trees(&["/me/shop/html:ro", "/me/shop/html/css:ro", "/me/conf:ro"]),
            ["./html", "./html/css", "../conf"]
        );
        assert_eq!(
            trees(&["/me/shop/app:ro", "/me/shop/app/uploads", "/me/shop/a.conf"]),
            [
                "./app in shop_files.app",
                "./app in shop_files.app",
                "./a.conf in shop_files.a.conf"
            ]
        );
    }

    #[test]
    fn different_paths_never_share_a_name() {
        let names = [
            "files",
            "files/a.b",
            "files/a/b",
            "files/a b",
            "parent-1/a.b",
        ];
        let mut keys = names.map(|name| key(Path::new(name)).unwrap()).to_vec();
        assert!(keys.iter().all(|key| spec::mount::volume_name(key).is_ok()));
        keys.sort();
        keys.dedup();
        assert_eq!(keys.len(), names.len());
    }
}
