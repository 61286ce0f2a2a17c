//! The measurements of one host for one stretch of time.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use crate::latency::Histogram;

/// Everything that one host has measured in one step of time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Frame {
    /// The beginning of the step.
    pub start: Timestamp,
    /// The usage of the whole host. Its time is the part of the step that was measured.
    pub host: Usage,
    /// The file system of the data root, at the end of the step.
    pub disk: Option<DiskSpace>,
    /// The usage of each service: `STACK_SERVICE` in a cluster, `PROJECT/SERVICE` in a project, and
    /// `/NAME` for any other container.
    pub services: BTreeMap<String, Usage>,
    /// The requests that the host's ingress has answered.
    pub sites: BTreeMap<SiteKey, Traffic>,
    /// The versions that were new on the host.
    pub releases: BTreeSet<Release>,
    /// What has happened to services; of each kind only the first one between two samples.
    pub changes: BTreeSet<Change>,
    /// The last OOM kill of each service, if its container was known.
    pub kills: BTreeMap<String, OomKill>,
}

/// Something that has happened to a service on one host.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Change {
    /// The time at which it has happened.
    pub time: Timestamp,
    /// The name of the service.
    pub service: String,
    /// What has happened.
    pub kind: ChangeKind,
}

/// The kind of a [`Change`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ChangeKind {
    /// A new container has started, with this [version](Release::version) if that is known.
    Started(Option<String>),
    /// A container that had run before has started, or one that replaces an exited one.
    Restarted,
    /// A container has ended with this code, without having been told to.
    Exited(i32),
    /// A container was killed with `SIGKILL`, and not as the last step of stopping it.
    Killed,
    /// The last container that the service had on the host was stopped.
    Stopped,
    /// A container was paused.
    Paused,
    /// A container that was paused runs again.
    Unpaused,
    /// A site has begun to answer with its maintenance page.
    MaintenanceOn,
    /// A site has stopped answering with its maintenance page.
    MaintenanceOff,
    /// A container has failed its health check too often in a row.
    Unhealthy,
}

/// The numbers of one container in which a process was killed for lack of memory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OomKill {
    /// The time of the container's exit, or of the sample that has seen the kill.
    pub time: Timestamp,
    /// The name of the container.
    pub container: String,
    /// Its own memory limit.
    pub limit_kib: Option<u64>,
    /// Its memory since its start or the kill before; `None` if there was no sample.
    pub growth: Option<MemoryGrowth>,
}

/// The highest sample of a container's memory, and the lowest one before that.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemoryGrowth {
    /// The lowest sample.
    pub from_kib: u64,
    /// The highest sample.
    pub to_kib: u64,
    /// The time between the two.
    pub took: Duration,
}

/// The usage of a host, or the sum for the containers that a service has on one host.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    /// The time in which it ran and was measured. It is 0 if there are only restarts or OOM kills.
    pub measured_ms: u64,
    /// The processor time that it has used.
    pub cpu_ms: u64,
    /// The highest CPU usage between two samples, in thousandths of a processor.
    pub peak_millicpus: u64,
    /// The time in which its CPU limit held it back, for the container that fared worst.
    pub throttled_ms: u64,
    /// The mean memory, without the page cache that can be dropped.
    pub memory_kib: u64,
    /// The memory of the highest sample.
    pub peak_memory_kib: u64,
    /// The seconds from the start of the frame to that sample.
    pub peak_memory_offset: u32,
    /// The memory limit at that time, if every container had one. For a host, all its memory.
    pub memory_limit_kib: Option<u64>,
    /// The processes that were killed for lack of memory.
    pub oom_kills: u64,
    /// The containers that were started again, or replaced by their restart policy.
    pub restarts: u64,
    /// The bytes received from the network.
    pub received_bytes: u64,
    /// The bytes sent to the network.
    pub sent_bytes: u64,
    /// The bytes read from disks.
    pub read_bytes: u64,
    /// The bytes written to disks.
    pub written_bytes: u64,
}

/// The space of a file system.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskSpace {
    /// The bytes in use.
    pub used: u64,
    /// The bytes that are free.
    pub available: u64,
}

/// Identifies the requests that one service has answered for one site.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SiteKey {
    /// The [name](model::http::Site::name) of the site.
    pub site: String,
    /// The name of the service.
    pub service: String,
}

/// A sum of requests. Their latency is the time until the head of the response.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Traffic {
    /// The latencies of all requests.
    pub latency: Histogram,
    /// The sum of these latencies, in microseconds.
    pub latency_sum_us: u64,
    /// The number of requests that have [failed](crate::requests::Request::failed).
    pub failed: u64,
}

/// A new version of a service.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Release {
    /// The time at which it was deployed.
    pub time: Timestamp,
    /// The name of the version, such as `deployment 12`.
    pub version: String,
    /// The name of the service.
    pub service: String,
}

impl Frame {
    /// Creates a frame in which nothing has been measured yet.
    pub fn starting_at(start: Timestamp) -> Frame {
        Frame {
            start,
            ..Frame::default()
        }
    }

    /// Adds a change, unless the service has one of the same kind already.
    pub fn note(&mut self, time: Timestamp, service: &str, kind: ChangeKind) {
        let is_alike = |known: &Change| known.service == service && known.kind == kind;
        if !self.changes.iter().any(is_alike) {
            self.changes.insert(Change {
                time,
                service: service.to_owned(),
                kind,
            });
        }
    }

    /// Adds a later frame of the same host.
    pub fn append(&mut self, later: &Frame) {
        let offset = later.start.duration_since(self.start).as_secs();
        let offset = u32::try_from(offset).unwrap_or(0);
        self.host.append(&later.host, offset);
        self.disk = later.disk.or(self.disk);
        for (name, usage) in &later.services {
            self.services
                .entry(name.clone())
                .or_default()
                .append(usage, offset);
        }
        for (key, traffic) in &later.sites {
            self.sites.entry(key.clone()).or_default().include(traffic);
        }
        self.releases.extend(later.releases.iter().cloned());
        self.changes.extend(later.changes.iter().cloned());
        self.kills.extend(later.kills.clone());
    }

    /// Returns when one of the frame's usages had its peak of memory.
    pub fn time_of_peak(&self, usage: &Usage) -> Timestamp {
        let offset = SignedDuration::from_secs(usage.peak_memory_offset.into());
        self.start.checked_add(offset).unwrap_or(self.start)
    }

    /// Turns an amount into its mean per second, over the time that was measured.
    pub fn per_second(&self, amount: u64) -> f64 {
        amount as f64 * 1000.0 / self.host.measured_ms.max(1) as f64
    }
}

impl MemoryGrowth {
    /// Returns whether the memory has grown by more than a third.
    pub fn is_marked(&self) -> bool {
        self.from_kib < self.to_kib / 4 * 3
    }
}

impl Usage {
    /// Returns the mean number of processors that it used while it ran.
    pub fn cpus(&self) -> f64 {
        self.cpu_ms as f64 / self.measured_ms.max(1) as f64
    }

    /// Returns the share of its time in which it was throttled, from 0 to 1.
    pub fn throttled_share(&self) -> f64 {
        (self.throttled_ms as f64 / self.measured_ms.max(1) as f64).min(1.0)
    }

    /// Adds the usage of a frame that starts `offset` seconds after this one's.
    pub(crate) fn append(&mut self, later: &Usage, offset: u32) {
        if later.measured_ms > 0 {
            let weight = later.measured_ms as f64
                / self.measured_ms.saturating_add(later.measured_ms) as f64;
            let mean = self.memory_kib as f64 * (1.0 - weight) + later.memory_kib as f64 * weight;
            self.memory_kib = mean.round() as u64;
        }
        if later.peak_memory_kib > self.peak_memory_kib {
            self.peak_memory_kib = later.peak_memory_kib;
            self.peak_memory_offset = offset.saturating_add(later.peak_memory_offset);
            self.memory_limit_kib = later.memory_limit_kib;
        }
        self.peak_millicpus = self.peak_millicpus.max(later.peak_millicpus);
        for (sum, added) in [
            (&mut self.measured_ms, later.measured_ms),
            (&mut self.cpu_ms, later.cpu_ms),
            (&mut self.throttled_ms, later.throttled_ms),
            (&mut self.oom_kills, later.oom_kills),
            (&mut self.restarts, later.restarts),
            (&mut self.received_bytes, later.received_bytes),
            (&mut self.sent_bytes, later.sent_bytes),
            (&mut self.read_bytes, later.read_bytes),
            (&mut self.written_bytes, later.written_bytes),
        ] {
            *sum = sum.saturating_add(added);
        }
    }
}

impl Traffic {
    /// Returns the number of requests.
    pub fn requests(&self) -> u64 {
        self.latency.count()
    }

    /// Returns the share of requests that have failed, from 0 to 1; `None` if there are none.
    pub fn failed_share(&self) -> Option<f64> {
        let requests = self.requests();
        (requests > 0).then(|| self.failed.min(requests) as f64 / requests as f64)
    }

    /// Returns the median latency; `None` if there are no requests.
    pub fn p50(&self) -> Option<Duration> {
        self.latency.quantile(0.5)
    }

    /// Returns the 99th percentile of the latency; `None` if there are no requests.
    pub fn p99(&self) -> Option<Duration> {
        self.latency.quantile(0.99)
    }

    /// Adds one request.
    pub fn count(&mut self, latency: Duration, has_failed: bool) {
        self.latency.add(Histogram::bucket_of(latency), 1);
        let micros = u64::try_from(latency.as_micros()).unwrap_or(u64::MAX);
        self.latency_sum_us = self.latency_sum_us.saturating_add(micros);
        self.failed += u64::from(has_failed);
    }

    /// Adds the requests of another time or another node.
    pub fn include(&mut self, other: &Traffic) {
        self.latency.include(&other.latency);
        self.latency_sum_us = self.latency_sum_us.saturating_add(other.latency_sum_us);
        self.failed = self.failed.saturating_add(other.failed);
    }

    /// Returns the requests that were added since an earlier reading of the same counters.
    pub fn since(&self, earlier: &Traffic) -> Traffic {
        Traffic {
            latency: self.latency.since(&earlier.latency),
            latency_sum_us: self.latency_sum_us.saturating_sub(earlier.latency_sum_us),
            failed: self.failed.saturating_sub(earlier.failed),
        }
    }
}
