//! When a task that has ended is started again.

use model::{RestartCondition, RestartPolicy};

use crate::error::Result;
use crate::request::Dialect;
use crate::view::{Fields, View};

/// The restart policy, and whether the file has a condition.
pub(super) fn policy(fields: &Fields<'_>, deploy: &Fields<'_>) -> Result<(RestartPolicy, bool)> {
    let short = fields.get("restart");
    let Some(view) = deploy.get("restart_policy") else {
        return match short {
            Some(view) => Ok((of_word(&view)?, true)),
            None => Ok((without_key(fields), false)),
        };
    };
    if let Some(short) = short {
        of_word(&short)?;
        short.warn("`deploy.restart_policy` is used instead");
    }
    let fields = view.fields()?;
    let conditions = [
        ("any", RestartCondition::Any),
        ("on-failure", RestartCondition::OnFailure),
        ("none", RestartCondition::None),
    ];
    let condition = fields.maybe("condition", |view| match view.text()? {
        word @ ("always" | "unless-stopped") => {
            view.warn(format!(
                "`{word}` is a value of `restart`; `any` is used instead"
            ));
            Ok(RestartCondition::Any)
        }
        _ => view.choice(&conditions),
    })?;
    let policy = RestartPolicy {
        condition: condition.unwrap_or(RestartCondition::Any) as i32,
        // 0 means the default, so 1 ms stands for no delay.
        delay_ms: fields
            .maybe("delay", View::milliseconds)?
            .map_or(0, |ms| ms.max(1)),
        max_attempts: fields.or_default("max_attempts", View::number)?,
        window_ms: fields.or_default("window", View::milliseconds)?,
    };
    fields.finish()?;
    Ok((policy, condition.is_some()))
}

/// Docker Compose would not restart the service at all, but on a server it comes back after a
/// crash.
fn without_key(fields: &Fields<'_>) -> RestartPolicy {
    let mut policy = RestartPolicy::default();
    if fields.view.notes.dialect == Dialect::Compose {
        policy.set_condition(RestartCondition::OnFailure);
    }
    policy
}

/// `restart`: no, always, on-failure, on-failure:3, unless-stopped.
fn of_word(view: &View<'_>) -> Result<RestartPolicy> {
    let text = view.text()?;
    let policy = |condition, max_attempts| RestartPolicy {
        condition: condition as i32,
        max_attempts,
        ..RestartPolicy::default()
    };
    if let Some(attempts) = text.strip_prefix("on-failure:") {
        return match attempts.parse() {
            Ok(attempts) => Ok(policy(RestartCondition::OnFailure, attempts)),
            Err(_) => Err(view.fault(format!("`{attempts}` is not a valid number of attempts"))),
        };
    }
    let condition = view.choice(&[
        ("no", RestartCondition::None),
        ("always", RestartCondition::Any),
        ("on-failure", RestartCondition::OnFailure),
        ("unless-stopped", RestartCondition::Any),
        // A YAML 1.1 parser turns an unquoted `no` into `false`.
        ("false", RestartCondition::None),
    ])?;
    Ok(policy(condition, 0))
}
