//! `minictl alert ack`.

use std::collections::BTreeSet;
use std::time::Duration;

use diagnosis::{Kind, Problem};
use spec::Timestamp;
use spec::duration::rough;

use super::store::Store;
use crate::acknowledged::{Acknowledgement, name_of};
use crate::arguments::alert::AckArgs;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;

pub(crate) fn ack(args: &AckArgs, invocation: &Invocation) -> Outcome {
    let store = args.scope.open(invocation)?;
    let duration = Duration::from_millis(args.duration_ms);
    if duration.is_zero() {
        return withdraw(args, &store);
    }

    let mut problems = store.problems(invocation)?;
    // A check that has failed may hide any other problem.
    problems.retain(|problem| problem.kind != Kind::Unchecked);
    let chosen: Vec<&Problem> = problems
        .iter()
        .filter(|problem| is_named(args, name_of(&problem.subject), problem.kind.name()))
        .collect();
    if chosen.is_empty() {
        return Err(no_such_problem(args, &problems, &store));
    }

    let until = Timestamp::from(jiff::Timestamp::now()) + duration;
    store.change_acknowledged(|entries| {
        for problem in &chosen {
            entries.retain(|entry| !entry.covers(problem));
            entries.push(Acknowledgement {
                noun: problem.subject.noun().to_owned(),
                name: args.subject.clone(),
                kind: problem.kind.to_string(),
                until,
            });
        }
    })?;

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
    Ok(0)
}

fn withdraw(args: &AckArgs, store: &Store) -> Outcome {
    let subject = &args.subject;
    let is_chosen = |entry: &Acknowledgement| is_named(args, &entry.name, &entry.kind);
    if !store.acknowledged()?.0.iter().any(is_chosen) {
        return Err(format!("{subject} has no such acknowledgement; see `minictl doctor`").into());
    }

    store.change_acknowledged(|entries| entries.retain(|entry| !is_chosen(entry)))?;
    print(&format!("The acknowledgement for {subject} is withdrawn\n"))?;
    Ok(0)
}

fn is_named(args: &AckArgs, subject: &str, kind: &str) -> bool {
    args.subject == subject && args.kind.as_ref().is_none_or(|wanted| wanted == kind)
}

fn no_such_problem(args: &AckArgs, problems: &[Problem], store: &Store) -> Failure {
    let mut message = format!("{} has no such problem now", args.subject);

    let others: BTreeSet<String> = problems
        .iter()
        .map(|problem| format!("`{} {}`", name_of(&problem.subject), problem.kind))
        .collect();
    if !others.is_empty() {
        let others: Vec<String> = others.into_iter().collect();
        message += &format!("; you can acknowledge {}", others.join(", "));
    }
    if matches!(store, Store::Cluster(_)) {
        message += "; for this host and its own containers, add --local";
    }
    Failure::new(message)
}
