//! Containers of an ordinary user.
//!
//! [`enter`] makes the calling process root of a user namespace and a mount namespace that all
//! processes of this user's engine share. After that, the engine works as it does for root. The
//! process stays in the host's network namespace; see [`network::Networks::rootless`].
//!
//! ```text
//! minictl ── joins the user's user and mount namespaces, through any process that is still in them; or creates them, with newuidmap
//!    │       stays in the host's network namespace: pulls, reserved ports and --network host are the host's
//!    ├─ a thread in the private network namespace     bridges, veth pairs, nftables and the resolver, as for root
//!    ├─ minictl internal uplink                       while there are endpoints: slirp4netns for the way out, the proxy for published ports
//!    └─ minirun monitor                               as for root; with the delegated cgroup, or with none
//! ```
//!
//! The private network namespace is mounted in the shared mount namespace, so no process exists
//! just to keep any of them. The roots are `$XDG_DATA_HOME/mini` and `$XDG_RUNTIME_DIR/mini`.
//! Overlays are mounted with `userxattr`. `docs/guides/rootless.md` has what users see.

mod ids;
mod namespaces;

use std::fs::{self, DirBuilder};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::Path;

use nix::unistd::{getegid, geteuid};
use sys::user_namespace;

use crate::config::Config;
use crate::error::{Error, Result};
use crate::session;

pub(crate) use namespaces::private_network;

/// Whether this process works for an ordinary user, and not for root.
pub fn is_rootless() -> bool {
    user_namespace::ordinary_user().is_some()
}

/// Makes an ordinary user root of that user's own namespaces, so that
/// [`Engine::open`](crate::Engine::open) can follow. Does nothing for root, or if it was done
/// before. The calling process must have one thread.
///
/// # Errors
/// [`Error::Environment`] says what the host lacks and how to add it, or that the directories of
/// `config` are another user's.
pub fn enter(config: &Config) -> Result<()> {
    let uid = geteuid();
    let gid = getegid();
    if uid.is_root() {
        return Ok(());
    }
    own_directory(&config.data_root, "XDG_DATA_HOME")?;
    own_directory(&config.run_root, "XDG_RUNTIME_DIR")?;
    session::join_user_manager(uid.as_raw(), &config.cgroup_parent);
    namespaces::enter(&config.run_root, || ids::Mappings::of(uid, gid))
}

/// Whether containers get cgroups. Without them, they can't have limits, be paused or be measured.
/// Call [`enter`] first.
pub fn has_cgroups(config: &Config) -> bool {
    runtime::cgroup::is_usable(&config.cgroup_parent)
}

/// Why the containers of an ordinary user get no cgroups, and what to do. Call [`enter`] first.
pub fn cgroup_problem(config: &Config) -> Option<String> {
    (is_rootless() && !has_cgroups(config)).then(|| {
        "no cgroup is delegated to you, so limits, `pause` and `stats` don't work: they need cgroup v2 and a systemd user session with \
         the package dbus-user-session"
            .to_owned()
    })
}

/// What an ordinary user can't do on this host although it could be enabled: one sentence each,
/// with what to do.
pub fn problems(config: &Config) -> Vec<String> {
    let Some(uid) = user_namespace::ordinary_user() else {
        return Vec::new();
    };
    let mut problems = Vec::from_iter(network::uplink_problem());
    problems.extend(cgroup_problem(config));
    if session::ends_at_logout(uid) {
        problems.push(
            "your containers end when you log out: run `loginctl enable-linger` to keep them"
                .to_owned(),
        );
    }
    problems
}

/// Creates a root directory if it is missing. Refuses one that another user could read or prepare.
fn own_directory(path: &Path, variable: &str) -> Result<()> {
    let made = DirBuilder::new().recursive(true).mode(0o700).create(path);
    let problem = match made.and_then(|()| fs::metadata(path)) {
        Ok(found) if found.uid() == geteuid().as_raw() => return Ok(()),
        Ok(_) => "it belongs to another user".to_owned(),
        Err(error) => error.kind().to_string(),
    };
    Err(Error::Environment(format!(
        "can't use {}: {problem}; set {variable} to a directory of your own, or run the command with sudo",
        path.display()
    )))
}
