//! The checks of everything but single containers and the daemon.

use diagnosis::{Advice, Kind, Problem, Subject};
use engine::{Container, Disk, Engine, Error};
use sys::error::chain;

use crate::{findings, setup, unchecked};

/// Checks the host's disk, memory, networks, snapshots, logs, records, history and setup.
pub fn of_system(engine: &Engine) -> Vec<Problem> {
    check(engine).0
}

/// Does what [`of_system`] does, and also returns the containers that it has listed for that.
pub(crate) fn check(engine: &Engine) -> (Vec<Problem>, Vec<Container>) {
    let mut problems = Vec::new();
    let mut add = |found: engine::Result<Vec<Problem>>| match found {
        Ok(found) => problems.extend(found),
        Err(error) => problems.push(unchecked(&error)),
    };
    // This comes first, so that nothing is reported that it repairs.
    add(leftovers(engine));
    let listed = engine.containers().list_with_damaged(true);
    let (containers, damaged) = listed.unwrap_or_else(|error| {
        add(Err(error));
        Default::default()
    });

    add(memory(engine, &containers));
    add(Ok(disk(engine, &containers).into_iter().collect()));
    add(Ok(networks(engine, &containers)));
    add(engine.copies().problems());
    add(engine.logs().problems());
    add(records(engine, damaged));
    problems.extend(findings::check(engine, &containers));
    problems.extend(setup::check(engine.config(), &containers));
    (problems, containers)
}

/// Returns what killed commands have left and can't be cleaned up.
fn leftovers(engine: &Engine) -> engine::Result<Vec<Problem>> {
    let causes = engine.heal()?.problems;
    let problem = |cause| Problem::new(Subject::Host, Kind::Setup, cause);
    Ok(causes.into_iter().map(problem).collect())
}

fn memory(engine: &Engine, containers: &[Container]) -> engine::Result<Vec<Problem>> {
    let available = engine::memory_headroom(engine.config())?;
    if !diagnosis::memory::is_short(available, engine::system::memory(), false) {
        return Ok(Vec::new());
    }

    let problem = diagnosis::memory::problem(Subject::Host);
    Ok(vec![problem.affecting(ids(containers, |_| true))])
}

fn disk(engine: &Engine, containers: &[Container]) -> Option<Problem> {
    let root = &engine.config().data_root;
    let problem = Disk::of(root)?.problem(root)?;
    Some(problem.affecting(ids(containers, |_| true)))
}

fn networks(engine: &Engine, containers: &[Container]) -> Vec<Problem> {
    let connected = ids(containers, |container| !container.endpoints.is_empty());
    let problems = engine.networks().problems().into_iter().map(|cause| {
        Problem::new(Subject::Host, Kind::Network, cause).affecting(connected.clone())
    });
    let notices = engine.networks().dropping_firewalls().into_iter().map(|chain| {
        let cause = format!(
            "{chain} drops forwarded packets; while containers run, rules are added to it that let theirs pass"
        );
        Problem::new(Subject::Host, Kind::Detail, cause)
    });
    problems.chain(notices).collect()
}

fn records(engine: &Engine, damaged_containers: Vec<Error>) -> engine::Result<Vec<Problem>> {
    let damaged = [
        damaged_containers,
        engine.volumes().damaged()?,
        engine.networks().damaged()?,
    ];
    Ok(damaged.iter().flatten().map(damaged_record).collect())
}

fn damaged_record(error: &Error) -> Problem {
    let problem = |cause: String| Problem::new(Subject::Host, Kind::Record, cause);
    match error {
        Error::DamagedContainer { id, why } => {
            let advice = Advice::run(
                "remove the container with {}",
                format!("minictl rm -f {id}"),
            );
            problem(format!("the record of container {id} is damaged ({why})")).with_advice(advice)
        }
        Error::DamagedVolume { name, files, why } => {
            let sentence = format!(
                "copy the files that you need from {}, then remove the volume with {{}}",
                files.display()
            );
            let advice = Advice::run(&sentence, format!("minictl volume rm -f {name}"));
            problem(format!("the record of volume {name} is damaged ({why})")).with_advice(advice)
        }
        other => problem(chain(other)),
    }
}

fn ids(containers: &[Container], is_affected: impl Fn(&Container) -> bool) -> Vec<String> {
    containers
        .iter()
        .filter(|container| is_affected(container))
        .map(|container| container.id().to_owned())
        .collect()
}
