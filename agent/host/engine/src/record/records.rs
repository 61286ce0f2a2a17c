//! Reading the records of containers, their names and their states.

use std::os::unix::fs::symlink;
use std::time::{Duration, Instant};
use std::{fs, io, thread};

use runtime::Runtime;
use spec::restart::RestartPolicy;

use crate::base::Base;
use crate::error::{Error, Result};
use crate::record::{
    Container, ExitStatus, Record, State, Status, health, id, orphan, restart, running, short,
};
use crate::state::layout::Layout;
use crate::state::lock::Lock;
use crate::state::{json, lock};

/// Exit code of a container that was running when the host went down.
pub(crate) const UNKNOWN_EXIT_CODE: i32 = 255;
/// How long a monitor gets to record the exit of its container. It needs a millisecond unless it is
/// frozen.
const EXIT_RECORD_TIMEOUT: Duration = Duration::from_secs(2);

/// The ids of all containers, also incomplete ones, sorted.
pub(crate) fn ids(layout: &Layout) -> Result<Vec<String>> {
    let mut names = json::names(&layout.containers())?;
    names.retain(|name| id::is_id(name));
    Ok(names)
}

/// The record of a container; `None` when it doesn't exist (any more).
pub(crate) fn read(layout: &Layout, id: &str) -> Result<Option<Record>> {
    json::read(&layout.record(id)).map_err(|error| match error {
        Error::Damaged { source, .. } => Error::DamagedContainer {
            id: short(id).to_owned(),
            why: source,
        },
        other => other,
    })
}

pub(crate) fn all(layout: &Layout) -> Result<Vec<Record>> {
    let mut records = Vec::new();
    for id in ids(layout)? {
        records.extend(read(layout, &id)?);
    }
    Ok(records)
}

/// Returns all readable records, and an error for each damaged one.
pub(crate) fn readable(layout: &Layout) -> Result<(Vec<Record>, Vec<Error>)> {
    let mut records = Vec::new();
    let mut damaged = Vec::new();
    for id in ids(layout)? {
        match read(layout, &id) {
            Err(error @ Error::DamagedContainer { .. }) => damaged.push(error),
            other => records.extend(other?),
        }
    }
    Ok((records, damaged))
}

/// Lists the containers with a readable record, newest first. Without `all`, it lists only those
/// that run, are paused or restart. The containers of builds are left out.
pub(crate) fn list(base: &Base, all: bool) -> Result<Vec<Container>> {
    let endpoints = base.networks.endpoints()?;
    let mut result = Vec::new();
    for record in readable(&base.layout)?.0 {
        let container = self::container(&base.layout, &base.runtime, record, &endpoints)?;
        if (all || container.is_active()) && !container.record.spec.build_step {
            result.push(container);
        }
    }
    result.sort_by(|a, b| {
        b.record
            .created
            .cmp(&a.record.created)
            .then_with(|| a.id().cmp(b.id()))
    });
    Ok(result)
}

/// Lists containers like [`list`], but fails if a record is damaged. Use it to find out what is
/// unused.
pub(crate) fn list_without_doubt(base: &Base, all: bool) -> Result<Vec<Container>> {
    self::all(&base.layout)?;
    list(base, all)
}

/// Finds a record by id, name, or prefix of an id.
pub(crate) fn find(layout: &Layout, name: &str) -> Result<Record> {
    let id = find_id(layout, name)?;
    read(layout, &id)?.ok_or_else(|| Error::container(name))
}

/// Finds the id of a container, also if its record is damaged.
pub(crate) fn find_id(layout: &Layout, name: &str) -> Result<String> {
    let name = name.strip_prefix('/').unwrap_or(name);
    if id::is_id(name) && layout.record(name).exists() {
        return Ok(name.to_owned());
    }
    if id::check_name(name).is_ok()
        && let Some(id) = owner(layout, name)?
        && layout.record(&id).exists()
    {
        return Ok(id);
    }
    if !id::is_hex(name) {
        return Err(Error::container(name));
    }
    let candidates: Vec<String> = ids(layout)?
        .into_iter()
        .filter(|id| id.starts_with(name))
        .collect();
    match candidates.as_slice() {
        [] => Err(Error::container(name)),
        [id] => Ok(id.clone()),
        _ => Err(Error::Ambiguous {
            what: "container",
            prefix: name.to_owned(),
        }),
    }
}

/// The container that has a name.
pub(crate) fn owner(layout: &Layout, name: &str) -> Result<Option<String>> {
    let path = layout.name(name);
    match fs::read_link(&path) {
        Ok(target) => Ok(target
            .to_str()
            .filter(|id| id::is_id(id))
            .map(str::to_owned)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(Error::io("read", &path)(error)),
    }
}

/// Gives a name to a container. symlink(2) is atomic. A name is free if its container's directory
/// doesn't exist any more.
pub(crate) fn take_name(layout: &Layout, name: &str, id: &str) -> Result<()> {
    let path = layout.name(name);
    for _ in 0..16 {
        match symlink(id, &path) {
            Ok(()) => return Ok(()),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            Err(error) => return Err(Error::io("write", &path)(error)),
        }
        let Some(owner) = owner(layout, name)? else {
            continue;
        };
        if owner == id {
            // Since a rename that was killed.
            return Ok(());
        }
        if layout.container(&owner).exists() {
            return Err(Error::NameTaken {
                name: name.to_owned(),
                id: short(&owner).to_owned(),
            });
        }
        drop_name(layout, name, &owner)?;
    }
    Err(Error::NameTaken {
        name: name.to_owned(),
        id: "unknown".to_owned(),
    })
}

/// Removes a name if the container has it. Locked, so that the name of its next owner isn't
/// removed.
pub(crate) fn drop_name(layout: &Layout, name: &str, id: &str) -> Result<()> {
    let _lock = Lock::wait(&layout.names())?;
    if owner(layout, name)?.as_deref() == Some(id) {
        json::remove(&layout.name(name))
    } else {
        Ok(())
    }
}

/// The state of a container: the runtime knows whether it runs, `exit.json` how it exited. Don't
/// check the monitor's lock here: a check holds the lock for a moment, and the monitor could fail
/// to take it.
pub(crate) fn observe(layout: &Layout, runtime: &Runtime, id: &str) -> Result<State> {
    if layout.run_container(id).exists() && !layout.exit(id).exists() {
        if let Some(state) = running(layout, runtime, id) {
            return Ok(state);
        }
        wait_until_exit_is_recorded(layout, runtime, id)?;
    }
    Ok(match exit(layout, id)? {
        Some(exit) => ended(exit),
        None => match orphan::find(layout, id)? {
            Some(orphan) => State {
                error: Some(orphan::PROBLEM.to_owned()),
                ..alive(layout, id, orphan.pid, Status::Running)
            },
            None => State::new(Status::Created),
        },
    })
}

/// Between the end of a container's process and the monitor's record of it, the container would
/// look as if it had never been started.
fn wait_until_exit_is_recorded(layout: &Layout, runtime: &Runtime, id: &str) -> Result<()> {
    let deadline = Instant::now() + EXIT_RECORD_TIMEOUT;
    if running::has_stopped(runtime, id) {
        while !layout.exit(id).exists()
            && lock::is_held(&layout.monitor_lock(id))?
            && Instant::now() < deadline
        {
            thread::sleep(Duration::from_millis(2));
        }
    }
    Ok(())
}

/// How a container exited; `None` if it hasn't. The file isn't synced to the disk: if a power
/// failure has damaged it, the container has exited with an unknown code.
pub(crate) fn exit(layout: &Layout, id: &str) -> Result<Option<ExitStatus>> {
    let path = layout.exit(id);
    match json::read(&path) {
        Err(Error::Damaged { .. }) => {}
        // If the disk takes no file, the monitor's lock has the only copy.
        Ok(None) => return Ok(json::read(&layout.monitor_lock(id)).unwrap_or(None)),
        read => return read,
    }
    let written = fs::metadata(&path).and_then(|meta| meta.modified());
    let written = written
        .ok()
        .and_then(|time| jiff::Timestamp::try_from(time).ok());
    let written = written.unwrap_or_default();
    Ok(Some(ExitStatus {
        exit_code: UNKNOWN_EXIT_CODE,
        signal: None,
        oom_killed: false,
        pid: None,
        started_at: Some(written),
        finished_at: Some(written),
        error: Some("the exit code was lost when the host went down".to_owned()),
    }))
}

/// The state of a running container; `None` if it has exited meanwhile.
fn running(layout: &Layout, runtime: &Runtime, id: &str) -> Option<State> {
    let status = running::status(runtime, id)?;
    Some(alive(layout, id, status.pid, status.status))
}

fn alive(layout: &Layout, id: &str, pid: i32, status: Status) -> State {
    let started_at = fs::metadata(layout.started_mark(id))
        .and_then(|meta| meta.modified())
        .ok()
        .and_then(|time| jiff::Timestamp::try_from(time).ok());
    State {
        pid: Some(pid),
        started_at,
        ..State::new(status)
    }
}

fn ended(exit: ExitStatus) -> State {
    // A container whose process was never executed is still `created`.
    let status = match exit.started_at {
        Some(_) => Status::Exited,
        None => Status::Created,
    };
    State {
        exit_code: Some(exit.exit_code),
        signal: exit.signal,
        oom_killed: exit.oom_killed,
        error: exit.error,
        started_at: exit.started_at,
        finished_at: exit.finished_at,
        ..State::new(status)
    }
}

/// The state of a container, including its restarts. One that is going to be restarted is never
/// seen as exited or created.
fn observe_with_restarts(layout: &Layout, runtime: &Runtime, record: &Record) -> Result<State> {
    let id = &record.id;
    let has_policy = record.spec.restart != RestartPolicy::No;
    let mut state = observe(layout, runtime, id)?;
    while has_policy && matches!(state.status, Status::Created | Status::Exited) {
        if is_going_to_restart(layout, record, &state) {
            if let (None, Some(backoff)) = (state.exit_code, restart::backoff(layout, id)) {
                state = ended(backoff.exit);
            }
            state.status = Status::Restarting;
            break;
        }
        // No lock is held, so the restart may also have been carried out since the first look.
        let again = observe(layout, runtime, id)?;
        if again == state {
            break;
        }
        state = again;
    }
    state.backoff = restart::backoff(layout, id);
    state.stopped = restart::is_stopped(layout, id);
    Ok(state)
}

/// Whether a restart follows for a container that doesn't run.
///
/// The cleanup after an exit counts the restart, marks it as pending, and then removes the run
/// directory. So the directory is checked first: if it is gone, the mark is already there.
fn is_going_to_restart(layout: &Layout, record: &Record, state: &State) -> bool {
    let id = &record.id;
    let awaits_cleanup = layout.run_container(id).exists();
    let backoff = restart::backoff(layout, id);
    // Until its monitor has recorded the exit, a container has no exit code.
    let has_exited = state.status == Status::Exited || backoff.is_some();
    let exit_code = state.exit_code.unwrap_or(UNKNOWN_EXIT_CODE);
    let follows = restart::follows(
        layout,
        record,
        exit_code,
        state.finished_at,
        backoff.as_ref(),
    );
    (awaits_cleanup && has_exited && follows) || restart::is_pending(layout, id)
}

/// A container with its state; `endpoints` of others are left out.
pub(crate) fn container(
    layout: &Layout,
    runtime: &Runtime,
    record: Record,
    endpoints: &[network::Endpoint],
) -> Result<Container> {
    let mut state = observe_with_restarts(layout, runtime, &record)?;
    let alive = matches!(state.status, Status::Running | Status::Paused);
    if alive
        && record
            .health
            .as_ref()
            .and_then(health::runtime_check)
            .is_some()
    {
        state.health = Some(health::read(&layout.health(&record.id)));
    }
    let endpoints = endpoints
        .iter()
        .filter(|endpoint| endpoint.id == record.id)
        .cloned()
        .collect();
    Ok(Container {
        record,
        state,
        endpoints,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;
    use sys::files::Durable;

    fn layout(root: &std::path::Path) -> Layout {
        let layout = Layout::new(&Config {
            data_root: root.join("data"),
            run_root: root.join("run"),
            cgroup_parent: "mini".to_owned(),
            minirun: "minirun".into(),
            minictl: "minictl".into(),
            insecure_registries: Vec::new(),
        });
        for directory in layout.directories() {
            fs::create_dir_all(directory).unwrap();
        }
        layout
    }

    fn add(layout: &Layout, id: &str, name: &str) {
        fs::create_dir(layout.container(id)).unwrap();
        take_name(layout, name, id).unwrap();
        let record = Record {
            id: id.to_owned(),
            name: name.to_owned(),
            ..crate::oci::test_record()
        };
        json::write(&layout.record(id), &record, Durable::No).unwrap();
    }

    #[test]
    fn containers_are_found_by_name_id_and_prefix() {
        let dir = tempfile::tempdir().unwrap();
        let layout = layout(dir.path());
        let first = format!("ab{:062}", 1);
        let second = format!("ac{:062}", 2);
        add(&layout, &first, "web");
        add(&layout, &second, "ab");
        let check = |name: &str, expected: Result<&str, &str>| match (find(&layout, name), expected)
        {
            (Ok(record), Ok(expected)) => assert_eq!(record.id, expected, "{name}"),
            (Err(error), Err(expected)) => {
                assert!(error.to_string().contains(expected), "{name}: {error}")
            }
            (found, expected) => panic!("{name}: {found:?}, expected {expected:?}"),
        };
        check("web", Ok(&first));
        check("/web", Ok(&first));
        check(&first, Ok(&first));
        check("ab0", Ok(&first));
        check("ab", Ok(&second));
        check("ac", Ok(&second));
        check("a", Err("ambiguous"));
        check("ff", Err("no such container"));
        check("nobody", Err("no such container"));
        check("..", Err("no such container"));
        check("", Err("no such container"));
        assert_eq!(all(&layout).unwrap().len(), 2);
    }

    #[test]
    fn a_name_has_one_owner() {
        let dir = tempfile::tempdir().unwrap();
        let layout = layout(dir.path());
        let ids: Vec<String> = (0..8).map(|n| format!("{n:064}")).collect();
        for id in &ids {
            fs::create_dir(layout.container(id)).unwrap();
        }
        let winners: usize = std::thread::scope(|scope| {
            let threads: Vec<_> = ids
                .iter()
                .map(|id| scope.spawn(|| take_name(&layout, "web", id)))
                .collect();
            threads
                .into_iter()
                .filter_map(|thread| thread.join().unwrap().ok())
                .count()
        });
        assert_eq!(winners, 1);
        let owner = owner(&layout, "web").unwrap().unwrap();
        let other = ids.iter().find(|id| **id != owner).unwrap();
        drop_name(&layout, "web", other).unwrap();
        let taken = take_name(&layout, "web", other).unwrap_err();
        assert!(taken.to_string().contains(short(&owner)), "{taken}");
        fs::remove_dir(layout.container(&owner)).unwrap();
        take_name(&layout, "web", other).unwrap();
    }

    #[test]
    fn the_exit_record_tells_the_state() {
        let dir = tempfile::tempdir().unwrap();
        let layout = layout(dir.path());
        let runtime = Runtime::new(layout.runtime());
        let id = format!("{:064}", 1);
        add(&layout, &id, "web");
        let state = || observe(&layout, &runtime, &id).unwrap();
        assert_eq!(state().status, Status::Created);
        let mut exit = ExitStatus {
            exit_code: 127,
            signal: None,
            oom_killed: false,
            pid: None,
            started_at: None,
            finished_at: None,
            error: Some("no such file".to_owned()),
        };
        json::write(&layout.exit(&id), &exit, Durable::No).unwrap();
        assert_eq!(
            (state().status, state().exit_code),
            (Status::Created, Some(127))
        );
        exit.started_at = Some(jiff::Timestamp::UNIX_EPOCH);
        json::write(&layout.exit(&id), &exit, Durable::No).unwrap();
        assert_eq!(state().status, Status::Exited);
        // As a power failure leaves it.
        for bytes in [&b""[..], &[0; 4096]] {
            fs::write(layout.exit(&id), bytes).unwrap();
            assert_eq!(
                (state().status, state().exit_code),
                (Status::Exited, Some(255))
            );
        }
    }

    /// A container with `--restart on-failure:1`, whose files a test changes step by step.
    struct RetriedOnce {
        _directory: tempfile::TempDir,
        layout: Layout,
        record: Record,
    }

    impl RetriedOnce {
        fn new() -> Self {
            let directory = tempfile::tempdir().unwrap();
            let layout = layout(directory.path());
            let mut record = crate::oci::test_record();
            record.id = format!("{:064}", 1);
            record.spec.restart = RestartPolicy::OnFailure { max_retries: 1 };
            add(&layout, &record.id, "job");
            RetriedOnce {
                _directory: directory,
                layout,
                record,
            }
        }

        /// Leaves the files of a run that has failed at `second`, and was not cleaned up.
        fn fail_at(&self, second: i64) -> ExitStatus {
            let time = jiff::Timestamp::from_second(second).ok();
            let exit = ExitStatus {
                exit_code: 1,
                signal: None,
                oom_killed: false,
                pid: None,
                started_at: time,
                finished_at: time,
                error: None,
            };
            fs::create_dir_all(self.layout.run_container(&self.record.id)).unwrap();
            json::write(&self.layout.exit(&self.record.id), &exit, Durable::No).unwrap();
            exit
        }

        fn schedule(&self, exit: &ExitStatus) {
            restart::schedule_after_run(&self.layout, &self.record, exit).unwrap();
        }

        fn status_and_restarts(&self) -> (Status, u32) {
            let runtime = Runtime::new(self.layout.runtime());
            let state = observe_with_restarts(&self.layout, &runtime, &self.record).unwrap();
            (state.status, state.restart_count())
        }
    }

    #[test]
    fn a_container_is_restarting_at_each_step_before_its_last_restart() {
        let job = RetriedOnce::new();
        let id = &job.record.id;
        let exit = job.fail_at(1);
        assert_eq!(job.status_and_restarts(), (Status::Restarting, 0));

        // The restart is counted, but not yet marked as pending.
        job.schedule(&exit);
        fs::remove_file(job.layout.pending_restart(id)).unwrap();
        assert_eq!(job.status_and_restarts(), (Status::Restarting, 1));

        job.schedule(&exit);
        fs::remove_dir(job.layout.run_container(id)).unwrap();
        assert_eq!(job.status_and_restarts(), (Status::Restarting, 1));

        restart::cancel(&job.layout, id).unwrap();
        let last_exit = job.fail_at(2);
        assert_eq!(job.status_and_restarts(), (Status::Exited, 1));
        job.schedule(&last_exit);
        assert_eq!(job.status_and_restarts(), (Status::Exited, 1));
    }

    #[test]
    fn a_repeated_cleanup_neither_counts_a_restart_twice_nor_cancels_it() {
        let job = RetriedOnce::new();
        let exit = job.fail_at(1);
        job.schedule(&exit);
        job.schedule(&exit);
        assert!(restart::is_pending(&job.layout, &job.record.id));
        assert_eq!(job.status_and_restarts(), (Status::Restarting, 1));
    }

    #[test]
    fn a_failed_start_uses_up_a_restart() {
        let job = RetriedOnce::new();
        let exit = job.fail_at(1);
        job.schedule(&exit);
        fs::remove_dir(job.layout.run_container(&job.record.id)).unwrap();
        // Such a failure keeps the times of the last run.
        restart::schedule_after_failed_start(&job.layout, &job.record, &exit).unwrap();
        assert_eq!(job.status_and_restarts(), (Status::Exited, 1));
    }
}
