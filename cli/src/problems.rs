//! Fetches the lists of problems that `doctor`, `why` and the alerts filter.

use api::v1::ListProblemsRequest;
use checkup::Daemon;
use client::Client;
use diagnosis::{Kind, Problem, Subject};
use engine::Engine;

use crate::failure::Failure;
use crate::invocation::Invocation;

/// The list of the host on which the command runs.
pub(crate) struct HostProblems {
    pub(crate) problems: Vec<Problem>,
    pub(crate) daemon: Daemon,
    /// Its containers, or why they can't be seen. That reason is in the list too.
    pub(crate) engine: Result<Engine, Failure>,
}

/// Gathers the list of this host.
pub(crate) fn of_host(invocation: &Invocation) -> Result<HostProblems, Failure> {
    // For an ordinary user this enters a user namespace, so it comes before any thread.
    let engine = invocation.engine_without_heal();
    let client = invocation.client()?;
    let daemon = client.run(Daemon::ask(client.channel()));
    let problems = match &engine {
        Ok(engine) => checkup::of_host(engine, &daemon),
        Err(failure) => {
            let unchecked = Problem::new(Subject::Host, Kind::Unchecked, failure.message());
            let of_daemon = daemon.problem(invocation.is_member());
            [unchecked].into_iter().chain(of_daemon).collect()
        }
    };
    Ok(HostProblems {
        problems,
        daemon,
        engine,
    })
}

/// Asks the leader for the list of its cluster. With `probe_nodes`, it includes the nodes that were
/// lost a moment ago.
pub(crate) fn of_cluster(client: &Client, probe_nodes: bool) -> Result<Vec<Problem>, Failure> {
    let request = ListProblemsRequest { probe_nodes };
    let list = client.list_problems(request)?;
    Ok(list.into())
}
