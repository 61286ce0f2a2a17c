//! Checks of the cluster, from this host.

use std::time::Duration;

use api::overview::NODE_IS_SILENT;
use api::v1::host_reply::State;
use api::v1::{GetStatusRequest, HostReply, ListNodesRequest, NodeView};
use model::{NodeRole, NodeState, NodeStatus};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tonic::Response;

use super::finding::{Finding, merged};
use super::services;
use crate::alert::store;
use crate::cluster::messages::{fault_tolerance, no_quorum, voters};
use crate::context::Context;
use crate::failure::Failure;
use crate::remote::Client;

/// Where every node takes connections of the others.
const GOSSIP_PORT: u16 = 7946;
/// How long a node may take to accept one.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// The maximum number of concurrent checks.
const MAX_CHECKS: usize = 256;

/// Checks the cluster. Returns the problems, and what was checked. `subject` is what the problems
/// of the daemon itself are reported under.
pub(super) fn check(context: &Context, subject: &str) -> (Vec<Finding>, &'static str) {
    check_daemon(context, subject, |client| {
        let mut findings = merged(examine(client, context.is_local())?);
        let undelivered = store::problem_of_cluster(client)?;
        findings.extend(undelivered.map(|it| Finding::of("the cluster", "webhook", it)));
        Ok(findings)
    })
}

/// Checks that the daemon takes part in its cluster. If it is a working manager, `on_manager` is
/// called for more problems.
pub(crate) fn check_daemon(
    context: &Context,
    subject: &str,
    on_manager: impl FnOnce(&Client) -> Result<Vec<Finding>, Failure>,
) -> (Vec<Finding>, &'static str) {
    let this = |problem: String| vec![Finding::of(subject, "daemon", problem)];
    let connected = Client::of(context).and_then(|client| {
        let host = client.host_once()?;
        Ok((client, host))
    });
    let (client, host) = match connected {
        Ok(connected) => connected,
        Err(failure) if context.is_member() || !context.is_local() => {
            return (this(failure.into_message()), "");
        }
        Err(_) => {
            return (
                Vec::new(),
                " (it is not part of a cluster, and minid is not running)",
            );
        }
    };
    // Without a quorum no node works, so only report that.
    if host.role() == NodeRole::Manager
        && let Some(problem) = lost_quorum(&client)
    {
        return (vec![Finding::of("the cluster", "quorum", problem)], "");
    }
    if let Some(problem) = part(&host) {
        return (this(problem), "");
    }
    if host.state() == State::Inactive {
        return (Vec::new(), " (it is not part of a cluster)");
    }
    if host.role() != NodeRole::Manager {
        return (
            Vec::new(),
            " and its session with the managers; the cluster is checked on a manager",
        );
    }
    match on_manager(&client) {
        Ok(findings) => (findings, " and the nodes and services of its cluster"),
        Err(failure) => (this(failure.into_message()), ""),
    }
}

/// The problem if too few managers answer and this one knows it.
fn lost_quorum(client: &Client) -> Option<String> {
    let status = client.call_once(async |channel| {
        let reply = api::control(channel).get_status(GetStatusRequest {}).await;
        reply.map(Response::into_inner)
    });
    let (all, reachable) = voters(&status.ok()?);
    no_quorum(all, reachable)
}

/// Asks the managers, and from a host of the cluster the nodes themselves.
pub(crate) fn examine(client: &Client, is_within: bool) -> Result<Vec<Finding>, Failure> {
    let reply = client.call(ListNodesRequest {}, |channel, request| async move {
        api::control(channel).list_nodes(request).await
    })?;
    let mut nodes = reply.nodes;
    if is_within {
        client.run(suspect_silent(&mut nodes, GOSSIP_PORT));
    }
    let mut findings = of_nodes(&nodes);
    findings.extend(services::check(client)?);
    Ok(findings)
}

/// Suspects the nodes that accept no connection now: the managers notice only after a moment that
/// one is lost.
async fn suspect_silent(nodes: &mut [NodeView], port: u16) {
    for some in nodes.chunks_mut(MAX_CHECKS) {
        let mut checks = JoinSet::new();
        for (at, view) in some.iter().enumerate() {
            // Pending nodes don't take part yet.
            let node = view.node.as_ref().filter(|node| !node.pending);
            let status = node.map(|node| &node.status);
            let is_there = |status: &&NodeStatus| {
                status.state() == NodeState::Ready && !status.address.is_empty()
            };
            let Some(status) = status.filter(is_there) else {
                continue;
            };
            let address = status.address.clone();
            checks.spawn(async move {
                let connecting = TcpStream::connect((address.as_str(), port));
                let answers = matches!(timeout(CONNECT_TIMEOUT, connecting).await, Ok(Ok(_)));
                (at, answers)
            });
        }
        while let Some(result) = checks.join_next().await {
            if let Ok((at, false)) = result
                && !some[at].alerts.iter().any(|it| it == NODE_IS_SILENT)
            {
                some[at].suspected = true;
                some[at].alerts.push(NODE_IS_SILENT.to_owned());
            }
        }
    }
}

/// What keeps the host from taking part in its cluster.
fn part(host: &HostReply) -> Option<String> {
    match host.state() {
        State::Locked => {
            Some("this manager is locked: unlock it with `minictl cluster unlock`".to_owned())
        }
        State::Inactive => None,
        State::Active if host.error.is_empty() => None,
        State::Active | State::Pending | State::Error => Some(format!(
            "it does not take part in its cluster: {}",
            match host.error.as_str() {
                "" => "it is waiting for its managers",
                error => error,
            }
        )),
    }
}

fn of_nodes(nodes: &[NodeView]) -> Vec<Finding> {
    let mut findings: Vec<Finding> = Vec::new();
    let known = || {
        nodes
            .iter()
            .filter_map(|view| Some((view, view.node.as_ref()?)))
    };
    for (view, node) in known() {
        let name = match node.description.hostname.as_str() {
            "" => &node.id,
            name => name,
        };
        for alert in &view.alerts {
            findings.push(Finding {
                subject: name.to_owned(),
                kinds: view.alert_kinds.clone(),
                problem: alert.clone(),
                is_note: false,
            });
        }
    }
    let managers = || known().filter(|(_, node)| node.member.is_some());
    let reachable = managers().filter(|(view, _)| view.leader || view.reachable);
    let (all, reachable) = (managers().count(), reachable.count());
    if reachable < all {
        findings.push(Finding::of(
            "the cluster",
            "quorum",
            fault_tolerance(all, reachable),
        ));
    }
    findings
}

#[cfg(test)]
mod tests {
    use model::{ManagerMember, Node};

    use super::*;

    fn view(id: &str, address: &str, state: NodeState) -> NodeView {
        let mut node = Node {
            id: id.to_owned(),
            ..Node::default()
        };
        node.description.hostname = format!("host-{id}");
        address.clone_into(&mut node.status.address);
        node.status.state = state.into();
        NodeView {
            node: Some(node),
            ..NodeView::default()
        }
    }

    #[test]
    fn an_alert_of_many_nodes_is_shown_once_and_a_lost_quorum_is_found() {
        let check = |change: &dyn Fn(&mut Vec<NodeView>), expected: &[(&str, &str)]| {
            let mut nodes = vec![
                view("a", "x", NodeState::Ready),
                view("b", "y", NodeState::Ready),
            ];
            for view in &mut nodes {
                view.reachable = true;
                if let Some(node) = &mut view.node {
                    node.member = Some(ManagerMember::default());
                }
            }
            change(&mut nodes);
            let found = merged(of_nodes(&nodes));
            assert_eq!(found.len(), expected.len(), "{found:?}");
            for (found, (subject, words)) in found.iter().zip(expected) {
                assert_eq!(found.subject, *subject);
                assert!(found.problem.contains(words), "{found:?}");
            }
        };
        check(&|_| {}, &[]);
        let taken = |all: &mut Vec<NodeView>| {
            all.iter_mut()
                .for_each(|node| node.alerts.push("port 80 is taken".to_owned()))
        };
        check(&taken, &[("host-a, host-b", "port 80 is taken")]);
        check(
            &|all| all[1].reachable = false,
            &[("the cluster", "has lost its quorum")],
        );
    }

    #[test]
    fn a_node_that_accepts_no_connection_is_suspected_at_once() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let mut nodes = [
            view("a", "127.0.0.1", NodeState::Ready),
            view("b", "127.0.0.2", NodeState::Ready),
            view("c", "127.0.0.2", NodeState::Down),
        ];
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build();
        runtime.unwrap().block_on(suspect_silent(&mut nodes, port));
        assert_eq!(nodes.map(|view| view.suspected), [false, true, false]);
    }

    #[test]
    fn a_host_says_why_it_takes_no_part() {
        let check = |state: State, error: &str, expected: Option<&str>| {
            let mut host = HostReply {
                error: error.to_owned(),
                ..HostReply::default()
            };
            host.set_state(state);
            let found = part(&host);
            assert_eq!(found.is_some(), expected.is_some(), "{found:?}");
            assert!(
                found
                    .unwrap_or_default()
                    .contains(expected.unwrap_or_default())
            );
        };
        check(State::Inactive, "", None);
        check(State::Active, "", None);
        check(State::Active, "no answer", Some("no answer"));
        check(State::Pending, "", Some("waiting for its managers"));
        check(State::Locked, "", Some("cluster unlock"));
        check(State::Error, "the disk is full", Some("the disk is full"));
    }
}
