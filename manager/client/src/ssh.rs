//! Command lines for ssh(1). The user's own configuration applies.

use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use sha2::{Digest, Sha256};

use crate::variable;

/// The exit code of ssh if the connection has failed.
pub const CONNECTION_FAILED: i32 = 255;

/// The path of a socket has at most 104 bytes on some systems. Ours adds 46 to its directory, and
/// ssh 17 more while it creates it.
const MAX_DIRECTORY: usize = 40;

/// The most jump hosts that are looked up for one destination. It ends a circle of them.
const MAX_HOPS: usize = 8;

/// The end of a destination whose login must stay the ordinary user that it is.
const WITHOUT_SUDO: &str = "?sudo=no";

/// A script that runs its arguments as root, if the login may do that without a password. The
/// program is looked up first, so that a missing one has a shell's exit code, 127.
const AS_ROOT: &str = r#"p=$(command -v "$1") || exit 127; shift; if [ "$(id -u)" -ne 0 ] && sudo -n true </dev/null >/dev/null 2>&1; then exec sudo -n "$p" "$@"; fi; exec "$p" "$@""#;

/// Whether a text has the form `[USER@]HOST[:PORT][?sudo=no]`, and can't be taken for an option.
pub(crate) fn is_destination(text: &str) -> bool {
    let address = address(text);
    !address.is_empty()
        && !address.starts_with('-')
        && !address.ends_with('@')
        && !address.contains('?')
}

/// Returns `[USER@]HOST[:PORT]` of a destination.
pub fn address(host: &str) -> &str {
    host.strip_suffix(WITHOUT_SUDO).unwrap_or(host)
}

/// Returns a destination with the same user, port and settings on another host; `None` if `name` is
/// neither a host name nor an IPv4 address.
pub(crate) fn with_host_name(host: &str, name: &str) -> Option<String> {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || ".-_".contains(letter);
    if !name.starts_with(|letter: char| letter.is_ascii_alphanumeric())
        || !name.chars().all(is_plain)
    {
        return None;
    }

    let (login, port) = split_port(address(host));
    let user = login.rfind('@').map_or("", |at| &login[..=at]);
    let port = port.map_or_else(String::new, |port| format!(":{port}"));
    let settings = &host[address(host).len()..];
    Some(format!("{user}{name}{port}{settings}"))
}

/// Runs a program with its arguments on a destination: as root if the login is root or has sudo
/// without a password, unless the destination ends with `?sudo=no`.
///
/// The connection stays open for a minute, so that the next command for the same destination needs
/// no login. A dead one is given up after 45 seconds.
pub fn command(host: &str, words: &[&str]) -> Command {
    let line = shell_line(host, words);
    let host = address(host);
    // The user is left out, because people may write a password after it.
    sys::debug_log::child_process("ssh", host.rsplit('@').next());

    let mut ssh = program();
    ssh.args([
        "-T",
        "-oBatchMode=yes",
        "-oConnectTimeout=10",
        "-oServerAliveInterval=15",
    ]);

    match control_socket(host) {
        Some(socket) => ssh
            .args(["-oControlMaster=auto", "-oControlPersist=60", "-S"])
            .arg(socket),
        // The user's own `ControlPath` may not tell the destinations apart either.
        None => ssh.args(["-S", "none"]),
    };
    ssh.args(destination(host)).arg(line);
    ssh
}

/// Returns the line for the shell of the login that runs a program, as [`command`] describes it.
pub fn shell_line(host: &str, words: &[&str]) -> String {
    let mut all = Vec::new();
    if !host.ends_with(WITHOUT_SUDO) {
        all.extend(["sh", "-c", AS_ROOT, "minictl"]);
    }
    all.extend(words);
    let quoted = all
        .iter()
        .map(|word| format!("'{}'", word.replace('\'', r"'\''")));
    quoted.collect::<Vec<_>>().join(" ")
}

/// Returns the name or address that ssh connects to for a destination, which may be an alias.
pub fn host_name(host: &str) -> Option<String> {
    let settings = configuration(address(host))?;
    let name = settings
        .lines()
        .find_map(|line| line.strip_prefix("hostname "));
    name.map(str::to_owned)
}

fn program() -> Command {
    let mut ssh = Command::new("ssh");
    #[cfg(target_os = "linux")]
    sys::user_namespace::start_as_ordinary_user(&mut ssh);
    // Ctrl-C is for the command, not for its connection. So ssh can't ask questions either.
    ssh.process_group(0);
    ssh
}

/// The arguments that name a destination. No option can follow them.
fn destination(host: &str) -> Vec<String> {
    let host = without_password(host);
    let (name, port) = split_port(&host);
    let mut arguments = Vec::new();
    if let Some(port) = port {
        arguments.extend(["-p".to_owned(), port.to_owned()]);
    }
    arguments.extend(["--".to_owned(), name]);
    arguments
}

/// Removes the password from `USER:PASSWORD@HOST`. ssh can't use it, and all users of this machine
/// could read it for as long as the connection stays open.
fn without_password(host: &str) -> String {
    match host.rsplit_once('@') {
        Some((login, server)) => format!("{}@{server}", login.split(':').next().unwrap_or(login)),
        None => host.to_owned(),
    }
}

/// The socket of the shared connection to a destination; `None` if it can't be shared.
///
/// ssh's own name for it, `%C`, depends only on the address, the port and the user. Two servers
/// with the same private address behind different jump hosts would get the same connection.
fn control_socket(host: &str) -> Option<PathBuf> {
    let directory = socket_directory()?;
    let digest = Sha256::digest(route(host, configuration)?);
    let name: String = digest[..20]
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect();
    Some(directory.join(format!("mini-{name}")))
}

/// Describes all that decides where a connection ends: the name and the `configuration` of the
/// destination and of each jump host. Returns `None` if that isn't known. A `ProxyCommand` may lead
/// to another server each time, for example with another `AWS_PROFILE`.
fn route(host: &str, configuration: impl Fn(&str) -> Option<String>) -> Option<String> {
    let mut route = String::new();
    let mut hops = vec![host.to_owned()];

    for _ in 0..=MAX_HOPS {
        let hop = hops.pop()?;
        let settings = configuration(&hop)?;

        for (key, value) in settings.lines().filter_map(|line| line.split_once(' ')) {
            match key {
                "proxycommand" => return None,
                // ssh replaces tokens such as `%h` only when it connects.
                "proxyjump" if value.contains('%') => return None,
                "proxyjump" => hops.extend(
                    value
                        .split(',')
                        .map(|jump| jump.trim_start_matches("ssh://").to_owned()),
                ),
                _ => {}
            }
        }

        route.push_str(&format!("{hop}\n{settings}\n"));
        if hops.is_empty() {
            return Some(route);
        }
    }
    None
}

/// The settings that ssh would use for a destination, as `ssh -G` prints them. If they can't be
/// read, the connection itself reports why.
fn configuration(host: &str) -> Option<String> {
    sys::debug_log::child_process("ssh", ["-G"]);

    let mut ssh = program();
    ssh.args(["-T", "-G"]).args(destination(host));
    let output = ssh.stdin(Stdio::null()).output().ok()?;
    let settings = String::from_utf8(output.stdout).ok()?;
    output.status.success().then_some(settings)
}

/// The error if ssh can't be started.
pub fn not_installed(error: std::io::Error) -> String {
    format!("start ssh: {error}; install OpenSSH's client")
}

/// What to do if ssh can't connect.
pub fn login_hint(host: &str) -> String {
    let host = address(host);
    format!(
        "the connection to {host} has failed. If the host is down, name another manager with -H; a context (`minictl context create`) does that by itself. If it is up, check that `ssh ssh://{host} true` works without a prompt"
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
    fn only_a_known_route_is_shared() {
        let route_to = |host: &str, bastion: &str| {
            route(host, |name| {
                let settings = match name {
                    "live" | "alias" => "hostname 10.0.0.5\nproxyjump first,me@bastion:22",
                    "first" => "hostname 192.0.2.9",
                    "me@bastion:22" => bastion,
                    _ => return None,
                };
                Some(settings.to_owned())
            })
        };
        let live = route_to("live", "hostname 192.0.2.1");
        assert!(live.is_some());
        assert_eq!(live, route_to("live", "hostname 192.0.2.1"));
        assert_ne!(live, route_to("alias", "hostname 192.0.2.1"));
        assert_ne!(live, route_to("live", "hostname 192.0.2.2"));
        for unknown in [
            "proxycommand nc $TARGET 22",
            "proxyjump live",
            "proxyjump gate-%h",
        ] {
            assert_eq!(route_to("live", unknown), None, "{unknown}");
        }
        assert_eq!(route_to("unreadable", ""), None);
    }

    #[test]
    fn another_manager_is_reached_with_the_same_login() {
        for (host, name, expected) in [
            ("prod", "node2", Some("node2")),
            (
                "me@prod:22?sudo=no",
                "10.0.0.2",
                Some("me@10.0.0.2:22?sudo=no"),
            ),
            ("prod", "root@node2", None),
            ("prod", "-v", None),
        ] {
            assert_eq!(with_host_name(host, name).as_deref(), expected);
        }
    }

    #[test]
    fn ssh_gets_no_password_as_an_argument() {
        assert_eq!(
            destination("me:w@rd@prod:22"),
            ["-p", "22", "--", "me@prod"]
        );
        assert_eq!(destination("me@[fd00::1]"), ["--", "me@fd00::1"]);
    }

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
