//! `minictl doctor`: prints the lists of problems of this host and its cluster.

use checkup::Daemon;
use client::Client;
use client::acknowledged::Acknowledgements;
use diagnosis::{Kind, Problem, Subject};
use serde_json::{Value, json};

use crate::arguments::system::DoctorArgs;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;
use crate::problems;

pub(crate) fn doctor(args: &DoctorArgs, invocation: &Invocation) -> Outcome {
    let (list, daemon) = gather(invocation)?;
    let (problems, mut notices): (Vec<_>, Vec<_>) =
        list.into_iter().partition(Problem::needs_action);
    let code = i32::from(!problems.is_empty());
    if args.format.is_some() {
        let objects: Vec<Value> = problems.iter().map(as_json).collect();
        print(&format!("{}\n", json!(objects)))?;
        return Ok(code);
    }
    for line in lines(&problems) {
        print(&format!("{line}\n"))?;
    }
    notices.retain(is_of_general_interest);
    for notice in &notices {
        match &notice.subject {
            Subject::Host => print(&format!("note: {notice}\n"))?,
            subject => print(&format!("note: {subject}: {notice}\n"))?,
        }
    }
    if problems.is_empty() && has_key(invocation) {
        print("No problems found. Checked: the applications of this key\n")?;
    } else if problems.is_empty() {
        let host = if invocation.is_local() {
            "this host"
        } else {
            "the daemon of the other host"
        };
        print(&format!(
            "No problems found. Checked: {host}{}\n",
            scope(&daemon)
        ))?;
    }
    Ok(code)
}

fn has_key(invocation: &Invocation) -> bool {
    matches!(invocation.endpoint(), client::Endpoint::Key(_))
}

fn gather(invocation: &Invocation) -> Result<(Vec<Problem>, Daemon), Failure> {
    if has_key(invocation) {
        let list = problems::of_cluster(&invocation.client()?, false)?;
        return Ok((list, Daemon::Manager));
    }

    let (mut list, daemon) = if invocation.is_local() {
        let host = problems::of_host(invocation)?;
        (host.problems, host.daemon)
    } else {
        let client = invocation.client()?;
        match client.run(Daemon::ask(client.channel())) {
            Daemon::Silent(status) => return Err(client.error(&status).into()),
            daemon => (daemon.problem(true).into_iter().collect(), daemon),
        }
    };
    if matches!(daemon, Daemon::Manager) {
        let client = invocation.client()?;
        match problems::of_cluster(&client, true) {
            Ok(mut of_cluster) => {
                if invocation.is_local() {
                    leave_out_own_containers(&mut of_cluster, &client)?;
                    merge_own_disk(&mut list, &mut of_cluster, &client)?;
                }
                list.extend(of_cluster);
                mark_acknowledged(&mut list, &client);
            }
            Err(failure) => list.push(Problem::new(
                Subject::Cluster,
                Kind::Unchecked,
                failure.message(),
            )),
        }
    }
    Ok((list, daemon))
}

/// Removes what this node has reported of its host and its containers. The host's own list is more
/// recent.
fn leave_out_own_containers(list: &mut Vec<Problem>, client: &Client) -> Result<(), Failure> {
    let is_of_host = |problem: &Problem| {
        matches!(problem.subject, Subject::Container(_)) || problem.kind.is_only_seen_by_host()
    };
    if list.iter().any(is_of_host) {
        let node_id = client.host()?.node_id;
        list.retain(|problem| !(is_of_host(problem) && problem.concerns(&node_id)));
    }
    Ok(())
}

/// Makes one problem of what this host and its cluster say about the same disk. The host knows the
/// path and the remedy, and the node's problem is the one that alerts have.
fn merge_own_disk(
    of_host: &mut Vec<Problem>,
    of_cluster: &mut [Problem],
    client: &Client,
) -> Result<(), Failure> {
    let Some(index) = of_host
        .iter()
        .position(|problem| problem.kind == Kind::Disk)
    else {
        return Ok(());
    };

    let node_id = client.host()?.node_id;
    let is_same = |problem: &&mut Problem| {
        problem.kind == Kind::Disk && problem.subject.id() == Some(&node_id)
    };
    if let Some(of_node) = of_cluster.iter_mut().find(is_same) {
        let own = of_host.remove(index);
        of_node.cause = format!("{}: {}", own.cause, of_node.cause);
        of_node.advice = own.advice;
    }
    Ok(())
}

/// Adds to the cause of each acknowledged problem for how long it still is.
fn mark_acknowledged(list: &mut [Problem], client: &Client) {
    if !list.iter().any(Problem::needs_action) {
        return;
    }
    let acknowledged = match Acknowledgements::of_cluster(client) {
        Ok(acknowledged) => acknowledged,
        Err(error) => return console::warn(Failure::from(error).message()),
    };

    let now = spec::Timestamp::from(jiff::Timestamp::now());
    for problem in list {
        if let Some(until) = acknowledged.until(problem) {
            let left = spec::duration::rough(until - now);
            problem.cause += &format!(" (acknowledged for another {left})");
        }
    }
}

/// Returns whether a notice is worth a line for someone who has not asked about its subject.
fn is_of_general_interest(notice: &Problem) -> bool {
    notice.subject.id().is_none()
        || matches!(
            notice.kind,
            Kind::RolledBack | Kind::Outdated | Kind::Incident | Kind::Starting | Kind::Maintenance
        )
}

/// Returns a line for each problem. Nodes that have the same one share a line.
fn lines(problems: &[Problem]) -> Vec<String> {
    let mut groups: Vec<(&Problem, Vec<String>)> = Vec::new();
    for problem in problems {
        let is_same = |other: &Problem| {
            matches!(
                (&other.subject, &problem.subject),
                (Subject::Node(_), Subject::Node(_))
            ) && (&other.cause, &other.advice) == (&problem.cause, &problem.advice)
        };
        let name = problem.subject.to_string();
        match groups.iter_mut().find(|(first, _)| is_same(first)) {
            Some((_, names)) => names.push(name),
            None => groups.push((problem, vec![name])),
        }
    }
    let line =
        |(problem, names): (&Problem, Vec<String>)| format!("{}: {problem}", names.join(", "));
    groups.into_iter().map(line).collect()
}

fn as_json(problem: &Problem) -> Value {
    json!({
        "Subject": problem.subject.to_string(),
        "Kind": problem.kind,
        "Problem": problem.to_string(),
        "Cause": problem.cause,
        "Advice": problem.advice.as_ref().map(|advice| &advice.text),
        "Command": problem.command(),
    })
}

/// Returns the end of the sentence that says what was checked.
fn scope(daemon: &Daemon) -> &'static str {
    match daemon {
        Daemon::Silent(_) => " (it is not part of a cluster, and minid is not running)",
        Daemon::Inactive => " (it is not part of a cluster)",
        Daemon::Worker => " and its session with the managers; the cluster is checked on a manager",
        Daemon::Manager => " and the nodes and services of its cluster",
        Daemon::Impaired(_) => "",
    }
}

#[cfg(test)]
mod tests {
    use diagnosis::Object;

    use super::*;

    #[test]
    fn only_nodes_share_a_line() {
        let problem = |subject: fn(Object) -> Subject, name| {
            Problem::new(
                subject(Object::new(name, name)),
                Kind::Network,
                "is cut off",
            )
        };
        let problems = [
            problem(Subject::Node, "a"),
            problem(Subject::Service, "web"),
            problem(Subject::Node, "b"),
        ];
        assert_eq!(
            lines(&problems),
            ["a, b: is cut off", "service web: is cut off"]
        );
    }
}
