//! Reports the ports that the HTTP proxy can't serve.

use std::collections::BTreeSet;

use super::programmer::NetworkProgrammer;
use super::{EngineExecutor, proxy};
use crate::executor::NetworkReport;
use crate::failure::Failure;

impl EngineExecutor {
    /// Reports the proxy's problems, usually a port that another process holds. The proxy's own
    /// ports are opened in other firewalls.
    pub(super) async fn report_proxy(
        &self,
        programmed: &mut NetworkReport,
        unserved: Vec<ingress::Problem>,
    ) -> Result<(), Failure> {
        let services = self.0.proxy.ports().await;
        let ports: BTreeSet<u16> = services.keys().copied().collect();
        let all_served = unserved.is_empty();
        let look =
            move |programmer: &NetworkProgrammer| programmer.open_for_proxy(ports, all_served);
        let holders = self
            .with_programmer("opening ports of the proxy", look)
            .await?;
        programmed.ports_taken += holders.len() as u64;
        let problems = proxy::problems(unserved, &services, &holders);
        programmed.problems.extend(problems);
        Ok(())
    }
}
