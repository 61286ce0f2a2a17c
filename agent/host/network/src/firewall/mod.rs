//! Other firewalls: ufw, firewalld, what Docker leaves behind, rules of the administrator. A packet
//! passes only if each of them lets it pass, so an accept in our own tables doesn't help where
//! another chain drops. Such a chain gets our rules, as it gets those of Docker.
//!
//! Our rules come after all specific rules, just before the chain drops the rest, so a blocked
//! address stays blocked for containers. Each is identified by its comment. They are removed with
//! the last endpoint, or when this host no longer shares networks.
//!
//! [`plan`] decides. nftables, which `iptables` writes to as well on current systems, is changed
//! over netlink; the tables of `iptables-legacy` are changed by that program, since the kernel
//! offers no other way.

mod legacy;
mod opening;
mod plan;

use std::collections::BTreeSet;

use crate::error::{Error, Result};
use crate::model::Ingress;
use crate::netlink::Route;
use crate::networks::Networks;
use crate::nft::Nft;
use crate::nft::table::{CLUSTER_TABLE, NAME};
use crate::nft::wire::Family;
use crate::{names, sysctl, transport};
pub(crate) use opening::Opening;
pub(crate) use plan::{Edit, Outcome, Rule};

/// What has to pass.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Needs {
    /// There are endpoints, or some that still deliver.
    endpoints: bool,
    /// This host shares networks with others.
    transport: bool,
    /// This host is a node, which other nodes have to reach even before it shares networks.
    node: bool,
    /// Some networks have IPv6.
    ipv6: bool,
    /// Our bridges whose names people have chosen.
    bridges: Vec<String>,
    /// Published TCP ports that a process of this host answers on.
    ports: BTreeSet<u16>,
}

/// Where a chain sees packets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Hook {
    /// The chain sees packets that are addressed to this host.
    Input,
    /// The chain sees packets that pass through this host.
    Forward,
}

/// How a table is changed.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Place {
    Nftables(Family, String),
    /// The table is changed by running the named program.
    Legacy(&'static str),
}

/// What is wrong with other firewalls, one sentence each.
#[derive(Debug, Default)]
pub struct FirewallProblems {
    /// Chains that drop our packets and can't be changed.
    pub blocking: Vec<String>,
    /// Tables that can't be read, so they may drop our packets.
    pub unreadable: Vec<String>,
}

/// What is to be changed in one chain.
#[derive(Debug)]
struct Change {
    place: Place,
    hook: Hook,
    chain: String,
    edit: Edit,
}

impl Networks {
    /// Adds the accept rules that are needed now to other firewalls, and removes our rules that are
    /// no longer needed. The lock must not be held.
    pub fn pass_firewalls(&self) -> Result<FirewallProblems> {
        // Check without the lock first: usually there is nothing to do.
        let needs = self.needs()?;
        let (changes, unreadable) = self.nft(|nft| changes(nft, &needs))?;
        if changes.is_empty() {
            return Ok(FirewallProblems {
                blocking: Vec::new(),
                unreadable,
            });
        }
        let _lock = self.state.lock()?;
        self.pass_firewalls_locked()
    }

    /// Adds the needed accept rules to other firewalls, and removes our rules that are no longer
    /// needed. The caller must hold the lock.
    pub(crate) fn pass_firewalls_locked(&self) -> Result<FirewallProblems> {
        let needs = self.needs()?;
        self.nft(|nft| {
            let (changes, unreadable) = changes(nft, &needs)?;
            let mut blocking = Vec::new();
            for change in &changes {
                // A leftover accept rule blocks nothing.
                if let Err(error) = change.carry_out(nft)
                    && !change.edit.add.is_empty()
                {
                    blocking.push(change.failure(&error));
                }
            }
            Ok(FirewallProblems {
                blocking,
                unreadable,
            })
        })
    }

    /// Other programs' chains that drop forwarded packets unless our rules are added, each in
    /// words. Changes nothing.
    pub fn dropping_chains(&self) -> Result<Vec<String>> {
        if let Some(rootless) = &self.rootless {
            return rootless.inside(Networks::dropping_chains);
        }
        let mut chains = BTreeSet::new();
        // Such a chain would have to be changed either for endpoints or for none, depending on
        // whether it has our rules now.
        for endpoints in [true, false] {
            let needs = Needs {
                bridges: Vec::new(),
                endpoints,
                transport: false,
                node: false,
                ipv6: false,
                ports: BTreeSet::new(),
            };
            let (changes, _) = self.nft(|nft| changes(nft, &needs))?;
            let forwarding = changes.iter().filter(|change| change.hook == Hook::Forward);
            chains.extend(forwarding.map(Change::chain_in_words));
        }
        Ok(chains.into_iter().collect())
    }

    /// The problem if another program has turned off IP forwarding while endpoints need it.
    pub(crate) fn forwarding_problem(&self) -> Result<Option<String>> {
        let is_needed = self
            .state
            .endpoints()?
            .iter()
            .any(|endpoint| endpoint.publishes());
        Ok((is_needed && !sysctl::forwards()).then(|| {
            "IP forwarding was turned off, so containers and other hosts can't reach each other: run `sysctl net.ipv4.ip_forward=1`"
                .to_owned()
        }))
    }

    fn needs(&self) -> Result<Needs> {
        let mut route = Route::open()?;
        let transport = transport::is_up(&mut route)?;
        let networks = self.state.networks()?;
        let mut bridges = Vec::new();
        for name in networks
            .iter()
            .flat_map(|network| &network.settings.bridge_name)
        {
            let ours = route.link(name)?.filter(names::is_our_bridge);
            bridges.extend(ours.map(|link| link.name));
        }
        let has_ipv6 = |table| self.nft(|nft| nft.has_table(Family::Ip6, table));
        Ok(Needs {
            bridges,
            endpoints: self.state.has_endpoints()? || !self.state.lingering()?.is_empty(),
            transport,
            node: self.state.is_node()?,
            ipv6: has_ipv6(NAME)? || (transport && has_ipv6(CLUSTER_TABLE)?),
            ports: &self.state.open_ports(Ingress::Cluster)?
                | &self.state.open_ports(Ingress::Host)?,
        })
    }

    /// Opens other firewalls for the ports on which nodes reach each other, or closes them again.
    /// Call it again from time to time, because a firewall that is reloaded forgets them.
    pub fn open_node_ports(&self, is_node: bool) -> Result<()> {
        if self.state.is_node()? != is_node {
            self.state.put_is_node(is_node)?;
        }
        self.pass_firewalls().map(drop)
    }

    /// Replaces the set of published TCP ports that a process of this host serves. Other firewalls
    /// are opened for them.
    pub fn open_ports(&self, of: Ingress, ports: &BTreeSet<u16>) -> Result<()> {
        if self.state.open_ports(of)? == *ports {
            return Ok(());
        }
        self.state.put_open_ports(of, ports)?;
        self.pass_firewalls().map(drop)
    }
}

/// What is to be changed, and a sentence for each table that can't be looked at.
fn changes(nft: &mut Nft, needs: &Needs) -> Result<(Vec<Change>, Vec<String>)> {
    let mut changes = Vec::new();
    // Caches the rules of the last table: the chains of a table are listed together.
    let mut rules = Vec::new();
    let mut read = None;
    for chain in nft.base_chains()? {
        let hook = match chain.hook {
            NF_INET_LOCAL_IN => Hook::Input,
            NF_INET_FORWARD => Hook::Forward,
            _ => continue,
        };
        let Some(family) = Family::routed(chain.family) else {
            continue;
        };
        if !chain.filters || [NAME, CLUSTER_TABLE].contains(&chain.table.as_str()) {
            continue;
        }
        if read.as_ref() != Some(&(family, chain.table.clone())) {
            rules = nft.rules_of(family, &chain.table)?;
            read = Some((family, chain.table.clone()));
        }
        let wanted = opening::wanted(hook, family, needs);
        if let Some(edit) = plan::edit(&rules, &chain.name, chain.drops, wanted) {
            changes.push(Change {
                place: Place::Nftables(family, chain.table),
                hook,
                chain: chain.name,
                edit,
            });
        }
    }
    let (legacy, warnings) = legacy::changes(needs);
    changes.extend(legacy);
    Ok((changes, warnings))
}

const NF_INET_LOCAL_IN: u32 = 1;
const NF_INET_FORWARD: u32 = 2;

impl Change {
    fn carry_out(&self, nft: &mut Nft) -> Result<()> {
        match &self.place {
            Place::Nftables(family, table) => nft.edit(*family, table, &self.chain, &self.edit),
            Place::Legacy(program) => legacy::carry_out(program, &self.chain, &self.edit),
        }
    }

    fn chain_in_words(&self) -> String {
        match &self.place {
            Place::Nftables(_, table) => format!("chain {} of nftables table {table}", self.chain),
            Place::Legacy(program) => format!("chain {} of the tables of {program}", self.chain),
        }
    }

    /// Explains to a person that the change was refused. Newer versions of firewalld don't let
    /// other programs change their table.
    fn failure(&self, error: &Error) -> String {
        let chain = &self.chain;
        let openings = &self.edit.add;
        let (what, then) = match self.hook {
            Hook::Forward => (
                "forwarded packets",
                "containers reach nothing outside, and published ports are not reached from other hosts".to_owned(),
            ),
            Hook::Input => {
                let mut closed: Vec<&str> = openings.iter().map(Opening::purpose).collect();
                closed.dedup();
                let then = format!("this is blocked: {}", closed.join("; "));
                ("packets to this host", then)
            }
        };
        let remedy = match &self.place {
            Place::Nftables(_, table) if table == "firewalld" => {
                let ports: Vec<String> = openings.iter().filter_map(Opening::added_port).collect();
                let ports = if ports.is_empty() {
                    String::new()
                } else {
                    format!("firewall-cmd --permanent {} && ", ports.join(" "))
                };
                format!(
                    "run: firewall-cmd --permanent --zone=trusted --add-interface=mini+ && {ports}firewall-cmd --reload"
                )
            }
            Place::Nftables(family, table) => {
                let rules = openings.iter().map(|opening| {
                    format!(
                        "insert rule {} {table} {chain} {}",
                        family.name(),
                        opening.words()
                    )
                });
                let rules: Vec<String> = rules.collect();
                format!("let them pass with: nft '{}'", rules.join("; "))
            }
            Place::Legacy(program) => {
                format!("let them pass with: {program} -I {chain} -i mini+ -j ACCEPT")
            }
        };
        format!(
            "{} drops {what} and can't be changed ({}): {then}; {remedy}",
            self.chain_in_words(),
            cause(error)
        )
    }
}

fn cause(error: &Error) -> String {
    match error {
        Error::System { source, .. } => source.to_string(),
        other => other.to_string(),
    }
}
