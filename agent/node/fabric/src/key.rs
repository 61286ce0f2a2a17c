//! The keys by which hosts encrypt what they send each other (X25519).

use std::fmt;
use std::fs::{self, DirBuilder};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use serde::{Deserialize, Serialize};
use sys::files::{Draft, Durable};
use x25519_dalek::{X25519_BASEPOINT_BYTES, x25519};

/// A host's public key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PublicKey(pub [u8; 32]);

impl fmt::Debug for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

/// The secret half of a host's key. It is never printed.
#[derive(Clone, PartialEq, Eq)]
pub struct PrivateKey(pub [u8; 32]);

impl fmt::Debug for PrivateKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PrivateKey(..)")
    }
}

impl PrivateKey {
    /// Reads the key in a file, which is created with a new one if there is none. Two callers at
    /// the same time get the same key.
    pub fn load_or_create(file: &Path) -> io::Result<PrivateKey> {
        loop {
            match fs::read(file) {
                Ok(bytes) => match <[u8; 32]>::try_from(bytes) {
                    Ok(bytes) => return Ok(PrivateKey(bytes)),
                    // Not a key: it is replaced.
                    Err(_) => fs::remove_file(file)?,
                },
                Err(error) if error.kind() == ErrorKind::NotFound => create(file)?,
                Err(error) => return Err(error),
            }
        }
    }

    /// The public key.
    pub fn public(&self) -> PublicKey {
        PublicKey(x25519(self.0, X25519_BASEPOINT_BYTES))
    }
}

/// Writes a new key, unless another caller was faster.
fn create(file: &Path) -> io::Result<()> {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes)?;
    if let Some(directory) = file.parent() {
        let mut builder = DirBuilder::new();
        builder.recursive(true).mode(0o700).create(directory)?;
    }
    let mut draft = Draft::new(file)?;
    draft.write_all(&bytes)?;
    match draft.publish_new(Durable::No) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => Err(error),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn a_key_is_kept_until_its_file_is_removed() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("run/key");
        let first = PrivateKey::load_or_create(&file).unwrap();
        assert_eq!(PrivateKey::load_or_create(&file).unwrap(), first);
        let mode = fs::metadata(&file).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        assert_eq!(fs::read_dir(file.parent().unwrap()).unwrap().count(), 1);
        fs::remove_file(&file).unwrap();
        let second = PrivateKey::load_or_create(&file).unwrap();
        assert_ne!(second, first);
        fs::write(&file, "short").unwrap();
        assert_ne!(PrivateKey::load_or_create(&file).unwrap(), second);
    }

    #[test]
    fn two_hosts_agree_on_a_secret() {
        let one = PrivateKey([1; 32]);
        let other = PrivateKey([2; 32]);
        assert_ne!(one.public(), other.public());
        let shared = |own: &PrivateKey, theirs: &PrivateKey| x25519(own.0, theirs.public().0);
        assert_eq!(shared(&one, &other), shared(&other, &one));
        assert_eq!(format!("{one:?}"), "PrivateKey(..)");
    }
}
