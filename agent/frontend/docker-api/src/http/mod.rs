//! HTTP as Docker speaks it. A handler is an `async fn(Call) -> Result<Response>`, and a [`Route`]
//! gives it a path.

mod api_version;
mod call;
pub(crate) mod frame;
pub(crate) mod hijack;
mod parameters;
mod query;
mod redact;
pub(crate) mod response;
mod router;

pub(crate) use api_version::ApiVersion;
pub(crate) use call::{Call, Caller, parse_json};
pub(crate) use query::Query;
pub(crate) use response::Response;
pub(crate) use router::{Route, Router};
