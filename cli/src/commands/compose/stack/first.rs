//! The first stack of a server, which belongs to no cluster until that is deployed.

use compose::Request;

use super::deployed::Stack;
use crate::commands::cluster::single;
use crate::commands::compose::source::{ProjectSource, outline};
use crate::commands::stack::plan::CHANGES;
use crate::commands::stack::source::load;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;

/// Makes the server a cluster of one node, unless the files have a mistake.
pub(super) fn create_cluster(request: &Request, invocation: &Invocation) -> Result<(), Failure> {
    outline(request.clone())?;
    single::ensure(invocation).map(drop)
}

/// Prints what `up` would create. No managers exist yet that could check it, and a plan must not
/// create them.
pub(super) fn plan(stack: &Stack, source: &ProjectSource) -> Outcome {
    let request = Request {
        stack: stack.name.clone(),
        ..source.request(&[])?
    };
    let services = load(&request)?.stack.services;

    print("This host would become a cluster of one node, with these new services:\n")?;
    for service in services {
        print(&format!("  {}\n", service.name))?;
    }
    Ok(CHANGES)
}
