//! How it is found out whether a task does its work.

use model::HealthCheck;
use spec::health::check_test;

use crate::error::Result;
use crate::tree::Value;
use crate::view::View;

pub(super) fn check(view: &View<'_>) -> Result<HealthCheck> {
    let fields = view.fields()?;
    let disabled = fields.or_default("disable", View::boolean)?;
    let mut check = HealthCheck {
        test: fields.or_default("test", test)?,
        interval_ms: fields.or_default("interval", View::milliseconds)?,
        timeout_ms: fields.or_default("timeout", View::milliseconds)?,
        retries: fields.or_default("retries", View::number)?,
        start_period_ms: fields.or_default("start_period", View::milliseconds)?,
        start_interval_ms: fields.or_default("start_interval", View::milliseconds)?,
    };
    fields.finish()?;
    if disabled {
        check.test = vec!["NONE".to_owned()];
    }
    Ok(check)
}

fn test(view: &View<'_>) -> Result<Vec<String>> {
    if let Value::Scalar(scalar) = &view.node.value {
        return Ok(match scalar.text.as_str() {
            "" => Vec::new(),
            "NONE" => vec!["NONE".to_owned()],
            line => vec!["CMD-SHELL".to_owned(), line.to_owned()],
        });
    }
    let mut words = view.strings()?;
    if words.len() > 2 && words[0] == "CMD-SHELL" {
        view.warn(format!(
            "only `{}` is run, as in Docker; write the whole command as one item, or use CMD",
            words[1]
        ));
        words.truncate(2);
    }
    check_test(&words).map_err(|why| view.fault(why))?;
    Ok(words)
}

/// Whether the health check is disabled.
pub(super) fn is_disabled(check: &HealthCheck) -> bool {
    check.test.first().is_some_and(|word| word == "NONE")
}
