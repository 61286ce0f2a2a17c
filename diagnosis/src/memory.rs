//! When a host is short of memory. The rule is the same for a single server and for a node.

use crate::{Advice, Kind, Problem, Subject};

/// A host with this many bytes available does not become short of memory, however large it is.
const ENOUGH_BYTES: u64 = 256 << 20;

/// Returns whether containers can get less than 5 % of a host's memory. A host that `was_short`
/// needs twice that, so that the answer doesn't change with every measurement.
pub fn is_short(available_bytes: u64, total_bytes: u64, was_short: bool) -> bool {
    let least = (total_bytes / 20).min(ENOUGH_BYTES);
    available_bytes < if was_short { 2 * least } else { least }
}

/// Returns the problem of a host or a node that is short of memory.
pub fn problem(subject: Subject) -> Problem {
    let cause = "it is short of memory, so the kernel may kill containers";
    let advice = "stop, move or limit what uses the most, or add memory; on that host, `minictl stats` shows the containers and `top` all programs";
    Problem::new(subject, Kind::Memory, cause).with_advice(Advice::text(advice))
}

#[cfg(test)]
mod tests {
    use super::is_short;

    #[test]
    fn a_shortage_ends_later_than_it_begins() {
        for (available_mib, total_mib, begins, lasts) in [
            (20, 1000, true, true),
            (50, 1000, false, true),
            (100, 1000, false, false),
            (200, 64_000, true, true),
            (600, 64_000, false, false),
        ] {
            let found =
                [false, true].map(|was| is_short(available_mib << 20, total_mib << 20, was));
            assert_eq!(found, [begins, lasts], "{available_mib} of {total_mib}");
        }
    }
}
