//! The output of the `inspect` verbs.

use console::print_error;
use serde_json::Value;

use super::format::inspection;
use crate::failure::{Failure, Outcome, print};

/// Looks up every name, reports errors, and prints the objects that were found.
pub(crate) fn several(
    names: &[String],
    format: Option<&str>,
    find: impl Fn(&str) -> Result<Value, Failure>,
) -> Outcome {
    let mut objects = Vec::new();
    let mut code = 0;
    for name in names {
        match find(name) {
            Ok(object) => objects.push(object),
            Err(failure) => code = failure.report(),
        }
    }
    match inspection(&objects, format) {
        Ok(text) => print(&text)?,
        Err(error) => {
            print_error(error.message());
            code = 1;
        }
    }
    Ok(code)
}
