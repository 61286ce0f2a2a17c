//! All operations of the API.

use crate::http::Route;
use crate::{
    build, cluster, containers, events, exec, image, network, refused, registry_auth, system,
    version, volume,
};

/// The routes of each area.
const AREAS: &[fn() -> Vec<Route>] = &[
    version::routes,
    system::routes,
    image::routes,
    build::routes,
    registry_auth::routes,
    network::routes,
    volume::routes,
    cluster::routes,
    refused::routes,
    events::routes,
    containers::routes,
    exec::routes,
];

pub(crate) fn all() -> Vec<Route> {
    AREAS.iter().flat_map(|routes| routes()).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_operation_is_documented() {
        let page = include_str!("../../../../docs/reference/docker-api.md");
        for route in super::all() {
            let path = route.path.replace("{}", "NAME").replace("{*}", "NAME");
            let operation = format!("`{} {path}`", route.method);
            assert!(
                page.contains(&operation),
                "docs/reference/docker-api.md lacks {operation}"
            );
        }
    }
}
