//! Reads the other firewalls of this host.

use std::fs::File;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, fcntl};
use sys::files::if_there;

use super::requirements::Hook;
use super::{Outcome, Rule, firewalld, legacy, limits};
use crate::error::{Error, Result};
use crate::nft::Nft;
use crate::nft::table::{CLUSTER_TABLE, NAME};
use crate::nft::wire::Family;

const NF_INET_LOCAL_IN: u32 = 1;
const NF_INET_FORWARD: u32 = 2;

/// How often the rules are read if other programs change them meanwhile.
const TRIES: usize = 5;
/// How long a command of ufw is waited for. It may be waiting for an answer itself.
const UFW_TIMEOUT: Duration = Duration::from_secs(10);

/// The state of all firewalls.
#[derive(Debug, Default)]
pub(super) struct Survey {
    pub(super) tables: Vec<OtherTable>,
    /// A sentence for each table that can't be read.
    pub(super) unreadable: Vec<String>,
    /// The families for which our table of limits exists.
    pub(super) limited: Vec<Family>,
    /// Whether firewalld drops everything, as it does while its rules are incomplete.
    pub(super) is_reloading: bool,
    /// The settings that we have added to firewalld.
    pub(super) added: firewalld::Settings,
}

/// A table of another program that filters packets.
#[derive(Debug)]
pub(super) struct OtherTable {
    pub(super) place: Place,
    pub(super) family: Family,
    pub(super) entries: Vec<Entry>,
    pub(super) rules: Vec<Rule>,
}

/// How a table is changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Place {
    Nftables(Family, String),
    /// The table is changed by running the named program.
    Legacy(&'static str),
}

/// A chain that the kernel calls.
#[derive(Debug)]
pub(super) struct Entry {
    pub(super) hook: Hook,
    pub(super) chain: String,
    /// Whether its policy is to drop.
    pub(super) drops: bool,
}

impl Survey {
    pub(super) fn take(nft: &mut Nft) -> Result<Survey> {
        let mut tries = 1;
        let mut survey = loop {
            let generation = nft.generation()?;
            let survey = Survey::of_nftables(nft);
            if tries == TRIES || nft.generation()? == generation {
                break survey?;
            }
            tries += 1;
        };

        legacy::add_to(&mut survey);
        if survey.tables.iter().any(OtherTable::is_firewalld) {
            survey.added = firewalld::read_record()?;
        }
        Ok(survey)
    }

    fn of_nftables(nft: &mut Nft) -> Result<Survey> {
        let mut survey = Survey::default();
        for chain in nft.base_chains()? {
            let hook = match chain.hook {
                NF_INET_LOCAL_IN => Hook::Input,
                NF_INET_FORWARD => Hook::Forward,
                _ => continue,
            };
            let Some(family) = Family::routed(chain.family).filter(|_| chain.filters) else {
                continue;
            };
            let entry = Entry {
                hook,
                chain: chain.name,
                drops: chain.drops,
            };
            let place = Place::Nftables(family, chain.table.clone());

            // The chains of a table are listed together.
            match (chain.table.as_str(), survey.tables.last_mut()) {
                (NAME | CLUSTER_TABLE, _) => {}
                (limits::TABLE, _) => survey.limited.push(family),
                ("firewalld_policy_drop", _) => survey.is_reloading = true,
                (_, Some(table)) if table.place == place => table.entries.push(entry),
                (name, _) => {
                    let mut rules = nft.rules_of(family, name)?;
                    // Other programs' lists of banned addresses are long, and are not needed.
                    nft.resolve_sets(family, name, &mut rules, name == "firewalld")?;
                    survey.tables.push(OtherTable {
                        place,
                        family,
                        entries: vec![entry],
                        rules,
                    });
                }
            }
        }
        Ok(survey)
    }

    pub(super) fn has_ufw(&self) -> bool {
        self.tables.iter().any(OtherTable::is_ufw)
    }
}

impl OtherTable {
    /// Returns a name that the tables of one firewall for IPv4 and IPv6 share.
    pub(super) fn name(&self) -> &str {
        match &self.place {
            Place::Nftables(_, name) => name,
            Place::Legacy(_) => "iptables-legacy",
        }
    }

    pub(super) fn families(&self) -> impl Iterator<Item = Family> {
        [Family::Ip, Family::Ip6]
            .into_iter()
            .filter(|family| [*family, Family::Inet].contains(&self.family))
    }

    pub(super) fn is_ufw(&self) -> bool {
        self.jumps_to("ufw-before-input")
    }

    pub(super) fn is_firewalld(&self) -> bool {
        self.name() == "firewalld" && self.jumps_to("filter_INPUT_")
    }

    fn jumps_to(&self, prefix: &str) -> bool {
        self.rules.iter().any(
            |rule| matches!(&rule.outcome, Outcome::JumpsTo(chain) if chain.starts_with(prefix)),
        )
    }
}

/// Waits for a running command of ufw, and holds up the next one until the file is closed. ufw
/// rebuilds its chains in several steps, between which it seems to restrict nothing.
pub(super) fn hold_ufw() -> Result<Option<File>> {
    const LOCK: &str = "/run/ufw.lock";
    let Some(file) = if_there(File::open(LOCK)).map_err(Error::system("open", LOCK))? else {
        return Ok(None);
    };
    let shared = libc::flock {
        l_type: libc::F_RDLCK as libc::c_short,
        l_whence: 0,
        l_start: 0,
        l_len: 0,
        l_pid: 0,
    };

    let begun = Instant::now();
    while begun.elapsed() < UFW_TIMEOUT {
        match fcntl(&file, FcntlArg::F_OFD_SETLK(&shared)) {
            Ok(_) => return Ok(Some(file)),
            Err(Errno::EAGAIN | Errno::EACCES) => std::thread::sleep(Duration::from_millis(10)),
            Err(error) => return Err(Error::system("lock", LOCK)(error)),
        }
    }
    Ok(None)
}

/// Returns the reason for a failure, without the operation.
pub(super) fn cause(error: &Error) -> String {
    match error {
        Error::System { source, .. } => source.to_string(),
        other => other.to_string(),
    }
}
