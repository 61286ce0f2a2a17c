//! The entrance to the engine, and the few operations that concern all of its parts.

use std::ffi::OsString;
use std::path::PathBuf;

use images::CredentialSource;

use crate::base::Base;
use crate::config::Config;
use crate::container::{Containers, Logs};
use crate::copies::handle::{Backups, Copies};
use crate::error::{Error, Result};
use crate::events::{self, Event, EventReader};
use crate::heal::{self, HealReport};
use crate::image::Images;
use crate::networking::Networks;
use crate::prune::{self, PruneReport, PruneSpec};
use crate::volume::Volumes;
use crate::workspace::BuildWorkspace;

/// The containers, images, volumes and networks of this host.
///
/// Each kind of object has a type of its own, which borrows the engine and costs nothing to create:
/// `engine.volumes().remove("data", false)`.
#[derive(Debug)]
pub struct Engine {
    pub(crate) base: Base,
}

impl Engine {
    /// Opens the engine, and creates its directories if they are missing. It needs root, or
    /// [`rootless::enter`](crate::rootless::enter) before.
    pub fn open(config: Config) -> Result<Engine> {
        Base::open(config).map(|base| Engine { base })
    }

    /// Returns an engine on the same containers that pulls and pushes with other credentials than
    /// those of Docker's configuration.
    pub fn with_credentials(&self, credentials: CredentialSource) -> Engine {
        Engine {
            base: self.base.with_credentials(credentials),
        }
    }

    /// Returns the containers of this host.
    pub fn containers(&self) -> Containers<'_> {
        Containers::new(&self.base)
    }

    /// Returns the logs of containers and of removed tasks.
    pub fn logs(&self) -> Logs<'_> {
        Logs::new(&self.base)
    }

    /// Returns the images of this host.
    pub fn images(&self) -> Images<'_> {
        Images::new(&self.base)
    }

    /// Returns the volumes of this host.
    pub fn volumes(&self) -> Volumes<'_> {
        Volumes::new(&self.base)
    }

    /// Returns the snapshots and replicas of volumes.
    pub fn copies(&self) -> Copies<'_> {
        Copies::new(&self.base)
    }

    /// Returns the backups of volumes.
    pub fn backups(&self) -> Backups<'_> {
        Backups::new(&self.base)
    }

    /// Returns the networks of this host.
    pub fn networks(&self) -> Networks<'_> {
        Networks::new(&self.base)
    }

    /// Returns the configuration that the engine was opened with.
    pub fn config(&self) -> &Config {
        &self.base.config
    }

    /// Returns the words to put before a program and its arguments, so that it outlives its caller
    /// and inherits nothing from it.
    pub fn launcher(&self) -> Vec<OsString> {
        self.base.launcher()
    }

    /// Returns the path of the lock that a command holds while it changes a project.
    pub fn project_lock(&self, project: &str) -> PathBuf {
        let directory = self.base.config.run_root.join("projects");
        directory.join(format!("{project}.lock"))
    }

    /// Creates a workspace for a build.
    pub fn build_workspace(&self) -> Result<BuildWorkspace<'_>> {
        BuildWorkspace::create(&self.base)
    }

    /// Appends an event to the journal. If the disk is full the event is lost, and the operation
    /// that it reports still succeeds.
    pub fn record_event(&self, event: Event) {
        events::record(&self.base, event);
    }

    /// Opens the journal: at its oldest event with `history`, otherwise at its end.
    pub fn events(&self, history: bool) -> Result<EventReader> {
        let directory = self.base.layout.events();
        EventReader::open(&directory, history).map_err(Error::io("watch", &directory))
    }

    /// Cleans up after killed processes and reboots. Every command calls it first; it takes less
    /// than a millisecond if there is nothing to do.
    pub fn heal(&self) -> Result<HealReport> {
        heal::heal(&self.base)
    }

    /// Cleans up after a monitor that was killed, and restarts its container if the policy asks for
    /// it. The monitor's watchdog runs it.
    pub fn heal_after_monitor(&self) -> Result<()> {
        let healed = self.heal();
        // This process was a fork of the monitor, and is in the cgroup of the monitors.
        runtime::detach::end(&self.base.config.cgroup_parent);
        healed.map(drop)
    }

    /// Removes unused objects.
    pub fn prune(&self, spec: &PruneSpec) -> Result<PruneReport> {
        prune::prune(&self.base, spec)
    }
}
