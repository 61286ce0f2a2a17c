//! The state of a cluster as one file.

use bytes::{Buf, Bytes, BytesMut};
use sha2::{Digest, Sha256};
use store::State;

const MAGIC: &[u8; 8] = b"MINIBAK1";
const CHUNK_BYTES: usize = 256 << 10;

/// An invalid backup file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BackupError {
    /// The file is not a cluster backup.
    #[error("not a cluster backup: it does not begin with MINIBAK1")]
    Foreign,
    /// Cut off or changed.
    #[error("the backup is damaged: {0}; nothing was changed")]
    Damaged(String),
}

/// Writes a backup: magic, then the length (u64, little endian) and the bytes of each record, then
/// a length of all ones, and SHA-256 of everything before.
pub fn write(state: State) -> impl Iterator<Item = Bytes> + Send {
    let mut digest = Sha256::new();
    let mut pending = BytesMut::from(&MAGIC[..]);
    let mut records = Some(state.records());
    std::iter::from_fn(move || {
        let source = records.as_mut()?;
        while pending.len() < CHUNK_BYTES {
            let Some(record) = source.next() else {
                pending.extend_from_slice(&u64::MAX.to_le_bytes());
                digest.update(&pending);
                let sum = digest.finalize_reset();
                pending.extend_from_slice(&sum);
                records = None;
                return Some(pending.split().freeze());
            };
            pending.extend_from_slice(&(record.len() as u64).to_le_bytes());
            pending.extend_from_slice(&record);
        }
        digest.update(&pending);
        Some(pending.split().freeze())
    })
}

/// Reads a state that [`write()`] wrote.
pub fn read(backup: &Bytes) -> Result<State, BackupError> {
    let damaged = |reason: &str| BackupError::Damaged(reason.to_owned());
    let Some(rest) = backup.strip_prefix(MAGIC) else {
        return Err(BackupError::Foreign);
    };
    let mut rest = backup.slice_ref(rest);
    let mut records: Vec<Result<Bytes, String>> = Vec::new();
    loop {
        if rest.len() < 8 {
            return Err(damaged("its end is missing"));
        }
        let length = rest.get_u64_le();
        if length == u64::MAX {
            break;
        }
        let length = usize::try_from(length)
            .ok()
            .filter(|length| *length <= rest.len())
            .ok_or_else(|| damaged("its end is missing"))?;
        records.push(Ok(rest.split_to(length)));
    }
    let covered = &backup[..backup.len() - rest.len()];
    if rest[..] != Sha256::digest(covered)[..] {
        return Err(damaged("its checksum is wrong"));
    }
    State::from_records(records.into_iter())
        .map_err(|error| BackupError::Damaged(error.to_string()))
}
