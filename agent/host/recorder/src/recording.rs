//! The thread that records.

use std::fs::File;
use std::time::{Duration, Instant};
use std::{io, thread};

use engine::{Config, Disk, Engine};
use jiff::{SignedDuration, Timestamp};
use sys::error::{at, chain};
use sys::lock::Lock;
use telemetry::{DiskSpace, Frame, Resolution};

use crate::containers::ContainerSampler;
use crate::error::Error;
use crate::frames::FrameStore;
use crate::host::HostCounters;
use crate::requests::RequestStore;
use crate::status::Status;
use crate::traffic::TrafficSampler;

/// How often a recorder that can't record tries again.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// Samples are at least this far apart, because rates over less time are noise.
const MIN_ELAPSED: SignedDuration = SignedDuration::from_secs(2);
/// After a longer pause of the process, it is not known when the counters grew.
const MAX_ELAPSED: Duration = Duration::from_secs(60);

/// Starts a thread that records for as long as this process lives. It waits while another process
/// records, and while the host has never had a container. Its errors are in its [`Status`].
///
/// # Errors
/// The thread can't be started.
pub fn start(config: Config) -> io::Result<()> {
    let work = move || {
        // The last time at which the host was unused. Requests may come before the next look at it.
        let mut unused_at = None;
        loop {
            let now = Timestamp::now();
            if !config.data_root.join("containers").is_dir() {
                unused_at = Some(now);
            } else if let Err(error) = record(&config, unused_at.take().unwrap_or(now)) {
                let mut status = Status::default();
                status.add(Frame::starting_at(Timestamp::now()));
                status.error = Some(chain(&error));
                // The history then has a gap, and there is no other place for the reason.
                let _ = status.write(&config);
            }
            thread::sleep(RETRY_INTERVAL);
        }
    };
    thread::Builder::new()
        .name("recorder".to_owned())
        .spawn(work)
        .map(drop)
}

/// Returns at once if it is not this process's turn, and later if it has to begin anew. No
/// other recorder has counted requests since `began`.
fn record(config: &Config, began: Timestamp) -> Result<(), Error> {
    let frames = FrameStore::under(&config.data_root);
    let directory = frames.directory().to_owned();
    let lock =
        engine::private_directory(&directory).and_then(|()| Lock::attempt(File::open(&directory)?));
    let Some(_lock) = lock.map_err(at(&directory))? else {
        return Ok(());
    };
    let mut recorder = Recorder {
        config,
        containers: ContainerSampler::new(Engine::open(config.clone())?)?,
        traffic: TrafficSampler::new(config.ingress_socket(), began),
        host: HostCounters::read()?,
        requests: RequestStore::new(&directory, config.ingress_socket()),
        frames,
    };
    let mut status = Status::default();
    // The first sample gives the counters to start from, and the current releases.
    let mut frame = Frame::default();
    let mut sampled = Instant::now();
    recorder.containers.sample(Duration::ZERO, &mut frame)?;
    // If the ingress fails, a later sample reports that.
    let _ = recorder.traffic.take_baseline();
    frame.services.clear();
    loop {
        frame.start = wait_for_end_of_step();
        let elapsed = std::mem::replace(&mut sampled, Instant::now()).elapsed();
        if elapsed > MAX_ELAPSED || !directory.is_dir() {
            return Ok(());
        }
        recorder.measure(&mut frame, elapsed)?;
        status.error = recorder.store(&mut frame).err().map(|error| chain(&error));
        status.add(std::mem::take(&mut frame));
        // Recording goes on without it. Readers ignore a status that is older than a minute.
        let _ = status.write(config);
    }
}

/// Sleeps until a step has ended, and returns its start. All nodes sample at the same times.
fn wait_for_end_of_step() -> Timestamp {
    let now = Timestamp::now();
    let start = Resolution::Fine.floor(now + MIN_ELAPSED);
    thread::sleep(
        now.duration_until(start + Resolution::Fine.step())
            .unsigned_abs(),
    );
    start
}

struct Recorder<'a> {
    config: &'a Config,
    containers: ContainerSampler,
    traffic: TrafficSampler,
    host: HostCounters,
    frames: FrameStore,
    requests: RequestStore,
}

impl Recorder<'_> {
    fn measure(&mut self, frame: &mut Frame, elapsed: Duration) -> Result<(), Error> {
        let before = std::mem::replace(&mut self.host, HostCounters::read()?);
        frame.host = self.host.usage_since(&before, elapsed);
        self.containers.sample(elapsed, frame)?;
        for usage in frame.services.values() {
            frame.host.oom_kills += usage.oom_kills;
            frame.host.restarts += usage.restarts;
            frame.host.throttled_ms = frame.host.throttled_ms.max(usage.throttled_ms);
        }
        frame.disk = Disk::of(&self.config.data_root).map(|disk| DiskSpace {
            used: disk.used,
            available: disk.available,
        });
        Ok(())
    }

    /// Adds the traffic, and stores the frame and the requests. A part that fails stops no other.
    fn store(&mut self, frame: &mut Frame) -> Result<(), Error> {
        let traffic = self.traffic.sample(frame);
        let frames = self.frames.append(frame);
        let requests = self.requests.update(Timestamp::now());
        frames.and(requests)?;
        traffic
    }
}
