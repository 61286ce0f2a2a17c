//! Capabilities, security options and sysctls.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::ParseError;

/// The value of `--cap-add` or `--cap-drop`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum CapabilityName {
    /// Every capability.
    All,
    /// A single capability.
    One(Capability),
}

impl FromStr for CapabilityName {
    type Err = ParseError;

    /// Parses `ALL` or the name of a capability, with or without `CAP_`, in upper or lower case.
    fn from_str(text: &str) -> Result<Self, ParseError> {
        match text.to_ascii_uppercase().as_str() {
            "ALL" | "CAP_ALL" => Ok(CapabilityName::All),
            _ => text.parse().map(CapabilityName::One),
        }
    }
}

/// A capability, as capabilities(7) has them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Capability(u8);

/// The names of all capabilities, in the order of their numbers in linux/capability.h.
const CAPABILITIES: [&str; 41] = [
    "CHOWN",
    "DAC_OVERRIDE",
    "DAC_READ_SEARCH",
    "FOWNER",
    "FSETID",
    "KILL",
    "SETGID",
    "SETUID",
    "SETPCAP",
    "LINUX_IMMUTABLE",
    "NET_BIND_SERVICE",
    "NET_BROADCAST",
    "NET_ADMIN",
    "NET_RAW",
    "IPC_LOCK",
    "IPC_OWNER",
    "SYS_MODULE",
    "SYS_RAWIO",
    "SYS_CHROOT",
    "SYS_PTRACE",
    "SYS_PACCT",
    "SYS_ADMIN",
    "SYS_BOOT",
    "SYS_NICE",
    "SYS_RESOURCE",
    "SYS_TIME",
    "SYS_TTY_CONFIG",
    "MKNOD",
    "LEASE",
    "AUDIT_WRITE",
    "AUDIT_CONTROL",
    "SETFCAP",
    "MAC_OVERRIDE",
    "MAC_ADMIN",
    "SYSLOG",
    "WAKE_ALARM",
    "BLOCK_SUSPEND",
    "AUDIT_READ",
    "PERFMON",
    "BPF",
    "CHECKPOINT_RESTORE",
];

impl Capability {
    /// Returns the capability's number in linux/capability.h.
    pub fn number(self) -> u8 {
        self.0
    }
}

impl FromStr for Capability {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let upper = text.to_ascii_uppercase();
        let bare = upper.strip_prefix("CAP_").unwrap_or(&upper);
        let found = (0_u8..).zip(CAPABILITIES).find(|(_, name)| *name == bare);
        found.map(|(number, _)| Capability(number)).ok_or_else(|| {
            let why = "it is not a capability";
            ParseError::new("capability", text, why, "NET_ADMIN or ALL")
        })
    }
}

impl TryFrom<String> for Capability {
    type Error = ParseError;

    fn try_from(text: String) -> Result<Self, ParseError> {
        text.parse()
    }
}

impl From<Capability> for String {
    fn from(capability: Capability) -> String {
        format!("CAP_{}", CAPABILITIES[usize::from(capability.0)])
    }
}

/// The value of `--security-opt`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SecurityOption {
    /// `no-new-privileges[=true|false]`: whether processes are kept from gaining privileges.
    NoNewPrivileges(bool),
    /// `seccomp=unconfined`: the container has no seccomp filter.
    SeccompUnconfined,
    /// `seccomp=FILE`: a filter in OCI format.
    SeccompFile(PathBuf),
    /// `seccomp={…}`: the content of such a file, as Docker's clients send it.
    SeccompFilter(String),
    /// `apparmor=PROFILE`: a loaded profile, or `unconfined`.
    #[serde(rename = "apparmor")]
    AppArmor(String),
    /// `label=disable`: no SELinux label, which is always the case here.
    NoLabel,
    /// `systempaths=unconfined`: nothing masked or read-only below /proc and /sys.
    SystemPathsUnconfined,
}

impl FromStr for SecurityOption {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let fail = |why: &str| {
            ParseError::new(
                "security option",
                text,
                why,
                "no-new-privileges, seccomp=FILE or apparmor=unconfined",
            )
        };
        let (key, value) = text.split_once(['=', ':']).unwrap_or((text, ""));
        match (key, value) {
            ("no-new-privileges", "" | "true") => Ok(SecurityOption::NoNewPrivileges(true)),
            ("no-new-privileges", "false") => Ok(SecurityOption::NoNewPrivileges(false)),
            ("seccomp", "unconfined") => Ok(SecurityOption::SeccompUnconfined),
            ("seccomp", "") => Err(fail("the file is missing")),
            ("seccomp", json) if json.starts_with('{') => {
                Ok(SecurityOption::SeccompFilter(json.to_owned()))
            }
            ("seccomp", file) => Ok(SecurityOption::SeccompFile(file.into())),
            ("systempaths", "unconfined") => Ok(SecurityOption::SystemPathsUnconfined),
            ("apparmor", "") => Err(fail("the profile is missing")),
            ("apparmor", profile) => Ok(SecurityOption::AppArmor(profile.to_owned())),
            ("label", "disable") => Ok(SecurityOption::NoLabel),
            ("label", _) => Err(fail("SELinux labels are not supported")),
            _ => Err(fail("it is unknown")),
        }
    }
}

impl fmt::Display for SecurityOption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SecurityOption::NoNewPrivileges(set) => write!(f, "no-new-privileges={set}"),
            SecurityOption::SeccompUnconfined => f.write_str("seccomp=unconfined"),
            SecurityOption::SeccompFile(file) => write!(f, "seccomp={}", file.display()),
            SecurityOption::SeccompFilter(json) => write!(f, "seccomp={json}"),
            SecurityOption::AppArmor(profile) => write!(f, "apparmor={profile}"),
            SecurityOption::NoLabel => f.write_str("label=disable"),
            SecurityOption::SystemPathsUnconfined => f.write_str("systempaths=unconfined"),
        }
    }
}

/// `--sysctl NAME=VALUE`: a kernel parameter of the container's own namespaces.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sysctl {
    /// The name of the parameter, with dots between its parts.
    pub name: String,
    /// The value, as it is written into the parameter's file.
    pub value: String,
}

const SYSCTL: &str = "net.core.somaxconn=1024";
const IPC_SYSCTLS: [&str; 9] = [
    "kernel.msgmax",
    "kernel.msgmnb",
    "kernel.msgmni",
    "kernel.sem",
    "kernel.shmall",
    "kernel.shmmax",
    "kernel.shmmni",
    "kernel.shm_rmid_forced",
    "kernel.domainname",
];

impl Sysctl {
    /// Checks a setting.
    pub fn new(name: &str, value: &str) -> Result<Self, ParseError> {
        let fail = |why: &str| ParseError::new("sysctl", name, why, SYSCTL);
        let name = name.trim().replace('/', ".");
        let own = name.starts_with("net.")
            || name.starts_with("fs.mqueue.")
            || IPC_SYSCTLS.contains(&name.as_str());
        if name.is_empty() || name.split('.').any(str::is_empty) {
            return Err(fail("it is not a valid name"));
        }
        if !own {
            return Err(fail("it is not namespaced: it would change the host"));
        }
        Ok(Sysctl {
            name,
            value: value.to_owned(),
        })
    }

    /// Whether it belongs to the network namespace.
    pub fn is_network(&self) -> bool {
        self.name.starts_with("net.")
    }
}

impl FromStr for Sysctl {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        match text.split_once('=') {
            Some((name, value)) => Sysctl::new(name, value),
            None => Err(ParseError::new("sysctl", text, "it has no =", SYSCTL)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn capabilities_are_read() {
        fn check(text: &str, expected: Option<CapabilityName>) {
            assert_eq!(text.parse().ok(), expected, "{text:?}");
        }
        check("NET_ADMIN", Some(CapabilityName::One(Capability(12))));
        check("net_admin", Some(CapabilityName::One(Capability(12))));
        check("CAP_SYS_ADMIN", Some(CapabilityName::One(Capability(21))));
        check("all", Some(CapabilityName::All));
        check("CAP_NOTHING", None);
        check("", None);
        let written = serde_json::to_string(&Capability(40)).unwrap();
        assert_eq!(written, r#""CAP_CHECKPOINT_RESTORE""#);
        assert_eq!(
            serde_json::from_str::<Capability>(&written).unwrap(),
            Capability(40)
        );
    }

    #[test]
    fn options_are_read() {
        fn check(text: &str, expected: Option<SecurityOption>) {
            assert_eq!(text.parse().ok(), expected, "{text:?}");
        }
        check(
            "no-new-privileges",
            Some(SecurityOption::NoNewPrivileges(true)),
        );
        check(
            "no-new-privileges:true",
            Some(SecurityOption::NoNewPrivileges(true)),
        );
        check(
            "no-new-privileges=false",
            Some(SecurityOption::NoNewPrivileges(false)),
        );
        check(
            "seccomp=unconfined",
            Some(SecurityOption::SeccompUnconfined),
        );
        check(
            "seccomp:/a/b.json",
            Some(SecurityOption::SeccompFile("/a/b.json".into())),
        );
        check(
            "apparmor=mine",
            Some(SecurityOption::AppArmor("mine".to_owned())),
        );
        check("apparmor=", None);
        check("label=disable", Some(SecurityOption::NoLabel));
        check("seccomp=", None);
        check("what", None);
    }

    #[test]
    fn sysctls_of_the_host_are_refused() {
        fn check(text: &str, valid: bool) {
            assert_eq!(text.parse::<Sysctl>().is_ok(), valid, "{text:?}");
        }
        check("net.core.somaxconn=1024", true);
        check("net/ipv4/ip_forward=1", true);
        check("kernel.shmmax=1", true);
        check("fs.mqueue.msg_max=1", true);
        check("vm.swappiness=1", false);
        check("kernel.panic=1", false);
        check("net..x=1", false);
        check("net.core.somaxconn", false);
    }
}
