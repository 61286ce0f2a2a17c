//! From the options of `service create` and `service update` to a service spec. Pure.

mod changes;
mod file;
mod lists;
mod new;
mod placement;
pub(crate) mod port;
pub(crate) mod settings;

use crate::failure::Failure;

pub(crate) use changes::{Changes, change};
pub(crate) use new::{Lists, new};
pub(crate) use settings::Settings;

/// The word after `--endpoint-mode`.
pub(crate) fn endpoint(word: &str) -> Result<model::EndpointMode, Failure> {
    match word {
        "vip" => Ok(model::EndpointMode::Vip),
        "dnsrr" => Ok(model::EndpointMode::Dnsrr),
        _ => Err(Failure::new("use vip or dnsrr")),
    }
}

#[cfg(test)]
mod tests;
