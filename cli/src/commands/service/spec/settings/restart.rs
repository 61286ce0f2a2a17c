//! Options for the restart policy.

use clap::Args;
use model::{RestartCondition, RestartPolicy};
use spec::duration::milliseconds;

use crate::failure::Failure;

/// Flags about restarts.
#[derive(Debug, Default, Args)]
#[command(next_help_heading = "Restart")]
pub(crate) struct RestartOptions {
    /// Restart tasks that exit: any, on-failure or none
    #[arg(long, value_name = "CONDITION", value_parser = condition)]
    restart_condition: Option<RestartCondition>,
    /// Wait this long before a restart (default: 5s); doubles while tasks exit within 10 seconds
    #[arg(long, value_name = "DURATION", value_parser = milliseconds)]
    restart_delay: Option<u64>,
    /// Limit the number of restarts; 0 for unlimited
    #[arg(long, value_name = "NUMBER")]
    restart_max_attempts: Option<u64>,
    /// Count only restarts within this time
    #[arg(long, value_name = "DURATION", value_parser = milliseconds)]
    restart_window: Option<u64>,
}

fn condition(word: &str) -> Result<RestartCondition, Failure> {
    match word {
        "any" => Ok(RestartCondition::Any),
        "on-failure" => Ok(RestartCondition::OnFailure),
        "none" => Ok(RestartCondition::None),
        _ => Err(Failure::new("use any, on-failure or none")),
    }
}

/// The condition as it is typed.
pub(crate) fn word(condition: RestartCondition) -> &'static str {
    match condition {
        RestartCondition::Any => "any",
        RestartCondition::OnFailure => "on-failure",
        RestartCondition::None => "none",
    }
}

impl RestartOptions {
    pub(super) fn apply(&self, policy: &mut RestartPolicy) {
        if let Some(condition) = self.restart_condition {
            policy.condition = condition.into();
        }
        let numbers = [
            // 0 means the default, so 1 ms stands for no delay.
            (self.restart_delay.map(|ms| ms.max(1)), &mut policy.delay_ms),
            (self.restart_max_attempts, &mut policy.max_attempts),
            (self.restart_window, &mut policy.window_ms),
        ];
        for (given, field) in numbers {
            if let Some(given) = given {
                *field = given;
            }
        }
    }
}
