//! The parameters that choose among the platforms of an image. An image here has only one.

use engine::{Engine, Platform};
use http::StatusCode;
use serde::Deserialize;

use crate::error::{ApiError, Result};
use crate::http::Query;

/// The platforms that a request is limited to. Without any, it is not limited.
pub(super) struct Platforms(Vec<Platform>);

/// A platform as a client sends it.
#[derive(Deserialize)]
struct Described {
    os: String,
    architecture: String,
    variant: Option<String>,
}

impl Platforms {
    /// Reads all values of a parameter, each a platform in JSON.
    pub(super) fn of(query: &Query, parameter: &str) -> Result<Platforms> {
        let mut platforms = Vec::new();
        for text in query
            .all(parameter)
            .into_iter()
            .filter(|text| !text.is_empty())
        {
            let Described {
                os,
                architecture,
                variant,
            } = serde_json::from_str(text).map_err(|error| {
                ApiError::invalid(format!("invalid parameter {parameter}: {error}"))
            })?;
            platforms.push(Platform::new(&os, &architecture, variant.as_deref()));
        }
        Ok(Platforms(platforms))
    }

    /// Returns the first platform as `os/arch[/variant]`.
    pub(super) fn first(&self) -> Option<String> {
        self.0.first().map(ToString::to_string)
    }

    /// Fails if the image with this name is for another platform.
    pub(super) fn check(&self, engine: &Engine, name: &str) -> Result<()> {
        let Some(wanted) = self.first() else {
            return Ok(());
        };
        let found = Platform::of_config(&engine.images().get(name)?.config);
        if self.0.contains(&found) {
            return Ok(());
        }

        Err(ApiError::new(
            StatusCode::NOT_FOUND,
            format!(
                "image {name} was found but does not provide the specified platform ({wanted}): it is for {found}"
            ),
        ))
    }
}
