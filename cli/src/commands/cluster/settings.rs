//! Settings of a cluster, as flags of `init` and `update`.

use std::time::Duration;

use model::{ClusterSpec, DiskRetention};
use spec::size::ByteSize;

/// What may be changed later too.
#[derive(Debug, clap::Args)]
pub(crate) struct Settings {
    /// Require an unlock key when a manager restarts
    #[arg(long, num_args = 0..=1, default_missing_value = "true", require_equals = true, value_name = "BOOL")]
    autolock: Option<bool>,
    /// Give new workers tasks and secrets only after 'minictl node approve'
    #[arg(long, num_args = 0..=1, default_missing_value = "true", require_equals = true, value_name = "BOOL")]
    approve_workers: Option<bool>,
    /// Encrypt the traffic of all networks between nodes of which one has a public address
    /// (default: true)
    #[arg(long, num_args = 0..=1, default_missing_value = "true", require_equals = true, value_name = "BOOL")]
    encrypt_public: Option<bool>,
    /// Set how long node certificates are valid, such as 2160h
    #[arg(long, value_name = "DURATION", value_parser = spec::duration::parse)]
    cert_expiry: Option<Duration>,
    /// Set the interval between heartbeats of a node, such as 5s
    #[arg(long, value_name = "DURATION", value_parser = spec::duration::parse)]
    dispatcher_heartbeat: Option<Duration>,
    /// Set the shortest interval between heartbeats of the leader, such as 50ms; it grows with the
    /// distance between the managers, and takes effect when a manager starts
    #[arg(long, value_name = "DURATION", value_parser = spec::duration::parse)]
    heartbeat: Option<Duration>,
    /// Set the time without a leader before managers elect a new one, such as 150ms; it grows
    /// with the heartbeats, and takes effect when a manager starts
    #[arg(long, value_name = "DURATION", value_parser = spec::duration::parse)]
    election: Option<Duration>,
    /// Keep this many old tasks for each replica
    #[arg(long, value_name = "COUNT")]
    task_history_limit: Option<u32>,
    /// Keep the logs of removed tasks for this long (default: 7d)
    #[arg(long, value_name = "DURATION", value_parser = spec::duration::parse)]
    log_retention: Option<Duration>,
    /// Keep at most this much of these logs on each node (default: 512m)
    #[arg(long, value_name = "SIZE")]
    log_retention_size: Option<ByteSize>,
    /// Keep unused images of tasks and the build cache for this long (default: 7d)
    #[arg(long, value_name = "DURATION", value_parser = spec::duration::parse)]
    image_retention: Option<Duration>,
    /// Remove them earlier on a node with less free space than this (default: 2g)
    #[arg(long, value_name = "SIZE")]
    min_free_space: Option<ByteSize>,
    /// Set the address pool for new networks, such as 10.20.0.0/16; existing networks keep their
    /// addresses
    #[arg(long, value_name = "CIDR", value_delimiter = ',')]
    default_addr_pool: Vec<String>,
    /// Set the prefix length of each network in the pool
    #[arg(long, value_name = "BITS")]
    default_addr_pool_mask_length: Option<u32>,
}

impl Settings {
    /// Whether any was given.
    pub(crate) fn any(&self) -> bool {
        self.autolock.is_some()
            || self.approve_workers.is_some()
            || self.encrypt_public.is_some()
            || self.cert_expiry.is_some()
            || self.dispatcher_heartbeat.is_some()
            || self.heartbeat.is_some()
            || self.election.is_some()
            || self.task_history_limit.is_some()
            || self.log_retention.or(self.image_retention).is_some()
            || self.log_retention_size.or(self.min_free_space).is_some()
            || !self.default_addr_pool.is_empty()
            || self.default_addr_pool_mask_length.is_some()
    }

    pub(crate) fn apply(&self, spec: &mut ClusterSpec) {
        let millis = |duration: Duration| u32::try_from(duration.as_millis()).unwrap_or(u32::MAX);
        if let Some(autolock) = self.autolock {
            spec.autolock = autolock;
        }
        if self.approve_workers.is_some() {
            spec.approve_workers = self.approve_workers;
        }
        if self.encrypt_public.is_some() {
            spec.encrypt_public = self.encrypt_public;
        }
        if let Some(life) = self.cert_expiry {
            spec.certificate_life_s = life.as_secs();
        }
        if let Some(period) = self.dispatcher_heartbeat {
            spec.node_heartbeat_ms = millis(period);
        }
        if let Some(period) = self.heartbeat {
            spec.heartbeat_ms = millis(period);
        }
        if let Some(shortest) = self.election {
            spec.election_ms = millis(shortest);
        }
        if let Some(limit) = self.task_history_limit {
            spec.task_history = limit;
        }
        let old = spec.effective_retention();
        let new = DiskRetention {
            log_age_s: self
                .log_retention
                .map_or(old.log_age_s, |age| age.as_secs()),
            log_bytes: self.log_retention_size.map_or(old.log_bytes, |size| size.0),
            image_age_s: self
                .image_retention
                .map_or(old.image_age_s, |age| age.as_secs()),
            min_free_bytes: self
                .min_free_space
                .map_or(old.min_free_bytes, |size| size.0),
        };
        if new != old {
            spec.retention = Some(Box::new(new));
        }
        if !self.default_addr_pool.is_empty() {
            spec.address_pools.clone_from(&self.default_addr_pool);
            spec.subnet_length = fitting(spec.subnet_length, &spec.address_pools);
        }
        if let Some(length) = self.default_addr_pool_mask_length {
            spec.subnet_length = length;
        }
    }
}

/// The subnet length, limited by the smallest pool: a subnet can't be larger than its pool.
fn fitting(length: u32, pools: &[String]) -> u32 {
    let lengths = pools
        .iter()
        .filter_map(|pool| pool.split_once('/')?.1.parse().ok());
    lengths.fold(length, u32::max)
}

#[cfg(test)]
mod tests {
    use super::fitting;

    #[test]
    fn a_network_fits_the_smallest_pool() {
        let check = |pools: &[&str], expected: u32| {
            let pools: Vec<String> = pools.iter().map(|pool| (*pool).to_owned()).collect();
            assert_eq!(fitting(20, &pools), expected, "{pools:?}");
        };
        check(&["10.0.0.0/8"], 20);
        check(&["10.0.0.0/8", "192.168.7.0/24"], 24);
        check(&["nonsense", "10.0.0.0/x"], 20);
    }
}
