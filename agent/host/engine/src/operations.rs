//! The public methods of the engine. The work of each verb is in its own file.

use std::os::fd::{BorrowedFd, OwnedFd};
use std::path::PathBuf;
use std::process::Command;
use std::time::SystemTime;

use network::{Network, NetworkSpec, Networks, OverlaySpec};
use spec::network::NetworkEndpoint;
use spec::resources::Resources;
use spec::restart::RestartPolicy;

use crate::conflicts;
use crate::container::attach::AttachClient;
use crate::container::exec;
use crate::container::exec::TrackedExec;
use crate::container::logs;
use crate::container::logs::{LogCursor, LogEntry};
use crate::container::records;
use crate::container::request::{ExecSpec, LogOptions, RunSpec, Stdio};
use crate::container::stats;
use crate::container::stats::{ProcessTable, Stats};
use crate::container::{Container, ExitStatus, Record, Status};
use crate::engine::Engine;
use crate::error::{Error, Result};
use crate::events::Event;
use crate::lifecycle::create;
use crate::lifecycle::heal;
use crate::lifecycle::heal::HealReport;
use crate::lifecycle::remove;
use crate::lifecycle::restart::StoppedBy;
use crate::lifecycle::start;
use crate::lifecycle::start::Started;
use crate::lifecycle::stop;
use crate::lifecycle::update;
use crate::networking::connect;
use crate::oci::run;
use crate::prune;
use crate::prune::{PruneReport, PruneSpec};

impl Engine {
    /// Cleans up after killed processes and reboots. Every command calls it first; it takes less
    /// than a millisecond if there is nothing to do.
    pub fn heal(&self) -> Result<HealReport> {
        heal::heal(self)
    }

    /// Lists all containers, newest first; without `all`, only running, paused and restarting ones.
    pub fn containers(&self, all: bool) -> Result<Vec<Container>> {
        let endpoints = self.networks.endpoints()?;
        let mut result = Vec::new();
        for record in records::readable(&self.layout)?.0 {
            let container = records::container(&self.layout, &self.runtime, record, &endpoints)?;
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

    /// The IDs of all containers, each with a time that changes when it is started, exits or is
    /// reconfigured. Much cheaper than [`containers`](Self::containers); it also has containers
    /// that are incomplete or damaged, and those of builds.
    pub fn change_times(&self) -> Result<Vec<(String, SystemTime)>> {
        let ids = records::ids(&self.layout)?.into_iter();
        let with_time = |id: String| {
            let directory = self.layout.container(&id).metadata().ok()?;
            Some((id, directory.modified().ok()?))
        };
        Ok(ids.filter_map(with_time).collect())
    }

    /// Returns one error for each container that [`containers`](Self::containers) leaves out
    /// because its record is damaged.
    pub fn damaged_containers(&self) -> Result<Vec<Error>> {
        Ok(records::readable(&self.layout)?.1)
    }

    /// Lists containers like [`containers`](Self::containers), but fails if a record is damaged.
    /// Use it to find out what is unused.
    pub(crate) fn containers_without_doubt(&self, all: bool) -> Result<Vec<Container>> {
        records::all(&self.layout)?;
        self.containers(all)
    }

    /// The container of this name, id, or beginning of an id.
    pub fn container(&self, name: &str) -> Result<Container> {
        let record = records::find(&self.layout, name)?;
        // The arguments of a build step and of its processes may have secrets.
        if record.spec.build_step {
            return Err(Error::container(name));
        }
        let endpoints = self.networks.endpoints_of(&record.id)?;
        records::container(&self.layout, &self.runtime, record, &endpoints)
    }

    /// The file with the health of a running container: JSON of a [`crate::Health`], replaced
    /// atomically at each change. It exists only while the container runs and has a health check;
    /// its directory exists as long as the container runs.
    pub fn health_path(&self, name: &str) -> Result<PathBuf> {
        let record = records::find(&self.layout, name)?;
        Ok(self.layout.health(&record.id))
    }

    /// Creates a container. The image must be in the store, unless the pull policy allows pulling
    /// it.
    pub fn create(&self, spec: &RunSpec) -> Result<Container> {
        let record = create::create(self, spec)?;
        records::container(&self.layout, &self.runtime, record, &[])
    }

    /// Starts a container. Returns when its process has been executed.
    pub fn start(&self, name: &str, stdio: Stdio) -> Result<Started> {
        start::start(self, name, stdio)
    }

    /// Connects to the streams of a running container.
    pub fn attach(&self, name: &str) -> Result<AttachClient> {
        let record = self.running(name, "attach to")?;
        let client = AttachClient::connect(&self.layout.attach_socket(&record.id))?;
        self.record_event(Event::container("attach", &record));
        Ok(client)
    }

    /// Connects to a running container in order to send it this size of its terminal, and records
    /// the event.
    pub fn attach_to_resize(&self, name: &str, rows: u16, columns: u16) -> Result<AttachClient> {
        let record = self.running(name, "resize")?;
        let client = AttachClient::connect(&self.layout.attach_socket(&record.id))?;
        let event = Event::container("resize", &record).with("height", rows);
        self.record_event(event.with("width", columns));
        Ok(client)
    }

    /// Sends the stop signal, waits and sends SIGKILL. `timeout` in seconds; negative waits for
    /// ever, `None` is the container's own. Nothing to do for one that doesn't run.
    pub fn stop(&self, name: &str, timeout: Option<i64>) -> Result<()> {
        stop::stop(self, name, timeout)
    }

    /// Stops a container like [`stop`](Self::stop), but with `signal` in place of its stop signal.
    pub fn stop_with(&self, name: &str, signal: &str, timeout: Option<i64>) -> Result<()> {
        spec::signal::parse(signal)?;
        let mut record = records::find(&self.layout, name)?;
        signal.clone_into(&mut record.process.stop_signal);
        stop::stop_by(self, &record, timeout, StoppedBy::Person)
    }

    /// Stops and starts again, even a container with `--rm`. `signal` replaces its stop signal. On
    /// a disk that has no room for the start, the container is left as it is.
    pub fn restart(&self, name: &str, signal: Option<&str>, timeout: Option<i64>) -> Result<()> {
        let record = records::find(&self.layout, name)?;
        let room = start::reserve_space(self, &record)?;
        let kept = remove::keep_after_exit(self, &record)?;
        match signal {
            Some(signal) => self.stop_with(&record.id, signal, timeout)?,
            None => self.stop(&record.id, timeout)?,
        }
        drop((room, kept));
        start::start(self, &record.id, Stdio::Detached)?;
        self.record_event(Event::container("restart", &record));
        Ok(())
    }

    /// Sends a signal, e.g. `SIGHUP`, `HUP` or `1`; `None` is SIGKILL.
    pub fn kill(&self, name: &str, signal: Option<&str>) -> Result<()> {
        let signal = signal.map_or(Ok(libc::SIGKILL), spec::signal::parse)?;
        stop::kill(self, name, signal)
    }

    /// Waits until the container doesn't run any more. For one that is restarting, that is its next
    /// exit.
    pub fn wait(&self, name: &str) -> Result<ExitStatus> {
        stop::wait(self, name)
    }

    /// Waits until the log and the events of a container whose process has ended are complete, even
    /// if its monitor was killed. Returns at once if it runs.
    pub fn wait_for_cleanup(&self, record: &Record) -> Result<()> {
        stop::wait_for_cleanup(self, record)
    }

    /// Freezes a container.
    pub fn pause(&self, name: &str) -> Result<()> {
        let record = self.running(name, "pause")?;
        match run::status(&self.runtime, &record.id).map(|status| status.status) {
            Some(Status::Paused) => Err(Error::State {
                operation: "pause",
                object: format!("container {}", record.name),
                why: "it is already paused".to_owned(),
            }),
            _ => run::pause(self, &record),
        }
    }

    /// Thaws a container.
    pub fn unpause(&self, name: &str) -> Result<()> {
        let record = self.running(name, "unpause")?;
        match run::status(&self.runtime, &record.id).map(|status| status.status) {
            Some(Status::Paused) => run::resume(self, &record),
            _ => Err(Error::State {
                operation: "unpause",
                object: format!("container {}", record.name),
                why: "it is not paused".to_owned(),
            }),
        }
    }

    /// Gives a container another name.
    pub fn rename(&self, name: &str, new: &str) -> Result<()> {
        remove::rename(self, name, new)
    }

    /// Removes a container; one that runs only with `force`, its anonymous volumes only with
    /// `volumes`.
    pub fn remove(&self, name: &str, force: bool, volumes: bool) -> Result<()> {
        remove::remove(self, name, force, volumes)?;
        Ok(self.networks.sweep()?)
    }

    /// Makes [`remove`](Self::remove) fail with the reason `why`, even after a reboot, and makes a
    /// prune skip the container. It can still be stopped, and `--rm` still removes it. `None` ends
    /// the protection.
    ///
    /// # Errors
    /// No such container, or I/O errors.
    pub fn set_protected(&self, name: &str, why: Option<&str>) -> Result<()> {
        remove::set_protected(self, name, why)
    }

    /// Reads a container's log. `each` returns whether to go on.
    pub fn logs(
        &self,
        name: &str,
        options: &LogOptions,
        each: &mut dyn FnMut(LogEntry<'_>) -> bool,
    ) -> Result<()> {
        logs::logs(self, name, options, None, each)
    }

    /// Reads a container's log like [`logs`](Self::logs), until `stop` becomes readable or its
    /// other end is closed.
    pub fn logs_until(
        &self,
        name: &str,
        options: &LogOptions,
        stop: BorrowedFd<'_>,
        each: &mut dyn FnMut(LogEntry<'_>) -> bool,
    ) -> Result<()> {
        logs::logs(self, name, options, Some(stop), each)
    }

    /// Opens a container's log, for a caller that waits for new entries itself. `follow` is
    /// ignored.
    pub fn open_log(&self, record: &Record, options: &LogOptions) -> Result<LogCursor> {
        LogCursor::open(self, record, options)
    }

    /// A descriptor of a container's first process: polls readable once that has ended. `None` when
    /// it doesn't run.
    pub fn process(&self, name: &str) -> Result<Option<OwnedFd>> {
        let record = records::find(&self.layout, name)?;
        Ok(stop::process(self, &record)?.map(stop::Process::into_descriptor))
    }

    /// The command that starts a process in a running container: run it, or exec into it.
    pub fn exec_command(&self, name: &str, spec: &ExecSpec) -> Result<Command> {
        exec::command(self, name, spec)
    }

    /// Prepares a process in a running container, for a caller that stays and has recorded the
    /// event `exec_create` with this `id`.
    pub fn tracked_exec(&self, record: &Record, spec: &ExecSpec, id: &str) -> Result<TrackedExec> {
        exec::tracked(self, record, spec, id)
    }

    /// The current resource usage of a container.
    pub fn stats(&self, name: &str) -> Result<Stats> {
        stats::stats(self, name)
    }

    /// The processes of a container, as `ps -ef` shows them.
    pub fn top(&self, name: &str) -> Result<ProcessTable> {
        stats::top(self, self.container(name)?.id())
    }

    /// Cleans up after a container has exited: removes its network, and the container itself if it
    /// was run with `--rm`. Idempotent. Only for the exit command's own process: it closes
    /// inherited descriptors before the slow part, so that a client that waits for that doesn't
    /// wait longer. If the restart policy asks for it, this then waits for the delay and starts the
    /// container again.
    pub fn cleanup(&self, id: &str) -> Result<()> {
        let inherited = sys::process::inherited().map_err(Error::io("list", "/proc/self/fd"))?;
        let cleaned = remove::cleanup(self, id);
        drop(inherited);
        let cleaned = cleaned.and_then(|()| Ok(self.networks.sweep()?));
        let restarted = start::when_due(self, id);
        // This process was the monitor, and is in the cgroup of the monitors.
        runtime::detach::end(&self.config.cgroup_parent);
        cleaned.and(restarted)
    }

    /// Cleans up after a monitor that was killed, and restarts its container if the policy asks for
    /// it. The monitor's watchdog runs it.
    pub fn heal_after_monitor(&self) -> Result<()> {
        let healed = self.heal();
        // This process was a fork of the monitor, and is in the cgroup of the monitors.
        runtime::detach::end(&self.config.cgroup_parent);
        healed.map(drop)
    }

    /// Records that the health of a container has changed to `status`. The monitor runs it.
    pub fn record_health(&self, id: &str, status: &str) -> Result<()> {
        let recorded = records::find(&self.layout, id).map(|record| {
            let action = format!("health_status: {status}");
            self.record_event(Event::container(&action, &record));
        });
        // This process was a fork of the monitor, and is in the cgroup of the monitors.
        runtime::detach::end(&self.config.cgroup_parent);
        recorded
    }

    /// Removes the rest of the network of an exited container. The monitor runs it when the last
    /// connection has closed. Idempotent.
    pub fn tidy_networks(&self) -> Result<()> {
        let tidied = self
            .networks
            .tidy()
            // Remove what was only kept for the last endpoint.
            .and_then(|()| self.networks.sweep());
        // This process was a fork of the monitor, and is in the cgroup of the monitors.
        runtime::detach::end(&self.config.cgroup_parent);
        Ok(tidied?)
    }

    /// Connects a container to a network, immediately if it is running. Returns warnings.
    pub fn connect(&self, container: &str, endpoint: NetworkEndpoint) -> Result<Vec<String>> {
        connect::connect(self, container, endpoint)
    }

    /// Disconnects a container from a network, at once if it runs.
    pub fn disconnect(&self, container: &str, network: &str) -> Result<()> {
        connect::disconnect(self, container, network)
    }

    /// Changes the given limits of a container, immediately if it is running, and its restart
    /// policy if one is given. Other limits stay. Returns a warning if the kernel ignores one.
    pub fn update(
        &self,
        container: &str,
        limits: &Resources,
        restart: Option<RestartPolicy>,
    ) -> Result<Option<String>> {
        update::update(self, container, limits, restart)
    }

    /// Lists all networks with a readable definition, the default network first.
    pub fn networks(&self) -> Result<Vec<Network>> {
        Ok(self.networks.list()?)
    }

    /// Returns one error for each damaged network definition.
    pub fn damaged_networks(&self) -> Result<Vec<Error>> {
        Ok(self
            .networks
            .damaged()?
            .into_iter()
            .map(Error::from)
            .collect())
    }

    /// The network of this name or beginning of an id.
    pub fn network(&self, name: &str) -> Result<Network> {
        Ok(self.networks.get(name)?)
    }

    /// Makes a network.
    pub fn create_network(&self, spec: &NetworkSpec) -> Result<Network> {
        let network = self.networks.create(spec)?;
        self.record_event(Event::network("create", &network));
        Ok(network)
    }

    /// Creates or updates a network of the cluster on this host.
    pub fn put_overlay(&self, spec: &OverlaySpec) -> Result<Network> {
        self.networks
            .put_overlay(spec)
            .map_err(|error| conflicts::of_network(self, error))
    }

    /// Removes a network that no container uses.
    pub fn remove_network(&self, name: &str) -> Result<()> {
        // A network whose definition is damaged can be removed, but has no event.
        let found = self.networks.get(name);
        self.networks
            .remove(name)
            .map_err(|error| conflicts::of_network(self, error))?;
        if let Ok(network) = found {
            self.record_event(Event::network("destroy", &network));
        }
        Ok(())
    }

    /// The networks, for the code that connects this host to other nodes.
    pub fn node_networks(&self) -> &Networks {
        &self.networks
    }

    /// Runs the resolver for user-defined networks until the last endpoint is removed.
    pub fn serve_names(&self) -> Result<()> {
        let served =
            network::resolver::serve(&self.config.run_root, crate::rootless::is_rootless());
        // This process is in the control group of the monitors.
        runtime::detach::end(&self.config.cgroup_parent);
        Ok(served?)
    }

    /// Connects the networks of an ordinary user to the host until the last endpoint is removed.
    pub fn serve_uplink(&self) -> Result<()> {
        let served = self.networks.serve_uplink();
        runtime::detach::end(&self.config.cgroup_parent);
        Ok(served?)
    }

    /// Restores the packet filter rules that containers need after another program changed them,
    /// and starts the resolver if it was killed. Monitors run this when the rules change or the
    /// resolver ends.
    pub fn mend_networks(&self) -> Result<()> {
        self.networks.mend()?;
        Ok(())
    }

    /// Problems of this host's networks, such as firewalls that drop their packets: one sentence
    /// each, with what to do.
    pub fn network_problems(&self) -> Vec<String> {
        let found = self.networks.problems();
        found.unwrap_or_else(|error| vec![format!("network: {}", sys::error::chain(&error))])
    }

    /// The chains of other firewalls that drop forwarded packets, such as
    /// `chain FORWARD of nftables table filter`. One that can't be read is left out.
    pub fn dropping_firewalls(&self) -> Vec<String> {
        self.networks.dropping_chains().unwrap_or_default()
    }

    /// Removes unused objects.
    pub fn prune(&self, spec: &PruneSpec) -> Result<PruneReport> {
        prune::prune(self, spec)
    }

    fn running(&self, name: &str, operation: &'static str) -> Result<Record> {
        let record = records::find(&self.layout, name)?;
        crate::lifecycle::orphan::refuse(&self.layout, &record, operation)?;
        match run::status(&self.runtime, &record.id) {
            Some(_) => Ok(record),
            None => Err(stop::not_running(operation, &record)),
        }
    }
}
