//! A manager's storage: log, snapshots, and their encryption key.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use api::simulation;
use identity::DataKey;
use wal::{Cipher, Log, Options, RealDisk, WalError, Writer};

use super::ManagerError;

/// How long a stopping manager may take to release its directory. Its connections keep that open,
/// and those to nodes that are cut off only end when their pings time out.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(60);

/// A segment is filled with zeros when it is created, which would take most of a simulation's time.
const SIMULATED_SEGMENT_BYTES: u64 = 256 << 10;

/// The key as the log and the snapshots use it.
struct Sealing(DataKey);

impl Cipher for Sealing {
    fn seal(&self, bytes: &[u8]) -> Vec<u8> {
        self.0.seal(bytes)
    }

    fn open(&self, sealed: &[u8]) -> Option<Vec<u8>> {
        self.0.open(sealed)
    }
}

/// A manager's storage: log, snapshots, and their encryption key.
pub(crate) struct Storage {
    pub(crate) log: Arc<Writer<RealDisk>>,
    pub(crate) snapshots: RealDisk,
    pub(crate) cipher: Arc<dyn Cipher>,
}

impl Storage {
    pub(crate) async fn open(directory: &Path, key: DataKey) -> Result<Self, ManagerError> {
        let mut options = Options::default();
        if simulation::is_active() {
            options.segment_bytes = SIMULATED_SEGMENT_BYTES;
        }

        let cipher: Arc<dyn Cipher> = Arc::new(Sealing(key));
        let log = Log::open(take(&directory.join("log")).await?, cipher.clone(), options)?;
        if let Some(repair) = log.repaired() {
            tracing::warn!(
                segment = repair.segment,
                offset = repair.offset,
                "a write that a crash interrupted was cut off the log"
            );
        }
        let snapshots = take(&directory.join("snapshots")).await?;

        let writer = if simulation::is_active() {
            Writer::inline(log)
        } else {
            Writer::spawn(log).map_err(ManagerError::Thread)?
        };
        Ok(Storage {
            log: Arc::new(writer),
            snapshots,
            cipher,
        })
    }
}

/// Opens a directory. If another manager of this process is still closing it, this waits.
async fn take(directory: &Path) -> Result<RealDisk, WalError> {
    let deadline = tokio::time::Instant::now() + CLOSE_TIMEOUT;
    loop {
        match RealDisk::open(directory) {
            Err(WalError::InUse { .. }) if tokio::time::Instant::now() < deadline => {
                tokio::time::sleep(Duration::from_millis(20)).await
            }
            taken => return taken,
        }
    }
}
