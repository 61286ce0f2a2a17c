//! Follows the counters of the ingress.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use ingress::{Client, MaintenanceTimes, SiteTraffic};
use jiff::Timestamp;
use telemetry::{ChangeKind, Frame, SiteKey};

use crate::error::Error;

/// How long the ingress may take to answer.
const TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) struct TrafficSampler {
    socket: PathBuf,
    last: BTreeMap<SiteKey, SiteTraffic>,
    /// Counters that were made after this time count from zero. Another recorder may have counted
    /// what older ones have.
    began: Timestamp,
}

impl TrafficSampler {
    pub(crate) fn new(socket: PathBuf, began: Timestamp) -> TrafficSampler {
        TrafficSampler {
            socket,
            last: BTreeMap::new(),
            began,
        }
    }

    /// Reads where the older counters stand, so that the first sample has what they add from now.
    pub(crate) fn take_baseline(&mut self) -> Result<(), Error> {
        self.read().map(|sites| self.set_baseline(sites))
    }

    /// Adds the requests since the last call that succeeded.
    pub(crate) fn sample(&mut self, frame: &mut Frame) -> Result<(), Error> {
        self.read().map(|sites| self.advance(sites, frame))
    }

    fn set_baseline(&mut self, mut sites: Vec<(SiteKey, SiteTraffic)>) {
        sites.retain(|(_, counters)| counters.since <= self.began);
        self.last = sites.into_iter().collect();
    }

    fn advance(&mut self, sites: Vec<(SiteKey, SiteTraffic)>, frame: &mut Frame) {
        for (key, now) in &sites {
            self.note_maintenance(key, now.maintenance, frame);

            let added = match self.last.get(key) {
                Some(before) if before.since == now.since => now.traffic.since(&before.traffic),
                _ if now.since > self.began => now.traffic.clone(),
                _ => continue,
            };
            frame.sites.insert(key.clone(), added);
        }
        self.last = sites.into_iter().collect();
    }

    /// Adds the switches of a site's maintenance page that the last sample didn't have.
    fn note_maintenance(&self, key: &SiteKey, now: MaintenanceTimes, frame: &mut Frame) {
        let before = self.last.get(key).map(|site| site.maintenance);
        let before = before.unwrap_or_default();

        for (time, known, kind) in [
            (now.on, before.on, ChangeKind::MaintenanceOn),
            (now.off, before.off, ChangeKind::MaintenanceOff),
        ] {
            if let Some(time) = time.filter(|time| Some(*time) != known && *time > self.began) {
                frame.note(time, &key.service, kind);
            }
        }
    }

    /// It connects anew each time, because an ingress doesn't end while it has a client.
    fn read(&self) -> Result<Vec<(SiteKey, SiteTraffic)>, Error> {
        let ask = async {
            match Client::connect(&self.socket).await {
                Err(error) if error.is_not_running() => Ok(Vec::new()),
                connected => connected?.traffic().await,
            }
        };
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let answer = runtime.block_on(async { tokio::time::timeout(TIMEOUT, ask).await });
        Ok(answer.map_err(|_| io::Error::other("the ingress doesn't answer"))??)
    }
}

#[cfg(test)]
mod tests {
    use telemetry::Traffic;

    use super::*;

    fn second(number: i64) -> Timestamp {
        Timestamp::from_second(number).unwrap()
    }

    /// The counters of one site, which were made in the second `since`.
    fn counters(since: i64, failed: u64) -> Vec<(SiteKey, SiteTraffic)> {
        let key = SiteKey {
            site: "shop.test".to_owned(),
            service: "web".to_owned(),
        };
        let traffic = Traffic {
            failed,
            ..Traffic::default()
        };
        let site = SiteTraffic {
            since: second(since),
            traffic,
            maintenance: MaintenanceTimes::default(),
        };
        vec![(key, site)]
    }

    #[test]
    fn the_baseline_only_leaves_out_what_another_recorder_may_have_counted() {
        let first_sample = |since: i64| {
            let mut sampler = TrafficSampler::new(PathBuf::new(), second(100));
            sampler.set_baseline(counters(since, 5));
            let mut frame = Frame::default();
            sampler.advance(counters(since, 7), &mut frame);
            frame.sites.values().map(|site| site.failed).sum::<u64>()
        };
        assert_eq!(first_sample(99), 2);
        assert_eq!(first_sample(101), 7);
    }
}
