//! The key by which this node encrypts what it sends to others on encrypted networks.

use std::path::PathBuf;

use fabric::{PrivateKey, has_wireguard};

use crate::failure::Failure;

/// This node's end of the tunnel that encrypted networks use. Its key lasts until the next reboot,
/// or until the node leaves.
#[derive(Clone, Debug)]
pub struct Tunnel {
    /// The directory for state that lasts until reboot.
    pub run_root: PathBuf,
}

impl Tunnel {
    /// This node's public key; the error says why it can't encrypt. The key is created if there is
    /// none.
    pub fn public_key(&self) -> Result<Vec<u8>, Failure> {
        if !has_wireguard() {
            return Err(Failure::Invalid(
                "the kernel has no WireGuard: load it with `modprobe wireguard`".to_owned(),
            ));
        }
        Ok(self.private_key()?.public().0.to_vec())
    }

    pub(super) fn private_key(&self) -> Result<PrivateKey, Failure> {
        let file = self.file();
        PrivateKey::load_or_create(&file).map_err(Failure::io("keep a key in", file.display()))
    }

    /// Removes the key when the node leaves.
    pub(super) fn forget(&self) -> Result<(), Failure> {
        let file = self.file();
        sys::files::remove(&file).map_err(Failure::io("remove", file.display()))
    }

    fn file(&self) -> PathBuf {
        self.run_root.join("wireguard").join("key")
    }
}
