//! The state, health and networks of a container, in Docker's words. Pure.

use jiff::Timestamp;
use spec::age;
use spec::network::NetworkAttach;

use crate::record::health::HealthStatus;
use crate::record::{Container, Status};

/// The values of [`health`].
pub const HEALTHS: [&str; 4] = ["starting", "healthy", "unhealthy", "none"];

/// The health in one word, `none` when the container doesn't run or isn't probed.
pub fn health(container: &Container) -> &'static str {
    match container.state.health.as_ref().map(|health| health.status) {
        Some(HealthStatus::Starting) => "starting",
        Some(HealthStatus::Healthy) => "healthy",
        Some(HealthStatus::Unhealthy) => "unhealthy",
        None => "none",
    }
}

/// `Up 3 seconds`, `Up 3 seconds (healthy)`, `Exited (0) 2 minutes ago`, `Created`.
pub fn status(container: &Container, now: Timestamp) -> String {
    let state = &container.state;
    let up = || {
        state.started_at.map_or_else(
            || "Up".to_owned(),
            |then| format!("Up {}", age::between(then, now)),
        )
    };
    let ended = |word: &str| {
        let code = state
            .exit_code
            .map_or_else(|| "?".to_owned(), |code| code.to_string());
        match state.finished_at {
            Some(then) => format!("{word} ({code}) {}", age::ago(then, now)),
            None => format!("{word} ({code})"),
        }
    };
    match state.status {
        Status::Created => "Created".to_owned(),
        Status::Running => match health(container) {
            "none" => up(),
            "starting" => format!("{} (health: starting)", up()),
            health => format!("{} ({health})", up()),
        },
        Status::Paused => format!("{} (Paused)", up()),
        Status::Restarting => ended("Restarting"),
        Status::Exited => ended("Exited"),
    }
}

/// The names of the networks a container is, or will be, on.
pub fn networks(container: &Container) -> Vec<String> {
    if !container.endpoints.is_empty() {
        return container
            .endpoints
            .iter()
            .map(|endpoint| endpoint.network.clone())
            .collect();
    }
    let networks = &container.record.spec.networks;
    if networks.is_empty() {
        return vec!["bridge".to_owned()];
    }
    let name = |network: &NetworkAttach| match network {
        NetworkAttach::None => "none".to_owned(),
        NetworkAttach::Host => "host".to_owned(),
        NetworkAttach::Container(name) => format!("container:{name}"),
        NetworkAttach::Network(endpoint) => endpoint.network.clone(),
    };
    networks.iter().map(name).collect()
}
