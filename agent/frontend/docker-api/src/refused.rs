//! Operations of Docker's API that don't exist here. Each answers 501 with what to do instead.

use http::{Method, StatusCode};

use crate::error::ApiError;
use crate::http::{Route, response};

const NO_PLUGINS: &str =
    "plugins are not supported; volumes, networks and logs use the built-in drivers";
const NO_CHECKPOINTS: &str =
    "checkpoints are not supported; use `docker commit` to keep the files of a container";
const NO_WEBSOCKET: &str =
    "attaching over a WebSocket is not supported; use POST /containers/ID/attach";
const NO_CLUSTER_VOLUMES: &str = "only cluster volumes can be updated, and they are not supported";

pub(crate) const REFUSED: [(Method, &str, &str); 15] = [
    (
        Method::POST,
        "/build/cancel",
        "to cancel a build, close its connection",
    ),
    (Method::GET, "/containers/{}/attach/ws", NO_WEBSOCKET),
    (Method::GET, "/containers/{}/checkpoints", NO_CHECKPOINTS),
    (Method::POST, "/containers/{}/checkpoints", NO_CHECKPOINTS),
    (Method::PUT, "/volumes/{}", NO_CLUSTER_VOLUMES),
    (
        Method::GET,
        "/images/{*}/attestations",
        "attestations are not stored; ask the registry for them",
    ),
    (Method::GET, "/plugins/privileges", NO_PLUGINS),
    (Method::POST, "/plugins/pull", NO_PLUGINS),
    (Method::POST, "/plugins/create", NO_PLUGINS),
    (Method::DELETE, "/plugins/{*}", NO_PLUGINS),
    (Method::POST, "/plugins/{*}/enable", NO_PLUGINS),
    (Method::POST, "/plugins/{*}/disable", NO_PLUGINS),
    (Method::POST, "/plugins/{*}/upgrade", NO_PLUGINS),
    (Method::POST, "/plugins/{*}/push", NO_PLUGINS),
    (Method::POST, "/plugins/{*}/set", NO_PLUGINS),
];

pub(crate) fn routes() -> Vec<Route> {
    let refuse = |(method, path, why): (Method, &'static str, &'static str)| {
        Route::new(method, path, move |_| async move {
            Err(ApiError::new(StatusCode::NOT_IMPLEMENTED, why))
        })
    };
    let mut routes = Vec::from(REFUSED.map(refuse));
    // Dashboards list plugins, and `docker inspect NAME` asks for every kind of object.
    routes.push(Route::new(Method::GET, "/plugins", |_| async {
        Ok(response::json(&[(); 0]))
    }));
    routes.push(Route::new(
        Method::GET,
        "/plugins/{*}/json",
        |call| async move { Err(ApiError::no_such("plugin", &call.name)) },
    ));
    routes
}
