//! The list of containers, kept between requests: clients ask for it all the time, and each
//! container takes several files to read.
//!
//! A container is read again when its directory has changed, after an event that names it, and
//! after [`MAX_AGE`].

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant, SystemTime};

use engine::docker::{inspect, status};
use engine::{Config, Container, Engine, Status};
use serde_json::{Value, json};
use tokio::sync::broadcast::error::TryRecvError;

use crate::error::Result;
use crate::event_feed::{EventFeed, Subscription};
use crate::lock;

/// Events are lost while the disk is full.
const MAX_AGE: Duration = Duration::from_secs(10);
/// If more containers than this have changed, it is faster to read all at once.
const MAX_SINGLE_READS: usize = 8;

/// The containers as they were last read.
#[derive(Debug, Default)]
pub(crate) struct ContainerCache(Mutex<Cached>);

#[derive(Debug, Default)]
struct Cached {
    events: Option<Subscription>,
    by_id: HashMap<String, Arc<Listed>>,
}

/// A container in a list.
#[derive(Debug)]
pub(crate) struct Listed {
    pub(crate) container: Container,
    /// An object with the fields that don't change with the time.
    json: String,
    changed: SystemTime,
    read: Instant,
}

impl Listed {
    /// Returns the container's JSON, with the fields of the object `more` added.
    pub(crate) fn json_with(&self, more: &Value) -> String {
        format!(
            "{},{}",
            &self.json[..self.json.len() - 1],
            &more.to_string()[1..]
        )
    }
}

impl ContainerCache {
    /// Returns all containers, the newest first. The call blocks.
    pub(crate) fn list(&self, engine: &Engine, feed: &EventFeed) -> Result<Vec<Arc<Listed>>> {
        let mut cached = lock(&self.0);
        cached.apply_events(engine, feed)?;
        // Before the containers are read, so that a change in between is noticed next time.
        let times: HashMap<String, SystemTime> =
            engine.containers().change_times()?.into_iter().collect();
        cached.by_id.retain(|id, one| {
            times.get(id) == Some(&one.changed)
                && one.read.elapsed() < MAX_AGE
                && one.container.state.status != Status::Restarting
        });
        let missing: Vec<&String> = times
            .keys()
            .filter(|id| !cached.by_id.contains_key(*id))
            .collect();
        let read = if missing.len() > MAX_SINGLE_READS {
            engine.containers().list(true)?
        } else {
            // One that is incomplete or damaged is not listed.
            missing
                .iter()
                .filter_map(|id| engine.containers().get(id).ok())
                .collect()
        };
        for container in read {
            let id = container.id().to_owned();
            let json = summary(&container, engine.config()).to_string();
            let changed = times.get(&id).copied().unwrap_or(SystemTime::UNIX_EPOCH);
            let read = Instant::now();
            cached.by_id.insert(
                id,
                Arc::new(Listed {
                    container,
                    json,
                    changed,
                    read,
                }),
            );
        }
        let mut all: Vec<Arc<Listed>> = cached.by_id.values().cloned().collect();
        all.sort_by_key(|one| std::cmp::Reverse(one.container.record.created));
        Ok(all)
    }
}

impl Cached {
    fn apply_events(&mut self, engine: &Engine, feed: &EventFeed) -> Result<()> {
        let events = match &mut self.events {
            Some(events) => events,
            none => none.insert(feed.subscribe(engine)?),
        };
        feed.catch_up()?;
        loop {
            match events.try_recv() {
                Ok(event) => {
                    // An event of a network names the container that was connected.
                    self.by_id.remove(&event.id);
                    if let Some(id) = event.attributes.get("container") {
                        self.by_id.remove(id);
                    }
                }
                Err(TryRecvError::Lagged(_)) => self.by_id.clear(),
                Err(_) => return Ok(()),
            }
        }
    }
}

/// A container as lists show it, without `Status` and `Names`.
pub(crate) fn summary(container: &Container, engine: &Config) -> Value {
    let record = &container.record;
    json!({
        "Id": record.id,
        "Image": record.image,
        "ImageID": record.image_id,
        "Command": command_line(&record.process.args()),
        "Created": record.created.as_second(),
        "Labels": record.labels,
        "State": container.state.status,
        "Ports": ports(container),
        "Mounts": inspect::mounts(container, engine),
        "HostConfig": { "NetworkMode": status::networks(container).first() },
        "NetworkSettings": { "Networks": inspect::networks(container) },
    })
}

fn command_line(words: &[String]) -> String {
    let quoted = words.iter().map(|word| {
        if word.contains(' ') {
            format!("'{word}'")
        } else {
            word.clone()
        }
    });
    quoted.collect::<Vec<_>>().join(" ")
}

/// The published ports of a running container, then those that are only exposed.
fn ports(container: &Container) -> Vec<Value> {
    let mut ports: Vec<Value> = container
        .published_ports()
        .flat_map(|port| port.by_address())
        .map(|port| {
            json!({
                "IP": port.host_address().ip(),
                "PrivatePort": port.container_port,
                "PublicPort": port.host_port,
                "Type": port.protocol,
            })
        })
        .collect();
    let count = ports.len();
    for exposed in container
        .record
        .exposed
        .iter()
        .filter(|_| container.is_alive())
    {
        let protocol = exposed.protocol.to_string();
        for number in exposed.first..=exposed.last {
            let is_same = |port: &Value| port["PrivatePort"] == number && port["Type"] == protocol;
            if !ports[..count].iter().any(is_same) {
                ports.push(json!({ "IP": "", "PrivatePort": number, "Type": protocol }));
            }
        }
    }
    ports
}
