//! Requests during transitions. `make soak` runs many more seeds.

use std::path::Path;
use std::process::Command;

use cluster_sim::{Transition, Workload};

/// The requests that no workload sends, by the reason.
const NOT_IN_WORKLOADS: &[(&str, &str)] = &[
    (
        "the simulated daemons send them to each other",
        "Raft.Append Raft.Vote Raft.PreVote Raft.Transfer Raft.Ping Raft.Describe
         Authority.GetRoots Authority.Issue Membership.Join Membership.Leave
         Dispatcher.Session Dispatcher.Heartbeat Dispatcher.Depart Dispatcher.Goodbye
         Dispatcher.HasStack Dispatcher.Assignments Dispatcher.UpdateTasks Dispatcher.SendLogs
         Dispatcher.SendExec Images.AddImage Images.SyncImages Images.Download
         Images.CheckDownload Images.WaitForRetention Blobs.GetBlob",
    ),
    (
        "the logs are too short for it; tests/sim/raft sends it",
        "Raft.Snapshot",
    ),
    (
        "simulated tasks need no images",
        "Images.ResolveImage Images.FindImageUses",
    ),
    (
        "simulated nodes have no volumes",
        "Volumes.WatchOrders Volumes.Report Volumes.GetLeases VolumeTransfer.Push",
    ),
    (
        "they are for a host that takes no part in a cluster yet",
        "Host.Init Host.Unlock Host.Restore Host.ListRepository",
    ),
    (
        "they only change a single server, which has no elections; tests/e2e/cluster/single.rs sends them",
        "Host.EnsureCluster Host.OpenCluster",
    ),
    (
        "they never leave their host",
        "Host.CreateUiToken Host.RevokeUiTokens",
    ),
    (
        "it succeeds whatever the managers do, and only warns",
        "Host.ShutDown",
    ),
];

/// Runs the program `races`, and returns its output.
fn races(options: &str) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_races"))
        .args(options.split(' '))
        .output()
        .expect("it starts");
    let printed = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(
        output.status.success(),
        "{printed}{}",
        String::from_utf8_lossy(&output.stderr)
    );
    printed
}

#[test]
fn commands_in_tasks_survive_each_transition() {
    let round = Workload::ALL
        .iter()
        .position(|workload| *workload == Workload::Exec);
    let first = round.expect("a workload") * Transition::ALL.len();
    races(&format!(
        "--seeds {first}..{} --jobs 1",
        first + Transition::ALL.len()
    ));
}

#[testkit::settings(tier = release)]
#[test]
fn all_requests_at_once_survive_each_transition() {
    races(&format!(
        "--seeds 0..{} --all-requests --jobs 1",
        Transition::ALL.len()
    ));
}

#[testkit::settings(tier = release)]
#[test]
fn each_workload_alone_survives_each_transition() {
    let pairs = Transition::ALL.len() * Workload::ALL.len();
    races(&format!("--seeds 0..{pairs} --jobs 1"));
}

#[test]
fn a_seed_always_gives_the_same_log_and_the_same_traffic() {
    let first = races("--seed 0 --all-requests");
    assert!(first.contains("the digest of all traffic"), "{first}");
    assert_eq!(first, races("--seed 0 --all-requests"));

    // These two have the same transition and the same workload.
    let pairs = Transition::ALL.len() * Workload::ALL.len();
    assert_ne!(races("--seed 8"), races(&format!("--seed {}", 8 + pairs)));
}

#[test]
fn every_request_is_sent_or_has_a_reason() {
    let log = races("--seed 8 --all-requests").replace('_', "");
    let mut unsent = Vec::new();
    for (service, method) in declared_requests() {
        let is_for_clients = ["Control", "Host", "ImageUpload"].contains(&service.as_str());
        if !is_for_clients || !log.contains(&format!("sending {}\n", method.to_lowercase())) {
            unsent.push(format!("{service}.{method}"));
        }
    }

    let mut excused: Vec<&str> = NOT_IN_WORKLOADS
        .iter()
        .flat_map(|(_, names)| names.split_whitespace())
        .collect();
    unsent.sort_unstable();
    excused.sort_unstable();
    assert_eq!(
        unsent, excused,
        "send a new request in src/workloads, or give a reason"
    );
}

/// Returns the service and the method of each `rpc` in the proto files.
fn declared_requests() -> Vec<(String, String)> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../manager/api/proto");
    let mut requests = Vec::new();
    for file in directory.read_dir().expect("the proto files") {
        let text = std::fs::read_to_string(file.expect("a file").path()).expect("text");
        let mut service = "";
        for line in text.lines() {
            let words: Vec<&str> = line.trim().split([' ', '(']).collect();
            match words[..] {
                ["service", name, ..] => service = name,
                ["rpc", method, ..] => requests.push((service.to_owned(), method.to_owned())),
                _ => {}
            }
        }
    }
    requests
}
