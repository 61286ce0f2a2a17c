//! The file that holds a repository's master key, encrypted with its password.
//!
//! `rustic_core` would choose scrypt parameters that take 128 MiB whenever the repository is
//! opened.

use std::io;

use aes256ctr_poly1305aes::Aes256CtrPoly1305Aes;
use aes256ctr_poly1305aes::aead::Aead;
use ring::rand::{SecureRandom, SystemRandom};
use rustic_core::Id;
use rustic_core::repofile::{KeyFile, MasterKey};
use sha2::{Digest, Sha256};

/// log2(N), r and p: 32 MiB, as restic itself uses, and as much work as the library's default.
const SCRYPT: (u8, u32, u32) = (15, 8, 4);

/// Returns the name and the content of a key file.
pub(crate) fn seal(master: &MasterKey, password: &str) -> io::Result<(Id, Vec<u8>)> {
    let (log_n, r, p) = SCRYPT;
    let (mut salt, mut nonce, mut key) = ([0; 64], [0; 16], [0; 64]);
    SystemRandom::new().fill(&mut salt).map_err(failed)?;
    SystemRandom::new().fill(&mut nonce).map_err(failed)?;
    let params = scrypt::Params::new(log_n, r, p).map_err(failed)?;
    scrypt::scrypt(password.as_bytes(), &salt, &params, &mut key).map_err(failed)?;
    let sealed = Aes256CtrPoly1305Aes::new(&key.into())
        .encrypt(&nonce.into(), &*serde_json::to_vec(master)?)
        .map_err(failed)?;
    let file = serde_json::to_vec(&KeyFile {
        hostname: None,
        username: None,
        created: None,
        kdf: "scrypt".to_owned(),
        n: 1 << log_n,
        r,
        p,
        data: [&nonce[..], &sealed].concat(),
        salt: salt.into(),
    })?;
    Ok((Id::new(Sha256::digest(&file).into()), file))
}

fn failed(error: impl std::fmt::Display) -> io::Error {
    io::Error::other(format!("encrypt the key of the repository: {error}"))
}
