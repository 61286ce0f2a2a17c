//! Lookups of hosts, users and groups in a statically linked program.
//!
//! glibc loads the modules that `/etc/nsswitch.conf` names even into a static program, and those of
//! another glibc version can crash it. See nss(5). Users and groups of a directory service such as
//! LDAP are therefore looked up with the host's own getent(1).

use std::io;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use nix::unistd::{Gid, Group, Uid};

use crate::debug_log::Logged;

const IS_STATIC: bool = cfg!(target_feature = "crt-static");

/// Restricts this process to the sources that are built into glibc: the files in `/etc`, and DNS.
/// Call it first in `main`. It does nothing in a dynamically linked program.
pub fn use_built_in_sources() {
    unsafe extern "C" {
        fn __nss_configure_lookup(
            database: *const libc::c_char,
            sources: *const libc::c_char,
        ) -> libc::c_int;
    }
    if !IS_STATIC {
        return;
    }
    for (database, sources) in [
        (c"hosts", c"files dns"),
        (c"passwd", c"files"),
        (c"group", c"files"),
    ] {
        // SAFETY: both arguments are C strings that live as long as the program.
        let status = unsafe { __nss_configure_lookup(database.as_ptr(), sources.as_ptr()) };
        debug_assert_eq!(status, 0, "glibc knows {database:?}");
    }
}

/// A user of this host.
pub struct User {
    /// The login name.
    pub name: String,
    /// The home directory.
    pub home: PathBuf,
}

/// The user with this ID, if there is one.
pub fn user(uid: u32) -> io::Result<Option<User>> {
    match nix::unistd::User::from_uid(Uid::from_raw(uid))? {
        None if IS_STATIC => Ok(getent("passwd", &uid.to_string())?.map(
            |[name, _, _, _, _, home, _]| User {
                name,
                home: home.into(),
            },
        )),
        found => Ok(found.map(|user| User {
            name: user.name,
            home: user.dir,
        })),
    }
}

/// The ID of the group with this name, if there is one.
pub fn group(name: &str) -> io::Result<Option<Gid>> {
    match Group::from_name(name)? {
        None if IS_STATIC => getent("group", name)?
            .map(|[_, _, id, _]| id.parse().map(Gid::from_raw).map_err(io::Error::other))
            .transpose(),
        found => Ok(found.map(|group| group.gid)),
    }
}

/// The fields of an entry. A host without `getent` has no modules either.
fn getent<const FIELDS: usize>(database: &str, key: &str) -> io::Result<Option<[String; FIELDS]>> {
    const NO_SUCH_KEY: i32 = 2;
    let output = match Command::new("/usr/bin/getent")
        .args([database, key])
        .stdin(Stdio::null())
        .logged()
        .output()
    {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        output => output?,
    };
    let text = String::from_utf8_lossy(&output.stdout);
    let fields: Vec<_> = text.trim_end().split(':').map(str::to_owned).collect();
    match (output.status.code(), fields.try_into()) {
        (Some(0), Ok(fields)) => Ok(Some(fields)),
        (Some(NO_SUCH_KEY), _) => Ok(None),
        _ => Err(io::Error::other(format!(
            "`getent {database} {key}` gave no valid answer ({})",
            output.status
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn getent_tells_a_missing_entry_from_a_failure() {
        assert_eq!(getent::<7>("passwd", "0").unwrap().unwrap()[0], "root");
        assert_eq!(getent::<4>("group", "root").unwrap().unwrap()[2], "0");
        assert_eq!(getent::<4>("group", "no-such-group").unwrap(), None);
        assert!(getent::<4>("no-such-database", "root").is_err());
    }
}
