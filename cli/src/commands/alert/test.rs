//! `minictl alert test`.

use crate::arguments::alert::TestArgs;
use crate::failure::{Outcome, print};
use crate::invocation::Invocation;

pub(crate) fn test(args: &TestArgs, invocation: &Invocation) -> Outcome {
    let webhook = alerts::send_test(&args.scope.open(invocation)?)?;
    print(&format!("{webhook} has accepted the test message\n"))?;
    Ok(0)
}
