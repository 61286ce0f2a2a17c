//! `minictl adopt --swarm` with a real Swarm of two nodes. The scripts are in `tests/e2e/adopt`.

use tests::Cluster;

#[test]
fn a_swarm_moves_with_its_data_and_secrets_and_goes_back() {
    if let Some(lab) = Cluster::unjoined_hosts(2) {
        tests::adoption::run(lab.host(), &format!("swarm {}", lab.lab_name()));
    }
}

#[test]
fn changes_in_a_swarm_after_the_plan_are_noticed() {
    if let Some(lab) = Cluster::unjoined_hosts(2) {
        tests::adoption::run(lab.host(), &format!("swarm-changes {}", lab.lab_name()));
    }
}

#[test]
fn files_that_tasks_write_while_they_stop_are_kept() {
    if let Some(lab) = Cluster::unjoined_hosts(2) {
        tests::adoption::run(lab.host(), &format!("swarm-files {}", lab.lab_name()));
    }
}

#[test]
fn a_swarm_comes_back_after_a_restart_of_dockerd() {
    if let Some(lab) = Cluster::unjoined_hosts(2) {
        tests::adoption::run(lab.host(), &format!("swarm-restarts {}", lab.lab_name()));
    }
}
