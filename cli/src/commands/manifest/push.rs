//! `minictl manifest push`: uploads a list to its registry.

use super::lists;
use crate::arguments::manifest::PushArgs;
use crate::failure::{Outcome, print};
use crate::invocation::Invocation;
use crate::progress::{Reporter, Target};

pub(super) fn push(args: &PushArgs, invocation: &Invocation) -> Outcome {
    let engine = invocation.engine()?;
    let list = lists::get(&engine, &args.list)?;
    let options = args.insecure.options(&engine, &args.list)?;
    let progress = Reporter::on(Target::Stderr);
    let pushed = engine
        .images()
        .push_list(&list, &options, &|event| progress.push_event(event));
    progress.finish();
    print(&format!("{}\n", pushed?.digest))?;
    if args.purge {
        lists::remove(&engine, &args.list)?;
    }
    Ok(0)
}
