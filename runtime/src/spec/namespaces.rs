//! The namespaces of a container: new or existing ones.

use std::collections::BTreeMap;
use std::fs::File;
use std::os::fd::OwnedFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;

use oci_spec::runtime::{LinuxNamespace, LinuxNamespaceType};

use crate::error::{Error, Result};
use crate::sys::nsfs;

/// The namespaces of a specification by type. Missing ones are shared with the caller.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Namespaces(BTreeMap<Kind, Option<PathBuf>>);

/// Types of namespaces, in the order in which they are joined. The user namespace is first, because
/// it allows joining the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    User,
    Ipc,
    Uts,
    Network,
    Pid,
    Cgroup,
    Time,
    Mount,
}

impl Kind {
    /// The flag CLONE_NEW*.
    pub(crate) fn flag(self) -> i32 {
        match self {
            Kind::User => libc::CLONE_NEWUSER,
            Kind::Ipc => libc::CLONE_NEWIPC,
            Kind::Uts => libc::CLONE_NEWUTS,
            Kind::Network => libc::CLONE_NEWNET,
            Kind::Pid => libc::CLONE_NEWPID,
            Kind::Cgroup => libc::CLONE_NEWCGROUP,
            Kind::Time => libc::CLONE_NEWTIME,
            Kind::Mount => libc::CLONE_NEWNS,
        }
    }

    /// The name in `/proc/PID/ns`.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Kind::User => "user",
            Kind::Ipc => "ipc",
            Kind::Uts => "uts",
            Kind::Network => "net",
            Kind::Pid => "pid",
            Kind::Cgroup => "cgroup",
            Kind::Time => "time",
            Kind::Mount => "mnt",
        }
    }

    fn of(kind: LinuxNamespaceType) -> Kind {
        match kind {
            LinuxNamespaceType::User => Kind::User,
            LinuxNamespaceType::Ipc => Kind::Ipc,
            LinuxNamespaceType::Uts => Kind::Uts,
            LinuxNamespaceType::Network => Kind::Network,
            LinuxNamespaceType::Pid => Kind::Pid,
            LinuxNamespaceType::Cgroup => Kind::Cgroup,
            LinuxNamespaceType::Time => Kind::Time,
            LinuxNamespaceType::Mount => Kind::Mount,
        }
    }
}

impl Namespaces {
    /// Reads the namespaces of a specification.
    pub(crate) fn from_spec(spec: &[LinuxNamespace]) -> Result<Namespaces> {
        let mut found = BTreeMap::new();
        for namespace in spec {
            let kind = Kind::of(namespace.typ());
            let path = namespace
                .path()
                .clone()
                .filter(|path| !path.as_os_str().is_empty());
            if path.as_ref().is_some_and(|path| path.is_relative()) {
                return Err(Error::invalid(format!(
                    "the path of the {} namespace must be absolute",
                    kind.name()
                )));
            }
            if found.insert(kind, path).is_some() {
                return Err(Error::invalid(format!(
                    "the {} namespace is listed twice",
                    kind.name()
                )));
            }
        }
        Ok(Namespaces(found))
    }

    /// Whether the container does not share this namespace with the caller.
    pub(crate) fn has(&self, kind: Kind) -> bool {
        self.0.contains_key(&kind)
    }

    /// Whether this namespace is a new one.
    pub(crate) fn is_new(&self, kind: Kind) -> bool {
        matches!(self.0.get(&kind), Some(None))
    }

    /// The flags CLONE_NEW* of the new namespaces.
    pub(crate) fn new_flags(&self) -> i32 {
        self.0
            .iter()
            .filter(|(_, path)| path.is_none())
            .fold(0, |flags, (kind, _)| flags | kind.flag())
    }

    /// Opens the existing namespaces and checks their types.
    pub(crate) fn open(&self) -> Result<Vec<(Kind, OwnedFd)>> {
        let mut opened = Vec::new();
        for (kind, path) in &self.0 {
            let Some(path) = path else { continue };
            let what = || format!("{} namespace {}", kind.name(), path.display());
            // Non-blocking, because the path may lead to a FIFO.
            let file = File::options()
                .read(true)
                .custom_flags(libc::O_NONBLOCK | libc::O_NOCTTY)
                .open(path)
                .map_err(Error::sys("open", what()))?;
            if nsfs::kind(&file) != Ok(kind.flag()) {
                return Err(Error::invalid(format!(
                    "{} is not a {} namespace",
                    path.display(),
                    kind.name()
                )));
            }
            opened.push((*kind, file.into()));
        }
        Ok(opened)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn namespaces_are_parsed() {
        let parse = |json: &str| {
            Namespaces::from_spec(&serde_json::from_str::<Vec<LinuxNamespace>>(json).unwrap())
        };
        let both = parse(r#"[{"type": "pid"}, {"type": "network", "path": "/proc/self/ns/net"}]"#)
            .unwrap();
        assert_eq!(both.new_flags(), libc::CLONE_NEWPID);
        assert!(both.has(Kind::Network) && !both.is_new(Kind::Network) && !both.has(Kind::Mount));
        let opened = both.open().unwrap();
        assert_eq!(opened.len(), 1);
        for wrong in [
            r#"[{"type": "pid"}, {"type": "pid"}]"#,
            r#"[{"type": "pid", "path": "relative"}]"#,
        ] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
        let mistaken = parse(r#"[{"type": "mount", "path": "/proc/self/ns/net"}]"#).unwrap();
        assert!(
            mistaken
                .open()
                .unwrap_err()
                .chain()
                .contains("not a mnt namespace")
        );
        let none = parse(r#"[{"type": "uts", "path": "/etc/passwd"}]"#).unwrap();
        assert!(none.open().is_err());
    }
}
