//! The warnings of a project about keys that only a stack follows.

use crate::view::View;

/// Follows the name of such a key.
pub(super) const NEEDS_SERVER: &str = "needs a server, so a project ignores it; as root on a host where minid runs, `minictl up` makes a stack, and `minictl compose adopt` converts a project";

/// Warns of a site. Its ports are not published either, because without the ingress they would lack
/// its TLS and its passwords.
pub(super) fn warn_of_site(site: &View<'_>, key: &str) {
    site.warn(format!("`{key}` {NEEDS_SERVER}; to reach the service of a project, give it an ordinary entry in `ports`"));
}
