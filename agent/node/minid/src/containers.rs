//! Reports the problems of containers that are no tasks, such as those of `minictl run` and of
//! projects, and those of the host that no manager can see. So the cluster's alerts cover them.

use std::time::Duration;

use api::v1::Problem;
use diagnosis::Subject;
use engine::{Config, Engine, Record};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::daemon::{Daemon, Phase};
use crate::work;

/// A check reads the records of all containers, and an alert waits for two minutes by default.
const INTERVAL: Duration = Duration::from_secs(30);

/// The check of the host is more work, so only one of so many rounds has it while all is well.
const ROUNDS_PER_HOST_CHECK: u32 = 10;

/// Runs for as long as the daemon lives.
pub(crate) async fn report_problems(daemon: Daemon) {
    let mut is_host_well = true;
    for round in (1..=ROUNDS_PER_HOST_CHECK).cycle() {
        sleep(INTERVAL).await;
        let Phase::Member(member) = daemon.phase() else {
            continue;
        };

        // After a failure, the last report stays: an empty one would say that all is well.
        let config = work::config(daemon.options());
        let with_host = !is_host_well || round == ROUNDS_PER_HOST_CHECK;
        match spawn_blocking(move || check(config, with_host)).await {
            Ok(Ok(problems)) => {
                is_host_well = problems
                    .iter()
                    .all(|problem| problem.kind_of_host.is_empty());
                member.worker().report_containers(problems);
            }
            Ok(Err(error)) => tracing::warn!(%error, "can't check this host's containers"),
            Err(error) => tracing::warn!(%error, "can't check this host's containers"),
        }
    }
}

fn check(config: Config, with_host: bool) -> engine::Result<Vec<Problem>> {
    let engine = Engine::open(config)?;
    let is_plain = |record: &Record| record.own_label(engine::TASK_LABEL).is_none();
    let containers = engine.containers().list_where(is_plain)?;

    let mut reports = Vec::new();
    for problem in checkup::of_containers(&engine, &containers) {
        if let Subject::Container(container) = &problem.subject
            && problem.needs_action()
        {
            reports.push(Problem {
                container: container.name.clone(),
                text: problem.to_string(),
                ..Problem::default()
            });
        }
    }
    if with_host {
        for problem in checkup::of_system(&engine) {
            if problem.kind.is_only_seen_by_host() {
                reports.push(Problem {
                    kind_of_host: problem.kind.to_string(),
                    text: problem.to_string(),
                    ..Problem::default()
                });
            }
        }
    }
    Ok(reports)
}
