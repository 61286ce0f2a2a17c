//! Decides about each query parameter of Docker's API: it is followed, can't change the outcome, or
//! is refused. Every request passes [`admit`]. Pure.

mod table;
#[cfg(test)]
mod tests;

use http::Method;

use super::query::Query;
use crate::error::{ApiError, Result};
use table::PARAMETERS;

/// Asks for the view of the whole cluster. It is our own parameter, and any operation may have it.
const CLUSTER: &str = "cluster";

/// What becomes of a parameter.
#[derive(Debug, Clone, Copy)]
enum Handling {
    /// The handler reads it, and refuses the values that it can't follow.
    Followed,
    /// The outcome is the same with any value, for this reason.
    NoEffect(&'static str),
    /// A switch or a number that is refused with this advice, unless it is false or zero.
    RefusedIfOn(&'static str),
    /// A text that is refused with this advice, unless it is empty or `default`.
    RefusedIfSet(&'static str),
}

/// Refuses a request with a parameter that can't be followed. Returns the parameters for its
/// handler, which gets no others. As in Docker, unknown ones are ignored: dockerode repeats the
/// whole body in them.
pub(super) fn admit(method: &Method, path: &str, mut query: Query) -> Result<Query> {
    let mut followed = vec![CLUSTER];
    for (name, handling) in of_operation(&format!("{method} {path}")) {
        let is_set = query.text(name).is_some_and(|value| value != "default");
        match handling {
            Handling::Followed => followed.push(name),
            Handling::NoEffect(why) if is_set => tracing::debug!("{name} has no effect: {why}"),
            Handling::RefusedIfOn(advice) if query.flag(name) => return Err(refusal(name, advice)),
            Handling::RefusedIfSet(advice) if is_set => return Err(refusal(name, advice)),
            Handling::NoEffect(_) | Handling::RefusedIfOn(_) | Handling::RefusedIfSet(_) => {}
        }
    }

    query.retain(|name| followed.contains(&name));
    Ok(query)
}

/// Returns the parameters of an operation such as `GET /images/json`.
fn of_operation(operation: &str) -> impl Iterator<Item = (&'static str, Handling)> {
    PARAMETERS
        .iter()
        .filter(move |(listed, _, _)| *listed == operation)
        .flat_map(|&(_, names, handling)| names.split(' ').map(move |name| (name, handling)))
}

fn refusal(name: &str, advice: &str) -> ApiError {
    ApiError::invalid(format!("the parameter {name} is not supported; {advice}"))
}
