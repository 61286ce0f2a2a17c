//! `minictl alert test`.

use alerts::Store;

use crate::failure::{Outcome, print};
use crate::invocation::Invocation;

pub(crate) fn test(invocation: &Invocation) -> Outcome {
    let webhook = alerts::send_test(&Store::new(invocation.client()?))?;
    print(&format!("{webhook} has accepted the test message\n"))?;
    Ok(0)
}
