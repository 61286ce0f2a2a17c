//! The key of a follower, with which it reads a private repository and decrypts files of SOPS.

use std::io;
use std::path::Path;
use std::process::Command;

use model::following::Follower;
use sys::root::{Links, Root};

use crate::error::Error;
use crate::output::finish;

/// Gives a follower a new ssh key. `name` is that of its application.
///
/// # Errors
/// [`Error::NotInstalled`] if this host has no `ssh-keygen`.
pub fn add_key(follower: &mut Follower, name: &str) -> Result<(), Error> {
    let directory = tempfile::tempdir()?;
    let path = directory.path().join("key");

    let mut command = Command::new("ssh-keygen");
    command.args(["-q", "-t", "ed25519", "-N", "", "-C"]);
    command.arg(format!("mini-{name}")).arg("-f").arg(&path);
    finish(command, "ssh-keygen", "openssh-client")?;

    let files = Root::at(directory.path(), Links::Refuse)?;
    let read = |name: &str| io::read_to_string(files.open_file(Path::new(name))?);
    follower.private_key = read("key")?;
    follower.public_key = read("key.pub")?.trim().to_owned();
    Ok(())
}
