//! Restores the fabric's tables from the snapshot, for a host whose daemon is stopped or held up.
//! Without them, the host would pass the packets of any sender to its tasks.

use std::collections::BTreeSet;

use network::{Networks, Result};

use crate::backends::{routed, without};
use crate::snapshot::{self, Snapshot};
use crate::table;
use crate::tables::{DesiredTables, Tables};

/// Writes the tables again that another program has flushed or deleted. It does nothing on a host
/// that has no fabric.
///
/// Other changes are left to the daemon. Its tables may be newer than the snapshot, so two writers
/// that compare everything would undo each other's work.
pub fn restore_tables(networks: &Networks) -> Result<()> {
    let file = networks.run_dir().join(snapshot::FILE);
    let Some(snapshot) = Snapshot::load(&file)? else {
        return Ok(());
    };

    let fabric = without(&snapshot.fabric, &snapshot.withdrawn);
    let fabric = routed(&fabric, &snapshot.refused);
    let departed = BTreeSet::new();
    let mut tables = Tables::open()?;
    tables.restore_flushed(DesiredTables {
        ip: table::of(&fabric, &departed),
        ip6: table::of_ipv6(&fabric, &departed),
    })?;

    // The node may have left its cluster meanwhile.
    if !file.exists() {
        tables.remove()?;
    }
    Ok(())
}
