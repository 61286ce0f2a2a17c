//! All operations of the API.

use crate::http::Route;
use crate::version;

/// The routes of each area.
const AREAS: &[fn() -> Vec<Route>] = &[
    // One on each line.
    version::routes,
];

pub(crate) fn all() -> Vec<Route> {
    AREAS.iter().flat_map(|routes| routes()).collect()
}
