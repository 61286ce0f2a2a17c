//! The description of this host for the managers.

use engine::system;
use model::{AddressRange, FEATURE_LEVEL, NodeDescription, Platform, Resources};

use crate::options::Options;

pub(crate) fn describe(options: &Options) -> NodeDescription {
    let cpus = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    NodeDescription {
        hostname: hostname(options),
        platform: Platform {
            os: "linux".to_owned(),
            architecture: system::architecture().to_owned(),
        },
        resources: Resources {
            nano_cpus: i64::try_from(cpus).unwrap_or(1) * 1_000_000_000,
            memory_bytes: i64::try_from(system::memory()).unwrap_or(i64::MAX),
        },
        version: sys::VERSION.to_owned(),
        labels: options.node.names().labels,
        feature_level: FEATURE_LEVEL,
        // The error was logged when the daemon started.
        tunnel_key: options.tunnel().public_key().unwrap_or_default(),
        used_ranges: used_ranges(options),
        kernel: system::kernel(),
    }
}

fn used_ranges(options: &Options) -> Vec<AddressRange> {
    worker::used_ranges(&options.data_root, &options.run_root).unwrap_or_else(|failure| {
        tracing::warn!(%failure, "can't report this host's addresses to the managers");
        Vec::new()
    })
}

pub(crate) fn hostname(options: &Options) -> String {
    let of_host = || {
        nix::unistd::gethostname()
            .ok()
            .and_then(|name| name.into_string().ok())
    };
    options
        .node
        .names()
        .name
        .or_else(of_host)
        .unwrap_or_else(|| "localhost".to_owned())
}
