//! The warnings of a project about keys that only a stack follows.

use crate::view::{Fields, View};

/// Follows the name of such a key.
pub(super) const NEEDS_SERVER: &str = "needs a server, so a project ignores it; as root on a host where minid runs, `minictl compose adopt` makes a stack of the project";

/// Follows the name of a job's schedule.
pub(super) const SCHEDULE: &str = "needs a server, because only a cluster runs jobs on a schedule; `compose run` runs it once, and `minictl compose adopt` makes a stack of the project";

/// Warns if the project is going to be started. Other commands, such as `compose config` and
/// `compose build`, read the files of a stack in the same way.
pub(super) fn warn(view: &View<'_>, why: &str) {
    if !view.notes.only_printed {
        view.warn(why);
    }
}

/// Warns of each of these keys that is set.
pub(super) fn warn_of_keys(fields: &Fields<'_>, keys: &[&'static str], why: &str) {
    for view in keys.iter().filter_map(|key| fields.get(key)) {
        warn(&view, why);
    }
}

/// Warns of a site. Its ports are not published either, because without the ingress they would lack
/// its TLS and its passwords.
pub(super) fn warn_of_site(site: &View<'_>, key: &str) {
    let why = format!(
        "`{key}` {NEEDS_SERVER}; until then, only ordinary entries of `ports` reach the service"
    );
    warn(site, &why);
}
