//! How an update and a rollback are rolled out: the same six flags for each.

use clap::Args;
use model::{FailureAction, UpdateConfig, UpdateOrder};
use spec::duration::milliseconds;
use spec::share::ratio;

use crate::failure::Failure;

/// Flags about updates.
#[derive(Debug, Default, Args)]
#[command(next_help_heading = "Updates")]
pub(crate) struct UpdateOptions {
    /// Update this many tasks at the same time; 0 for all
    #[arg(long, value_name = "NUMBER")]
    update_parallelism: Option<u64>,
    /// Wait this long between batches
    #[arg(long, value_name = "DURATION", value_parser = milliseconds)]
    update_delay: Option<u64>,
    /// Choose what happens when the update fails: pause, continue or rollback
    #[arg(long, value_name = "ACTION", value_parser = action)]
    update_failure_action: Option<FailureAction>,
    /// Watch each updated task for failure this long
    #[arg(long, value_name = "DURATION", value_parser = milliseconds)]
    update_monitor: Option<u64>,
    /// Tolerate this ratio of failed tasks (0 to 1)
    #[arg(long, value_name = "RATIO", value_parser = ratio)]
    update_max_failure_ratio: Option<f64>,
    /// Set the update order: start-first, stop-first, or auto (start-first where possible)
    #[arg(long, value_name = "ORDER", value_parser = order)]
    update_order: Option<UpdateOrder>,
}

/// Flags about rollbacks.
#[derive(Debug, Default, Args)]
#[command(next_help_heading = "Rollbacks")]
pub(crate) struct RollbackOptions {
    /// Roll back this many tasks at the same time; 0 for all
    #[arg(long, value_name = "NUMBER")]
    rollback_parallelism: Option<u64>,
    /// Wait this long between batches
    #[arg(long, value_name = "DURATION", value_parser = milliseconds)]
    rollback_delay: Option<u64>,
    /// Choose what happens when the rollback fails: pause or continue
    #[arg(long, value_name = "ACTION", value_parser = action_of_rollback)]
    rollback_failure_action: Option<FailureAction>,
    /// Watch each task for failure this long
    #[arg(long, value_name = "DURATION", value_parser = milliseconds)]
    rollback_monitor: Option<u64>,
    /// Tolerate this ratio of failed tasks (0 to 1)
    #[arg(long, value_name = "RATIO", value_parser = ratio)]
    rollback_max_failure_ratio: Option<f64>,
    /// Set the rollback order: start-first, stop-first, or auto (start-first where possible)
    #[arg(long, value_name = "ORDER", value_parser = order)]
    rollback_order: Option<UpdateOrder>,
}

impl UpdateOptions {
    pub(super) fn apply(&self, config: &mut Option<UpdateConfig>) {
        ConfigChanges {
            parallelism: self.update_parallelism,
            delay: self.update_delay,
            action: self.update_failure_action,
            monitor: self.update_monitor,
            ratio: self.update_max_failure_ratio,
            order: self.update_order,
        }
        .apply(config);
    }
}

impl RollbackOptions {
    pub(super) fn apply(&self, config: &mut Option<UpdateConfig>) {
        ConfigChanges {
            parallelism: self.rollback_parallelism,
            delay: self.rollback_delay,
            action: self.rollback_failure_action,
            monitor: self.rollback_monitor,
            ratio: self.rollback_max_failure_ratio,
            order: self.rollback_order,
        }
        .apply(config);
    }
}

#[derive(Debug, Default, PartialEq)]
struct ConfigChanges {
    parallelism: Option<u64>,
    delay: Option<u64>,
    action: Option<FailureAction>,
    monitor: Option<u64>,
    ratio: Option<f64>,
    order: Option<UpdateOrder>,
}

impl ConfigChanges {
    /// The parallelism is 1 by default.
    fn apply(self, config: &mut Option<UpdateConfig>) {
        if self == ConfigChanges::default() {
            return;
        }
        let config = config.get_or_insert(UpdateConfig {
            parallelism: 1,
            ..UpdateConfig::default()
        });
        let numbers = [
            (self.parallelism, &mut config.parallelism),
            (self.delay, &mut config.delay_ms),
            (self.monitor, &mut config.monitor_ms),
        ];
        for (given, field) in numbers {
            if let Some(given) = given {
                *field = given;
            }
        }
        if let Some(action) = self.action {
            config.failure_action = action.into();
        }
        if let Some(ratio) = self.ratio {
            config.max_failure_ratio = ratio;
        }
        if let Some(order) = self.order {
            config.order = order.into();
        }
    }
}

fn action(word: &str) -> Result<FailureAction, Failure> {
    match word {
        "pause" => Ok(FailureAction::Pause),
        "continue" => Ok(FailureAction::Continue),
        "rollback" => Ok(FailureAction::Rollback),
        _ => Err(Failure::new("use pause, continue or rollback")),
    }
}

fn action_of_rollback(word: &str) -> Result<FailureAction, Failure> {
    match action(word) {
        Ok(FailureAction::Rollback) | Err(_) => Err(Failure::new("use pause or continue")),
        action => action,
    }
}

fn order(word: &str) -> Result<UpdateOrder, Failure> {
    match word {
        "auto" => Ok(UpdateOrder::Auto),
        "start-first" => Ok(UpdateOrder::StartFirst),
        "stop-first" => Ok(UpdateOrder::StopFirst),
        _ => Err(Failure::new("use start-first, stop-first or auto")),
    }
}

/// The action as it is typed.
pub(crate) fn action_word(action: FailureAction) -> &'static str {
    match action {
        FailureAction::Auto | FailureAction::Pause => "pause",
        FailureAction::Continue => "continue",
        FailureAction::Rollback => "rollback",
    }
}

/// The order as it is typed.
pub(crate) fn order_word(order: UpdateOrder) -> &'static str {
    match order {
        UpdateOrder::Auto => "auto",
        UpdateOrder::StartFirst => "start-first",
        UpdateOrder::StopFirst => "stop-first",
    }
}
