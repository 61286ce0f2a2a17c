//! The paths of all files. No other file of this crate contains paths.

use std::path::{Path, PathBuf};

use spec::log::LogDriver;

use crate::config::Config;

/// The name of the newest file of a log. Older ones have a dot and a number after it.
pub(crate) const LOG: &str = "log";

/// The files of a log that is sent to a receiver.
#[derive(Debug)]
pub(crate) struct ForwardedLog {
    pub(crate) directory: PathBuf,
    pub(crate) log: PathBuf,
    /// Exists from the start of the container until its last line was sent.
    pub(crate) job: PathBuf,
    /// How far the log was sent. The forwarder holds its lock.
    pub(crate) position: PathBuf,
    /// The alert for as long as the receiver takes no lines.
    pub(crate) problem: PathBuf,
}

/// The two roots.
#[derive(Debug, Clone)]
pub(crate) struct Layout {
    data: PathBuf,
    run: PathBuf,
}

impl Layout {
    pub(crate) fn new(config: &Config) -> Self {
        Layout {
            data: config.data_root.clone(),
            run: config.run_root.clone(),
        }
    }

    /// The places of the socket of Docker's API: the link that `minid` makes, and the usual path.
    pub(crate) fn api_sockets(&self) -> [PathBuf; 2] {
        const NAME: &str = "docker.sock";
        // By default the run root is in /run, or without root in $XDG_RUNTIME_DIR.
        [self.run.join(NAME), self.run.with_file_name(NAME)]
    }

    /// Directories that `open` creates. Only root may enter them.
    pub(crate) fn directories(&self) -> [PathBuf; 5] {
        [
            self.containers(),
            self.names(),
            self.volumes(),
            self.run_containers(),
            self.runtime(),
        ]
    }

    /// Other files and directories directly below the roots that may exist already. Only root may
    /// read them.
    pub(crate) fn made_later(&self) -> [PathBuf; 4] {
        [
            self.data.join("networks"),
            self.run.join("network"),
            self.firewall_lock(),
            self.boot_mark(),
        ]
    }

    pub(crate) fn images(&self) -> PathBuf {
        self.data.join("images")
    }

    pub(crate) fn containers(&self) -> PathBuf {
        self.data.join("containers")
    }

    /// The OCI bundle and all else that belongs to one container.
    pub(crate) fn container(&self, id: &str) -> PathBuf {
        self.containers().join(id)
    }

    /// A file of a container; its presence is what makes a container exist.
    pub(crate) fn record(&self, id: &str) -> PathBuf {
        self.container(id).join("container.json")
    }

    /// cAdvisor skips a container without this file, which it finds through [`Layout::layer_ids`].
    pub(crate) fn layer_id(&self, id: &str) -> PathBuf {
        self.container(id).join("mount-id")
    }

    /// Where Docker has a directory for each container, and the target of our link there.
    pub(crate) fn layer_ids(&self) -> (PathBuf, &'static str) {
        (
            self.data.join("image/overlay2/layerdb/mounts"),
            "../../../containers",
        )
    }

    /// What `record` becomes when the removal begins.
    pub(crate) fn removed_record(&self, id: &str) -> PathBuf {
        self.container(id).join("removed.json")
    }

    /// The stored state of a container, from its first start.
    pub(crate) fn state(&self, id: &str) -> PathBuf {
        self.container(id).join("state")
    }

    pub(crate) fn unsaved_states(&self) -> PathBuf {
        self.run.join("unsaved-states")
    }

    /// Takes the place of [`Layout::state`] while the disk takes no writes.
    pub(crate) fn unsaved_state(&self, id: &str) -> PathBuf {
        self.unsaved_states().join(id)
    }

    /// Has a locked file for each stop, restart or removal that is under way.
    pub(crate) fn operations(&self) -> PathBuf {
        self.run.join("operations")
    }

    /// Exists if the container's files are not synced to the disk.
    pub(crate) fn temporary_mark(&self, id: &str) -> PathBuf {
        self.container(id).join("temporary")
    }

    /// Exists while the container must not be removed, and contains the reason.
    pub(crate) fn protected_mark(&self, id: &str) -> PathBuf {
        self.container(id).join("protected")
    }

    pub(crate) fn addresses(&self, id: &str) -> PathBuf {
        self.container(id).join("addresses.json")
    }

    pub(crate) fn exit(&self, id: &str) -> PathBuf {
        self.container(id).join("exit.json")
    }

    /// A forwarded log is kept apart, because it may have to outlive its container.
    pub(crate) fn log(&self, id: &str, driver: LogDriver) -> PathBuf {
        if driver.forwards() {
            self.forwarded_log(id).log
        } else {
            self.container(id).join(LOG)
        }
    }

    pub(crate) fn forwarded_logs(&self) -> PathBuf {
        self.data.join("forwarded-logs")
    }

    pub(crate) fn forwarded_log(&self, id: &str) -> ForwardedLog {
        let directory = self.forwarded_logs().join(id);
        ForwardedLog {
            log: directory.join(LOG),
            job: directory.join("job.json"),
            position: directory.join("position"),
            problem: directory.join("problem"),
            directory,
        }
    }

    pub(crate) fn task_logs(&self) -> PathBuf {
        self.data.join("task-logs")
    }

    pub(crate) fn task_images(&self) -> PathBuf {
        self.data.join("task-images")
    }

    pub(crate) fn health_check(&self, id: &str) -> PathBuf {
        self.container(id).join("health-check.json")
    }

    pub(crate) fn file(&self, id: &str, name: &str) -> PathBuf {
        self.container(id).join(name)
    }

    pub(crate) fn names(&self) -> PathBuf {
        self.data.join("names")
    }

    /// A symbolic link to the id.
    pub(crate) fn name(&self, name: &str) -> PathBuf {
        self.names().join(name)
    }

    pub(crate) fn volumes(&self) -> PathBuf {
        volumes(&self.data)
    }

    pub(crate) fn events(&self) -> PathBuf {
        self.data.join("events")
    }

    pub(crate) fn pending_restarts(&self) -> PathBuf {
        self.run.join("restarts")
    }

    /// Exists from the exit of a container until its restart begins or is cancelled.
    pub(crate) fn pending_restart(&self, id: &str) -> PathBuf {
        self.pending_restarts().join(id)
    }

    /// Exists from `system stop-containers` until the boot or `system start-containers`.
    pub(crate) fn shutdown_mark(&self) -> PathBuf {
        self.run.join("shutting-down")
    }

    pub(crate) fn workspaces(&self) -> PathBuf {
        self.data.join("workspaces")
    }

    /// Temporary files of a build, locked by its process.
    pub(crate) fn workspace(&self, id: &str) -> PathBuf {
        self.workspaces().join(id)
    }

    pub(crate) fn workspace_secrets(&self, id: &str) -> PathBuf {
        self.run.join("workspaces").join(id)
    }

    /// Has a file for each service of the cluster with published ports, named by its ID.
    pub(crate) fn service_ports(&self) -> PathBuf {
        self.run.join("service-ports")
    }

    pub(crate) fn run_containers(&self) -> PathBuf {
        self.run.join("containers")
    }

    /// Exists from the start to the cleanup.
    pub(crate) fn run_container(&self, id: &str) -> PathBuf {
        self.run_containers().join(id)
    }

    /// Held by the monitor for as long as the container lives.
    pub(crate) fn monitor_lock(&self, id: &str) -> PathBuf {
        self.run_container(id).join("monitor.lock")
    }

    /// Exists if the container was last started under the lease of a volume.
    pub(crate) fn leased_mark(&self, id: &str) -> PathBuf {
        self.run_container(id).join("leased")
    }

    pub(crate) fn attach_socket(&self, id: &str) -> PathBuf {
        self.run_container(id).join("attach.sock")
    }

    /// Written by the runtime when a further process of a container runs.
    pub(crate) fn exec_pid(&self, id: &str, exec_id: &str) -> PathBuf {
        self.run_container(id).join(format!("exec-{exec_id}.pid"))
    }

    /// The reserved ports of a running container, published or not.
    pub(crate) fn ports(&self, id: &str) -> PathBuf {
        self.run_container(id).join("ports.json")
    }

    /// Exists while a running container is being changed, or if the change was interrupted.
    pub(crate) fn change(&self, id: &str) -> PathBuf {
        self.run_container(id).join("change.json")
    }

    /// Exists while a commit or a snapshot keeps the container paused.
    pub(crate) fn pause_mark(&self, id: &str) -> PathBuf {
        self.run_container(id).join("paused-for-commit")
    }

    /// The resolv.conf that a running container was given last.
    pub(crate) fn given_resolv_conf(&self, id: &str) -> PathBuf {
        self.run_container(id).join("resolv.conf")
    }

    /// Kept by the monitor of a container that is probed.
    pub(crate) fn health(&self, id: &str) -> PathBuf {
        self.run_container(id).join("health.json")
    }

    /// Exists if this run of a container has begun on data that was not closed in good order.
    pub(crate) fn recovery_mark(&self, id: &str) -> PathBuf {
        self.run_container(id).join("recovering")
    }

    /// Has a file for each directory of a bind mount that was not closed in good order.
    pub(crate) fn crashed_directories(&self) -> PathBuf {
        self.data.join("crashed-directories")
    }

    /// Shared by all monitors: the one that holds it watches the firewall.
    pub(crate) fn firewall_lock(&self) -> PathBuf {
        self.run.join("firewall.lock")
    }

    /// The IDs of the volumes that a cluster needs; missing if there are none.
    pub(crate) fn needed_volumes(&self) -> PathBuf {
        needed_volumes(&self.data)
    }

    /// The names of the volumes whose newest files are elsewhere; missing if there are none.
    pub(crate) fn held_volumes(&self) -> PathBuf {
        self.run.join("held-volumes.json")
    }

    /// The IDs of the volumes that fail over; missing if there are none.
    pub(crate) fn leased_volumes(&self) -> PathBuf {
        self.data.join("leased-volumes.json")
    }

    /// The leases of those volumes.
    pub(crate) fn volume_leases(&self) -> PathBuf {
        self.run.join("volume-leases")
    }

    /// Held while volumes are backed up.
    pub(crate) fn backup_lock(&self) -> PathBuf {
        self.run.join("backup.lock")
    }

    /// Exists, and is locked, while a process works on the backups of a volume.
    pub(crate) fn backup_mark(&self, volume_id: &str) -> PathBuf {
        self.run.join(format!("backup-{volume_id}.lock"))
    }

    /// Is locked during a drill.
    pub(crate) fn drill_lock(&self) -> PathBuf {
        self.run.join("drill.lock")
    }

    /// The directory with the lease and the secret variables of a drill's container.
    pub(crate) fn drill(&self) -> PathBuf {
        self.run.join("drill")
    }

    /// The AppArmor profile as it was loaded last.
    pub(crate) fn apparmor_profile(&self) -> PathBuf {
        self.run.join("apparmor-profile")
    }

    pub(crate) fn runtime(&self) -> PathBuf {
        self.run.join("runtime")
    }

    /// Exists if `heal` has run completely since the last boot. Two lines: the boot ID and the data
    /// root.
    pub(crate) fn boot_mark(&self) -> PathBuf {
        self.run.join("checked-since-boot")
    }
}

/// [`Layout::needed_volumes`] below a data root.
pub(crate) fn needed_volumes(data_root: &Path) -> PathBuf {
    data_root.join("needed-volumes.json")
}

/// The directory of the volumes below a data root.
pub(crate) fn volumes(data_root: &Path) -> PathBuf {
    data_root.join("volumes")
}
