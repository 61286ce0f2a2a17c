//! What tasks are told about their node.

/// The node's values for templates.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeInfo {
    /// The ID of the node.
    pub id: String,
    /// The name of the node.
    pub hostname: String,
}

/// Returns current values: a host may be renamed.
pub(super) struct NodeInfoSource(pub(super) Box<dyn Fn() -> NodeInfo + Send + Sync>);

impl std::fmt::Debug for NodeInfoSource {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0().fmt(f)
    }
}
