//! The names of the objects of a stack.

/// The name of a volume, network, secret or config in the cluster: `<stack>_<name>`.
pub(crate) fn full(stack: &str, name: &str) -> String {
    format!("{stack}_{name}")
}

/// Whether the value of `network_mode`, `pid` or `ipc` names another container.
pub(super) fn names_owner(text: &str) -> bool {
    text.starts_with("service:") || text.starts_with("container:")
}
