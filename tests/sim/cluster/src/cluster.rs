//! The hosts of a simulation, and how their daemons are started, stopped and reached.

use std::cell::{Ref, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use api::simulation::Host as _;
use engine::Engine;
use minid::SimulatedDaemon;
use tempfile::TempDir;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};
use tonic::transport::Channel;
use worker::FakeExecutor;

use crate::network::{Network, Process, up_to_ms};
use crate::runtime::{self, spawn_in, within};

/// This port stands for the unix socket of a daemon.
const SOCKET_PORT: u16 = 1;
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
const FIRST_PAUSE: Duration = Duration::from_millis(100);
/// How long a daemon that starts again may take to find its containers.
const MAX_FIND_MS: u64 = 1500;

/// Simulated hosts. It must be created inside [`simulate`](crate::simulate).
pub struct Cluster {
    directory: TempDir,
    network: Network,
    hosts: RefCell<BTreeMap<String, Host>>,
}

struct Host {
    address: IpAddr,
    /// The directory with the files of the running daemon, or else of the next one.
    home: PathBuf,
    engine: Arc<Engine>,
    executor: Arc<FakeExecutor>,
    /// The process of the operator's commands.
    shell: Arc<Process>,
    socket: Channel,
    daemon: Option<(Arc<Process>, JoinHandle<SimulatedDaemon>)>,
}

impl Default for Cluster {
    fn default() -> Self {
        // In memory, a sync takes no time. The name is drawn on another thread, because it must
        // differ between two runs of a seed.
        let creating = std::thread::spawn(|| {
            tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir())
        });
        let directory = creating.join().expect("a thread");
        Cluster {
            directory: directory.expect("a directory"),
            network: Network::new(),
            hosts: RefCell::default(),
        }
    }
}

impl Cluster {
    /// Starts the daemon of a host, for the first time or again. Its socket accepts requests at
    /// once.
    pub fn start(&self, name: &str) {
        tracing::info!("{name} starts");
        let mut hosts = self.hosts.borrow_mut();
        let number = u8::try_from(hosts.len() + 1).expect("few hosts");
        let host = hosts
            .entry(name.to_owned())
            .or_insert_with(|| self.new_host(name, number));

        let process = Process::new(name, host.address, &self.network);
        let socket = process.listen(SOCKET_PORT).expect("no daemon runs there");
        let name = name.to_owned();
        let home = host.home.clone();
        let executor = host.executor.clone();
        let daemon = spawn_in(&process, async move {
            SimulatedDaemon::start(&name, &home, executor, socket)
                .await
                .expect("the daemon starts")
        });
        host.daemon = Some((process, daemon));
    }

    /// Kills a daemon as SIGKILL does. Its containers go on.
    pub fn kill(&self, name: &str) {
        tracing::info!("{name} is killed");
        let (process, daemon) = self.take_daemon(name);
        self.detach(&process);
        spawn_in(&process, async {
            daemon.await.expect("a daemon").discard().await
        });
    }

    /// Stops a daemon as SIGTERM does.
    pub async fn stop(&self, name: &str) {
        tracing::info!("{name} is stopped");
        let (process, daemon) = self.take_daemon(name);
        let stopping = spawn_in(&process, async {
            daemon.await.expect("a daemon").shut_down().await
        });
        stopping.await.expect("the daemon stops");
        self.detach(&process);
    }

    /// Cuts a host off from all others for some time, and returns at once.
    pub fn cut_off(&self, name: &str, time: Duration) {
        tracing::info!("{name} is cut off for {time:?}");
        self.network.cut_off(self.get(name).address, time);
    }

    /// Returns the names of all hosts.
    pub fn names(&self) -> Vec<String> {
        self.hosts.borrow().keys().cloned().collect()
    }

    /// Returns the address and the port at which a host listens as a manager.
    pub fn address(&self, name: &str) -> String {
        SocketAddr::new(self.get(name).address, api::CLUSTER_PORT).to_string()
    }

    /// Returns the channel to the socket of a daemon.
    pub fn socket(&self, name: &str) -> Channel {
        self.get(name).socket.clone()
    }

    /// Returns a channel from a host to a manager, with the certificate of the host's node.
    pub fn as_node(&self, name: &str, manager: &str) -> Channel {
        let host = self.get(name);
        let vault = identity::Vault::at(host.home.join("data/cluster/node.json"));
        let held = vault.load().expect("a vault").expect("an identity");
        let credential = held.expect("it is not locked").credential;
        let config = identity::client_config(&credential).expect("a client");

        within(&host.shell, || {
            api::connect::tls(
                &self.address(manager),
                move || config.clone(),
                identity::server_name(),
            )
        })
    }

    /// Returns the state that a node has saved.
    pub fn state(&self, name: &str) -> serde_json::Value {
        let saved = fs::read(self.get(name).home.join("data/cluster/state.json"));
        serde_json::from_slice(&saved.expect("a state")).expect("JSON")
    }

    /// Returns the boot ID of a host. With another one, a test would be refused as its clone.
    pub fn boot_id(&self, name: &str) -> u64 {
        let text = fs::read_to_string(self.get(name).home.join("run/boot-id"));
        text.expect("a boot ID").parse().expect("a number")
    }

    /// Returns the IDs of the tasks whose containers run on a host.
    pub fn containers(&self, name: &str) -> BTreeSet<String> {
        self.get(name).executor.running()
    }

    /// Returns the log of one host.
    pub fn log(&self, name: &str) -> String {
        let label = format!(" [{name}] ");
        runtime::log()
            .split_inclusive('\n')
            .filter(|line| line.contains(&label))
            .collect()
    }

    /// Returns a hash of all traffic so far, with its times.
    pub fn digest(&self) -> u64 {
        self.network.digest()
    }

    /// Waits for a condition, and panics after a simulated minute.
    pub async fn until(&self, what: &str, holds: impl AsyncFn(&Cluster) -> bool) {
        let began = Instant::now();
        while !holds(self).await {
            assert!(began.elapsed() < WAIT_TIMEOUT, "timed out: {what}");
            sleep(FIRST_PAUSE + began.elapsed() / 2).await;
        }
    }

    fn get(&self, name: &str) -> Ref<'_, Host> {
        Ref::map(self.hosts.borrow(), |hosts| &hosts[name])
    }

    fn new_host(&self, name: &str, number: u8) -> Host {
        let directory = self.directory.path().join(name);
        let home = directory.join("daemon");
        fs::create_dir_all(home.join("run")).expect("a directory");

        let config = engine::Config {
            data_root: directory.join("data"),
            run_root: directory.join("run"),
            cgroup_parent: "simulated".to_owned(),
            minirun: PathBuf::new(),
            minictl: PathBuf::new(),
            insecure_registries: Vec::new(),
        };
        let engine = Arc::new(Engine::open(config).expect("an engine"));
        let executor = FakeExecutor::default().successor(engine.clone(), Duration::ZERO);

        let address = IpAddr::from([192, 168, 0, number]);
        let shell = Process::new(name, address, &self.network);
        Host {
            address,
            home,
            engine,
            executor: Arc::new(executor),
            socket: dial_socket(&shell),
            shell,
            daemon: None,
        }
    }

    fn take_daemon(&self, name: &str) -> (Arc<Process>, JoinHandle<SimulatedDaemon>) {
        let mut hosts = self.hosts.borrow_mut();
        let daemon = hosts.get_mut(name).and_then(|host| host.daemon.take());
        daemon.expect("the daemon runs")
    }

    /// The tasks of a process can't be ended from outside. So it loses the network, and the host
    /// goes on with copies of its files and containers as they are at this instant.
    fn detach(&self, process: &Process) {
        process.kill();

        let mut hosts = self.hosts.borrow_mut();
        let host = hosts.get_mut(&process.host).expect("a host");
        let home = host.home.with_added_extension("next");
        copy_tree(&host.home, &home).expect("the files are copied");
        host.home = home;
        host.executor = Arc::new(
            host.executor
                .successor(host.engine.clone(), up_to_ms(MAX_FIND_MS)),
        );
        host.socket = dial_socket(&host.shell);
    }
}

fn dial_socket(shell: &Arc<Process>) -> Channel {
    let shell = shell.clone();
    api::connect::through(move || {
        let shell = shell.clone();
        async move { shell.connect((shell.address(), SOCKET_PORT).into()).await }
    })
}

fn copy_tree(from: &Path, to: &Path) -> io::Result<()> {
    if !from.is_dir() {
        return fs::copy(from, to).map(drop);
    }

    fs::create_dir(to)?;
    for entry in fs::read_dir(from)? {
        let name = entry?.file_name();
        copy_tree(&from.join(&name), &to.join(&name))?;
    }
    Ok(())
}
