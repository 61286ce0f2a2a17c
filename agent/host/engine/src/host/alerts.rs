//! Decides what needs a person on this host. `doctor`, `why`, the dashboard and the metrics all
//! show these alerts, so none of them can miss what another knows.

use jiff::Timestamp;
use sys::error::chain;

use crate::container::health::HealthStatus;
use crate::container::{Container, Status};
use crate::engine::Engine;
use crate::error::Result;
use crate::host::disk::Disk;

/// After so many restarts, a container is failing until it has run for [`SETTLED_SECONDS`].
const MANY_RESTARTS: u32 = 3;
const SETTLED_SECONDS: i64 = 10;
/// The seconds that a container may take until it listens on a published port.
const LISTEN_SECONDS: i64 = 60;

impl Engine {
    /// The alerts of the host itself, each with what to do: its disk, its networks, its backups,
    /// its log receivers, its sites, damaged records. Each comes with one word for its kind.
    pub fn alerts(&self) -> Result<Vec<(&'static str, String)>> {
        let sites = match self.site_problems() {
            Ok(found) => Vec::from_iter(
                found
                    .iter()
                    .map(|it| format!("service {}: {}", it.service, it.text)),
            ),
            Err(error) => vec![chain(&error)],
        };
        let damaged = [
            self.damaged_containers()?,
            self.damaged_volumes()?,
            self.damaged_networks()?,
        ];
        let by_kind = [
            ("disk", Vec::from_iter(self.disk_problem())),
            ("network", self.network_problems()),
            ("setup", Vec::from_iter(crate::apparmor_problem())),
            ("backup", self.backup_problems()?),
            ("log", self.log_problems()?),
            ("site", sites),
            (
                "record",
                damaged.iter().flatten().map(|it| chain(it)).collect(),
            ),
        ];
        let each = |(kind, texts): (_, Vec<_>)| texts.into_iter().map(move |text| (kind, text));
        Ok(by_kind.into_iter().flat_map(each).collect())
    }

    /// The problem if the disk of the data root is read-only or nearly full.
    pub fn disk_problem(&self) -> Option<String> {
        let root = &self.config.data_root;
        Disk::of(root)?.problem(root)
    }
}

impl Container {
    /// Why it needs a person, as the rest of a sentence: `is unhealthy`. Tasks have no alerts,
    /// because the managers replace them, and report their services.
    pub fn alert(&self, now: Timestamp) -> Option<String> {
        let (spec, state) = (&self.record.spec, &self.state);
        let (restarts, code) = (state.restart_count(), state.exit_code.unwrap_or(0));
        let age = state
            .started_at
            .map_or(0, |start| now.duration_since(start).as_secs());
        let cause = state
            .error
            .as_deref()
            .or(state.oom_killed.then_some("out of memory"));
        let cause = cause.map(|cause| format!(": {cause}")).unwrap_or_default();
        let health = state.health.as_ref().map(|health| health.status);
        let is_unsettled = state.status == Status::Restarting || age < SETTLED_SECONDS;
        Some(match state.status {
            _ if spec.container.labels.contains_key(crate::TASK_LABEL) => return None,
            Status::Running | Status::Restarting if restarts >= MANY_RESTARTS && is_unsettled => {
                format!("keeps exiting, {restarts} times so far{cause}")
            }
            Status::Running if health == Some(HealthStatus::Unhealthy) => "is unhealthy".to_owned(),
            Status::Running if age >= LISTEN_SECONDS && health.is_none() && self.is_deaf() => {
                "listens on none of its published ports".to_owned()
            }
            Status::Running => state.error.clone()?,
            Status::Restarting if code != 0 => {
                format!("is restarting after exit code {code}{cause}")
            }
            _ if state.stopped => return None,
            Status::Created if state.error.is_some() => format!("could not be started{cause}"),
            // The last command of an interactive shell is no failure.
            Status::Exited if code != 0 && !(self.record.process.stdin && restarts == 0) => {
                format!("is down after exit code {code}{cause}")
            }
            Status::Exited if spec.restart.restarts_after_exit(code, restarts) => {
                "is down since a shutdown or reboot".to_owned()
            }
            _ => return None,
        })
    }

    fn is_deaf(&self) -> bool {
        let ports = || self.endpoints.iter().flat_map(|endpoint| &endpoint.ports);
        let of_site = self
            .record
            .spec
            .http
            .iter()
            .flat_map(|it| &it.ports)
            .map(|(_, own)| *own);
        let own = Vec::from_iter(ports().map(|port| port.container_port).chain(of_site));
        if own.is_empty() || ports().any(|port| port.protocol != network::Protocol::Tcp) {
            return false;
        }
        let listening = self.listeners().ports;
        // A process that has just ended has no sockets either.
        let exists = |pid| sys::process::pidfd(pid).is_ok();
        !own.iter().any(|port| listening.contains(port)) && self.state.pid.is_some_and(exists)
    }
}
