//! The quotas of deploy keys and followed branches.

use model::key::Resource;

use crate::failure::Failure;

/// Reads the value of `--quota`.
pub(crate) fn quota(text: &str) -> Result<(String, u64), Failure> {
    let (name, amount) = text.split_once('=').unwrap_or((text, ""));
    let resource = Resource::named(name).ok_or_else(|| {
        let names = Resource::ALL.map(Resource::name).join(", ");
        format!("`{name}` is not a quota; use one of {names}")
    })?;
    let amount = resource.parse(amount);
    let amount = amount
        .ok_or_else(|| Failure::new("use an amount such as tasks=500, memory=16g or cpus=2.5"))?;
    Ok((name.to_owned(), amount))
}
