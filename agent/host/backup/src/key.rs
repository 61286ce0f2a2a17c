//! A repository's master key: the file that holds it, and encryption with it.
//!
//! `rustic_core` would choose scrypt parameters that take 128 MiB whenever the repository is
//! opened.

use std::io;

use aes256ctr_poly1305aes::Aes256CtrPoly1305Aes;
use aes256ctr_poly1305aes::aead::Aead;
use ring::rand::{SecureRandom, SystemRandom};
use rustic_core::Id;
use rustic_core::repofile::{KeyFile, MasterKey};

/// log2(N), r and p: 32 MiB, as restic itself uses, and as much work as the library's default.
const SCRYPT: (u8, u32, u32) = (15, 8, 4);

/// The limits for N × r, which is memory in units of 128 bytes, and for N × r × p, which is time.
/// They are twice the memory and 32 times the time of the defaults of `rustic_core`.
const MAX_MEMORY: u128 = 1 << 21;
const MAX_WORK: u128 = 1 << 25;

/// Refuses a key file whose derivation would take too much memory or time. Its parameters are not
/// signed, so the store can choose them.
pub(crate) fn check_cost(file: &[u8]) -> io::Result<()> {
    // The library can't read it either.
    let Ok(key) = serde_json::from_slice::<KeyFile>(file) else {
        return Ok(());
    };
    let block = u128::from(key.r);
    let memory = block * u128::from(key.n.max(key.p));
    if memory > MAX_MEMORY || block * u128::from(key.n) * u128::from(key.p) > MAX_WORK {
        return Err(io::Error::other(
            "a file in `keys` asks for more memory or time than any real key; put the original back",
        ));
    }
    Ok(())
}

/// Returns the name and the content of a key file.
pub(crate) fn seal(master: &MasterKey, password: &str) -> io::Result<(Id, Vec<u8>)> {
    let (log_n, r, p) = SCRYPT;
    let mut salt = [0; 64];
    SystemRandom::new().fill(&mut salt).map_err(failed)?;
    let mut key = [0; 64];
    let params = scrypt::Params::new(log_n, r, p).map_err(failed)?;
    scrypt::scrypt(password.as_bytes(), &salt, &params, &mut key).map_err(failed)?;
    let data = Cipher(key).encrypt(&serde_json::to_vec(master)?)?;
    let file = serde_json::to_vec(&KeyFile {
        hostname: None,
        username: None,
        created: None,
        kdf: "scrypt".to_owned(),
        n: 1 << log_n,
        r,
        p,
        data,
        salt: salt.into(),
    })?;
    Ok((name_of(&file), file))
}

/// Returns the name of the file or chunk with this content. On processors without instructions for
/// SHA-256, `ring` is much faster than the hash of `rustic_core`.
pub(crate) fn name_of(content: &[u8]) -> Id {
    let digest = ring::digest::digest(&ring::digest::SHA256, content);
    Id::new(digest.as_ref().try_into().expect("SHA-256 has 32 bytes"))
}

/// Encrypts the parts of a repository that `rustic_core` doesn't write: locks and repaired packs.
#[derive(Clone)]
pub(crate) struct Cipher([u8; 64]);

impl Cipher {
    pub(crate) fn new(master: &MasterKey) -> io::Result<Cipher> {
        let key = [&master.encrypt[..], &master.mac.k, &master.mac.r].concat();
        let key = key.try_into().map_err(|_| failed("the key is too short"))?;
        Ok(Cipher(key))
    }

    /// Returns a nonce, the encrypted text and its signature.
    pub(crate) fn encrypt(&self, text: &[u8]) -> io::Result<Vec<u8>> {
        let mut nonce = [0; 16];
        SystemRandom::new().fill(&mut nonce).map_err(failed)?;
        let sealed = Aes256CtrPoly1305Aes::new(&self.0.into())
            .encrypt(&nonce.into(), text)
            .map_err(failed)?;
        Ok([&nonce[..], &sealed].concat())
    }

    /// Returns `None` if the bytes have been changed.
    pub(crate) fn decrypt(&self, bytes: &[u8]) -> Option<Vec<u8>> {
        let (nonce, sealed) = bytes.split_first_chunk::<16>()?;
        Aes256CtrPoly1305Aes::new(&self.0.into())
            .decrypt(&(*nonce).into(), sealed)
            .ok()
    }
}

fn failed(error: impl std::fmt::Display) -> io::Error {
    io::Error::other(format!("encrypt a file of the repository: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_may_not_ask_for_any_amount_of_work() {
        for (n, r, p, is_accepted) in [
            (1 << 15, 8, 4, true),
            (1 << 17, 8, 1, true),
            (1 << 20, 8, 1, false),
            (1 << 15, 8, 1000, false),
        ] {
            let file = serde_json::json!({"kdf": "scrypt", "N": n, "r": r, "p": p, "data": "", "salt": ""});
            let checked = check_cost(file.to_string().as_bytes());
            assert_eq!(checked.is_ok(), is_accepted, "{file}");
        }
    }
}
