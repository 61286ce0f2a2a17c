//! Sysctls that belong to the container's own namespaces.

use std::collections::HashMap;

use super::namespaces::{Kind, Namespaces};
use crate::error::{Error, Result};

/// A file below `/proc/sys` and what to write into it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Setting {
    /// Its name in the specification.
    pub(crate) name: String,
    /// The path of the file below `/proc`.
    pub(crate) path: String,
    pub(crate) value: String,
}

const IPC: [&str; 8] = [
    "msgmax",
    "msgmnb",
    "msgmni",
    "sem",
    "shmall",
    "shmmax",
    "shmmni",
    "shm_rmid_forced",
];

/// Checks the settings, and sorts them by name. Settings that would affect the host are refused.
pub(crate) fn plan(
    settings: Option<&HashMap<String, String>>,
    namespaces: &Namespaces,
) -> Result<Vec<Setting>> {
    let mut planned = Vec::new();
    for (name, value) in settings.into_iter().flatten() {
        // As in sysctl.d(5): if the first separator is a dot, a slash stands for a dot in a name.
        let dotted = name.matches(['.', '/']).next() == Some(".");
        let swap = |letter| match letter {
            '.' if dotted => '/',
            '/' if dotted => '.',
            other => other,
        };
        let slashed: String = name.chars().map(swap).collect();
        let parts: Vec<&str> = slashed.split('/').collect();
        if parts.iter().any(|part| ["", ".", ".."].contains(part)) {
            return Err(Error::invalid(format!("sysctl {name} is not a valid name")));
        }
        let owner = match parts.as_slice() {
            ["net", ..] => Kind::Network,
            ["kernel", leaf] if IPC.contains(leaf) => Kind::Ipc,
            ["fs", "mqueue", ..] => Kind::Ipc,
            ["user", _] => Kind::User,
            ["kernel", "domainname" | "hostname"] => Kind::Uts,
            _ => {
                return Err(Error::invalid(format!(
                    "sysctl {name} is not namespaced: it would change the host"
                )));
            }
        };
        if !namespaces.has(owner) {
            return Err(Error::invalid(format!(
                "sysctl {name} needs a private {} namespace: it would change the host",
                owner.name()
            )));
        }
        planned.push(Setting {
            name: name.clone(),
            path: format!("sys/{slashed}"),
            value: value.clone(),
        });
    }
    planned.sort();
    Ok(planned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_settings_of_own_namespaces_are_allowed() {
        let namespaces = |kinds: &str| {
            let list: Vec<_> = kinds
                .split(' ')
                .filter(|kind| !kind.is_empty())
                .map(|kind| format!(r#"{{"type": "{kind}"}}"#))
                .collect();
            Namespaces::from_spec(
                &serde_json::from_str::<Vec<_>>(&format!("[{}]", list.join(","))).unwrap(),
            )
            .unwrap()
        };
        let check = |name: &str, kinds: &str, path: Option<&str>| {
            let settings = HashMap::from([(name.to_owned(), "1".to_owned())]);
            let planned = plan(Some(&settings), &namespaces(kinds));
            assert_eq!(
                planned
                    .as_ref()
                    .ok()
                    .map(|planned| planned[0].path.as_str()),
                path,
                "{name}: {planned:?}"
            );
            if let Err(error) = planned {
                assert!(error.chain().contains(name), "{name}: {}", error.chain());
            }
        };
        check(
            "net.ipv4.ip_forward",
            "network",
            Some("sys/net/ipv4/ip_forward"),
        );
        check(
            "net/ipv4/conf/eth0.5/forwarding",
            "network",
            Some("sys/net/ipv4/conf/eth0.5/forwarding"),
        );
        check(
            "net.ipv4.conf.eth0/5.forwarding",
            "network",
            Some("sys/net/ipv4/conf/eth0.5/forwarding"),
        );
        check("net.ipv4.ip_forward", "ipc", None);
        check("kernel.msgmax", "ipc", Some("sys/kernel/msgmax"));
        check("kernel.msgmax", "", None);
        check("fs.mqueue.msg_max", "ipc", Some("sys/fs/mqueue/msg_max"));
        check("kernel.domainname", "uts", Some("sys/kernel/domainname"));
        check("vm.swappiness", "ipc network uts", None);
        check("kernel.../../../etc/x", "ipc network uts", None);
        check("net/../vm/swappiness", "network", None);
        check("net..ipv4", "network", None);
        check("", "network", None);
        assert!(plan(None, &namespaces("")).unwrap().is_empty());
    }
}
