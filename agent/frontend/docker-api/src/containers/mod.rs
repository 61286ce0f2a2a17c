//! `/containers`.

mod archive;
mod attach;
mod create;
mod lifecycle;
mod list;
mod logs;
pub(crate) mod request;
mod stats;
mod wait;

use http::Method;

use crate::http::Route;

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::new(Method::GET, "/containers/json", list::list),
        Route::new(Method::POST, "/containers/create", create::create),
        Route::new(Method::DELETE, "/containers/{}", lifecycle::remove),
        Route::new(Method::GET, "/containers/{}/json", list::inspect),
        Route::new(Method::GET, "/containers/{}/logs", logs::logs),
        Route::new(Method::GET, "/containers/{}/stats", stats::stats),
        Route::new(Method::GET, "/containers/{}/top", stats::top),
        Route::new(Method::GET, "/containers/{}/changes", archive::changes),
        Route::new(Method::GET, "/containers/{}/export", archive::export),
        Route::new(Method::HEAD, "/containers/{}/archive", archive::stat),
        Route::new(Method::GET, "/containers/{}/archive", archive::download),
        Route::new(Method::PUT, "/containers/{}/archive", archive::upload),
        Route::new(Method::POST, "/containers/{}/start", lifecycle::start),
        Route::new(Method::POST, "/containers/{}/stop", lifecycle::stop),
        Route::new(Method::POST, "/containers/{}/restart", lifecycle::restart),
        Route::new(Method::POST, "/containers/{}/kill", lifecycle::kill),
        Route::new(Method::POST, "/containers/{}/pause", lifecycle::pause),
        Route::new(Method::POST, "/containers/{}/unpause", lifecycle::unpause),
        Route::new(Method::POST, "/containers/{}/rename", lifecycle::rename),
        Route::new(Method::POST, "/containers/{}/update", create::update),
        Route::new(Method::POST, "/containers/{}/wait", wait::wait),
        Route::new(Method::POST, "/containers/{}/attach", attach::attach),
        Route::new(Method::POST, "/containers/{}/resize", attach::resize),
    ]
}
