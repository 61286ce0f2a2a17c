//! `minictl alert ack`.

use std::collections::BTreeSet;
use std::time::Duration;

use alerts::{Error, Selector, Store};
use client::acknowledged::name_of;
use diagnosis::Problem;
use spec::duration::rough;

use crate::arguments::alert::AckArgs;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;
use crate::problems;

pub(crate) fn ack(args: &AckArgs, invocation: &Invocation) -> Outcome {
    let store = Store::new(invocation.client()?);
    let duration = Duration::from_millis(args.duration_ms);
    let subject = &args.subject;
    let selector = Selector {
        subject,
        kind: args.kind.as_deref(),
    };
    if duration.is_zero() {
        alerts::withdraw(&store, selector)?;
        print(&format!("The acknowledgement for {subject} is withdrawn\n"))?;
        return Ok(0);
    }

    let mut problems = problems::of_cluster(&invocation.client()?, false)?;
    problems.retain(Problem::needs_action);
    let chosen = match alerts::acknowledge(&store, problems, selector, duration) {
        Err(Error::NoSuchProblem(others)) => return Err(no_such_problem(args, &others)),
        chosen => chosen?,
    };

    let time = rough(duration);
    for Problem {
        subject,
        kind,
        cause,
        ..
    } in chosen
    {
        print(&format!(
            "Acknowledged for {time}: {subject} ({kind}): {cause}\n"
        ))?;
    }
    console::print_stderr(
        "Meanwhile, other problems of the same subject and kind may send no alert either.\n",
    );
    Ok(0)
}

fn no_such_problem(args: &AckArgs, problems: &[Problem]) -> Failure {
    let mut message = format!("{} has no such problem now", args.subject);

    let others: BTreeSet<String> = problems
        .iter()
        .map(|problem| format!("`{} {}`", name_of(&problem.subject), problem.kind))
        .collect();
    if !others.is_empty() {
        let others: Vec<String> = others.into_iter().collect();
        message += &format!("; you can acknowledge {}", others.join(", "));
    }
    Failure::new(message)
}
