//! `minictl alert off`.

use crate::arguments::alert::OffArgs;
use crate::failure::{Outcome, print};
use crate::invocation::Invocation;

pub(crate) fn off(args: &OffArgs, invocation: &Invocation) -> Outcome {
    args.scope.open(invocation)?.remove()?;
    print("Alerts are off\n")?;
    Ok(0)
}
