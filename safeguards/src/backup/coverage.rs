//! Decides which of the mounts that a service writes to are in the backups of its volumes.

use std::fmt;
use std::path::{Path, PathBuf};

/// A mount that a container can write to, and that outlives it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WrittenMount {
    /// The path in the container.
    pub target: PathBuf,
    /// What is mounted there.
    pub content: Content,
    /// The directory of a volume that is mounted in its place; empty for all of it.
    pub subpath: PathBuf,
}

/// The content of a mount.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Content {
    /// The volume that a person has given this name.
    Named(String),
    /// A volume with a made-up name, mostly because the image declares it.
    Anonymous(String),
    /// A path of the host.
    HostPath,
}

/// An anonymous volume that is mounted below a named one. Its files are part of that one's backups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Nested {
    /// Where containers see it, relative to the named volume.
    pub path: PathBuf,
    /// The name of the anonymous volume.
    pub volume: String,
}

/// Finds the nested volumes of a named one among the mounts of a container, except those at the
/// paths that its backups do `without`.
pub fn nested(mounts: &[WrittenMount], name: &str, without: &[String]) -> Vec<Nested> {
    let find = |mount: &WrittenMount| {
        let Content::Anonymous(volume) = &mount.content else {
            return None;
        };
        let outer = enclosing(mounts, mount)?;
        let is_ours = matches!(&outer.content, Content::Named(outer) if outer == name);
        let below = mount.target.strip_prefix(&outer.target).ok()?;
        (is_ours && !is_listed(without, &mount.target)).then(|| Nested {
            path: outer.subpath.join(below),
            volume: volume.clone(),
        })
    };
    mounts.iter().filter_map(find).collect()
}

/// The mounts of a service that no backup has, although one of its volumes has backups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UncoveredMounts(pub Vec<PathBuf>);

impl fmt::Display for UncoveredMounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let paths = self.0.iter().map(|path| path.display().to_string());
        let paths = paths.collect::<Vec<_>>().join(", ");
        write!(
            f,
            "no backup has what it writes to {paths}; give that `x-backup` too, mount it read-only, or add `without: [{paths}]` to `x-backup`"
        )
    }
}

/// Finds the mounts of a container that its backups leave out. For a volume that has backups,
/// `without_of` returns the paths that they were told to do without.
pub fn left_out<'a>(
    mounts: &[WrittenMount],
    without_of: impl Fn(&str) -> Option<&'a [String]>,
) -> Option<UncoveredMounts> {
    let policy_of = |mount: &WrittenMount| match &mount.content {
        Content::Named(name) => without_of(name),
        _ => None,
    };
    let lists: Vec<&[String]> = mounts.iter().filter_map(policy_of).collect();
    let is_covered = |mount: &WrittenMount| match mount.content {
        Content::Anonymous(_) => enclosing(mounts, mount).and_then(policy_of).is_some(),
        _ => policy_of(mount).is_some(),
    };
    let is_missed = |mount: &&WrittenMount| {
        !is_covered(mount) && !lists.iter().any(|list| is_listed(list, &mount.target))
    };
    let missed = mounts.iter().filter(is_missed);
    let mut paths: Vec<PathBuf> = missed.map(|mount| mount.target.clone()).collect();
    paths.sort();
    paths.dedup();
    (!lists.is_empty() && !paths.is_empty()).then_some(UncoveredMounts(paths))
}

/// Returns the deepest mount above another one that is not anonymous itself.
fn enclosing<'a>(mounts: &'a [WrittenMount], inner: &WrittenMount) -> Option<&'a WrittenMount> {
    let above = mounts.iter().filter(|outer| {
        !matches!(outer.content, Content::Anonymous(_))
            && outer.target != inner.target
            && inner.target.starts_with(&outer.target)
    });
    above.max_by_key(|outer| outer.target.components().count())
}

fn is_listed(paths: &[String], target: &Path) -> bool {
    paths.iter().any(|path| Path::new(path) == target)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads words such as `data:/pg`. A source that begins with `?` is anonymous.
    fn mounts(text: &str) -> Vec<WrittenMount> {
        let mount = |word: &str| {
            let (source, target) = word.split_once(':').unwrap();
            let content = match source.chars().next() {
                Some('?') => Content::Anonymous(source.to_owned()),
                Some('/') => Content::HostPath,
                _ => Content::Named(source.to_owned()),
            };
            WrittenMount {
                target: target.into(),
                content,
                subpath: PathBuf::new(),
            }
        };
        text.split(' ').map(mount).collect()
    }

    #[test]
    fn anonymous_volumes_below_a_volume_are_part_of_it() {
        let all = mounts("data:/pg ?a:/pg/rows ?b:/pg/rows/log /srv:/pg/h ?c:/pg/h/x ?d:/pgx");
        let paths = |without: &[String]| -> Vec<PathBuf> {
            let found = nested(&all, "data", without);
            found.into_iter().map(|nested| nested.path).collect()
        };
        assert_eq!(paths(&[]), [Path::new("rows"), Path::new("rows/log")]);
        assert_eq!(paths(&["/pg/rows/log/".into()]), [Path::new("rows")]);
    }

    #[test]
    fn every_other_mount_is_named() {
        let without = ["/cache".to_owned()];
        let missed = |text| {
            let policy = |name: &str| (name == "data").then_some(&without[..]);
            left_out(&mounts(text), policy).map_or(Vec::new(), |found| found.0)
        };
        assert!(missed("data:/pg ?a:/pg/rows other:/cache").is_empty());
        assert!(missed("other:/pg ?a:/log").is_empty());
        assert_eq!(missed("data:/pg/data ?a:/pg"), [Path::new("/pg")]);
        assert_eq!(
            missed("data:/pg other:/pg/wal /srv:/up"),
            [Path::new("/pg/wal"), Path::new("/up")]
        );
    }
}
