//! Capability sets, capabilities(7).

use nix::errno::Errno;
use oci_spec::runtime::{Capabilities, Capability, LinuxCapabilities};

use crate::error::{Error, Result};
use crate::sys::process;

/// The five capability sets. Bit n stands for capability n.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Sets {
    pub(crate) bounding: u64,
    pub(crate) effective: u64,
    pub(crate) permitted: u64,
    pub(crate) inheritable: u64,
    pub(crate) ambient: u64,
}

impl Sets {
    /// Reads the sets of a specification. Missing sets are empty.
    pub(crate) fn from_spec(spec: &LinuxCapabilities) -> Sets {
        Sets {
            bounding: bits(spec.bounding().as_ref()),
            effective: bits(spec.effective().as_ref()),
            permitted: bits(spec.permitted().as_ref()),
            inheritable: bits(spec.inheritable().as_ref()),
            ambient: bits(spec.ambient().as_ref()),
        }
    }

    /// Returns the sets of a process that has these capabilities, and passes none on.
    pub(crate) fn only(capabilities: &[Capability]) -> Sets {
        let set = bits(Some(&capabilities.iter().copied().collect()));
        Sets {
            bounding: set,
            effective: set,
            permitted: set,
            ..Sets::default()
        }
    }

    /// Removes what the kernel would refuse: capabilities that are not in `available`, and those
    /// that another set must contain too. Returns a warning for each reason.
    pub(crate) fn grantable(mut self, available: u64) -> (Sets, Vec<String>) {
        let mut warnings = Vec::new();
        let mut keep = |sets: &mut [&mut u64], allowed: u64, what: &str| {
            let removed = sets.iter().fold(0, |all, set| all | **set) & !allowed;
            for set in sets.iter_mut() {
                **set &= allowed;
            }
            if removed != 0 {
                let names: Vec<_> = numbers(removed).map(name).collect();
                warnings.push(format!("{what}: {}", names.join(", ")));
            }
        };
        let Sets {
            bounding,
            effective,
            permitted,
            inheritable,
            ambient,
        } = &mut self;
        keep(
            &mut [bounding, effective, permitted, inheritable, ambient],
            available,
            "capabilities not granted, because this host does not have them",
        );
        keep(
            &mut [effective],
            *permitted,
            "effective capabilities not granted, because they are not permitted",
        );
        keep(
            &mut [inheritable],
            *bounding,
            "inheritable capabilities not granted, because they are not in the bounding set",
        );
        keep(
            &mut [ambient],
            *permitted & *inheritable,
            "ambient capabilities not granted, because they are not both permitted and inheritable",
        );
        (self, warnings)
    }

    /// Drops capabilities from the bounding set. Needs CAP_SETPCAP, so it comes before
    /// [`Sets::apply`].
    pub(crate) fn apply_bounding(self) -> Result<()> {
        for number in numbers(!self.bounding) {
            match process::drop_bounding(number) {
                Ok(()) => {}
                // The kernel does not have this capability or any higher one.
                Err(Errno::EINVAL) => break,
                Err(errno) => {
                    return Err(Error::sys("drop from the bounding set", name(number))(
                        errno,
                    ));
                }
            }
        }
        Ok(())
    }

    /// Applies the other four sets. After that, capabilities can only be dropped.
    pub(crate) fn apply(self) -> Result<()> {
        process::set_capabilities(self.effective, self.permitted, self.inheritable)
            .map_err(Error::sys("set", "the capabilities"))?;
        process::clear_ambient().map_err(Error::sys("clear", "the ambient capabilities"))?;
        for number in numbers(self.ambient) {
            process::raise_ambient(number).map_err(Error::sys("make ambient", name(number)))?;
        }
        Ok(())
    }
}

/// Returns the capabilities of the `sets` that this process can grant: permitted, and in its
/// bounding set. A user namespace has all that the kernel knows.
pub(crate) fn available(sets: Sets, user_namespace: bool) -> Result<u64> {
    let asked = sets.bounding | sets.effective | sets.permitted | sets.inheritable | sets.ambient;
    let [_, permitted, _] =
        process::capabilities().map_err(Error::sys("read", "the capabilities of minirun"))?;
    let has = |number: &u32| {
        process::in_bounding(*number)
            .is_ok_and(|bounded| user_namespace || (bounded && permitted & 1 << number != 0))
    };
    Ok(numbers(asked)
        .filter(has)
        .fold(0, |set, number| set | 1 << number))
}

fn numbers(set: u64) -> impl Iterator<Item = u32> {
    (0..64).filter(move |number| set & 1 << number != 0)
}

/// Parses a name such as `CAP_CHOWN`.
pub(crate) fn parse(name: &str) -> Result<Capability> {
    let found = NAMES.iter().find(|(_, known, _)| *known == name);
    found.map(|entry| entry.0).ok_or_else(|| {
        Error::invalid(format!(
            "{name:?} is not a capability: use a name such as CAP_CHOWN"
        ))
    })
}

/// The names of all capabilities, in the order of their numbers.
pub(crate) fn names() -> impl Iterator<Item = &'static str> {
    NAMES.iter().map(|(_, name, _)| *name)
}

fn bits(set: Option<&Capabilities>) -> u64 {
    let number = |wanted: &Capability| {
        NAMES
            .iter()
            .find(|(known, _, _)| known == wanted)
            .map_or(0, |entry| 1 << entry.2)
    };
    set.into_iter()
        .flatten()
        .fold(0, |bits, capability| bits | number(capability))
}

fn name(number: u32) -> String {
    NAMES
        .iter()
        .find(|entry| entry.2 == number)
        .map_or_else(|| number.to_string(), |entry| entry.1.to_owned())
}

const NAMES: [(Capability, &str, u32); 41] = [
    (Capability::Chown, "CAP_CHOWN", 0),
    (Capability::DacOverride, "CAP_DAC_OVERRIDE", 1),
    (Capability::DacReadSearch, "CAP_DAC_READ_SEARCH", 2),
    (Capability::Fowner, "CAP_FOWNER", 3),
    (Capability::Fsetid, "CAP_FSETID", 4),
    (Capability::Kill, "CAP_KILL", 5),
    (Capability::Setgid, "CAP_SETGID", 6),
    (Capability::Setuid, "CAP_SETUID", 7),
    (Capability::Setpcap, "CAP_SETPCAP", 8),
    (Capability::LinuxImmutable, "CAP_LINUX_IMMUTABLE", 9),
    (Capability::NetBindService, "CAP_NET_BIND_SERVICE", 10),
    (Capability::NetBroadcast, "CAP_NET_BROADCAST", 11),
    (Capability::NetAdmin, "CAP_NET_ADMIN", 12),
    (Capability::NetRaw, "CAP_NET_RAW", 13),
    (Capability::IpcLock, "CAP_IPC_LOCK", 14),
    (Capability::IpcOwner, "CAP_IPC_OWNER", 15),
    (Capability::SysModule, "CAP_SYS_MODULE", 16),
    (Capability::SysRawio, "CAP_SYS_RAWIO", 17),
    (Capability::SysChroot, "CAP_SYS_CHROOT", 18),
    (Capability::SysPtrace, "CAP_SYS_PTRACE", 19),
    (Capability::SysPacct, "CAP_SYS_PACCT", 20),
    (Capability::SysAdmin, "CAP_SYS_ADMIN", 21),
    (Capability::SysBoot, "CAP_SYS_BOOT", 22),
    (Capability::SysNice, "CAP_SYS_NICE", 23),
    (Capability::SysResource, "CAP_SYS_RESOURCE", 24),
    (Capability::SysTime, "CAP_SYS_TIME", 25),
    (Capability::SysTtyConfig, "CAP_SYS_TTY_CONFIG", 26),
    (Capability::Mknod, "CAP_MKNOD", 27),
    (Capability::Lease, "CAP_LEASE", 28),
    (Capability::AuditWrite, "CAP_AUDIT_WRITE", 29),
    (Capability::AuditControl, "CAP_AUDIT_CONTROL", 30),
    (Capability::Setfcap, "CAP_SETFCAP", 31),
    (Capability::MacOverride, "CAP_MAC_OVERRIDE", 32),
    (Capability::MacAdmin, "CAP_MAC_ADMIN", 33),
    (Capability::Syslog, "CAP_SYSLOG", 34),
    (Capability::WakeAlarm, "CAP_WAKE_ALARM", 35),
    (Capability::BlockSuspend, "CAP_BLOCK_SUSPEND", 36),
    (Capability::AuditRead, "CAP_AUDIT_READ", 37),
    (Capability::Perfmon, "CAP_PERFMON", 38),
    (Capability::Bpf, "CAP_BPF", 39),
    (Capability::CheckpointRestore, "CAP_CHECKPOINT_RESTORE", 40),
];

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Sets {
        Sets::from_spec(&serde_json::from_str(text).unwrap())
    }

    #[test]
    fn sets_as_bits() {
        let sets = parse(
            r#"{"bounding": ["CAP_CHOWN", "CAP_CHECKPOINT_RESTORE"], "effective": ["CAP_KILL"]}"#,
        );
        assert_eq!(sets.bounding, 1 | 1 << 40);
        assert_eq!(sets.effective, 1 << 5);
        assert_eq!((sets.permitted, sets.inheritable, sets.ambient), (0, 0, 0));
        assert_eq!(parse("{}"), Sets::default());
        assert!(
            serde_json::from_str::<LinuxCapabilities>(r#"{"bounding": ["CAP_NOSUCH"]}"#).is_err()
        );
    }

    #[test]
    fn capabilities_that_can_not_be_granted_are_named() {
        let check = |asked: &str, granted: &str, warning: &str| {
            let (sets, warnings) = parse(asked).grantable(0xff);
            assert_eq!(sets, parse(granted), "{asked}");
            assert!(
                matches!(&warnings[..], [only] if only.ends_with(warning)),
                "{warnings:?}"
            );
        };
        check(
            r#"{"bounding": ["CAP_CHOWN", "CAP_BPF"], "permitted": ["CAP_BPF"]}"#,
            r#"{"bounding": ["CAP_CHOWN"]}"#,
            "does not have them: CAP_BPF",
        );
        check(
            r#"{"effective": ["CAP_KILL"]}"#,
            "{}",
            "permitted: CAP_KILL",
        );
        check(
            r#"{"inheritable": ["CAP_KILL"]}"#,
            "{}",
            "bounding set: CAP_KILL",
        );
        check(
            r#"{"permitted": ["CAP_KILL"], "ambient": ["CAP_KILL"]}"#,
            r#"{"permitted": ["CAP_KILL"]}"#,
            "inheritable: CAP_KILL",
        );
    }

    #[test]
    fn numbers_are_in_order() {
        for (index, (capability, name, number)) in NAMES.iter().enumerate() {
            assert_eq!(index as u32, *number);
            assert_eq!(format!("CAP_{capability}"), *name);
        }
    }
}
