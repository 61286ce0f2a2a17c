//! Plans the networks of services. It has no side effects.

use std::collections::BTreeMap;

use super::group::External;
use super::{Planner, label_options};
use crate::docker::{Attachment, Network, STACK_LABEL};
use crate::object::Kind;
use crate::plan::Loss;
use crate::swarm::compose::{ComposeFile, ComposeNetwork};

impl Planner<'_> {
    /// Connects the service `key` in the compose file of `stack` to a network, as in the Swarm.
    pub(super) fn add_network(
        &mut self,
        file: &mut ComposeFile,
        stack: &str,
        key: &str,
        attachment: &Attachment,
    ) {
        let id = attachment.network_id();
        let network = self.survey.networks.get(id).cloned().unwrap_or_default();
        let name = network.name();
        if network.driver() == "host" {
            file.service(key).network_mode = Some("host");
            return;
        }
        if network.driver() != "overlay" {
            return self.report.refuse(format!(
                "network {name} is not an overlay; move its services by hand"
            ));
        }
        self.report_cut_off(name);
        let network_key = match self.key_in_stack(id, &network, stack) {
            Some(network_key) => {
                self.require_free(Kind::Network, name);
                self.report.line("network", name);
                file.add_network(network_key, definition(&network));
                network_key
            }
            None => {
                self.add_external(id, external(&network));
                file.add_network(name, ComposeNetwork::External { external: true });
                name
            }
        };
        let mut aliases = attachment.aliases().to_vec();
        aliases.retain(|alias| alias != key);
        aliases.push(key.to_owned());
        file.service(key).connect(network_key, aliases);
    }

    /// Names the plain containers in a network, which can't reach its services after the move.
    fn report_cut_off(&mut self, network: &str) {
        for other in self.survey.plain_containers() {
            if other.container.networks().contains_key(network) {
                let text = format!(
                    "the container {} on {} stays with Docker, cut off from the services in {network}",
                    other.container.name_with_slash(),
                    other.node.name
                );
                self.report.lose(Loss::Addresses, text);
            }
        }
    }

    /// Returns the key under which the compose file of `stack` can define a network. There is none
    /// unless the network belongs to that stack, and no other stack uses it.
    fn key_in_stack<'n>(&self, id: &str, network: &'n Network, stack: &str) -> Option<&'n str> {
        let key = network.name().strip_prefix(&format!("{stack}_"))?;
        let labels = network.labels();
        let is_of_stack = labels.get(STACK_LABEL).is_some_and(|owner| owner == stack);
        let is_shared = self.survey.services.iter().any(|service| {
            let mut attachments = service.spec.networks();
            service.stack() != stack && attachments.any(|attachment| attachment.network_id() == id)
        });
        // Two networks must not share a key.
        let is_taken = self
            .survey
            .networks
            .values()
            .any(|other| other.name() == key);
        (is_of_stack && !is_shared && !is_taken).then_some(key)
    }
}

/// Describes a network that the compose file of its stack creates.
fn definition(network: &Network) -> ComposeNetwork {
    let mut labels = network.labels();
    labels.remove(STACK_LABEL);
    ComposeNetwork::Own {
        internal: network.is_internal(),
        attachable: network.is_attachable(),
        enable_ipv6: network.has_ipv6(),
        driver_opts: driver_options(network),
        labels,
    }
}

/// Describes a network that is created before the compose files are deployed.
fn external(network: &Network) -> External {
    let mut options = Vec::new();
    if network.is_internal() {
        options.push("--internal".to_owned());
    }
    if network.is_attachable() {
        options.push("--attachable".to_owned());
    }
    if network.has_ipv6() {
        options.push("--ipv6".to_owned());
    }
    options.push("--driver=overlay".to_owned());
    for (key, value) in driver_options(network) {
        options.push(format!("--opt={key}={value}"));
    }
    options.extend(label_options(&network.labels()));
    External {
        kind: Kind::Network,
        name: network.name().to_owned(),
        options,
    }
}

/// Returns the options of an overlay network, without the VXLAN ID that Swarm has given it.
fn driver_options(network: &Network) -> BTreeMap<String, String> {
    let mut options = network.options();
    options.remove("com.docker.network.driver.overlay.vxlanid_list");
    options
}
