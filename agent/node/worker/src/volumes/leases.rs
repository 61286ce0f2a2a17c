//! Gets and renews the leases of tasks. The monitor of a container enforces its lease.

use std::path::PathBuf;
use std::time::Duration;

use api::v1::Leases;
use model::volume::LEASE_MS;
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
            match self.ask(vec![task.to_owned()], true).await {
                Ok((granted, _)) if granted.is_empty() => break,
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
        loop {
            if let Err(status) = self.renew().await {
                tracing::warn!(
                    error = status.message(),
                    "can't renew leases; their tasks are killed when they expire"
                );
            }
            // A new session ends the pause.
            let _ = timeout(RENEW_INTERVAL, link.changed()).await;
        }
    }

    /// A lease that has expired is never renewed, because its task may have a successor.
    async fn renew(&self) -> Result<(), Status> {
        let is_valid = |task: &String| lease::remaining(&self.lease_file(task)).is_some();
        let tasks: Vec<String> = files::names(&self.lease_file(""))?
            .into_iter()
            .filter(is_valid)
            .collect();
        if !tasks.is_empty() {
            let (granted, until) = self.ask(tasks, false).await?;
            for task in granted.into_iter().filter(is_valid) {
                lease::write(&self.lease_file(&task), until)?;
            }
        }
        Ok(())
    }

    /// The tasks that get a lease, and its end.
    async fn ask(
        &self,
        task_ids: Vec<String>,
        starting: bool,
    ) -> Result<(Vec<String>, Duration), Status> {
        let until = lease::now() + Duration::from_millis(LEASE_MS);
        let reply = timeout(
            RENEW_INTERVAL * 2,
            self.link()?
                .leader
                .get_leases(Leases { task_ids, starting }),
        )
        .await;
        let reply =
            reply.map_err(|_| Status::deadline_exceeded("the managers do not answer"))??;
        Ok((reply.into_inner().task_ids, until))
    }
}
