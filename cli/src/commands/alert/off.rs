//! `minictl alert off`.

use alerts::Store;

use crate::failure::{Outcome, print};
use crate::invocation::Invocation;

pub(crate) fn off(invocation: &Invocation) -> Outcome {
    Store::new(invocation.client()?).remove()?;
    print("Alerts are off\n")?;
    Ok(0)
}
