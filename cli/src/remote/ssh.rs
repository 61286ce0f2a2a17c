//! Command lines for ssh(1). The user's own configuration applies.

use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;

use crate::caller::variable;

/// The exit code of ssh if the connection has failed.
pub(crate) const CONNECTION_FAILED: i32 = 255;

/// The path of a socket has at most 104 bytes on some systems. Ours adds 46 to its directory, and
/// ssh 17 more while it creates it.
const MAX_DIRECTORY: usize = 40;

/// Runs a shell command on `[USER@]HOST[:PORT]`. The connection stays open for a minute, so that
/// the next command needs no login. A dead one is given up after 45 seconds.
pub(crate) fn command(host: &str, line: &str) -> Command {
    let mut ssh = Command::new("ssh");
    #[cfg(target_os = "linux")]
    sys::user_namespace::start_as_ordinary_user(&mut ssh);
    // Ctrl-C is for the command, not for its connection. So ssh can't ask questions either.
    ssh.process_group(0).args([
        "-T",
        "-oBatchMode=yes",
        "-oConnectTimeout=30",
        "-oServerAliveInterval=15",
    ]);
    if let Some(directory) = socket_directory() {
        ssh.args(["-oControlMaster=auto", "-oControlPersist=60", "-S"])
            .arg(directory.join("mini-%C"));
    }
    let (name, port) = split_port(host);
    ssh.args(port.into_iter().flat_map(|port| ["-p", port]));
    ssh.args(["--", &name, line]);
    ssh
}

/// The error if ssh can't be started.
pub(crate) fn not_installed(error: std::io::Error) -> String {
    format!("start ssh: {error}; install OpenSSH's client")
}

/// What to do if ssh can't connect.
pub(crate) fn login_hint(host: &str) -> String {
    format!(
        "the connection to {host} has failed; `ssh ssh://{host} true` must work without asking anything"
    )
}

/// A directory that only the user can write to.
fn socket_directory() -> Option<PathBuf> {
    let candidates = [
        variable("XDG_RUNTIME_DIR"),
        variable("HOME").map(|home| home + "/.ssh"),
    ];
    let short = candidates
        .into_iter()
        .flatten()
        .filter(|path| path.starts_with('/') && path.len() <= MAX_DIRECTORY);
    short
        .map(PathBuf::from)
        .find(|path| nix::unistd::access(path, nix::unistd::AccessFlags::W_OK).is_ok())
}

fn split_port(host: &str) -> (String, Option<&str>) {
    let (name, port) = match host.rsplit_once(':') {
        Some((name, port)) if name.ends_with(']') || !name.contains(':') => (name, Some(port)),
        _ => (host, None),
    };
    (name.replace(['[', ']'], ""), port)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_port_is_told_from_an_address() {
        for (host, name, port) in [
            ("prod", "prod", None),
            ("me@prod:22", "me@prod", Some("22")),
            ("me@[fd00::1]", "me@fd00::1", None),
            ("[fd00::1]:22", "fd00::1", Some("22")),
        ] {
            assert_eq!(split_port(host), (name.to_owned(), port));
        }
    }
}
