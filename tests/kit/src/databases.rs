//! Real databases under write load: see `ledger.py`.

use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, UNIX_EPOCH};

use serde_json::{Value, json};
use tempfile::NamedTempFile;
use testkit::wait;

use crate::image::{Compression, Image, Layer};
use crate::{Cluster, Host, Output, Running, images};

/// The image of the databases. It only works with [`programs`] mounted.
pub const IMAGE: &str = "127.0.0.1:5000/databases:latest";

const PATH: &str = "PATH=/usr/lib/postgresql/15/bin:/usr/sbin:/usr/bin";

/// How long anything may take that waits for a lease to expire.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(150);

/// Runs a script of `tests/setup` with any arguments, and returns the path that it prints.
pub fn set_up(words: &str) -> String {
    let (name, arguments) = words.split_once(' ').unwrap_or((words, ""));
    let mut command = Command::new(images::repository().join("tests/setup").join(name));
    command.args(arguments.split_whitespace());
    Running::start(command)
        .wait_for(Duration::from_secs(900))
        .ok()
        .text()
}

/// The mount with the programs of the databases, as `-v` takes it.
pub fn programs() -> String {
    format!("{}/usr:/usr:ro", set_up("databases"))
}

/// Builds the image that [`IMAGE`] names.
pub fn image() -> Image {
    let link = |layer: Layer, name| layer.symlink(name, &format!("usr/{name}"));
    let layer = ["bin", "sbin", "lib", "lib64"]
        .into_iter()
        .fold(Layer::new(), link)
        .directory("tmp", 0o1777)
        .directory("etc", 0o755)
        .file(
            "etc/passwd",
            0o644,
            "root::0:0::/tmp:/bin/sh\nsshd:x:9:9::/:/bin/false\npostgres:x:999:999::/tmp:/bin/sh\n",
        )
        .file("ledger.py", 0o644, include_str!("ledger.py"));
    Image::new()
        .layer(layer, Compression::Gzip)
        .configured(json!({"Env": [PATH]}))
}

/// Builds a release of [`image`], which has its number in the variable `VERSION`.
pub fn version(number: &str) -> Image {
    image().configured(json!({"Env": [PATH, format!("VERSION={number}")]}))
}

impl Host {
    /// Pulls [`IMAGE`], and sets `$DATABASE` to the words for it in `minictl run`.
    pub fn pull_databases(&mut self) {
        self.registry().push("databases", "latest", &image());
        self.minictl(["pull", "-q", IMAGE]).ok();
        self.set_env("DATABASE", format!("-v {} {IMAGE}", programs()));
    }

    /// Keeps the volumes on a new file system, such as `xfs`, until the result is dropped.
    pub fn volumes_on(&self, kind: &str, size: &str) -> VolumeDisk<'_> {
        self.script(&format!("truncate -s {size} disk; mkfs.{kind} -q disk; mkdir -p data/volumes; mount -o loop disk data/volumes; rm disk")).ok();
        VolumeDisk(self)
    }
}

/// See [`Host::volumes_on`].
#[derive(Debug)]
pub struct VolumeDisk<'a>(&'a Host);

impl Drop for VolumeDisk<'_> {
    fn drop(&mut self) {
        self.0.script("umount -l data/volumes");
    }
}

/// A line of `ledger.py`.
#[derive(Clone, Debug)]
pub struct Entry {
    /// The host name of its container.
    pub writer: String,
    /// The time of the entry, in milliseconds since 1970.
    pub at_ms: i64,
    /// Whether the database has just started with this many rows.
    pub is_start: bool,
    /// The number of the last row.
    pub row: u64,
}

/// The complete lines in the output of `ledger.py`.
pub fn entries(text: &str) -> Vec<Entry> {
    let entry = |line: &str| {
        let [writer, at_ms, what, row] =
            line.strip_suffix('\n')?.split(' ').collect::<Vec<_>>()[..]
        else {
            return None;
        };
        Some(Entry {
            writer: writer.to_owned(),
            at_ms: at_ms.parse().ok()?,
            is_start: what == "found",
            row: row.parse().ok()?,
        })
    };
    text.split_inclusive('\n').filter_map(entry).collect()
}

/// A cluster whose service `s/db` keeps a ledger in the volume `s_data`, on one of the workers. It
/// also has the volume `s_other`.
#[derive(Debug)]
pub struct LedgerCluster {
    /// The cluster.
    pub cluster: Cluster,
    /// The names of its workers.
    pub workers: Vec<String>,
    /// The manager that gets the commands.
    pub manager: String,
    /// It is below `/dev`, so that mounting it doesn't tie the service to a node.
    ledger: NamedTempFile,
    /// The number of entries that were checked.
    checked: usize,
}

impl LedgerCluster {
    /// Starts the cluster; `None` if skipped.
    pub fn start(managers: usize, workers: usize) -> Option<LedgerCluster> {
        let mut cluster = Cluster::start(managers, workers)?;
        let mut nodes: Vec<_> = (1..=managers + workers)
            .map(|number| format!("node{number}"))
            .collect();
        cluster
            .registry(&nodes.iter().map(String::as_str).collect::<Vec<_>>())
            .push("databases", "latest", &image());
        let ledger = NamedTempFile::new_in("/dev/shm").expect("a file");
        Some(LedgerCluster {
            cluster,
            workers: nodes.split_off(managers),
            manager: nodes.remove(0),
            ledger,
            checked: 0,
        })
    }

    /// Deploys a kind of database. `volume` has the keys of its volume, and may use the secret
    /// `keys`, which has the content `secret`.
    pub fn deploy(&self, kind: &str, volume: &str, secret: &str) {
        let programs = programs();
        let ledger = self.ledger.path().display();
        let text = format!(
            "services:
  db:
    image: {IMAGE}
    command: sh -c '[ ! -e /other/not-$$NODE ] && exec python3 /ledger.py {kind} write'
    environment: {{LEDGER: /ledger, PAUSE: 0.02, NODE: '{{{{.Node.Hostname}}}}'}}
    volumes: ['data:/data', 'other:/other', '{programs}', '{ledger}:/ledger']
    healthcheck: {{test: test -e /tmp/ready, interval: 2s, start_period: 5m, start_interval: 200ms}}
    deploy:
      placement: {{constraints: [node.role == worker]}}
      restart_policy: {{delay: 100ms}}
      update_config: {{monitor: 100ms}}
volumes: {{data: {{{volume}}}, other: }}
secrets: {{keys: {{content: {secret:?}}}}}
"
        );
        let file = self.cluster.host().write_file("compose.yml", text);
        self.minictl(&format!("stack up -c {} s", file.display()))
            .ok();
        self.wait_for("the volumes are known", |_| {
            self.minictl("volume ls").stdout.contains("s_other")
        });
    }

    /// Runs a command on the manager.
    #[track_caller]
    pub fn minictl(&self, words: &str) -> Output {
        self.cluster
            .spawn(&self.manager, words)
            .wait_for(wait::scaled(FAILOVER_TIMEOUT))
    }

    /// Waits until the row of `s_data` in `volume ls` passes a test, and returns that row.
    #[track_caller]
    pub fn wait_for(&self, what: &str, test: impl Fn(&Value) -> bool) -> Value {
        let found = wait::within(FAILOVER_TIMEOUT, || {
            // Asking without a pause would keep the managers busy.
            std::thread::sleep(Duration::from_millis(200));
            let lines = self.minictl("volume ls --cluster --format json").lines();
            let mut rows = lines
                .iter()
                .flat_map(|line| serde_json::from_str::<Value>(line));
            rows.find(|row| row["Name"] == "s_data").filter(&test)
        });
        found.unwrap_or_else(|| {
            self.cluster.check(
                &format!("timed out: {what}\n{}", self.minictl("volume ls")),
                false,
            );
            unreachable!("the check has failed")
        })
    }

    /// The node that has the volume.
    pub fn home(&self) -> String {
        self.wait_for("the volume is listed", |_| true)["Node"]
            .as_str()
            .expect("a name")
            .to_owned()
    }

    /// Returns the workers that don't have the volume.
    pub fn others(&self) -> Vec<String> {
        let home = self.home();
        self.workers
            .iter()
            .filter(|worker| **worker != home)
            .cloned()
            .collect()
    }

    /// The directory with the volumes of a node.
    pub fn volumes_of(&self, node: &str) -> PathBuf {
        self.cluster
            .host()
            .path("labs")
            .join(self.cluster.lab_name())
            .join(node)
            .join("data/volumes")
    }

    /// Waits until each of these nodes has a complete copy, from after the tables were created.
    #[track_caller]
    pub fn wait_for_copies(&self, nodes: &[String]) {
        let created_ms = self
            .entries()
            .first()
            .map_or(0, |entry| entry.at_ms.unsigned_abs());
        let created = UNIX_EPOCH + Duration::from_millis(created_ms);
        let is_recent = |copy: &str| {
            let age = copy
                .strip_suffix("s)")
                .and_then(|rest| rest.rsplit('(').next()?.parse::<u64>().ok());
            age.is_some_and(|age| age + 1 < created.elapsed().unwrap_or_default().as_secs())
        };
        self.wait_for("the copies are complete", |row| {
            let copies = row["Copies"].as_str().expect("a text").split(", ");
            nodes.iter().all(|node| {
                copies
                    .clone()
                    .any(|copy| copy.starts_with(node) && is_recent(copy))
            })
        });
    }

    /// Returns all entries that the databases have written to the ledger.
    pub fn entries(&self) -> Vec<Entry> {
        entries(&std::fs::read_to_string(self.ledger.path()).expect("the ledger"))
    }

    /// Waits until the database commits, and checks that no two have written at once. Each must
    /// have started with all acknowledged rows, or if `went_back`, with those up to the reported
    /// time. Returns how many are missing.
    #[track_caller]
    pub fn check(&mut self, went_back: bool) -> u64 {
        let before = self.entries().len();
        let row = self.wait_for("the database commits", |row| {
            let status = row["Status"].as_str().expect("a text");
            (status.starts_with("in use") || status.starts_with("needs attention"))
                && self.entries().len() > before + 1
        });
        let kept_ms = if went_back {
            self.cluster
                .host()
                .sh(&format!("date +%s%3N -d {}", row["WentBackTo"]))
                .ok()
                .text()
                .parse()
                .expect("a time")
        } else {
            i64::MAX
        };
        assert!(!went_back || row["WentBackTo"] != "", "{row}");
        let entries = self.entries();
        let mut missing = 0;
        for at in self.checked.max(1)..entries.len() {
            let last = &entries[at - 1];
            let entry = &entries[at];
            if entry.is_start {
                let promised = entries[..at]
                    .iter()
                    .rfind(|entry| entry.at_ms < kept_ms)
                    .map_or(0, |entry| entry.row);
                self.cluster.check(
                    &format!("{entry:?} lacks rows up to {promised}"),
                    entry.row >= promised,
                );
                missing += last.row.saturating_sub(entry.row);
            } else if (&entry.writer, entry.row) != (&last.writer, last.row + 1) {
                self.cluster
                    .check(&format!("two writers: {last:?} and {entry:?}"), false);
            }
        }
        self.checked = entries.len();
        missing
    }
}
