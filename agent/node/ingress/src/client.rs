//! The client that configures an ingress.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, TcpListener};
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use sys::background::StartingProcess;
use telemetry::SiteKey;
use tokio::net::UnixStream;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};

use crate::config::{Config, Problem};
use crate::control_socket;
use crate::protocol::{Applied, Identity, Reply, Request, receive, send, send_sockets};
use crate::stats::{SiteTraffic, Stats};

/// Why a request to an ingress failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// It doesn't run, or has just ended.
    #[error("talk to the ingress at {}", socket.display())]
    Talk {
        /// The control socket of the ingress.
        socket: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// It couldn't be started.
    #[error("start {}: {reason}", binary.display())]
    Start {
        /// The program.
        binary: PathBuf,
        /// The error message of the program.
        reason: String,
    },
    /// It refused the request.
    #[error("the ingress refused: {0}")]
    Refused(String),
}

impl Error {
    /// Returns whether the reason is that no ingress runs.
    pub fn is_not_running(&self) -> bool {
        use io::ErrorKind::{ConnectionRefused, NotFound};
        matches!(self, Error::Talk { source, .. } if matches!(source.kind(), NotFound | ConnectionRefused))
    }
}

/// The result of a request to an ingress.
pub type Result<T> = std::result::Result<T, Error>;

/// A connection to an ingress. It is unusable after [`Error::Talk`]: get a new one from
/// [`Client::ensure`], and apply the configuration again.
#[derive(Debug)]
pub struct Client {
    socket: PathBuf,
    stream: UnixStream,
    /// Why an older program still runs.
    older: Option<String>,
    /// The ports of the configuration that was applied. The process gets sockets for no others,
    /// whatever it asks for.
    ports: BTreeSet<u16>,
}

/// How long an answer may take.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a process that has the lock of the socket needs to listen at it.
const OTHER_START: Duration = Duration::from_millis(50);
/// How many connections may wait to be accepted.
const BACKLOG: i32 = 4096;

impl Client {
    /// Connects to the ingress at this socket. If none runs, starts one in the background, in its
    /// own session, with the access log `ingress.log` beside the socket. If `binary` was upgraded,
    /// a new process replaces the running one; no connection is refused or lost. If that fails, the
    /// old one keeps serving, and [`Applied::problems`] says why. `launcher` is a command that is
    /// given the program and its arguments; it may be empty.
    pub async fn ensure(launcher: &[OsString], binary: &Path, socket: &Path) -> Result<Self> {
        let Some((mut client, identity)) = Self::find(socket).await else {
            let Err(error) = start(launcher, binary, socket, false).await else {
                return Self::wait(socket).await;
            };
            // Another process may have started one at the same time.
            sleep(OTHER_START).await;
            let found = Self::find(socket).await;
            return found.map(|(client, _)| client).ok_or(error);
        };
        let installed = std::fs::metadata(binary).map_err(|error| Error::Start {
            binary: binary.to_owned(),
            reason: error.to_string(),
        });
        let outcome = match installed {
            Ok(file) if (file.dev(), file.ino()) == identity.executable => return Ok(client),
            Ok(_) => start(launcher, binary, socket, true).await,
            Err(error) => Err(error),
        };
        match outcome {
            Ok(()) => Self::wait(socket).await,
            Err(error) => {
                client.older = Some(format!("an older ingress serves on: {error}"));
                Ok(client)
            }
        }
    }

    /// Connects to a running ingress.
    pub async fn connect(socket: &Path) -> Result<Self> {
        let stream = control_socket::connect(socket)
            .await
            .map_err(|source| Error::Talk {
                socket: socket.to_owned(),
                source,
            })?;
        Ok(Self {
            socket: socket.to_owned(),
            stream,
            older: None,
            ports: BTreeSet::new(),
        })
    }

    /// Returns `None` if no process answers.
    async fn find(socket: &Path) -> Option<(Self, Identity)> {
        let mut client = Self::connect(socket).await.ok()?;
        let identity = client.hello().await.ok()?;
        Some((client, identity))
    }

    async fn wait(socket: &Path) -> Result<Self> {
        let deadline = Instant::now() + RESPONSE_TIMEOUT;
        loop {
            match Self::connect(socket).await {
                Err(_) if Instant::now() < deadline => sleep(Duration::from_millis(5)).await,
                connected => return connected,
            }
        }
    }

    async fn hello(&mut self) -> Result<Identity> {
        match self.ask(&Request::Hello).await? {
            Reply::Hello(identity) => Ok(identity),
            other => Err(unexpected(&other)),
        }
    }

    /// The process id of the ingress.
    pub async fn pid(&mut self) -> Result<u32> {
        Ok(self.hello().await?.pid)
    }

    /// Replaces the configuration. Once this returns, all new requests use it.
    pub async fn apply(&mut self, config: &Config) -> Result<Applied> {
        let config = Box::new(config.clone());
        self.ports = config
            .listeners
            .iter()
            .map(|listener| listener.port)
            .collect();
        let mut applied = match self.ask(&Request::Configure(config)).await? {
            Reply::Applied(applied) => applied,
            other => return Err(unexpected(&other)),
        };
        if self.bind(&applied.unbound).await? {
            let stats = self.ask_for_stats().await?;
            applied.problems = stats.problems;
            applied.unbound = stats.unbound;
        }
        let older = self.older.clone().map(Problem::general);
        applied.problems.extend(older);
        Ok(applied)
    }

    /// Returns its statistics. Ports that could not be bound for [`Client::apply`] are tried again.
    pub async fn stats(&mut self) -> Result<Stats> {
        let stats = self.ask_for_stats().await?;
        if self.bind(&stats.unbound).await? {
            return self.ask_for_stats().await;
        }
        Ok(stats)
    }

    /// Has the tasks of these services probed for the next few seconds, because an update is judged
    /// by them. The results are in the [statistics](Client::stats).
    pub async fn probe(&mut self, services: Vec<String>) -> Result<()> {
        match self.ask(&Request::Probe(services)).await? {
            Reply::Noted => Ok(()),
            other => Err(unexpected(&other)),
        }
    }

    /// Returns the counters of all sites.
    pub async fn traffic(&mut self) -> Result<Vec<(SiteKey, SiteTraffic)>> {
        match self.ask(&Request::Traffic).await? {
            Reply::Traffic(sites) => Ok(sites),
            other => Err(unexpected(&other)),
        }
    }

    async fn ask_for_stats(&mut self) -> Result<Stats> {
        match self.ask(&Request::Stats).await? {
            Reply::Stats(stats) => Ok(*stats),
            other => Err(unexpected(&other)),
        }
    }

    /// Gives the process a socket for each of these ports, or the reason why there is none. Returns
    /// whether it was told anything.
    async fn bind(&mut self, unbound: &[u16]) -> Result<bool> {
        let mut ports = self.ports.clone();
        ports.retain(|port| unbound.contains(port));
        for &port in &ports {
            let reply = match bind(port) {
                Ok(socket) => self.exchange(&Request::Listen(port), Some(socket)).await?,
                Err(error) => {
                    let reason = match error.kind() {
                        io::ErrorKind::AddrInUse => format!(
                            "port {port} is already in use: stop the program that uses it, or publish another port"
                        ),
                        _ => format!("listen on port {port}: {error}"),
                    };
                    self.ask(&Request::CannotListen(port, reason)).await?
                }
            };
            if !matches!(reply, Reply::Noted) {
                return Err(unexpected(&reply));
            }
        }
        Ok(!ports.is_empty())
    }

    /// Stops the ingress. It accepts no more connections, and requests in flight get up to 30
    /// seconds to finish.
    pub async fn stop(mut self) -> Result<()> {
        // A process that starts later has a name of its own, by which its clients find it.
        let names =
            control_socket::names(&self.socket).map_err(|source| self.cannot_talk(source))?;
        match self.ask(&Request::Stop).await? {
            Reply::Stopping => {}
            other => return Err(unexpected(&other)),
        }
        for name in names {
            sys::files::remove(&name).map_err(|source| self.cannot_talk(source))?;
        }
        Ok(())
    }

    async fn ask(&mut self, request: &Request) -> Result<Reply> {
        self.exchange(request, None).await
    }

    async fn exchange(&mut self, request: &Request, socket: Option<TcpListener>) -> Result<Reply> {
        let exchange = async {
            send(&mut self.stream, request).await?;
            if let Some(socket) = socket {
                send_sockets(&self.stream, &[socket.as_fd()]).await?;
            }
            receive(&mut self.stream)
                .await?
                .ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
        };
        timeout(RESPONSE_TIMEOUT, exchange)
            .await
            .unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
            .map_err(|source| self.cannot_talk(source))
    }

    fn cannot_talk(&self, source: io::Error) -> Error {
        Error::Talk {
            socket: self.socket.clone(),
            source,
        }
    }
}

fn unexpected(reply: &Reply) -> Error {
    Error::Refused(match reply {
        Reply::Refused(reason) => reason.clone(),
        _ => "unexpected response".to_owned(),
    })
}

async fn start(launcher: &[OsString], binary: &Path, socket: &Path, take_over: bool) -> Result<()> {
    let [log, _] = crate::log::log_files(socket);
    let mut words = launcher.to_vec();
    words.push(binary.into());
    let mut command = Command::new(&words[0]);
    command
        .args(&words[1..])
        .arg("--detached")
        .arg("--socket")
        .arg(socket)
        .arg("--log")
        .arg(log);
    if take_over {
        command.arg("--take-over");
    }
    command.stdin(Stdio::null());
    let started = spawn_blocking(move || StartingProcess::spawn(&mut command)?.ready()).await;
    started
        .unwrap_or_else(|error| Err(io::Error::other(error)))
        .map_err(|error| Error::Start {
            binary: binary.to_owned(),
            reason: error.to_string(),
        })
}

/// Returns a listening socket for every address of the host.
fn bind(port: u16) -> io::Result<TcpListener> {
    let socket = match TcpListener::bind((Ipv6Addr::UNSPECIFIED, port)) {
        // No IPv6 on this host.
        Err(error)
            if matches!(
                error
                    .raw_os_error()
                    .map(rustix::io::Errno::from_raw_os_error),
                Some(rustix::io::Errno::AFNOSUPPORT | rustix::io::Errno::ADDRNOTAVAIL)
            ) =>
        {
            TcpListener::bind((Ipv4Addr::UNSPECIFIED, port))
        }
        bound => bound,
    }?;
    rustix::net::listen(&socket, BACKLOG)?;
    Ok(socket)
}
