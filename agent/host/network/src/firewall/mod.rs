//! Other firewalls: ufw, firewalld, what Docker leaves behind, rules of the administrator. A packet
//! passes only if each of them lets it pass, so an accept in our own tables doesn't help where
//! another chain drops. Such a chain gets our rules, as it gets those of Docker.
//!
//! Our rules come after all specific rules, just before the chain drops the rest, so a blocked
//! address stays blocked for containers. Each is identified by its comment. They are removed with
//! the last endpoint, or when this host no longer shares networks.
//!
//! A port that a rule of the administrator names is never opened ([`policy`]). Translated ports
//! pass no input chain, so [`limits`] repeats for them what ufw and firewalld say there.
//!
//! [`survey`] reads and [`changes`] decides. nftables, which `iptables` writes to as well on
//! current systems, is changed over netlink. The tables of `iptables-legacy` and of [`firewalld`]
//! are changed by their own programs.

mod accept_rule;
mod changes;
mod firewalld;
mod legacy;
mod limits;
mod plan;
mod policy;
mod ranges;
mod requirements;
mod rule;
mod survey;

use std::collections::BTreeSet;

use crate::error::{Error, Result};
use crate::model::Network;
use crate::netlink::Route;
use crate::networks::Networks;
use crate::nft::Nft;
use crate::nft::table::{CLUSTER_TABLE, NAME, Table};
use crate::nft::wire::Family;
use crate::{names, owner, sysctl, transport};
pub(crate) use accept_rule::AcceptRule;
use changes::Change;
use firewalld::Update;
pub(crate) use plan::Edit;
pub(crate) use ranges::Ranges;
use requirements::{FirewallRequirements, Hook};
pub(crate) use rule::{Condition, Outcome, Rule};
use survey::{Place, Survey, cause};

/// The difference between the firewalls and what is needed.
#[derive(Default)]
struct Pending {
    survey: Survey,
    edits: Vec<Change>,
    /// The tables of limits to write. One without chains is removed.
    limits: Vec<Table>,
    firewalld: Option<Update>,
}

/// What is wrong with other firewalls, one sentence each.
#[derive(Debug, Default)]
pub struct FirewallProblems {
    /// Firewalls that seem to drop our packets and can't be changed.
    pub blocking: Vec<String>,
    /// Tables that can't be read, so they may drop our packets.
    pub unreadable: Vec<String>,
}

impl Networks {
    /// Opens other firewalls as far as it is needed now, closes what is no longer needed, and
    /// follows the administrator's limits. The lock must not be held.
    pub fn pass_firewalls(&self) -> Result<FirewallProblems> {
        // Check without the lock first: usually there is nothing to do.
        let pending = self.pending()?;
        let mut blocking = Vec::new();
        if !pending.edits.is_empty() || !pending.limits.is_empty() {
            blocking = self.change_rules(pending.survey.has_ufw())?;
        }

        if pending.firewalld.is_some() {
            if let Err(error) = self.configure_firewalld() {
                blocking.push(format!(
                    "firewalld can't be configured ({}), so it may block containers and the ingress; make sure that `firewall-cmd --state` and `firewall-cmd --check-config` succeed",
                    error.in_full()
                ));
            }
            self.change_rules(pending.survey.has_ufw())?;
        }
        let unreadable = pending.survey.unreadable;
        Ok(FirewallProblems {
            blocking,
            unreadable,
        })
    }

    /// Changes the rules in the kernel. Returns a sentence for each chain that stays closed.
    fn change_rules(&self, has_ufw: bool) -> Result<Vec<String>> {
        let _ufw = has_ufw.then(survey::hold_ufw).transpose()?;
        let _lock = self.state.lock()?;
        let pending = self.pending()?;

        self.nft(|nft| {
            for table in &pending.limits {
                if table.chains.is_empty() {
                    nft.remove_table(table.family, table.name)?;
                } else if pending.survey.limited.contains(&table.family) || !table.sets.is_empty() {
                    nft.replace(table)?;
                } else {
                    nft.refill(table)?;
                }
            }

            let mut blocking = Vec::new();
            for change in &pending.edits {
                if let Err(error) = change.carry_out(nft) {
                    let lacking = changes::lacking(&pending.survey, change);
                    blocking
                        .extend((!lacking.is_empty()).then(|| change.failure(&lacking, &error)));
                }
            }
            Ok(blocking)
        })
    }

    /// Runs `firewall-cmd`. That takes seconds, so it has a lock of its own.
    fn configure_firewalld(&self) -> Result<()> {
        let _lock = self.state.lock_firewalld()?;
        if self
            .pending()?
            .firewalld
            .is_some_and(|update| update.creates_zone)
        {
            firewalld::create_zone()?;
        }
        match self.pending()?.firewalld {
            Some(update) => firewalld::carry_out(&update),
            None => Ok(()),
        }
    }

    fn pending(&self) -> Result<Pending> {
        let requirements = self.requirements()?;
        let mut survey = self.nft(Survey::take)?;
        if survey.is_reloading {
            return Ok(Pending::default());
        }
        if !requirements.has_links() && requirements.ports.is_empty() {
            survey.unreadable.clear();
        }

        let zones = changes::zones(&survey);
        let mut limits = Vec::new();
        for family in [Family::Ip, Family::Ip6] {
            let table = changes::limits(&survey, zones.as_ref(), &requirements, family);
            let is_current = if survey.limited.contains(&family) {
                !table.chains.is_empty() && self.nft(|nft| nft.holds(&table))?
            } else {
                table.chains.is_empty()
            };
            limits.extend((!is_current).then_some(table));
        }
        let edits = changes::edits(&survey, &requirements);
        let firewalld = zones
            .map(|zones| zones.update(&requirements))
            .filter(|update| *update != Update::default());

        // The rules may be those of another run root, whose containers need them.
        let differs = !edits.is_empty() || !limits.is_empty() || firewalld.is_some();
        if differs
            && !requirements.endpoints
            && owner::check(&Route::open()?.links()?, &self.state).is_err()
        {
            return Ok(Pending::default());
        }
        Ok(Pending {
            survey,
            edits,
            limits,
            firewalld,
        })
    }

    /// Other programs' chains that drop forwarded packets unless our rules are added, each in
    /// words. Changes nothing.
    pub fn dropping_chains(&self) -> Result<Vec<String>> {
        if let Some(rootless) = &self.rootless {
            return rootless.inside(Networks::dropping_chains);
        }
        let survey = self.nft(Survey::take)?;
        let mut chains = BTreeSet::new();
        // Such a chain would have to be changed either for endpoints or for none, depending on
        // whether it has our rules now.
        for endpoints in [true, false] {
            let requirements = FirewallRequirements {
                endpoints,
                ..FirewallRequirements::default()
            };
            let changes = changes::edits(&survey, &requirements);
            let forwarding = changes.iter().filter(|change| change.hook == Hook::Forward);
            chains.extend(forwarding.map(Change::chain_in_words));
        }
        Ok(chains.into_iter().collect())
    }

    /// Returns the problem if firewalld needs a reload that only the administrator can decide on.
    pub(crate) fn firewalld_problem(&self) -> Result<Option<String>> {
        let Some(zones) = changes::zones(&self.nft(Survey::take)?) else {
            return Ok(None);
        };
        let endpoints = self.state.endpoints()?;
        let routed = endpoints.iter().filter(|endpoint| endpoint.publishes());
        let addresses: Vec<u32> = routed.map(|endpoint| endpoint.ip.to_bits()).collect();
        Ok(zones.reload_problem(&self.requirements()?, &addresses))
    }

    fn requirements(&self) -> Result<FirewallRequirements> {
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

        let default = self.state.default_network()?;
        let subnets = networks
            .iter()
            .chain(&default)
            .filter(|network| !network.settings.isolated && !network.driver.is_direct())
            .flat_map(Network::cidrs)
            .collect();

        let own_forwarding = sysctl::own_forwarding(&self.state.marks_dir())?;
        let mut uplink = None;
        if !own_forwarding.is_empty()
            && let Some(index) = route.default_route()?.and_then(|default| default.link)
        {
            uplink = route.link_at(index)?.filter(|link| link.kind == "bridge");
        }

        let endpoints = self.state.has_endpoints()? || !self.state.lingering()?.is_empty();
        let has_ipv6 = |table| self.nft(|nft| nft.has_table(Family::Ip6, table));
        Ok(FirewallRequirements {
            own_forwarding,
            uplink: uplink.map(|link| link.name),
            bridges,
            subnets,
            endpoints,
            transport,
            node: self.state.is_node()?,
            ipv6: has_ipv6(NAME)? || ((transport || endpoints) && has_ipv6(CLUSTER_TABLE)?),
            ports: self.state.open_ports()?,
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
    pub fn open_ports(&self, ports: &BTreeSet<u16>) -> Result<()> {
        if self.state.open_ports()? == *ports {
            return Ok(());
        }
        self.state.put_open_ports(ports)?;
        self.pass_firewalls().map(drop)
    }
}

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

    /// Explains to a person that these rules were refused.
    fn failure(&self, accept_rules: &[AcceptRule], error: &Error) -> String {
        let chain = &self.chain;
        let (what, then) = match self.hook {
            Hook::Forward => (
                "forwarded packets",
                "containers may reach nothing outside, and published ports may not be reached from other hosts".to_owned(),
            ),
            Hook::Input => {
                let mut closed: Vec<&str> = accept_rules.iter().map(AcceptRule::purpose).collect();
                closed.dedup();
                let then = format!("this may be blocked: {}", closed.join("; "));
                ("packets to this host", then)
            }
        };
        let remedy = match &self.place {
            Place::Nftables(family, table) => {
                let rules = accept_rules.iter().map(|accept_rule| {
                    format!(
                        "insert rule {} {table} {chain} {}",
                        family.name(),
                        accept_rule.words()
                    )
                });
                let rules: Vec<String> = rules.collect();
                format!(
                    "add these rules with the program that owns the table: `{}`",
                    rules.join("; ")
                )
            }
            Place::Legacy(program) => {
                format!("make sure that `{program} -w` can change it")
            }
        };
        format!(
            "{} drops {what} and can't be changed ({}): {then}; {remedy}",
            self.chain_in_words(),
            cause(error)
        )
    }
}
