//! Keys that are known but not supported. They are errors if the service would otherwise use other
//! data, reach other services, or be less protected; otherwise warnings.

use crate::error::Result;
use crate::view::Fields;

/// Reports each of them that a service has.
pub(super) fn service(fields: &Fields<'_>) -> Result<()> {
    fields.refuse(&[(
        "provider",
        "providers are not supported: name an `image`, or remove the service",
    )])?;
    fields.unsupported(&[
        ("cpu_count", "use `deploy.resources.limits.cpus`"),
        ("cpu_percent", "use `deploy.resources.limits.cpus`"),
        ("credential_spec", "Windows credentials are not supported"),
        ("isolation", "only the default isolation is supported"),
        ("models", "models are not supported"),
        ("pull_refresh_after", "see `pull_policy`"),
        ("storage_opt", "storage limits are not supported"),
    ]);
    if !fields.view.on_host() {
        let why = "it is for development: `minictl up --local --watch` follows it";
        fields.unsupported(&[("develop", why)]);
    }
    Ok(())
}
