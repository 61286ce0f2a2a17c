//! Keys of request metadata.

/// Makes a change idempotent.
pub const REQUEST_ID: &str = "mini-request-id";
/// ID of the manager that forwarded a request. Only trusted from managers.
pub const FORWARDED_BY: &str = "mini-forwarded-by";
/// ID of the node that sent a forwarded request; empty for a person on the manager's socket.
pub const CALLER_NODE: &str = "mini-caller-node";
/// Role of that node, as in certificates.
pub const CALLER_ROLE: &str = "mini-caller-role";
/// Address that the caller came from.
pub const CALLER_ADDRESS: &str = "mini-caller-address";
/// The name of the caller for histories and events.
pub const CALLER_ACTOR: &str = "mini-caller-actor";

/// The ID in the certificate of the node that sent a request to the image port. The listener puts
/// it into the request's extensions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CallingNode(pub String);

/// The name of the user who sent a request to the daemon's socket, in the request's extensions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalUser(pub String);

/// Checks whether the caller may push an image with a given name. It is in the extensions of a
/// request whose caller may not use every name.
pub type PushCheck = std::sync::Arc<dyn Fn(&str) -> Result<(), tonic::Status> + Send + Sync>;
