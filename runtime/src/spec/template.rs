//! The template that `minirun spec` writes: a shell in its own namespaces.

use serde_json::{Value, json};

use crate::system_paths;

/// The text of a `config.json`.
pub(crate) fn template() -> Value {
    let capabilities = ["CAP_AUDIT_WRITE", "CAP_KILL", "CAP_NET_BIND_SERVICE"];
    let mount = |destination: &str, kind: &str, options: &[&str]| json!({"destination": destination, "type": kind, "source": kind, "options": options});
    let namespaces =
        ["pid", "network", "ipc", "uts", "mount", "cgroup"].map(|kind| json!({"type": kind}));
    json!({
        "ociVersion": crate::state::OCI_VERSION,
        "process": {
            "terminal": true,
            "user": {"uid": 0, "gid": 0},
            "args": ["sh"],
            "env": ["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "TERM=xterm"],
            "cwd": "/",
            "capabilities": {"bounding": capabilities, "effective": capabilities, "permitted": capabilities},
            "rlimits": [{"type": "RLIMIT_NOFILE", "hard": 1024, "soft": 1024}],
            "noNewPrivileges": true,
        },
        "root": {"path": "rootfs", "readonly": true},
        "hostname": "minirun",
        "mounts": [
            mount("/proc", "proc", &["nosuid", "noexec", "nodev"]),
            mount("/dev", "tmpfs", &["nosuid", "strictatime", "mode=755", "size=65536k"]),
            mount("/dev/pts", "devpts", &["nosuid", "noexec", "newinstance", "ptmxmode=0666", "mode=0620", "gid=5"]),
            mount("/dev/shm", "tmpfs", &["nosuid", "noexec", "nodev", "mode=1777", "size=65536k"]),
            mount("/dev/mqueue", "mqueue", &["nosuid", "noexec", "nodev"]),
            mount("/sys", "sysfs", &["nosuid", "noexec", "nodev", "ro"]),
            mount("/sys/fs/cgroup", "cgroup", &["nosuid", "noexec", "nodev", "relatime", "ro"]),
        ],
        "linux": {
            "resources": {"devices": [{"allow": false, "access": "rwm"}]},
            "namespaces": namespaces,
            "maskedPaths": system_paths::masked(),
            "readonlyPaths": system_paths::read_only(),
        },
    })
}

/// The template for an ordinary user, who becomes root of a user namespace and keeps the host's
/// network.
pub(crate) fn rootless(uid: u32, gid: u32) -> Value {
    let mut config = template();
    let linux = &mut config["linux"];
    let namespaces = ["pid", "ipc", "uts", "mount", "cgroup", "user"];
    linux["namespaces"] = json!(namespaces.map(|kind| json!({"type": kind})));
    linux["uidMappings"] = json!([{"containerID": 0, "hostID": uid, "size": 1}]);
    linux["gidMappings"] = json!([{"containerID": 0, "hostID": gid, "size": 1}]);
    linux["resources"] = json!({});
    let mounts = config["mounts"].as_array_mut().into_iter().flatten();
    for options in mounts.filter_map(|mount| mount["options"].as_array_mut()) {
        // The group of terminals is not mapped.
        options.retain(|option| option != "gid=5");
    }
    config
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_template_is_a_specification() {
        let text = super::template().to_string();
        let spec = crate::spec::parse(text.as_bytes()).unwrap();
        assert_eq!(spec.mounts().as_ref().unwrap().len(), 7);
    }
}
