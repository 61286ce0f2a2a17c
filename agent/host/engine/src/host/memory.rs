//! Keeps memory for the host, by a limit on all containers together.

use nix::sys::sysinfo::sysinfo;

use crate::error::{Error, Result};

/// The kernel, systemd, sshd and our own processes need this much on the smallest server.
const BASE_RESERVE: u64 = 160 << 20;
const MAX_RESERVE: u64 = 1 << 30;

/// Sets the limit on the cgroup that the containers share, unless it has one.
pub(crate) fn keep_for_host(cgroup: &str) -> Result<()> {
    let total = sysinfo()
        .map_err(Error::errno("read", "the size of the memory"))?
        .ram_total();
    runtime::cgroup::limit_memory(cgroup, for_containers(total)).map_err(|error| {
        let cause = sys::error::chain(&error);
        Error::Environment(format!("no memory is kept for the host: {cause}"))
    })
}

/// Returns how many of a host's bytes its containers may use together.
fn for_containers(total: u64) -> u64 {
    let reserve = (BASE_RESERVE + total / 32).min(MAX_RESERVE);
    total - reserve.min(total / 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reserve_grows_slowly_and_leaves_containers_at_least_half() {
        for (mebibytes, expected) in [
            (256, 128),
            (480, 305),
            (1024, 832),
            (8192, 7776),
            (65_536, 64_512),
        ] {
            assert_eq!(for_containers(mebibytes << 20) >> 20, expected);
        }
    }
}
