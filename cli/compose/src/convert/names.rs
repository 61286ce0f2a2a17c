//! The names of the objects of a stack.

/// The name of an object in the cluster: `<stack>_<name>`.
pub(crate) fn full(stack: &str, name: &str) -> String {
    format!("{stack}_{name}")
}
