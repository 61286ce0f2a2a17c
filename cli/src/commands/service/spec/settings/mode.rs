//! The option for the number of tasks.

use clap::Args;
use model::{Global, GlobalJob, Replicated, ReplicatedJob, ServiceMode};

use crate::failure::Failure;

/// Flags that both verbs have.
#[derive(Debug, Default, Args)]
pub(crate) struct ModeOptions {
    /// Run this many tasks; for a job, the number that must complete
    #[arg(long, value_name = "NUMBER", help_heading = None::<&'static str>)]
    pub(super) replicas: Option<u64>,
    /// Run at most this many tasks of a job at the same time (default: all)
    #[arg(long, value_name = "NUMBER", help_heading = None::<&'static str>)]
    pub(super) max_concurrent: Option<u64>,
}

/// The word after `--mode`.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Mode {
    Replicated,
    Global,
    ReplicatedJob,
    GlobalJob,
}

pub(crate) fn mode(word: &str) -> Result<Mode, Failure> {
    match word {
        "replicated" => Ok(Mode::Replicated),
        "global" => Ok(Mode::Global),
        "replicated-job" => Ok(Mode::ReplicatedJob),
        "global-job" => Ok(Mode::GlobalJob),
        _ => Err(Failure::new(
            "use replicated, global, replicated-job or global-job",
        )),
    }
}

impl ModeOptions {
    /// The mode of a new service.
    pub(in super::super) fn make(&self, mode: Mode) -> Result<ServiceMode, Failure> {
        let mut made = match mode {
            Mode::Replicated => ServiceMode::Replicated(Replicated { replicas: 1 }),
            Mode::Global => ServiceMode::Global(Global {}),
            Mode::ReplicatedJob => ServiceMode::ReplicatedJob(ReplicatedJob {
                completions: 1,
                concurrent: 0,
            }),
            Mode::GlobalJob => ServiceMode::GlobalJob(GlobalJob {}),
        };
        self.change(&mut made)?;
        Ok(made)
    }

    /// The mode with the options applied.
    pub(in super::super) fn change(&self, mode: &mut ServiceMode) -> Result<(), Failure> {
        match (self.replicas, &mut *mode) {
            (None, _) => {}
            (Some(replicas), ServiceMode::Replicated(mode)) => mode.replicas = replicas,
            (Some(replicas), ServiceMode::ReplicatedJob(mode)) => mode.completions = replicas,
            (Some(_), ServiceMode::Global(_) | ServiceMode::GlobalJob(_)) => {
                return Err(Failure::new(
                    "--replicas can't be used with a global service, which has one task per node",
                ));
            }
        }
        match (self.max_concurrent, mode) {
            (None, _) => Ok(()),
            (Some(concurrent), ServiceMode::ReplicatedJob(mode)) => {
                mode.concurrent = concurrent;
                Ok(())
            }
            (Some(_), _) => Err(Failure::new(
                "--max-concurrent can only be used with a replicated-job",
            )),
        }
    }
}
