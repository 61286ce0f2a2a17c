//! Follows the counters of the ingress.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use history::{Frame, SiteKey};
use ingress::{Client, SiteTraffic, Source};
use jiff::Timestamp;

use crate::error::Error;

/// How long the ingress may take to answer.
const TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) struct TrafficSampler {
    socket: PathBuf,
    last: BTreeMap<SiteKey, SiteTraffic>,
    /// The time of the first sample. Counters that were made later count from zero.
    began: Timestamp,
}

impl TrafficSampler {
    pub(crate) fn new(socket: PathBuf) -> TrafficSampler {
        TrafficSampler {
            socket,
            last: BTreeMap::new(),
            began: Timestamp::now(),
        }
    }

    /// Adds the requests since the last call that succeeded.
    pub(crate) fn sample(&mut self, frame: &mut Frame) -> Result<(), Error> {
        let sites = self.read()?;
        for (key, now) in &sites {
            let added = match self.last.get(key) {
                Some(before) if before.since == now.since => now.traffic.since(&before.traffic),
                _ if now.since > self.began => now.traffic.clone(),
                _ => continue,
            };
            frame.sites.insert(key.clone(), added);
        }
        self.last = sites.into_iter().collect();
        Ok(())
    }

    /// It connects anew each time, because an ingress doesn't end while it has a client.
    fn read(&self) -> Result<Vec<(SiteKey, SiteTraffic)>, Error> {
        let ask = async {
            match Client::connect(&self.socket, Source::Projects).await {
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
