//! Options that `service create` and `service update` share: those with a single value. Options
//! that aren't given change nothing.

mod endpoint;
mod gate;
mod health;
mod limits;
mod mode;
mod process;
pub(crate) mod restart;
pub(crate) mod rollout;

use clap::Args;
use model::ServiceSpec;

use crate::failure::Failure;

pub(super) use mode::{Mode, mode};

/// The flags, by theme.
#[derive(Debug, Default, Args)]
pub(crate) struct Settings {
    #[command(flatten)]
    pub(super) mode: mode::ModeOptions,
    #[command(flatten)]
    process: process::ProcessOptions,
    #[command(flatten)]
    limits: limits::LimitOptions,
    #[command(flatten)]
    restart: restart::RestartOptions,
    #[command(flatten)]
    update: rollout::UpdateOptions,
    #[command(flatten)]
    rollback: rollout::RollbackOptions,
    #[command(flatten)]
    health: health::HealthOptions,
    #[command(flatten)]
    gate: gate::GateOptions,
    #[command(flatten)]
    endpoint: endpoint::EndpointOptions,
}

impl Settings {
    /// Applies the options to a spec. The number of tasks belongs to the mode.
    pub(super) fn apply(&self, spec: &mut ServiceSpec) -> Result<(), Failure> {
        self.process.apply(spec)?;
        self.limits.apply(spec);
        self.restart.apply(&mut spec.task.restart);
        self.update.apply(&mut spec.update);
        self.rollback.apply(&mut spec.rollback);
        self.health.apply(&mut spec.task.container.healthcheck);
        self.gate.apply(spec);
        self.endpoint.apply(spec);
        Ok(())
    }
}
