//! Reading the records of containers, their names and their states.

use std::os::unix::fs::symlink;
use std::{fs, io};

use runtime::Runtime;

use crate::base::Base;
use crate::error::{Error, Result};
use crate::record::{Container, Record, Status, health, id, observe, short};
use crate::state::json;
use crate::state::layout::Layout;
use crate::state::lock::Lock;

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
    let (records, _damaged) = readable(&base.layout)?;
    with_states(base, records, all)
}

/// Reads the states of these containers, and orders and filters them as [`list`] does.
pub(crate) fn with_states(base: &Base, records: Vec<Record>, all: bool) -> Result<Vec<Container>> {
    if records.is_empty() {
        return Ok(Vec::new());
    }

    let endpoints = base.networks.endpoints()?;
    let mut result = Vec::new();
    for record in records {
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

/// A container with its state; `endpoints` of others are left out.
pub(crate) fn container(
    layout: &Layout,
    runtime: &Runtime,
    record: Record,
    endpoints: &[network::Endpoint],
) -> Result<Container> {
    let mut state = observe::state(layout, runtime, &record)?;
    let alive = matches!(state.status, Status::Running | Status::Paused);
    if alive
        && record
            .health
            .as_ref()
            .and_then(health::runtime_check)
            .is_some()
    {
        let mut health = health::read(&layout.health(&record.id));
        health.is_recovering = health.status == health::HealthStatus::Starting
            && json::exists(&layout.recovery_mark(&record.id))?;
        state.health = Some(health);
    }
    let endpoints = endpoints
        .iter()
        .filter(|endpoint| endpoint.id == record.id)
        .cloned()
        .collect();
    let service_ports = if alive {
        super::service_ports::read(layout, &record)?
    } else {
        Vec::new()
    };
    Ok(Container {
        record,
        state,
        endpoints,
        service_ports,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;
    use crate::record::ExitStatus;
    use crate::record::lifecycle::stored::StoredState;
    use crate::record::lifecycle::{Input, StartedBy};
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
    fn the_exit_file_ends_a_run_even_if_it_is_damaged() {
        let dir = tempfile::tempdir().unwrap();
        let layout = layout(dir.path());
        let runtime = Runtime::new(layout.runtime());
        let id = format!("{:064}", 1);
        add(&layout, &id, "web");
        let record = find(&layout, "web").unwrap();
        let state = || observe::state(&layout, &runtime, &record).unwrap();
        assert_eq!(state().status, Status::Created);

        let mut stored = StoredState::open(&layout, &record).unwrap();
        stored.apply(Input::Launching(StartedBy::Person)).unwrap();
        let exit = ExitStatus {
            exit_code: 3,
            started_at: Some(jiff::Timestamp::UNIX_EPOCH),
            ..ExitStatus::default()
        };
        json::write(&layout.exit(&id), &exit, Durable::No).unwrap();
        assert_eq!(
            (state().status, state().exit_code),
            (Status::Exited, Some(3))
        );

        // As a power failure leaves it.
        for bytes in [&b""[..], &[0; 4096]] {
            fs::write(layout.exit(&id), bytes).unwrap();
            assert_eq!(
                (state().status, state().exit_code),
                (Status::Exited, Some(255))
            );
        }
    }
}
