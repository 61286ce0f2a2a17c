//! Resource limits of processes (getrlimit(2)). They are checked before anything is started.

use std::collections::BTreeSet;
use std::fs;

use nix::errno::Errno;
use oci_spec::runtime::{PosixRlimit, PosixRlimitType};
use rustix::process::{Resource, getrlimit};

use crate::capabilities::is_effective;
use crate::sys::process::set_limit;
use crate::sys::user_namespace;
use crate::{Error, ErrorKind, Result};

/// A limit ready for setrlimit(2).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Rlimit {
    /// The resource that is limited.
    pub(crate) resource: Resource,
    /// The soft limit, in the resource's unit; `u64::MAX` means no limit.
    pub(crate) soft: u64,
    /// The hard limit, in the resource's unit. The soft limit can be raised to this without
    /// privileges.
    pub(crate) hard: u64,
}

/// The limits that this process may set.
struct Allowed {
    /// CAP_SYS_RESOURCE: hard limits can be raised.
    raise: bool,
    /// The maximum number of descriptors (/proc/sys/fs/nr_open).
    descriptors: u64,
    /// Returns the current hard limit of a resource.
    hard: fn(Resource) -> u64,
}

/// Resets this process's limits to those after boot, but with the maximum of open files. If hard
/// limits can't be raised, only the soft limits are raised to them.
pub(crate) fn reset() -> Result<(), Errno> {
    const NONE: u64 = u64::MAX;
    // Like the kernel calculates it for the first process.
    let threads = fs::read_to_string("/proc/sys/kernel/threads-max").unwrap_or_default();
    let tasks = threads.trim().parse().map_or(NONE, |most: u64| most / 2);
    let all = [
        (Resource::Cpu, NONE, NONE),
        (Resource::Fsize, NONE, NONE),
        (Resource::Data, NONE, NONE),
        (Resource::Stack, 8 << 20, NONE),
        (Resource::Core, 0, NONE),
        (Resource::Rss, NONE, NONE),
        (Resource::Nproc, tasks, tasks),
        (Resource::Memlock, 8 << 20, 8 << 20),
        (Resource::As, NONE, NONE),
        (Resource::Locks, NONE, NONE),
        (Resource::Sigpending, tasks, tasks),
        (Resource::Msgqueue, 819_200, 819_200),
        (Resource::Nice, 0, 0),
        (Resource::Rtprio, 0, 0),
        (Resource::Rttime, NONE, NONE),
    ];
    for (resource, soft, most) in all {
        set_at_most(resource, soft, most)?;
    }
    reset_open_files()
}

/// Resets only the limit of open files, in the same way as [`reset`].
pub(crate) fn reset_open_files() -> Result<(), Errno> {
    let files = most_descriptors().min(1 << 20);
    set_at_most(Resource::Nofile, files, files)
}

fn set_at_most(resource: Resource, soft: u64, most: u64) -> Result<(), Errno> {
    if set_limit(resource, soft, most) == Err(Errno::EPERM) {
        let most = most.min(hard(resource));
        set_limit(resource, soft.min(most), most)?;
    }
    Ok(())
}

/// Converts the limits of a specification for setrlimit(2).
///
/// # Errors
/// [`ErrorKind::InvalidSpec`] for a soft limit above the hard one, or for a duplicate limit;
/// [`ErrorKind::Limit`] for a hard limit above the current one without CAP_SYS_RESOURCE.
pub(crate) fn resolve(limits: &[PosixRlimit]) -> Result<Vec<Rlimit>> {
    if limits.is_empty() {
        return Ok(Vec::new());
    }
    let allowed = Allowed {
        raise: is_effective(caps::Capability::CAP_SYS_RESOURCE)? && !user_namespace::is_inside(),
        descriptors: most_descriptors(),
        hard,
    };
    check(limits, &allowed)
}

fn check(limits: &[PosixRlimit], allowed: &Allowed) -> Result<Vec<Rlimit>> {
    let mut seen = BTreeSet::new();
    let mut resolved = Vec::with_capacity(limits.len());
    for limit in limits {
        let (resource, name) = resource(limit.typ());
        let Rlimit { soft, hard, .. } = Rlimit {
            resource,
            soft: limit.soft(),
            hard: limit.hard(),
        };
        if !seen.insert(name) {
            return Err(Error::new(
                ErrorKind::InvalidSpec,
                format!("limit {name} is given twice"),
            ));
        }
        if soft > hard {
            let message = format!(
                "limit {name}: the soft limit {} is above the hard limit {}",
                display(soft),
                display(hard)
            );
            return Err(Error::new(ErrorKind::InvalidSpec, message));
        }
        let present = (allowed.hard)(resource);
        if hard > present && !allowed.raise {
            let message = format!(
                "limit {name}: {} is above {}, the maximum of this host (CAP_SYS_RESOURCE is needed to raise it)",
                display(hard),
                display(present)
            );
            return Err(Error::new(ErrorKind::Limit, message));
        }
        if resource == Resource::Nofile && hard > allowed.descriptors && hard > present {
            let message = format!(
                "limit {name}: {} is above {}, the maximum of the kernel (sysctl fs.nr_open)",
                display(hard),
                allowed.descriptors
            );
            return Err(Error::new(ErrorKind::Limit, message));
        }
        resolved.push(Rlimit {
            resource,
            soft,
            hard,
        });
    }
    Ok(resolved)
}

fn display(value: u64) -> String {
    if value == u64::MAX {
        "unlimited".to_owned()
    } else {
        value.to_string()
    }
}

/// Returns the resource and its short name.
fn resource(kind: PosixRlimitType) -> (Resource, &'static str) {
    match kind {
        PosixRlimitType::RlimitCpu => (Resource::Cpu, "cpu"),
        PosixRlimitType::RlimitFsize => (Resource::Fsize, "fsize"),
        PosixRlimitType::RlimitData => (Resource::Data, "data"),
        PosixRlimitType::RlimitStack => (Resource::Stack, "stack"),
        PosixRlimitType::RlimitCore => (Resource::Core, "core"),
        PosixRlimitType::RlimitRss => (Resource::Rss, "rss"),
        PosixRlimitType::RlimitNproc => (Resource::Nproc, "nproc"),
        PosixRlimitType::RlimitNofile => (Resource::Nofile, "nofile"),
        PosixRlimitType::RlimitMemlock => (Resource::Memlock, "memlock"),
        PosixRlimitType::RlimitAs => (Resource::As, "as"),
        PosixRlimitType::RlimitLocks => (Resource::Locks, "locks"),
        PosixRlimitType::RlimitSigpending => (Resource::Sigpending, "sigpending"),
        PosixRlimitType::RlimitMsgqueue => (Resource::Msgqueue, "msgqueue"),
        PosixRlimitType::RlimitNice => (Resource::Nice, "nice"),
        PosixRlimitType::RlimitRtprio => (Resource::Rtprio, "rtprio"),
        PosixRlimitType::RlimitRttime => (Resource::Rttime, "rttime"),
    }
}

fn hard(resource: Resource) -> u64 {
    getrlimit(resource).maximum.unwrap_or(u64::MAX)
}

fn most_descriptors() -> u64 {
    let text = fs::read_to_string("/proc/sys/fs/nr_open").unwrap_or_default();
    text.trim().parse().unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_are_checked() {
        let check = |raise: bool, limits: serde_json::Value, expected: Result<usize, &str>| {
            let limits: Vec<PosixRlimit> = serde_json::from_value(limits).unwrap();
            let allowed = Allowed {
                raise,
                descriptors: 1_048_576,
                hard: |_| 4096,
            };
            let seen = super::check(&limits, &allowed)
                .map(|list| list.len())
                .map_err(|error| error.to_string());
            assert_eq!(seen, expected.map_err(str::to_owned), "{limits:?}");
        };
        use serde_json::json;
        check(false, json!([]), Ok(0));
        check(
            false,
            json!([{"type": "RLIMIT_NOFILE", "soft": 1000, "hard": 4096}, {"type": "RLIMIT_CORE", "soft": 0, "hard": 0}]),
            Ok(2),
        );
        check(
            false,
            json!([{"type": "RLIMIT_NPROC", "soft": 1, "hard": 5000}]),
            Err(
                "limit nproc: 5000 is above 4096, the maximum of this host (CAP_SYS_RESOURCE is needed to raise it)",
            ),
        );
        check(
            true,
            json!([{"type": "RLIMIT_NPROC", "soft": 1, "hard": 5000}]),
            Ok(1),
        );
        check(
            true,
            json!([{"type": "RLIMIT_NOFILE", "soft": 1, "hard": 9999999}]),
            Err(
                "limit nofile: 9999999 is above 1048576, the maximum of the kernel (sysctl fs.nr_open)",
            ),
        );
        check(
            true,
            json!([{"type": "RLIMIT_AS", "soft": u64::MAX, "hard": 5}]),
            Err("limit as: the soft limit unlimited is above the hard limit 5"),
        );
        check(
            true,
            json!([{"type": "RLIMIT_AS", "soft": 1, "hard": 5}, {"type": "RLIMIT_AS", "soft": 1, "hard": 5}]),
            Err("limit as is given twice"),
        );
    }

    #[test]
    fn current_limits_are_allowed() {
        let nofile = serde_json::json!([{"type": "RLIMIT_NOFILE", "soft": 1, "hard": hard(Resource::Nofile)}]);
        let limits: Vec<PosixRlimit> = serde_json::from_value(nofile).unwrap();
        assert_eq!(resolve(&limits).unwrap()[0].resource, Resource::Nofile);
    }
}
