//! The conditions that limit what a prune removes.

use std::collections::BTreeMap;

use images::Image;
use jiff::{Timestamp, ZonedDateTime};
use spec::filter::{Filter, has_label};
use spec::moment::parse_moment;

use crate::error::{Error, Result};

/// A condition that an object must meet to be removed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PruneCondition {
    /// It is older than this.
    CreatedBefore(Timestamp),
    /// It has the label `KEY` or `KEY=VALUE`.
    HasLabel(String),
    /// It does not have that label.
    LacksLabel(String),
}

impl PruneCondition {
    /// Reads the filters `until`, `label` and `label!`, and skips others. Ages count back from
    /// `now`.
    ///
    /// # Errors
    /// A filter is in doubt. A label without a key usually comes from a variable that is not set.
    pub fn parse_all(filters: &[Filter], now: &ZonedDateTime) -> Result<Vec<Self>> {
        let until = spec::filter::only(filters, &["until"])?
            .map(|text| parse_moment(text, now))
            .transpose()?;
        let mut conditions: Vec<_> = until.map(Self::CreatedBefore).into_iter().collect();
        for Filter { key, value } in filters {
            conditions.push(match key.as_str() {
                "label" | "label!" if value.is_empty() || value.starts_with('=') => {
                    return Err(Error::Invalid(format!(
                        "invalid filter {key}={value}: use {key}=KEY or {key}=KEY=VALUE"
                    )));
                }
                "label" => Self::HasLabel(value.clone()),
                "label!" => Self::LacksLabel(value.clone()),
                _ => continue,
            });
        }
        Ok(conditions)
    }

    /// Says why an image stays, if it does not meet all of `conditions`.
    pub(crate) fn keeps_image(conditions: &[PruneCondition], image: &Image) -> Option<String> {
        let created = image.config.created().as_deref();
        let created = created.and_then(|text| text.parse().ok());
        let labels = image.config.labels_of_config().cloned().unwrap_or_default();
        let labels = labels.into_iter().collect();
        conditions
            .iter()
            .find_map(|condition| condition.objection(created, &labels))
    }

    /// Says why an object does not meet the condition.
    pub fn objection(
        &self,
        created: Option<Timestamp>,
        labels: &BTreeMap<String, String>,
    ) -> Option<String> {
        match (self, created) {
            (Self::CreatedBefore(_), None) => Some("its age is unknown".to_owned()),
            (Self::CreatedBefore(until), Some(created)) => {
                (created >= *until).then(|| format!("it was created after {until:.0}"))
            }
            (Self::HasLabel(label), _) => {
                (!has_label(labels, label)).then(|| format!("it does not have the label {label}"))
            }
            (Self::LacksLabel(label), _) => {
                has_label(labels, label).then(|| format!("it has the label {label}"))
            }
        }
    }
}
