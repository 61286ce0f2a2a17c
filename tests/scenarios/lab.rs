//! A lab with one manager and three workers, as the driver of one script.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use scenario::{Action, Disk, Driver, IMAGES, Link, Node, Observation, Reply, Stage};
use serde_json::json;
use tempfile::TempDir;
use tests::cluster::program;
use tests::image::{Compression, Image, Layer};
use tests::registry::Registry;
use tests::{Cluster, Host, wait};

pub(crate) const MANAGER: &str = "node1";
/// The host on which clones run. It is no node.
pub(crate) const CLONE_HOST: &str = "node5";
pub(crate) const IMAGE: &str = "127.0.0.1:5000/app";
pub(crate) const METRICS: &str = "127.0.0.1:9090";

/// The time from the first command of a line to the second.
const STAGGER: Duration = Duration::from_millis(300);

const PAUSE: Duration = Duration::from_millis(400);

/// How long the managers may take to notice a host that has gone or come.
const NOTICE_TIMEOUT: Duration = Duration::from_secs(20);

/// How long a node may take to report a new volume.
const REPORT_TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) struct Lab {
    /// It comes first, so that its processes end before the lab is removed.
    state: Mutex<State>,
    pub(crate) cluster: Cluster,
    /// The directory that containers have as `/shared`.
    pub(crate) shared: TempDir,
    /// The data root of each worker, as this process can read it.
    pub(crate) data_roots: Vec<PathBuf>,
    /// The process that holds the namespaces of each worker.
    pub(crate) holders: Vec<i32>,
    /// The IDs of the images, by their numbers.
    pub(crate) image_ids: Vec<String>,
    /// When the rows were written, or the last pause has ended.
    paused_at: Instant,
}

/// What the steps have done to the lab.
pub(crate) struct State {
    pub(crate) links: [Link; 3],
    pub(crate) disks: [Disk; 3],
    pub(crate) has_left: [bool; 3],
    /// The registries, one for each host; none while the registry is away.
    pub(crate) registries: Vec<Registry>,
    /// Whether the site answers with errors. It has no visitors, so only probes can notice that.
    pub(crate) is_site_broken: bool,
    /// The commands that remove the projects and containers that were started on hosts.
    pub(crate) tidying: Vec<(Node, String)>,
    /// The IDs of the backups that were made, by their numbers in the script.
    pub(crate) backup_ids: BTreeMap<usize, String>,
    /// A number for the next file or container.
    pub(crate) serial: usize,
}

impl Lab {
    pub(crate) fn start() -> Lab {
        let mut host = Host::start().expect("a lab needs root");
        host.allow_leaks();
        host.set_env("MINID_GOSSIP_INTERVAL", "1s");
        // A data root in memory is fast, and can be filled by making it smaller.
        let script = format!(
            "#!/bin/sh -e\nmkdir -p \"$2\"\nmountpoint -q \"$2\" || mount -t tmpfs -o size=16g,mode=700 data \"$2\"\n\
             exec '{}' \"$@\" --metrics-address {METRICS}\n",
            program("minid")
        );
        let minid = host.write_file("minid", script);
        fs::set_permissions(&minid, Permissions::from_mode(0o755)).expect("a script that runs");
        fs::create_dir(host.path("backups")).expect("a directory for backups");
        let minid = minid.display().to_string();
        let options = ["--minid", &minid, "--dispatcher-heartbeat", "2s"];
        let cluster = Cluster::up_on(host, 1, Node::ALL.len() + 1, &options);
        cluster.on(CLONE_HOST, "cluster leave").ok();
        cluster.on(MANAGER, ["node", "rm", CLONE_HOST]).ok();
        cluster.lab("kill", CLONE_HOST).ok();
        let holders = Node::ALL.map(|node| parent_of(cluster.pid(&node.to_string())));
        let nodes = cluster.host().path("labs").join(cluster.lab_name());
        let data_root = |node: Node| {
            let holder = holders[node.index()];
            format!("/proc/{holder}/root{}/{node}/data", nodes.display()).into()
        };
        let mut lab = Lab {
            state: Mutex::new(State {
                links: [Link::Up; 3],
                disks: [Disk::Good; 3],
                has_left: [false; 3],
                registries: Vec::new(),
                is_site_broken: false,
                tidying: Vec::new(),
                backup_ids: BTreeMap::new(),
                serial: 0,
            }),
            shared: tempfile::tempdir_in("/dev/shm").expect("a directory in memory"),
            data_roots: Node::ALL.map(data_root).into(),
            holders: holders.into(),
            image_ids: Vec::new(),
            paused_at: Instant::now(),
            cluster,
        };
        lab.start_registries();
        let probe = fs::read(probe()).expect("`probe` is built with this program");
        for number in 0..IMAGES {
            let layer = Layer::new().file("probe", 0o755, &probe);
            let settings =
                json!({"Entrypoint": ["/probe", "ledger"], "Env": [format!("IMAGE={number}")]});
            let image = Image::new()
                .layer(layer, Compression::Plain)
                .configured(settings);
            lab.state().registries[0].push("app", &format!("v{number}"), &image);
            lab.image_ids.push(image.id());
        }
        lab
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn start_registries(&self) {
        if !self.state().registries.is_empty() {
            return;
        }
        let directory = self.cluster.host().path("registry");
        let workers = Node::ALL.map(|node| node.to_string());
        let names = workers.iter().map(String::as_str).chain([MANAGER]);
        let started = names.map(|name| self.cluster.registry_on(name, &directory, 5000, None));
        self.state().registries = started.collect();
    }

    /// Waits until the managers know which hosts are lost, and have relocated what they want to.
    fn wait_until_noticed(&self) {
        ask_until(NOTICE_TIMEOUT, || {
            self.managers_know_hosts() && !self.is_relocating()
        });
    }
}

impl Driver for Lab {
    const STAGE: Stage = Stage::Lab;

    fn perform(&mut self, actions: &[Action]) -> Vec<Reply> {
        let lab = &*self;
        let replies = thread::scope(|scope| {
            let mut threads = Vec::new();
            for action in actions {
                if !threads.is_empty() {
                    thread::sleep(STAGGER);
                }
                threads.push(scope.spawn(move || lab.carry_out(action)));
            }
            let ended = threads.into_iter().map(thread::ScopedJoinHandle::join);
            let replies =
                ended.map(|ended| ended.unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
            replies.collect()
        });
        if actions
            .iter()
            .any(|action| matches!(action, Action::Deploy { .. }))
        {
            ask_until(REPORT_TIMEOUT, || self.managers_know_volumes());
        }
        if actions.iter().any(changes_nodes) {
            self.wait_until_noticed();
        }
        replies
    }

    fn write_rows(&mut self, line: usize) {
        self.hand_out_rows(line);
        self.paused_at = Instant::now();
    }

    fn observe(&mut self) -> Observation {
        self.look()
    }

    fn pause(&mut self) -> Duration {
        thread::sleep(PAUSE);
        std::mem::replace(&mut self.paused_at, Instant::now()).elapsed()
    }
}

/// Waits until the managers give an answer, or the time is over. Asking without a pause would take
/// the processors from the other labs.
fn ask_until(limit: Duration, is_answered: impl Fn() -> bool) {
    wait::within(limit, || {
        if is_answered() {
            return Some(());
        }
        thread::sleep(PAUSE);
        None
    });
}

/// Whether the managers only learn the effect of an action after it has returned.
fn changes_nodes(action: &Action) -> bool {
    matches!(
        action,
        Action::SetLink(..)
            | Action::SetDisk(..)
            | Action::RestoreDisk(_)
            | Action::Clone(_)
            | Action::Rejoin(_)
            | Action::RestoreManagers
            | Action::Leave(_)
            | Action::RemoveNode(_)
            | Action::Wait
    )
}

/// Returns the path of `probe`. It is not taken from `MINI_BIN_DIR`, which may have an old release.
pub(crate) fn probe() -> PathBuf {
    let own = std::env::current_exe().expect("the path of this program");
    own.with_file_name("probe")
}

fn parent_of(pid: i32) -> i32 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).expect("the daemon runs");
    let parent = status.lines().find_map(|line| line.strip_prefix("PPid:"));
    parent
        .and_then(|text| text.trim().parse().ok())
        .expect("it has a parent")
}
