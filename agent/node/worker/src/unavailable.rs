//! The executor of a node that cannot run containers: it takes part in the cluster, and says why it
//! rejects tasks.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use api::v1::{ExecInput, ExecOutput, ExecSpec};
use tokio::sync::mpsc;

use crate::assigned_task::AssignedTask;
use crate::executor::{
    Container, Executor, GraceExtension, LogOptions, Logs, NetworkReport, Reading,
};
use crate::fabric::DesiredNetworkState;
use crate::failure::Failure;
use crate::step::Observed;

/// Rejects every task with this reason.
#[derive(Clone, Debug)]
pub struct UnavailableExecutor(pub String);

impl UnavailableExecutor {
    fn refuse<T>(&self) -> Result<T, Failure> {
        Err(Failure::NoContainers(self.0.clone()))
    }
}

#[tonic::async_trait]
impl Executor for UnavailableExecutor {
    async fn find(&self) -> Result<BTreeMap<String, Container>, Failure> {
        Ok(BTreeMap::new())
    }

    async fn prepare(&self, _: &AssignedTask) -> Result<Container, Failure> {
        self.refuse()
    }

    async fn start(&self, _: &AssignedTask, _: &str) -> Result<Container, Failure> {
        self.refuse()
    }

    async fn next(&self, _: &str, _: &Observed) -> Result<Container, Failure> {
        self.refuse()
    }

    async fn stop(
        &self,
        _: &str,
        _: Option<Duration>,
        _: GraceExtension<'_>,
    ) -> Result<Container, Failure> {
        self.refuse()
    }

    async fn remove(&self, _: &str, _: Option<&str>) -> Result<(), Failure> {
        Ok(())
    }

    async fn usage(&self, _: Vec<String>) -> BTreeMap<String, Reading> {
        BTreeMap::new()
    }

    async fn logs(&self, _: &str, _: LogOptions) -> Result<Logs, Failure> {
        self.refuse()
    }

    async fn exec(
        &self,
        _: &str,
        _: &ExecSpec,
        _: mpsc::Receiver<ExecInput>,
        _: mpsc::Sender<ExecOutput>,
    ) -> Result<(), Failure> {
        self.refuse()
    }

    /// There are no containers here that could reach others, and others go on without this node.
    async fn program(
        &self,
        network_state: Arc<DesiredNetworkState>,
    ) -> Result<NetworkReport, Failure> {
        let warning = format!("this node does not answer on published ports: {}", self.0);
        let shares = network_state.fabric.is_some();
        Ok(NetworkReport {
            warnings: shares.then_some(warning).into_iter().collect(),
            ..NetworkReport::default()
        })
    }

    async fn resync(&self) -> Result<NetworkReport, Failure> {
        Ok(NetworkReport::default())
    }

    async fn reinstate(&self, _: &str) -> Result<(), Failure> {
        Ok(())
    }

    async fn withdraw(&self, _: &str) -> Result<(), Failure> {
        Ok(())
    }

    async fn open_flows(&self, _: &[IpAddr]) -> Result<usize, Failure> {
        Ok(0)
    }

    async fn unprogram(&self) -> Result<(), Failure> {
        Ok(())
    }
}
