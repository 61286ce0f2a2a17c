//! The key of a repository, with which its followers read it and decrypt files of SOPS.

use std::io;
use std::path::Path;
use std::process::Command;

use model::following::Repository;
use sys::root::{Links, Root};

use crate::error::Error;
use crate::output::finish;

/// Gives a repository a new ssh key. `name` is that of its first application.
///
/// # Errors
/// [`Error::NotInstalled`] if this host has no `ssh-keygen`.
pub fn add_key(repository: &mut Repository, name: &str) -> Result<(), Error> {
    let directory = tempfile::tempdir()?;
    let path = directory.path().join("key");

    let mut command = Command::new("ssh-keygen");
    command.args(["-q", "-t", "ed25519", "-N", "", "-C"]);
    command.arg(format!("mini-{name}")).arg("-f").arg(&path);
    finish(command, "ssh-keygen", "openssh-client")?;

    let files = Root::at(directory.path(), Links::Refuse)?;
    let read = |name: &str| io::read_to_string(files.open_file(Path::new(name))?);
    repository.private_key = read("key")?;
    repository.public_key = read("key.pub")?.trim().to_owned();
    Ok(())
}
