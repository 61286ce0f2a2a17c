//! A commit that is deployed with no person present.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use spec::tenant::Tenant;
use sys::files::if_there;

/// The files of a commit on this host. The next commit replaces them, so containers get copies.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Checkout {
    /// The top directory, without symbolic links.
    pub root: PathBuf,
    /// The directory in which the command looks for compose files.
    pub directory: PathBuf,
    /// The short ID of the commit.
    pub commit: String,
    /// Its authors, if they have only the rights of a deploy key. The command then
    /// gets no other files of this host, and none of its credentials.
    pub tenant: Option<Tenant>,
}

impl Checkout {
    /// Returns the variables for compose files. They don't depend on who has started the check.
    pub(crate) fn variables(&self) -> BTreeMap<String, String> {
        // With this, `$PWD/data` is copied like any relative path.
        let mut variables = BTreeMap::from([("PWD".to_owned(), ".".to_owned())]);
        if self.tenant.is_none()
            && let Ok(home) = std::env::var("HOME")
        {
            variables.insert("HOME".to_owned(), home);
        }
        variables
    }

    /// Fails if the authors of the commit may not read a path, which need not exist. No container
    /// mounts a checkout, so its links can't change after this check.
    pub(crate) fn check_readable(&self, path: &Path) -> io::Result<()> {
        if self.tenant.is_none() {
            return Ok(());
        }

        for ancestor in self.directory.join(path).ancestors() {
            match if_there(ancestor.canonicalize()) {
                Ok(Some(real)) if real.starts_with(&self.root) => return Ok(()),
                Ok(None) => {}
                Ok(Some(_)) | Err(_) => break,
            }
        }
        Err(io::Error::new(
            io::ErrorKind::PermissionDenied,
            "a followed stack can only use the files of its repository",
        ))
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn a_tenant_reads_only_its_repository() {
        let host = tempfile::tempdir().unwrap();
        let root = host.path().canonicalize().unwrap().join("shop");
        fs::create_dir_all(root.join("deploy")).unwrap();
        fs::write(root.join("own"), "").unwrap();
        fs::write(host.path().join("other"), "").unwrap();
        symlink("../own", root.join("deploy/inner")).unwrap();
        symlink(host.path(), root.join("deploy/outer")).unwrap();
        let checkout = Checkout {
            directory: root.join("deploy"),
            root,
            commit: String::new(),
            tenant: Some(Tenant {
                name: "shop".to_owned(),
                local_registries: Vec::new(),
            }),
        };

        for (path, is_readable) in [
            ("../own", true),
            ("inner", true),
            ("missing/too", true),
            ("../../other", false),
            ("../../missing", false),
            ("outer/other", false),
            ("/", false),
        ] {
            let checked = checkout.check_readable(Path::new(path));
            assert_eq!(checked.is_ok(), is_readable, "{path}");
        }
    }
}
