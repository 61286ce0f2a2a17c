#![forbid(unsafe_code)]
//! Prepares servers over ssh: checks them, and installs the package. They need only a shell.

mod facts;
pub mod upgrade;

use std::fmt;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::str::FromStr;
use std::time::{Duration, Instant};

use jiff::Timestamp;
use model::Node;
use sys::error::at;

use client::{Client, Endpoint, ssh};
use console::print_stderr;
use remote::tree::checksum;

use facts::NODE_PORTS;
pub use facts::{Facts, Port};

/// The label of a node with the URL by which it was added.
pub const SSH_LABEL: &str = "mini.ssh";

/// The pause between two looks at something that is waited for.
const PAUSE: Duration = Duration::from_secs(1);

/// Why a server can't be prepared.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The server or the package is not suitable, or a script has failed there.
    #[error("{0}")]
    Server(String),
    /// The daemon of the server doesn't answer.
    #[error(transparent)]
    Client(#[from] client::Error),
    /// A file of this machine can't be read.
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl From<String> for Error {
    fn from(message: String) -> Error {
        Error::Server(message)
    }
}

/// A Debian package on this machine.
pub struct Package {
    path: PathBuf,
    /// Its SHA-256, which also tells two builds of one version apart.
    pub checksum: String,
}

impl Package {
    /// `path` is the file, or the folder of a release, which has one for each processor.
    pub fn open(path: &Path, server: &Facts) -> Result<Package, Error> {
        let mut path = path.to_owned();
        if path.is_dir() {
            let names = sys::files::names(&path).map_err(at(&path))?;
            let name = server
                .choose_package(&names)
                .map_err(|why| format!("{}: {why}", path.display()))?;
            path.push(name);
        }
        let checksum = File::open(&path)
            .and_then(|file| checksum(file, io::sink()))
            .map_err(at(&path))?;
        Ok(Package { path, checksum })
    }
}

/// `[USER@]HOST[:PORT]`. Without a user, it is written with `ssh://`.
#[derive(Clone, Debug)]
pub struct Server(String);

impl FromStr for Server {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Server, Self::Err> {
        match Endpoint::parse(text, None) {
            // A label comes from the cluster, and ssh may put the name into a ProxyCommand.
            Ok(Endpoint::Ssh(host))
                if host.chars().all(|character| {
                    character.is_alphanumeric() || "@.:_-[]".contains(character)
                }) =>
            {
                Ok(Server(host))
            }
            _ => Err("use USER@HOST[:PORT], where USER is root or has sudo"),
        }
    }
}

impl fmt::Display for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ssh://{}", self.0)
    }
}

impl Server {
    /// The server in a node's label, or else root at its address.
    pub fn of(node: &Node) -> Result<Server, Error> {
        let url = node
            .spec
            .labels
            .get(SSH_LABEL)
            .cloned()
            .unwrap_or_else(|| format!("ssh://root@{}", node.status.address));
        url.parse().map_err(|why| {
            format!(
                "node {}: invalid label {SSH_LABEL}={url}: {why}",
                node.description.hostname
            )
            .into()
        })
    }

    /// Returns the name or the address to which ssh connects, after its configuration.
    pub fn host_name(&self) -> Option<String> {
        client::ssh::host_name(&self.0)
    }

    /// A connection to its `minid`.
    pub fn daemon(&self) -> Result<Client, Error> {
        Ok(Client::to(Endpoint::Ssh(self.0.clone()))?)
    }

    /// Asks the server about its system, its ports and its installation.
    pub fn facts(&self) -> Result<Facts, Error> {
        let before = Timestamp::now().as_second();
        let lines = self.run(include_str!("facts.sh"), &[], Stdio::null())?;
        Ok(Facts {
            lines,
            asked: before..=Timestamp::now().as_second(),
        })
    }

    /// Fails with all reasons why it can't run mini with these ports.
    pub fn check(&self, facts: &Facts, ports: &[Port]) -> Result<(), Error> {
        match &facts.problems(ports)[..] {
            [] => Ok(()),
            problems => Err(format!("{self} is not ready:\n  {}", problems.join("\n  ")).into()),
        }
    }

    /// Checks a server that is in no cluster, and installs the package unless it has it.
    pub fn prepare(
        &self,
        facts: &Facts,
        package: Option<&Path>,
        ports: &[Port],
    ) -> Result<(), Error> {
        if !facts.node_id().is_empty() {
            return Err(format!("{self} is a node of a cluster already; for a new version, use `minictl cluster upgrade`").into());
        }
        self.check(facts, ports)?;
        match package.map(|path| Package::open(path, facts)).transpose()? { Some(package) if package.checksum != facts.package() => self.install(&package),
            None if !facts.has_mini() => Err(format!(
                "mini is not installed on {self}; add --package with the Debian package of a release"
            )
            .into()),
            _ => {
                self.report("mini is installed already");
                Ok(())
            }
        }
    }

    /// Prepares a future node, and returns a connection to its daemon. With `has_own_address`, it
    /// listens on an address that the user has chosen, so the default port need not be free.
    pub fn prepare_node(
        &self,
        facts: &Facts,
        package: Option<&Path>,
        has_own_address: bool,
    ) -> Result<Client, Error> {
        let mut ports = NODE_PORTS.to_vec();
        if !has_own_address {
            ports.push((api::CLUSTER_PORT, "tcp"));
        }
        self.prepare(facts, package, &ports)?;
        self.daemon()
    }

    /// Installs a package, and returns when its daemon runs.
    pub fn install(&self, package: &Package) -> Result<(), Error> {
        let apt = include_str!("../../../packaging/scripts/wait-for-apt");
        let state = self.run(
            &format!("{apt}\n! apt_is_busy || echo busy"),
            &[],
            Stdio::null(),
        )?;
        if state.trim_end().ends_with("busy") {
            self.report("waiting for apt, which is installing other packages");
            self.run(&format!("{apt}\nwait_for_apt"), &[], Stdio::null())?;
        }

        self.report(&format!("installing {}", package.path.display()));
        let file = File::open(&package.path).map_err(at(&package.path))?;
        self.run(
            &[apt, include_str!("install.sh")].concat(),
            &[&package.checksum],
            file.into(),
        )
        .map(drop)
    }

    /// Fails if a reboot would not stop the containers in order, or would not start `minid` again.
    pub fn check_units(&self) -> Result<(), Error> {
        let script = r#"if [ "$(systemctl is-system-running)" = stopping ]; then
            echo "it is shutting down, perhaps for another upgrade; try again when it is back" >&2; exit 1; fi
            for unit; do systemctl -q is-active $unit && systemctl -q is-enabled $unit || {
            echo "$unit is off; run \`systemctl enable --now $unit\` there" >&2; exit 1; }; done"#;
        let units = ["minid.service", "mini-containers.service"];
        self.run(script, &units, Stdio::null()).map(drop)
    }

    /// Schedules a reboot, unless the boot with this ID has ended already.
    pub fn reboot(&self, boot_id: &str) -> Result<(), Error> {
        let script = r#"[ "$(cat /proc/sys/kernel/random/boot_id)" != "$1" ] ||
            systemd-run --quiet --on-active=2 --timer-property=AccuracySec=1 systemctl reboot"#;
        self.run(script, &[boot_id], Stdio::null()).map(drop)
    }

    /// Fails unless it can connect to the TCP ports of the node at `address`.
    pub fn reach(&self, address: &str) -> Result<(), Error> {
        let script = r#"timeout 5 bash -c ': </dev/tcp/$0/$1' "$@" 2>/dev/null || {
            echo "can't connect to port $2/tcp of $1; open the ports of a node in the firewalls" >&2; exit 1; }"#;
        let mut ports = NODE_PORTS.iter().filter(|(_, protocol)| *protocol == "tcp");
        ports.try_for_each(|(port, _)| {
            self.run(script, &[address, &port.to_string()], Stdio::null())
                .map(drop)
        })
    }

    /// Prints a step.
    pub fn report(&self, step: &str) {
        print_stderr(&format!("{}: {step}\n", self.0));
    }

    /// Runs a shell script, and returns its output.
    fn run(&self, script: &str, arguments: &[&str], input: Stdio) -> Result<String, Error> {
        let words = ["sh", "-euc", script, "minictl"]
            .into_iter()
            .chain(arguments.iter().copied());
        let child = ssh::command(&self.0, &words.collect::<Vec<_>>())
            .stdin(input)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .map_err(ssh::not_installed)?;
        let output = sys::program::finish(child)
            .map_err(|error| format!("read the answer of {}: {error}", self.0))?;
        let errors = String::from_utf8_lossy(&output.stderr);
        match output.status.code() {
            Some(0) => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
            Some(ssh::CONNECTION_FAILED) => {
                Err(format!("{}\n{}", ssh::login_hint(&self.0), errors.trim()).into())
            }
            _ => Err(format!("{self}: {}", errors.trim()).into()),
        }
    }
}

/// Repeats `check` until it succeeds. After `limit`, returns its last error.
pub fn wait<T, E>(limit: Duration, mut check: impl FnMut() -> Result<T, E>) -> Result<T, E> {
    let begun = Instant::now();
    loop {
        match check() {
            Err(_) if begun.elapsed() < limit => std::thread::sleep(PAUSE),
            result => return result,
        }
    }
}
