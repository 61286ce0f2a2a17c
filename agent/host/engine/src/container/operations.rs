//! The verbs of containers. The work of each is in its own file.

use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::process::Command;
use std::time::SystemTime;

use safeguards::stop::Loss;
use spec::network::NetworkAttach;
use spec::network::NetworkEndpoint;
use spec::resources::Resources;
use spec::restart::RestartPolicy;

use crate::container::attach::AttachClient;
use crate::container::exec::TrackedExec;
use crate::container::lifecycle::operation::Operation;
use crate::container::lifecycle::start::Started;
use crate::container::lifecycle::{connect, create, process, remove, reuse, start, stop, update};
use crate::container::stats::{Meter, ProcessTable, Stats};
use crate::container::{Containers, exec, stats};
use crate::error::{Error, Result};
use crate::events::{self, Event};
use crate::record::lifecycle::{DesiredState, StartedBy};
use crate::record::request::{ExecSpec, RunSpec, Stdio};
use crate::record::{Container, ExitStatus, Record, Status, records, running};
use crate::run;
use crate::state::lock::Lock;

impl Containers<'_> {
    /// Lists all containers, newest first; without `all`, only running, paused and restarting ones.
    pub fn list(&self, all: bool) -> Result<Vec<Container>> {
        records::list(self.base, all)
    }

    /// Lists containers as [`list`](Self::list) does, and also returns an error for each one whose
    /// record is damaged.
    pub fn list_with_damaged(&self, all: bool) -> Result<(Vec<Container>, Vec<Error>)> {
        let (records, damaged) = records::readable(&self.base.layout)?;
        Ok((records::with_states(self.base, records, all)?, damaged))
    }

    /// Lists the containers whose record is wanted, also stopped ones, newest first. The states of
    /// the others are not read, which is most of the work.
    pub fn list_where(&self, is_wanted: impl Fn(&Record) -> bool) -> Result<Vec<Container>> {
        let (mut records, _damaged) = records::readable(&self.base.layout)?;
        records.retain(is_wanted);
        records::with_states(self.base, records, true)
    }

    /// The IDs of all containers, each with a time that changes when it is started, exits or is
    /// reconfigured. Much cheaper than [`list`](Self::list); it also has containers
    /// that are incomplete or damaged, and those of builds.
    pub fn change_times(&self) -> Result<Vec<(String, SystemTime)>> {
        let ids = records::ids(&self.base.layout)?.into_iter();
        let with_time = |id: String| self.change_time(&id).map(|time| (id, time));
        Ok(ids.filter_map(with_time).collect())
    }

    /// Returns the [change time](Self::change_times) of the container with this ID, if it exists.
    pub fn change_time(&self, id: &str) -> Option<SystemTime> {
        let directory = self.base.layout.container(id).metadata().ok()?;
        directory.modified().ok()
    }

    /// Returns one error for each container that [`list`](Self::list) leaves out
    /// because its record is damaged.
    pub fn damaged(&self) -> Result<Vec<Error>> {
        Ok(records::readable(&self.base.layout)?.1)
    }

    /// The container of this name, id, or beginning of an id.
    ///
    /// # Errors
    /// [`NotFound`](crate::ErrorKind::NotFound) if there is none, and
    /// [`Invalid`](crate::ErrorKind::Invalid) if several IDs begin this way.
    pub fn get(&self, name: &str) -> Result<Container> {
        let record = records::find(&self.base.layout, name)?;
        // The arguments of a build step and of its processes may have secrets.
        if record.spec.build_step {
            return Err(Error::container(name));
        }
        let endpoints = self.base.networks.endpoints_of(&record.id)?;
        records::container(&self.base.layout, &self.base.runtime, record, &endpoints)
    }

    /// The file with the health of a running container: JSON of a [`crate::Health`], replaced
    /// atomically at each change. It exists only while the container runs and has a health check;
    /// its directory exists as long as the container runs.
    pub fn health_path(&self, name: &str) -> Result<PathBuf> {
        let record = records::find(&self.base.layout, name)?;
        Ok(self.base.layout.health(&record.id))
    }

    /// Creates a container. The image must be in the store, unless the pull policy allows pulling
    /// it.
    pub fn create(&self, spec: &RunSpec) -> Result<Container> {
        let record = create::create(self.base, spec)?;
        records::container(&self.base.layout, &self.base.runtime, record, &[])
    }

    /// Lets a container that has exited stand in for a new one with this request, which may only
    /// differ in its name, labels, variables and the sources of its bind mounts. The container
    /// keeps its ID, files, volumes and log, and is in the state `created` again.
    ///
    /// # Errors
    /// [`Conflict`](crate::ErrorKind::Conflict) if it runs, or the name is taken.
    pub fn reuse(&self, name: &str, spec: &RunSpec) -> Result<Container> {
        let record = reuse::reuse(self.base, name, spec)?;
        records::container(&self.base.layout, &self.base.runtime, record, &[])
    }

    /// Starts a container. Returns when its process has been executed.
    pub fn start(&self, name: &str, stdio: Stdio) -> Result<Started> {
        self.start_with(name, stdio, &|_| Ok(()))
    }

    /// Works like [`start`](Self::start), and calls `on_connected` with the container's addresses
    /// before its process runs. If that fails, so does the start.
    pub fn start_with(
        &self,
        name: &str,
        stdio: Stdio,
        on_connected: &dyn Fn(&[std::net::IpAddr]) -> Result<()>,
    ) -> Result<Started> {
        start::start(self.base, name, stdio, on_connected)
    }

    /// Connects to the streams of a running container.
    pub fn attach(&self, name: &str) -> Result<AttachClient> {
        let record = self.running(name, "attach to")?;
        let client = AttachClient::connect(&self.base.layout.attach_socket(&record.id))?;
        events::record(self.base, Event::container("attach", &record));
        Ok(client)
    }

    /// Connects to a running container in order to send it this size of its terminal, and records
    /// the event.
    pub fn attach_to_resize(&self, name: &str, rows: u16, columns: u16) -> Result<AttachClient> {
        let record = self.running(name, "resize")?;
        let client = AttachClient::connect(&self.base.layout.attach_socket(&record.id))?;
        let event = Event::container("resize", &record).with("height", rows);
        events::record(self.base, event.with("width", columns));
        Ok(client)
    }

    /// Sends the stop signal, waits and sends SIGKILL. `timeout` in seconds; negative waits for
    /// ever, `None` is the container's own. Nothing to do for one that doesn't run.
    /// Returns the loss if it had to be killed.
    pub fn stop(&self, name: &str, timeout: Option<i64>) -> Result<Option<Loss>> {
        let record = records::find(&self.base.layout, name)?;
        stop::stop(self.base, &record, timeout, stop::BY_PERSON)
    }

    /// Stops a container like [`stop`](Self::stop), but with `signal` in place of its stop signal.
    pub fn stop_with(
        &self,
        name: &str,
        signal: &str,
        timeout: Option<i64>,
    ) -> Result<Option<Loss>> {
        spec::signal::parse(signal)?;
        let mut record = records::find(&self.base.layout, name)?;
        signal.clone_into(&mut record.process.stop_signal);
        stop::stop(self.base, &record, timeout, stop::BY_PERSON)
    }

    /// Stops and starts again, even a container with `--rm`. `signal` replaces its stop signal. On
    /// a disk that has no room for the start, the container is left as it is.
    pub fn restart(
        &self,
        name: &str,
        signal: Option<&str>,
        timeout: Option<i64>,
    ) -> Result<Option<Loss>> {
        let mut record = records::find(&self.base.layout, name)?;
        check_restart(&record)?;
        if let Some(signal) = signal {
            spec::signal::parse(signal)?;
            signal.clone_into(&mut record.process.stop_signal);
        }

        let room = start::reserve_space(self.base, &record)?;
        let _operation = Operation::begin(self.base, &record.id)?;
        let loss = stop::stop(self.base, &record, timeout, DesiredState::Restarted)?;
        drop(room);
        start::after_restart(self.base, &record, StartedBy::Person)?;
        Ok(loss)
    }

    /// Sends a signal, e.g. `SIGHUP`, `HUP` or `1`; `None` is SIGKILL.
    pub fn kill(&self, name: &str, signal: Option<&str>) -> Result<()> {
        let signal = signal.map_or(Ok(libc::SIGKILL), spec::signal::parse)?;
        stop::kill(self.base, name, signal)
    }

    /// Waits until the container doesn't run any more. For one that is restarting, that is its next
    /// exit.
    pub fn wait(&self, name: &str) -> Result<ExitStatus> {
        stop::wait(self.base, name)
    }

    /// Waits until the log and the events of a container whose process has ended are complete, even
    /// if its monitor was killed. Returns at once if it runs.
    pub fn wait_for_cleanup(&self, record: &Record) -> Result<()> {
        stop::wait_for_cleanup(self.base, record)
    }

    /// Freezes a container.
    ///
    /// # Errors
    /// [`Conflict`](crate::ErrorKind::Conflict) if it doesn't run, or is paused already.
    pub fn pause(&self, name: &str) -> Result<()> {
        let record = self.running(name, "pause")?;
        match running::status(&self.base.runtime, &record.id).map(|status| status.status) {
            Some(Status::Paused) => Err(Error::State {
                operation: "pause",
                object: format!("container {}", record.name),
                why: "it is already paused".to_owned(),
            }),
            _ => run::pause(self.base, &record),
        }
    }

    /// Thaws a container.
    ///
    /// # Errors
    /// [`Conflict`](crate::ErrorKind::Conflict) if it is not paused.
    pub fn unpause(&self, name: &str) -> Result<()> {
        let record = self.running(name, "unpause")?;
        match running::status(&self.base.runtime, &record.id).map(|status| status.status) {
            Some(Status::Paused) => run::resume(self.base, &record),
            _ => Err(Error::State {
                operation: "unpause",
                object: format!("container {}", record.name),
                why: "it is not paused".to_owned(),
            }),
        }
    }

    /// Gives a container another name.
    pub fn rename(&self, name: &str, new: &str) -> Result<()> {
        remove::rename(self.base, name, new)
    }

    /// Removes a container; one that runs only with `force`, its anonymous volumes only with
    /// `volumes`.
    pub fn remove(&self, name: &str, force: bool, volumes: bool) -> Result<()> {
        remove::remove(self.base, name, force, volumes)?;
        Ok(self.base.networks.sweep()?)
    }

    /// Makes [`remove`](Self::remove) fail with the reason `why`, even after a reboot, and makes a
    /// prune skip the container. It can still be stopped, and `--rm` still removes it. `None` ends
    /// the protection.
    ///
    /// # Errors
    /// No such container, or I/O errors.
    pub fn set_protected(&self, name: &str, why: Option<&str>) -> Result<()> {
        remove::set_protected(self.base, name, why)
    }

    /// A descriptor of a container's first process: polls readable once that has ended. `None` when
    /// it doesn't run.
    pub fn process(&self, name: &str) -> Result<Option<OwnedFd>> {
        let record = records::find(&self.base.layout, name)?;
        Ok(process::process(self.base, &record)?.map(process::Process::into_descriptor))
    }

    /// Returns a container, after any snapshot or commit that has paused it for a moment.
    ///
    /// # Errors
    /// No such container, or its state can't be read.
    pub fn get_after_snapshot(&self, name: &str) -> Result<Container> {
        let container = self.get(name)?;
        if container.state.status != Status::Paused {
            return Ok(container);
        }

        let _lock = Lock::wait(&self.base.layout.container(container.id()))?;
        self.get(container.id())
    }

    /// The command that starts a process in a running container: run it, or exec into it.
    pub fn exec_command(&self, name: &str, spec: &ExecSpec) -> Result<Command> {
        exec::command(self.base, name, spec)
    }

    /// Prepares a process in a running container, for a caller that stays and has recorded the
    /// event `exec_create` with this `id`.
    pub fn tracked_exec(&self, record: &Record, spec: &ExecSpec, id: &str) -> Result<TrackedExec> {
        exec::tracked(self.base, record, spec, id)
    }

    /// The current resource usage of a container.
    pub fn stats(&self, name: &str) -> Result<Stats> {
        stats::stats(self.base, name)
    }

    /// Returns a meter for the current run of a container.
    pub fn meter(&self, container: &Container) -> Result<Meter> {
        Meter::of(self.base, container)
    }

    /// The processes of a container, as `ps -ef` shows them.
    pub fn top(&self, name: &str) -> Result<ProcessTable> {
        stats::top(self.base, self.get(name)?.id())
    }

    /// Cleans up after a container has exited: removes its network, and the container itself if it
    /// was run with `--rm`. Idempotent. Only for the exit command's own process: it closes
    /// inherited descriptors before the slow part, so that a client that waits for that doesn't
    /// wait longer. If the restart policy asks for it, this then waits for the delay and starts the
    /// container again.
    pub fn cleanup(&self, id: &str) -> Result<()> {
        let inherited = sys::process::inherited().map_err(Error::io("list", "/proc/self/fd"))?;
        let cleaned = remove::cleanup(self.base, id);
        drop(inherited);
        let cleaned = cleaned.and_then(|()| Ok(self.base.networks.sweep()?));
        let restarted = start::when_due(self.base, id);
        // This process was the monitor, and is in the cgroup of the monitors.
        runtime::detach::end(&self.base.config.cgroup_parent);
        cleaned.and(restarted)
    }

    /// Records that the health of a container has changed to `status`. The monitor runs it.
    pub fn record_health(&self, id: &str, status: &str) -> Result<()> {
        let recorded = records::find(&self.base.layout, id).map(|record| {
            let action = format!("health_status: {status}");
            events::record(self.base, Event::container(&action, &record));
        });
        // This process was a fork of the monitor, and is in the cgroup of the monitors.
        runtime::detach::end(&self.base.config.cgroup_parent);
        recorded
    }

    /// Connects a container to a network, immediately if it is running. Returns warnings.
    pub fn connect(&self, container: &str, endpoint: NetworkEndpoint) -> Result<Vec<String>> {
        connect::connect(self.base, container, endpoint)
    }

    /// Renames a network of this host. Its containers stay connected, and also start on it later.
    /// If this is interrupted, the same call completes it, and so does the opposite one.
    pub fn rename_network(&self, old: &str, new: &str) -> Result<()> {
        connect::rename_network(self.base, old, new)
    }

    /// Disconnects a container from a network, at once if it runs.
    pub fn disconnect(&self, container: &str, network: &str) -> Result<()> {
        connect::disconnect(self.base, container, network)
    }

    /// Changes the given limits of a container, immediately if it is running, and its restart
    /// policy if one is given. Other limits stay. Returns a warning if the kernel ignores one.
    pub fn update(
        &self,
        container: &str,
        limits: &Resources,
        restart: Option<RestartPolicy>,
    ) -> Result<Option<String>> {
        update::update(self.base, container, limits, restart)
    }

    fn running(&self, name: &str, operation: &'static str) -> Result<Record> {
        let record = records::find(&self.base.layout, name)?;
        crate::record::orphan::refuse(&self.base.layout, &record, operation)?;
        match running::status(&self.base.runtime, &record.id) {
            Some(_) => Ok(record),
            None => Err(stop::not_running(operation, &record)),
        }
    }
}

/// Refuses to restart a task with a fixed address, such as a member of a group. The end of its
/// container ends the task, and its successor needs that address.
fn check_restart(record: &Record) -> Result<()> {
    let has_fixed_address =
        record.spec.networks.iter().any(
            |attach| matches!(attach, NetworkAttach::Network(endpoint) if endpoint.ip.is_some()),
        );
    let service = record.spec.container.labels.get(crate::SERVICE_NAME_LABEL);

    match service.filter(|_| record.spec.of_cluster && has_fixed_address) {
        None => Ok(()),
        Some(service) => Err(Error::State {
            operation: "restart",
            object: format!("container {}", record.name),
            why: format!(
                "its task has a fixed address, which its successor would need; run `minictl service update --force {service}`"
            ),
        }),
    }
}
