//! Filters that several kinds of objects have. Pure.

use engine::PruneCondition;
use jiff::Timestamp;
use spec::duration::Span;
use spec::filter::Filter;

use crate::error::{ApiError, Result};
use crate::http::parse_time;

/// The conditions that the filters `until`, `label` and `label!` set for pruning. Other filters are
/// skipped.
pub(crate) fn prune_conditions(filters: &[Filter], now: Timestamp) -> Result<Vec<PruneCondition>> {
    let moment = |text: &str| moment(text, now).map_err(|error| error.message);
    PruneCondition::parse_all(filters, moment).map_err(ApiError::invalid)
}

/// Reads a time, or an age such as `24h`.
pub(crate) fn moment(text: &str, now: Timestamp) -> Result<Timestamp> {
    let age = || now.checked_sub(text.parse::<Span>().ok()?.0).ok();
    parse_time(text).or_else(age).ok_or_else(|| {
        ApiError::invalid(format!(
            "invalid filter: {text:?} is neither a time nor an age such as 24h"
        ))
    })
}

/// The value of a filter that is true or false, if it is given.
pub(crate) fn switch(filters: &[Filter], key: &str) -> Result<Option<bool>> {
    spec::filter::switch(filters, key).map_err(ApiError::invalid)
}
