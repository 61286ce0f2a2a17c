//! Gets and renews the leases of tasks and volumes. The monitor of a container enforces its lease.

use std::path::PathBuf;
use std::time::Duration;

use api::v1::Leases;
use model::volume::LEASE;
use sys::{files, lease};
use tokio::time::{sleep, timeout};
use tonic::Status;

use super::state::Volumes;
use crate::failure::Failure;

const RENEW_INTERVAL: Duration = Duration::from_secs(2);

/// How often a task asks for its first lease, for example while a leader is elected.
const ATTEMPTS: u32 = 10;

impl Volumes {
    pub(crate) fn lease_file(&self, task: &str) -> PathBuf {
        self.engine.config().run_root.join("leases").join(task)
    }

    /// Gets the lease for a task that is about to start.
    pub(crate) async fn acquire_lease(&self, task: &str) -> Result<(), Failure> {
        for _ in 0..ATTEMPTS {
            let wanted = Leases {
                task_ids: vec![task.to_owned()],
                starting: true,
                volume_ids: Vec::new(),
            };
            match self.ask(wanted).await {
                Ok((granted, _)) if granted.task_ids.is_empty() => break,
                Ok((_, until)) => {
                    return files::create_private_directory(&self.lease_file(""))
                        .and_then(|()| lease::write(&self.lease_file(task), until))
                        .map_err(Failure::io("write the lease of task", task));
                }
                Err(_) => sleep(RENEW_INTERVAL).await,
            }
        }
        Err(Failure::Invalid(
            "it got no lease from the managers".to_owned(),
        ))
    }

    pub(crate) fn drop_lease(&self, task: &str) -> Result<(), Failure> {
        files::remove(&self.lease_file(task)).map_err(Failure::io("remove the lease of task", task))
    }

    pub(super) async fn keep_leases(&self) {
        let mut link = self.link.subscribe();
        let mut orders = self.orders.subscribe();
        loop {
            if let Err(status) = self.renew().await {
                tracing::warn!(
                    error = status.message(),
                    "can't renew leases; their tasks are killed when they expire"
                );
            }
            // A new session or new orders end the pause.
            tokio::select! {
                _ = link.changed() => {}
                _ = orders.changed() => {}
                () = sleep(RENEW_INTERVAL) => {}
            }
        }
    }

    /// The lease of a task is never renewed after it has expired, because the task may have a
    /// successor. That of a volume is, if the volume still belongs to this node.
    async fn renew(&self) -> Result<(), Status> {
        let is_valid = |task: &String| lease::remaining(&self.lease_file(task)).is_some();
        let mut task_ids = files::names(&self.lease_file(""))?;
        task_ids.retain(is_valid);
        // A container may still run under the lease of a volume that no longer fails over.
        let directory = self.engine.volumes().leases();
        let mut volume_ids = files::names(&directory)?;
        volume_ids.extend_from_slice(&self.current_orders().leased);
        volume_ids.sort();
        volume_ids.dedup();
        if task_ids.is_empty() && volume_ids.is_empty() {
            return Ok(());
        }
        let wanted = Leases {
            task_ids,
            starting: false,
            volume_ids: volume_ids.clone(),
        };
        let (granted, until) = self.ask(wanted).await?;
        for task in granted.task_ids.into_iter().filter(is_valid) {
            lease::write(&self.lease_file(&task), until)?;
        }
        for id in volume_ids {
            if granted.volume_ids.contains(&id) {
                files::create_private_directory(&directory)?;
                lease::write(&directory.join(id), until)?;
            } else {
                files::remove(&directory.join(id))?;
            }
        }
        Ok(())
    }

    /// Returns the leases that are granted, and their end.
    async fn ask(&self, wanted: Leases) -> Result<(Leases, Duration), Status> {
        let until = lease::now() + LEASE;
        let reply = timeout(RENEW_INTERVAL * 2, self.link()?.leader.get_leases(wanted)).await;
        let reply =
            reply.map_err(|_| Status::deadline_exceeded("the managers do not answer"))??;
        Ok((reply.into_inner(), until))
    }
}
