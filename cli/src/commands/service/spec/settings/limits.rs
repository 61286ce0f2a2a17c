//! Options for limits and reservations.

use clap::Args;
use model::ServiceSpec;
use spec::device::Gpus;
use spec::limit::Cpus;
use spec::size::ByteSize;

/// Flags about resources.
#[derive(Debug, Default, Args)]
#[command(next_help_heading = "Resources and placement")]
pub(crate) struct LimitOptions {
    /// Limit the number of CPUs: 1.5; 0 for unlimited
    #[arg(long, value_name = "NUMBER", value_parser = str::parse::<Cpus>)]
    limit_cpu: Option<Cpus>,
    /// Limit the memory: 512m; 0 for unlimited
    #[arg(long, value_name = "SIZE", value_parser = str::parse::<ByteSize>)]
    limit_memory: Option<ByteSize>,
    /// Limit the number of processes and threads; 0 for unlimited
    #[arg(long, value_name = "NUMBER")]
    limit_pids: Option<u32>,
    /// Reserve CPUs on the node: 0.5
    #[arg(long, value_name = "NUMBER", value_parser = str::parse::<Cpus>)]
    reserve_cpu: Option<Cpus>,
    /// Reserve memory on the node: 256m
    #[arg(long, value_name = "SIZE", value_parser = str::parse::<ByteSize>)]
    reserve_memory: Option<ByteSize>,
    /// Add NVIDIA GPUs to each task: all, a number, or device=0,1; 0 for none
    #[arg(long, value_name = "GPUS", value_parser = str::parse::<Gpus>)]
    gpus: Option<Gpus>,
    /// Adjust how likely the OOM killer is to kill a task (-1000 to 1000)
    #[arg(long, value_name = "NUMBER", allow_negative_numbers = true, value_parser = clap::value_parser!(i32).range(-1000..=1000))]
    oom_score_adj: Option<i32>,
    /// Limit the number of tasks per node; 0 for unlimited
    #[arg(long, value_name = "NUMBER")]
    replicas_max_per_node: Option<u64>,
    /// Move running tasks to nodes with fewer tasks, one per minute
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    rebalance: Option<bool>,
    /// Let tasks start on any node, without the data that they left in volumes and bind mounts
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    stateless: Option<bool>,
    /// Never run two tasks of a slot: a task is killed 30s after its node has lost the managers,
    /// and only then replaced
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    at_most_one: Option<bool>,
}

impl LimitOptions {
    pub(super) fn apply(&self, spec: &mut ServiceSpec) {
        let resources = &mut spec.task.resources;
        let cpus = |cpus: Option<Cpus>| cpus.and_then(|cpus| i64::try_from(cpus.0).ok());
        let bytes = |size: Option<ByteSize>| size.map(ByteSize::signed);
        let amounts = [
            (cpus(self.limit_cpu), &mut resources.limits.nano_cpus),
            (bytes(self.limit_memory), &mut resources.limits.memory_bytes),
            (self.limit_pids.map(i64::from), &mut resources.pids),
            (
                cpus(self.reserve_cpu),
                &mut resources.reservations.nano_cpus,
            ),
            (
                bytes(self.reserve_memory),
                &mut resources.reservations.memory_bytes,
            ),
        ];
        for (given, field) in amounts {
            if let Some(given) = given {
                *field = given;
            }
        }
        if let Some(gpus) = &self.gpus {
            gpus.replace_in(&mut spec.task.container.devices);
        }
        if self.oom_score_adj.is_some() {
            spec.task.container.oom_score_adj = self.oom_score_adj;
        }
        if let Some(most) = self.replicas_max_per_node {
            spec.task.placement.max_replicas_per_node = most;
        }
        if let Some(at_most_one) = self.at_most_one {
            spec.task.placement.at_most_one = at_most_one;
        }
        if let Some(stateless) = self.stateless {
            spec.task.placement.stateless = stateless;
        }
        if let Some(rebalance) = self.rebalance {
            spec.task.placement.rebalance = rebalance;
        }
    }
}
