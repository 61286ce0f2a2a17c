//! Options for dependencies, schedules and automatic scaling.

use clap::Args;
use model::ServiceSpec;
use model::notation::{Scaling, scaling};
use spec::duration::milliseconds;

/// Flags about gates, schedules and automatic scaling.
#[derive(Debug, Default, Args)]
#[command(next_help_heading = "Dependencies, schedule and automatic scaling")]
pub(crate) struct GateOptions {
    /// Wait this long for dependencies (default: 5m)
    #[arg(long, value_name = "DURATION", value_parser = milliseconds)]
    gate_timeout: Option<u64>,
    /// Also wait for dependencies when tasks are restarted, scaled or moved
    #[arg(long, num_args = 0..=1, default_missing_value = "true", require_equals = true, value_name = "BOOL")]
    gate_always: Option<bool>,
    /// Make dependent services wait for this many healthy tasks (default: all)
    #[arg(long, value_name = "NUMBER")]
    min_healthy: Option<u64>,
    /// Run a job on a schedule: [CRON_TZ=ZONE] and five cron fields; '' for once
    #[arg(long, value_name = "SCHEDULE")]
    schedule: Option<String>,
    /// Scale automatically: min=2,max=10,cpu=60%,memory=70%,requests-per-second=100,cooldown=1m, or
    /// none
    #[arg(long, value_name = "LIMITS", value_parser = scaling)]
    autoscale: Option<Scaling>,
}

impl GateOptions {
    pub(super) fn apply(&self, spec: &mut ServiceSpec) {
        if let Some(timeout) = self.gate_timeout {
            spec.gate.timeout_ms = timeout;
        }
        if let Some(always) = self.gate_always {
            spec.gate.always = always;
        }
        if let Some(least) = self.min_healthy {
            spec.gate.min_healthy = least;
        }
        if let Some(schedule) = &self.schedule {
            spec.schedule.clone_from(schedule);
        }
        match &self.autoscale {
            None => {}
            Some(Scaling::Off) => spec.autoscale = None,
            Some(Scaling::On(autoscale)) => spec.autoscale = Some(*autoscale),
        }
    }
}
