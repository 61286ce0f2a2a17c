//! The paths between nodes, as people are shown them.

use crate::v1::PeerPath;

impl PeerPath {
    /// Returns the round trip in milliseconds, once it is measured.
    pub fn round_trip_ms(&self) -> Option<f64> {
        let tenths = self.round_trip_us?.div_ceil(100);
        Some(f64::from(tenths) / 10.0)
    }
}

/// Lists the round trips of paths, such as `node2 220 ms, node3 0.4 ms`.
pub fn round_trips(paths: &[PeerPath]) -> String {
    let describe = |path: &PeerPath| {
        let ms = path.round_trip_ms()?;
        let decimals = usize::from(ms < 10.0);
        Some(format!("{} {ms:.decimals$} ms", path.hostname))
    };
    let described: Vec<String> = paths.iter().filter_map(describe).collect();
    described.join(", ")
}
