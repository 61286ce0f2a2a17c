//! User namespaces of containers (`--userns auto`). Each container gets a range of the host's user
//! and group IDs that no other one has.
//!
//! A range belongs to the container whose record names it, so it is free again when that record is
//! gone. Nothing on the disk has these IDs: the container sees its layers and volumes through
//! idmapped mounts.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use runtime::UserNamespace;
use spec::device::DeviceSpec;
use spec::mode::{Sharing, UsernsMode};
use spec::network::NetworkAttach;
use sys::files::if_there;

use crate::error::{Error, Result};
use crate::host;
use crate::oci::id_mapping;
use crate::record::request::RunSpec;
use crate::record::{IdRange, MountKind, Record, records};
use crate::rootfs::users::Identity;
use crate::state::layout::Layout;
use crate::state::lock::Lock;
use crate::volume;

/// The user whose entries in /etc/subuid and /etc/subgid are the pool of IDs.
const POOL_USER: &str = "mini";
/// The pool if there is no such entry: 4,000 ranges above those that useradd(8) and systemd hand
/// out.
const DEFAULT_POOL: Span = Span {
    first: 0x7000_0000,
    count: 4000 * IdRange::SIZE as u64,
};
/// The first kernel whose overlays can have idmapped layers.
const MIN_KERNEL: (u32, u32) = (5, 19);

/// Refuses a user namespace that this host or the other options don't allow.
pub(crate) fn check(spec: &RunSpec) -> Result<()> {
    if spec.userns == UsernsMode::Host {
        return Ok(());
    }
    if let Some((option, why)) = conflict(spec) {
        return Err(Error::Invalid(format!(
            "{option} can't be combined with --userns auto: {why}; use --userns host"
        )));
    }
    let own_map = fs::read_to_string("/proc/self/uid_map").unwrap_or_default();
    check_host(host::release(), &own_map)
}

/// The first option that can't work in a user namespace, and why.
fn conflict(spec: &RunSpec) -> Option<(&'static str, &'static str)> {
    const FOREIGN: &str = "the container would have no rights in a namespace that it does not own";
    let container = &spec.container;
    let shares_network = |attach: &NetworkAttach| {
        matches!(attach, NetworkAttach::Host | NetworkAttach::Container(_))
    };
    let is_renamed = |device: &DeviceSpec| matches!(device, DeviceSpec::Path { source, target, .. } if source != target);
    let mut propagations = container.mounts.iter().flat_map(|mount| &mount.propagation);
    let conflicts = [
        (
            container.privileged,
            "--privileged",
            "root of a user namespace has no privileges on the host",
        ),
        (
            spec.networks.iter().any(shares_network),
            "--network host or container:NAME",
            FOREIGN,
        ),
        (
            container.pid.0 != Sharing::Private,
            "--pid host or container:NAME",
            FOREIGN,
        ),
        (
            container.ipc.0 != Sharing::Private,
            "--ipc host or container:NAME",
            FOREIGN,
        ),
        (
            container.devices.iter().any(is_renamed),
            "--device with another path",
            "a user namespace can't create device files",
        ),
        (
            propagations.any(|name| name.ends_with("shared")),
            "a shared mount",
            "mounts don't propagate out of a user namespace",
        ),
    ];
    let found = conflicts.into_iter().find(|(given, ..)| *given);
    found.map(|(_, option, why)| (option, why))
}

/// `own_map` is the `uid_map` of this process.
fn check_host(kernel: Option<(u32, u32)>, own_map: &str) -> Result<()> {
    if let Some((major, minor)) = kernel.filter(|kernel| *kernel < MIN_KERNEL) {
        let (needed_major, needed_minor) = MIN_KERNEL;
        return Err(Error::Refused(format!(
            "--userns auto needs Linux {needed_major}.{needed_minor} or newer for idmapped mounts, and this host has {major}.{minor}; \
             upgrade the kernel, or use --user to run as an ordinary user"
        )));
    }
    if own_map.split_whitespace().eq(["0", "0", "4294967295"]) {
        Ok(())
    } else {
        Err(Error::Refused(
            "--userns auto needs root of the host; omit it: these containers run in a user namespace already".to_owned(),
        ))
    }
}

/// Refuses a user or group that the container's user namespace doesn't have.
pub(crate) fn check_identity(record: &Record, identity: &Identity) -> Result<()> {
    let mut ids = [&identity.uid, &identity.gid]
        .into_iter()
        .chain(&identity.groups);
    match ids.find(|id| record.id_range.is_some() && **id >= IdRange::SIZE) {
        Some(id) => Err(Error::Invalid(format!(
            "the ID {id} is too high for --userns auto: use a user and groups below {}",
            IdRange::SIZE
        ))),
        None => Ok(()),
    }
}

/// Chooses a free range. No other process can choose one until the lock is dropped: write the
/// record before that.
pub(crate) fn allocate(layout: &Layout) -> Result<(IdRange, Option<Lock>)> {
    let read = |path: &str| {
        let text = if_there(fs::read_to_string(path)).map_err(Error::io("read", path))?;
        Ok::<_, Error>(text.unwrap_or_default())
    };
    let subuid = read("/etc/subuid")?;
    let subgid = read("/etc/subgid")?;
    let lock = Lock::wait(&layout.containers())?;
    let (records, _) = records::readable(layout)?;
    let taken: Vec<IdRange> = records
        .iter()
        .filter_map(|record| record.id_range)
        .collect();
    let free = |file: &str, text: &str, first: fn(&IdRange) -> u32| {
        first_free(text, taken.iter().map(first)).ok_or_else(|| {
            Error::Refused(format!(
                "--userns auto needs {} free IDs, and other containers have all the rest; remove some, or add a range for the user \
                 {POOL_USER} to {file}",
                IdRange::SIZE
            ))
        })
    };
    let range = IdRange {
        uid: free("/etc/subuid", &subuid, |range| range.uid)?,
        gid: free("/etc/subgid", &subgid, |range| range.gid)?,
    };
    Ok((range, lock))
}

/// A range of consecutive IDs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Span {
    first: u64,
    count: u64,
}

impl Span {
    fn of_container(first: u64) -> Span {
        let count = IdRange::SIZE.into();
        Span { first, count }
    }

    fn end(self) -> u64 {
        self.first + self.count
    }

    fn overlaps(self, other: Span) -> bool {
        self.first < other.end() && other.first < self.end()
    }
}

/// The first ID of a range in the pool that neither a container nor another user has. `subid` is
/// the text of subuid(5) or subgid(5).
fn first_free(subid: &str, taken: impl Iterator<Item = u32>) -> Option<u32> {
    // The host's own users are never handed out.
    let mut used = vec![Span::of_container(0)];
    used.extend(taken.map(|first| Span::of_container(first.into())));
    let mut pool = Vec::new();
    for (user, span) in subid.lines().filter_map(entry) {
        match user {
            POOL_USER => pool.push(span),
            _ => used.push(span),
        }
    }
    if pool.is_empty() {
        pool.push(DEFAULT_POOL);
    }
    let ranges = pool.into_iter().flat_map(|span| {
        let firsts = (span.first..).step_by(IdRange::SIZE as usize);
        // The highest ID stands for "no user".
        let end = span.end().min(u32::MAX.into());
        firsts
            .map(Span::of_container)
            .take_while(move |range| range.end() <= end)
    });
    let mut free = ranges.filter(|range| !used.iter().any(|used| used.overlaps(*range)));
    free.next().and_then(|range| range.first.try_into().ok())
}

/// A line `USER:FIRST:COUNT`.
fn entry(line: &str) -> Option<(&str, Span)> {
    let mut fields = line.trim().split(':');
    let user = fields.next().filter(|user| !user.starts_with('#'))?;
    let mut number = || fields.next()?.parse::<u32>().ok().map(u64::from);
    let first = number()?;
    let count = number()?;
    Some((user, Span { first, count }))
}

/// Creates the user namespace of a container, with its network namespace; `None` if it uses the
/// host's users.
pub(crate) fn create(record: &Record) -> Result<Option<UserNamespace>> {
    let Some(range) = record.id_range else {
        return Ok(None);
    };
    let created = UserNamespace::create(&id_mapping(range.uid)?, &id_mapping(range.gid)?);
    created.map(Some).map_err(|source| Error::Runtime {
        operation: "start",
        container: record.name.clone(),
        source,
    })
}

/// The option `ridmap` or `idmap` for each volume and bind mount, by its target. One whose file
/// system supports neither gets a warning.
pub(crate) fn mount_options(
    layout: &Layout,
    record: &Record,
    namespace: &UserNamespace,
    warnings: &mut Vec<String>,
) -> BTreeMap<PathBuf, &'static str> {
    let can_map = |path: &Path, recursive| runtime::can_map_ids(path, recursive, &namespace.user);
    let mut options = BTreeMap::new();
    for mount in &record.mounts {
        let (source, recursive) = match &mount.kind {
            MountKind::Bind { source, recursive } => (source.clone(), *recursive),
            MountKind::Volume { name, .. } => (volume::data(&layout.volumes(), name), true),
            MountKind::Tmpfs { .. } | MountKind::Image { .. } => continue,
        };
        if recursive && can_map(&source, true) {
            options.insert(mount.target.clone(), "ridmap");
        } else if can_map(&source, false) {
            options.insert(mount.target.clone(), "idmap");
        } else {
            warnings.push(format!(
                "the files of {} belong to nobody in the container: their file system does not support idmapped mounts",
                source.display()
            ));
        }
    }
    options
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_come_from_the_pool_and_overlap_nothing() {
        fn check(subid: &str, taken: &[u32], expected: Option<u32>) {
            let found = first_free(subid, taken.iter().copied());
            assert_eq!(found, expected, "{subid:?} {taken:?}");
        }
        const FIRST: u32 = 0x7000_0000;
        check("", &[], Some(FIRST));
        check(
            "alice:100000:65536\nnonsense",
            &[FIRST],
            Some(FIRST + 65_536),
        );
        check("", &[FIRST + 65_536], Some(FIRST));
        check("alice:1879048200:10", &[], Some(FIRST + 65_536));
        check("mini:200000:131072", &[], Some(200_000));
        check("mini:200000:131072", &[200_000], Some(265_536));
        check("mini:200000:131072", &[200_000, 265_536], None);
        // The pool was moved while a container had a range of the old one.
        check("mini:200000:200000", &[200_001], Some(331_072));
        check("mini:200000:100\nmini:900000:65536", &[], Some(900_000));
        check("#mini:200000:65536", &[], Some(FIRST));
        check("mini:0:131072", &[], Some(65_536));
        check("mini:4294901760:65536", &[], None);
    }

    #[test]
    fn old_kernels_and_nested_namespaces_are_refused() {
        let all = "         0          0 4294967295\n";
        check_host(Some((5, 19)), all).unwrap();
        let old = check_host(Some((5, 15)), all).unwrap_err().to_string();
        assert!(
            old.contains("Linux 5.19") && old.contains("has 5.15"),
            "{old}"
        );
        let nested = check_host(Some((6, 1)), "0 1000 1\n")
            .unwrap_err()
            .to_string();
        assert!(nested.contains("needs root"), "{nested}");
    }
}
