//! The fabric's nftables tables in the kernel. Tracks their content, and whether another program
//! may have changed it.

use std::time::{Duration, Instant};

use network::Result;
use network::nft::Nft;
use network::nft::table::{CLUSTER_TABLE, Table};
use network::nft::wire::Family;

/// What they should contain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DesiredTables {
    pub(crate) ip: Table,
    /// The table for IPv6; `None` if nothing has IPv6.
    pub(crate) ip6: Option<Table>,
}

/// The tables of this host's network namespace.
pub(crate) struct Tables {
    nft: Nft,
    /// What they contain, if that is known.
    known: Option<DesiredTables>,
    /// The generation of nftables after our last change: while it is the same, no other program has
    /// changed anything.
    generation: Option<u32>,
    /// What the kernel has refused of each table.
    refused: [RefusedElements; 2],
}

/// The pause before refused elements are tried again, doubled each time. Each try writes the whole
/// table, and notifies every process that watches it.
const FIRST_PAUSE: Duration = Duration::from_secs(30);
const LONGEST_PAUSE: Duration = Duration::from_secs(30 * 60);

/// Elements that the kernel has refused, e.g. for lack of memory.
#[derive(Default)]
struct RefusedElements {
    /// A sentence for each.
    reasons: Vec<String>,
    /// The table with them, as it was wanted; none if nothing was refused.
    wanted: Option<Table>,
    /// When they are tried again, and after which pause.
    retry_at: Option<Instant>,
    pause: Duration,
}

impl RefusedElements {
    /// Whether to leave the table as it is, without them. Forgets them if another table is wanted.
    fn is_waiting(&mut self, wanted: Option<&Table>, now: Instant) -> bool {
        if self.wanted.is_none() || self.wanted.as_ref() != wanted {
            *self = RefusedElements::default();
        }
        self.retry_at.is_some_and(|retry_at| now < retry_at)
    }
}

impl Tables {
    pub(crate) fn open() -> Result<Tables> {
        Ok(Tables {
            nft: Nft::open()?,
            known: None,
            generation: None,
            refused: Default::default(),
        })
    }

    /// What is left out of them because the kernel refuses it, one sentence each.
    pub(crate) fn refused(&self) -> impl Iterator<Item = &str> {
        let reasons = self.refused.iter().flat_map(|refused| &refused.reasons);
        reasons.map(String::as_str)
    }

    /// Writes what has changed, except single elements that the kernel refuses.
    pub(crate) fn put(&mut self, mut wanted: DesiredTables) -> Result<()> {
        if let Some(known) = &self.known {
            let [ip, ip6] = &mut self.refused;
            let now = Instant::now();
            if ip.is_waiting(Some(&wanted.ip), now) {
                wanted.ip = known.ip.clone();
            }
            if ip6.is_waiting(wanted.ip6.as_ref(), now) {
                wanted.ip6 = known.ip6.clone();
            }
        }
        if self.known.as_ref() == Some(&wanted) {
            return Ok(());
        }
        let since = self.generation.take();
        let known = self.known.take();
        let mut written = 0;
        if known.as_ref().map(|known| &known.ip) != Some(&wanted.ip) {
            let known = known.as_ref().map(|known| &known.ip);
            let pause = self.refused[0].pause;
            self.refused[0] = self.write(known, &mut wanted.ip, pause)?;
            written += 1;
        }
        let before = known.as_ref().map(|known| &known.ip6);
        match &mut wanted.ip6 {
            ip6 if before == Some(&*ip6) => {}
            Some(ip6) => {
                let pause = self.refused[1].pause;
                self.refused[1] = self.write(before.and_then(Option::as_ref), ip6, pause)?;
                written += 1;
            }
            None => {
                self.refused[1] = RefusedElements::default();
                written += u32::from(self.remove_ip6()?);
            }
        }
        self.known = Some(wanted);
        // If it grew only by our writes, no other program changed anything.
        let now = self.nft.generation()?;
        self.generation = since
            .filter(|since| since.wrapping_add(written) == now)
            .map(|_| now);
        Ok(())
    }

    /// Writes the wanted tables, after checking what the kernel has. Returns whether another
    /// program had changed the tables.
    pub(crate) fn reconcile(&mut self, wanted: DesiredTables) -> Result<bool> {
        let now = self.nft.generation()?;
        // After an error the state is unknown, and everything is written.
        let known = self.known.take();
        let since = self.generation.take();
        let held = (known.is_some() && since == Some(now))
            || self.holds(known.as_ref().unwrap_or(&wanted))?;
        let changed = known.is_some() && !held;
        if held {
            self.known = Some(known.unwrap_or_else(|| wanted.clone()));
            self.generation = Some(now);
        }
        self.put(wanted)?;
        Ok(changed)
    }

    /// Writes those of the wanted tables that have no rules in the kernel.
    pub(crate) fn restore_flushed(&mut self, wanted: DesiredTables) -> Result<()> {
        for mut table in [wanted.ip].into_iter().chain(wanted.ip6) {
            let flushed = Table {
                sets: Vec::new(),
                chains: Vec::new(),
                ..table
            };
            if self.nft.holds(&flushed)? {
                self.write(None, &mut table, Duration::ZERO)?;
            }
        }
        Ok(())
    }

    /// Deletes the tables.
    pub(crate) fn remove(&mut self) -> Result<()> {
        self.known = None;
        let removed = self.nft.remove_table(Family::Ip, CLUSTER_TABLE);
        removed.and(self.remove_ip6().map(drop))
    }

    /// Writes a table. Returns what the kernel has refused, which is removed from `wanted`. `pause`
    /// is the one before this try, if it is not the first.
    fn write(
        &mut self,
        known: Option<&Table>,
        wanted: &mut Table,
        pause: Duration,
    ) -> Result<RefusedElements> {
        // A change fails if another program has changed the table, or if an element is refused.
        let is_changed = known.is_some_and(|known| self.nft.change(known, wanted).is_ok());
        if is_changed || self.nft.replace(wanted).is_ok() {
            return Ok(RefusedElements::default());
        }
        let whole = wanted.clone();
        let pause = (pause * 2).clamp(FIRST_PAUSE, LONGEST_PAUSE);
        Ok(RefusedElements {
            reasons: self.nft.replace_most(wanted)?,
            wanted: Some(whole),
            retry_at: Some(Instant::now() + pause),
            pause,
        })
    }

    fn holds(&mut self, tables: &DesiredTables) -> Result<bool> {
        let ip6 = match &tables.ip6 {
            Some(ip6) => self.nft.holds(ip6)?,
            None => !self.has_ip6(),
        };
        Ok(ip6 && self.nft.holds(&tables.ip)?)
    }

    /// Returns whether there was one.
    fn remove_ip6(&mut self) -> Result<bool> {
        let found = self.has_ip6();
        if found {
            self.nft.remove_table(Family::Ip6, CLUSTER_TABLE)?;
        }
        Ok(found)
    }

    /// A kernel without IPv6 tables has none of ours.
    fn has_ip6(&mut self) -> bool {
        self.nft
            .has_table(Family::Ip6, CLUSTER_TABLE)
            .unwrap_or(false)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::lab::in_own_netns;
    use crate::table::{self, samples};

    #[test]
    fn a_refused_element_does_not_block_the_others() {
        in_own_netns(|| {
            let wanted = |fabric| DesiredTables {
                ip: table::of(fabric, &BTreeSet::new()),
                ip6: None,
            };
            let good = samples::three_hosts();
            let mut bad = samples::three_hosts();
            // Two hosts at one address are one key with two values.
            let address = bad.peers[&2].address;
            bad.peers.get_mut(&3).expect("a host").address = address;
            for is_there in [false, true] {
                let mut tables = Tables::open().unwrap();
                if is_there {
                    tables.put(wanted(&good)).unwrap();
                }
                tables.put(wanted(&bad)).unwrap();
                let refused: Vec<&str> = tables.refused().collect();
                assert_eq!(refused.len(), 2, "{refused:?}");
                assert!(refused[0].contains("in zones of table ip mini-cluster"));
                let listed = std::process::Command::new("nft")
                    .args(["list", "map", "ip", CLUSTER_TABLE, "backends"])
                    .output()
                    .unwrap();
                let listed = String::from_utf8_lossy(&listed.stdout).into_owned();
                assert!(listed.contains("10.20.2.2"), "{listed}");
                let generation = tables.nft.generation().unwrap();
                assert!(
                    !tables.reconcile(wanted(&bad)).unwrap(),
                    "nobody else has changed it"
                );
                let now = tables.nft.generation().unwrap();
                assert_eq!(now, generation, "it is not written again");
                tables.refused[0].retry_at = Some(Instant::now());
                assert!(!tables.reconcile(wanted(&bad)).unwrap());
                let now = tables.nft.generation().unwrap();
                assert_ne!(now, generation, "it is tried again after a while");
                assert_eq!(tables.refused[0].pause, 2 * FIRST_PAUSE);
                tables.put(wanted(&good)).unwrap();
                assert_eq!(tables.refused().count(), 0);
                tables.remove().unwrap();
            }
        });
    }
}
