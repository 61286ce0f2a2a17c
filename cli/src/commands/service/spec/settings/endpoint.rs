//! Options for the endpoint of a service.

use clap::Args;
use model::ServiceSpec;
use model::notation::{Canaries, canary};
use spec::duration::milliseconds;

/// Flags about balancing and about tasks that are taken out.
#[derive(Debug, Default, Args)]
#[command(next_help_heading = "Balancing")]
pub(crate) struct EndpointOptions {
    /// Prefer tasks on the node that receives a connection
    #[arg(long, num_args = 0..=1, default_missing_value = "true", require_equals = true, value_name = "BOOL")]
    prefer_local: Option<bool>,
    /// Send connections to all tasks evenly, not to the nearest ones
    #[arg(long, num_args = 0..=1, default_missing_value = "true", require_equals = true, value_name = "BOOL")]
    balance_evenly: Option<bool>,
    /// Give open connections this long to finish before a task is stopped (default: 10s; 5m
    /// for a transfer that makes progress while another task serves)
    #[arg(long, value_name = "DURATION", value_parser = milliseconds)]
    drain_timeout: Option<u64>,
    /// Update some tasks first: replicas=1,for=30s, or none; without for=, the others wait for
    /// 'service approve'
    #[arg(long, value_name = "CANARY", value_parser = canary)]
    canary: Option<Canaries>,
}

impl EndpointOptions {
    pub(super) fn apply(&self, spec: &mut ServiceSpec) {
        if let Some(prefer) = self.prefer_local {
            spec.endpoint.prefer_local = prefer;
        }
        if let Some(evenly) = self.balance_evenly {
            spec.endpoint.balance_evenly = evenly;
        }
        if self.drain_timeout.is_some() {
            spec.endpoint.drain_ms = self.drain_timeout;
        }
        match self.canary {
            None => {}
            Some(Canaries::Off) => spec.canary = None,
            Some(Canaries::On(canary)) => spec.canary = Some(canary),
        }
    }
}
