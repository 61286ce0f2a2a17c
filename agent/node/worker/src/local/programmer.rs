//! Programs this node's kernel and resolver, one change at a time.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use api::v1::Problem;
use engine::{Engine, PortMapping};
use fabric::{Caller, Dataplane, Fabric, PublishedPort, open_flows};
use network::resolver::SharedNames;

use super::reservations::{self, Port, PortConflicts, Reservations};
use super::tunnel::Tunnel;
use crate::executor::NetworkReport;
use crate::fabric::DesiredNetworkState;
use crate::failure::Failure;

/// The programmed state. Calls block.
pub(super) struct NetworkProgrammer {
    engine: Arc<Engine>,
    tunnel: Tunnel,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    dataplane: Option<Dataplane>,
    /// The tasks that have started before the dataplane was opened, by container ID.
    early_callers: BTreeMap<String, Caller>,
    network_state: Option<Arc<DesiredNetworkState>>,
    /// The programmed names; `None` until this process has written any.
    names: Option<SharedNames>,
    /// The ports that the engine shows; `None` until this process has written any.
    shown_ports: Option<BTreeMap<String, Vec<PortMapping>>>,
    reservations: Reservations,
    /// Ports that something else keeps, with the holder.
    foreign: BTreeMap<Port, String>,
}

impl fmt::Debug for NetworkProgrammer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Plane").finish_non_exhaustive()
    }
}

impl NetworkProgrammer {
    pub(super) fn new(engine: Arc<Engine>, tunnel: Tunnel) -> Self {
        NetworkProgrammer {
            engine,
            tunnel,
            state: Mutex::default(),
        }
    }

    /// Programs the node's network. See [`Executor::program`](crate::Executor::program).
    pub(super) fn program(
        &self,
        network_state: &Arc<DesiredNetworkState>,
    ) -> Result<NetworkReport, Failure> {
        let mut state = self.state();
        let Some(fabric) = &network_state.fabric else {
            // An earlier daemon may have left state.
            if state.dataplane.is_some() || state.network_state.is_none() {
                state.unprogram(&self.engine, &self.tunnel)?;
            }
            state.network_state = Some(network_state.clone());
            return Ok(NetworkReport::default());
        };
        state.network_state = Some(network_state.clone());
        let taken = state.take_ports(&self.engine, fabric);
        state.apply(self, fabric, &network_state.names, taken)
    }

    /// Checks and repairs what was programmed. See [`Executor::resync`](crate::Executor::resync).
    pub(super) fn resync(&self) -> Result<NetworkReport, Failure> {
        let mut state = self.state();
        let Some(network_state) = state.network_state.clone() else {
            return state.keep_up(&self.engine, &self.tunnel);
        };
        let Some(fabric) = &network_state.fabric else {
            return Ok(NetworkReport::default());
        };
        let before = state.foreign.clone();
        let taken = state.take_ports(&self.engine, fabric);
        if taken.foreign != before {
            return state.apply(self, fabric, &network_state.names, taken);
        }
        let mut programmed = programmed(taken, fabric);
        if let Some(dataplane) = &mut state.dataplane {
            programmed.warnings.extend(dataplane.resync()?);
            programmed.problems.extend(left_out(dataplane));
        }
        Ok(programmed)
    }

    /// Opens the proxy's ports in other firewalls. Skips and returns those that another process
    /// holds, with the holder; there are none if the proxy serves all.
    pub(super) fn open_for_proxy(
        &self,
        mut ports: BTreeSet<u16>,
        all_served: bool,
    ) -> Result<BTreeMap<u16, String>, Failure> {
        // Keep an earlier daemon's ports open until assignments arrive.
        if self.state().network_state.is_none() {
            return Ok(BTreeMap::new());
        }
        let networks = self.engine.networks().of_node();
        let holders = if all_served {
            BTreeMap::new()
        } else {
            reservations::kept_from_proxy(networks, &ports)
        };
        ports.retain(|port| !holders.contains_key(port));
        networks.open_ports(&ports)?;
        Ok(holders)
    }

    /// Tells the dataplane the revision of a container whose process is about to start.
    pub(super) fn enter(
        &self,
        container: &str,
        revision: &str,
        addresses: &[IpAddr],
    ) -> network::Result<()> {
        // The IPv6 addresses are derived from these.
        let addresses = addresses.iter().filter_map(|address| match address {
            IpAddr::V4(address) => Some(*address),
            IpAddr::V6(_) => None,
        });
        let caller = Caller {
            revision: revision.to_owned(),
            addresses: addresses.collect(),
        };

        let mut state = self.state();
        match &mut state.dataplane {
            Some(dataplane) => dataplane.enter(container, caller),
            None => {
                state.early_callers.insert(container.to_owned(), caller);
                Ok(())
            }
        }
    }

    /// Tells the dataplane that a container has ended.
    pub(super) fn leave(&self, container: &str) {
        let mut state = self.state();
        state.early_callers.remove(container);
        if let Some(dataplane) = &mut state.dataplane
            && let Err(error) = dataplane.leave(container)
        {
            // The next change or resync repairs the kernel's table.
            tracing::warn!(container, %error, "can't remove a task's address from its side");
        }
    }

    /// Stops routing to a task. See [`Executor::withdraw`](crate::Executor::withdraw).
    pub(super) fn withdraw(&self, task: &str) -> Result<(), Failure> {
        let mut state = self.state();
        match &mut state.dataplane {
            Some(dataplane) => Ok(dataplane.withdraw(task)?),
            None => Ok(()),
        }
    }

    /// Routes to a task again. See [`Executor::reinstate`](crate::Executor::reinstate).
    pub(super) fn reinstate(&self, task: &str) -> Result<(), Failure> {
        match &mut self.state().dataplane {
            Some(dataplane) => Ok(dataplane.reinstate(task)?),
            None => Ok(()),
        }
    }

    /// Counts the open flows of these addresses. See
    /// [`Executor::open_flows`](crate::Executor::open_flows). Programming does not wait for this: a
    /// busy host has a hundred thousand flows.
    pub(super) fn open_flows(&self, addresses: &[IpAddr]) -> Result<usize, Failure> {
        let is_programmed = self.state().dataplane.is_some();
        if is_programmed && !addresses.is_empty() {
            Ok(open_flows(&addresses.iter().copied().collect())?)
        } else {
            Ok(0)
        }
    }

    /// Removes what was programmed. See [`Executor::unprogram`](crate::Executor::unprogram).
    pub(super) fn unprogram(&self) -> Result<(), Failure> {
        self.state().unprogram(&self.engine, &self.tunnel)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// Reserves the published ports, and releases all others.
    fn take_ports(&mut self, engine: &Engine, fabric: &Fabric) -> PortConflicts {
        let wanted = reservations::wanted(fabric);
        self.reservations.keep(&wanted);
        self.reservations.hold(engine.networks().of_node(), &wanted)
    }

    /// Programs the kernel first, because a name that leads nowhere is worse than a missing one.
    /// Updates the names even if that fails, since the old ones would point to removed tasks.
    fn apply(
        &mut self,
        programmer: &NetworkProgrammer,
        fabric: &Fabric,
        names: &SharedNames,
        taken: PortConflicts,
    ) -> Result<NetworkReport, Failure> {
        let networks = programmer.engine.networks().of_node();
        let dataplane = match &mut self.dataplane {
            Some(dataplane) => dataplane,
            none => none.insert(opened(&programmer.engine, &programmer.tunnel)?),
        };
        for (container, caller) in std::mem::take(&mut self.early_callers) {
            dataplane.enter(&container, caller)?;
        }
        let effective = effective(fabric, &taken.foreign);
        let applied = dataplane.program(&effective);
        let problems = left_out(dataplane);
        if self.names.as_ref() != Some(names) {
            networks.put_names(names)?;
            self.names = Some(names.clone());
        }
        let warnings = applied?;

        let ports = ports_by_service(&effective);
        if self.shown_ports.as_ref() != Some(&ports) {
            programmer.engine.networks().show_service_ports(&ports)?;
            self.shown_ports = Some(ports);
        }

        self.foreign.clone_from(&taken.foreign);
        let mut programmed = programmed(taken, fabric);
        programmed.warnings.extend(warnings);
        programmed.problems.extend(problems);
        Ok(programmed)
    }

    /// Maintains an earlier daemon's state until assignments arrive.
    fn keep_up(&mut self, engine: &Engine, tunnel: &Tunnel) -> Result<NetworkReport, Failure> {
        let networks = engine.networks().of_node();
        let warnings = match &mut self.dataplane {
            Some(dataplane) => dataplane.resync()?,
            None if Dataplane::is_programmed(networks) => {
                self.dataplane = Some(opened(engine, tunnel)?);
                Vec::new()
            }
            None => Vec::new(),
        };
        Ok(NetworkReport {
            warnings,
            problems: self.dataplane.iter().flat_map(left_out).collect(),
            ..NetworkReport::default()
        })
    }

    fn unprogram(&mut self, engine: &Engine, tunnel: &Tunnel) -> Result<(), Failure> {
        let networks = engine.networks().of_node();
        networks.remove_names()?;
        engine.networks().show_service_ports(&BTreeMap::new())?;
        let dataplane = match self.dataplane.take() {
            Some(dataplane) => dataplane,
            None => opened(engine, tunnel)?,
        };
        *self = State {
            // A task may have started since the last network was removed.
            early_callers: std::mem::take(&mut self.early_callers),
            ..State::default()
        };
        dataplane.remove()?;
        Ok(())
    }
}

fn opened(engine: &Engine, tunnel: &Tunnel) -> Result<Dataplane, Failure> {
    let key = tunnel.private_key()?;
    Ok(Dataplane::open(engine.networks().of_node(), key)?)
}

fn programmed(taken: PortConflicts, fabric: &Fabric) -> NetworkReport {
    let problem = |(port, holder): (&Port, &String)| {
        let services = fabric.services.iter();
        let publish = services.filter(|(_, service)| {
            service
                .ports
                .iter()
                .any(|published| reservations::of(published) == *port)
        });
        let ids = publish.map(|(id, _)| id.clone()).collect();
        reservations::problem(*port, holder, ids)
    };
    NetworkReport {
        ports_taken: (taken.foreign.len() + taken.warnings.len()) as u64,
        problems: taken.foreign.iter().map(problem).collect(),
        warnings: taken.warnings,
    }
}

/// The parts missing in the kernel.
fn left_out(dataplane: &Dataplane) -> Vec<Problem> {
    let left_out = dataplane.problems().into_iter();
    let problems = left_out.map(|problem| Problem {
        about: problem.network.into_iter().collect(),
        text: problem.reason,
        ..Problem::default()
    });
    problems.collect()
}

/// Returns the published ports of each service that has any, by its ID.
fn ports_by_service(fabric: &Fabric) -> BTreeMap<String, Vec<PortMapping>> {
    let mappings =
        |ports: &BTreeSet<PublishedPort>| ports.iter().map(PublishedPort::mapping).collect();
    fabric
        .services
        .iter()
        .filter(|(_, service)| !service.ports.is_empty())
        .map(|(id, service)| (id.clone(), mappings(&service.ports)))
        .collect()
}

/// The fabric without ports that others hold.
fn effective(fabric: &Fabric, foreign: &BTreeMap<Port, String>) -> Fabric {
    let mut fabric = fabric.clone();
    for service in fabric.services.values_mut() {
        service
            .ports
            .retain(|port| !foreign.contains_key(&reservations::of(port)));
    }
    fabric
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use fabric::{Host, PublishedPort, Service};
    use network::Protocol;

    use super::*;

    #[test]
    fn a_port_that_is_somebody_elses_stays_so() {
        let port = |published| PublishedPort {
            protocol: Protocol::Tcp,
            published,
            target: 80,
            private: false,
            only: None,
        };
        let service = Service {
            ports: [port(80), port(81)].into(),
            ..Service::default()
        };
        let fabric = Fabric {
            own: Host {
                tunnelled: false,
                number: 1,
                address: Ipv4Addr::new(192, 0, 2, 1),
                key: None,
            },
            peers: BTreeMap::new(),
            networks: BTreeMap::new(),
            services: [("web".to_owned(), service)].into(),
            silent: BTreeSet::new(),
            lost: BTreeSet::new(),
            callers: BTreeMap::new(),
        };
        let foreign = [(Protocol::Tcp, 80), (Protocol::Udp, 81)];
        let foreign = foreign.map(|port| (port, "process 1 (init)".to_owned()));
        let foreign = BTreeMap::from(foreign);
        let applied = effective(&fabric, &foreign);
        let ports = applied.services["web"].ports.iter();
        assert_eq!(ports.map(|port| port.published).collect::<Vec<_>>(), [81]);
    }
}
