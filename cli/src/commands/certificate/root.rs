//! `minictl certificate root`.

use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;

pub(crate) fn root(invocation: &Invocation) -> Outcome {
    let root = invocation
        .client()?
        .certificates(Default::default())?
        .root_pem;
    if root.is_empty() {
        return Err(Failure::new(
            "there is no root certificate yet; it is created with the first site that needs it",
        ));
    }
    print(&root)?;
    Ok(0)
}
