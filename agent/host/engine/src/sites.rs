//! Containers behind the HTTP ingress of this host. `minictl internal sites` configures that from
//! their records, and runs while it is needed: see the crate `sites`.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, BufReader, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use diagnosis::{Kind, Object, Problem, Subject};
use nix::poll::{PollFd, PollFlags, poll};
use serde::Deserialize;
use sys::background::StartingProcess;
use sys::files::{self, Durable, if_there};

use crate::base::Base;
use crate::error::{Error, Result};
use crate::record::Record;

const TIMEOUT: Duration = Duration::from_secs(20);
const RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// Returns the subject of the problems of a site, from its
/// [`HttpSite::service`](crate::HttpSite::service).
pub fn site_subject(service: &str) -> Subject {
    Subject::Service(Object::new(service, service))
}

/// An entry of the controller's reply. A controller outlives the upgrade of its program.
#[derive(Deserialize)]
#[serde(untagged)]
enum Reply {
    Current(Problem),
    Earlier {
        service: String,
        text: String,
        of_certificate: bool,
    },
}

impl From<Reply> for Problem {
    fn from(reply: Reply) -> Problem {
        match reply {
            Reply::Current(problem) => problem,
            Reply::Earlier {
                service,
                text,
                of_certificate,
            } => {
                let kind = if of_certificate {
                    Kind::Certificate
                } else {
                    Kind::Site
                };
                Problem::new(site_subject(&service), kind, text)
            }
        }
    }
}

/// The sites behind the ingress of a host that serves its own projects.
#[derive(Debug, Clone, Copy)]
pub struct Sites<'a> {
    base: &'a Base,
}

impl<'a> Sites<'a> {
    pub(crate) fn new(base: &'a Base) -> Self {
        Self { base }
    }
}

impl Sites<'_> {
    /// Where the controller answers. It reads a line with the ID of a container that is about to
    /// stop, or an empty one. It then updates the ingress, and replies with the [`Problem`]s as
    /// JSON. The socket stays if the controller is killed.
    pub fn socket(&self) -> PathBuf {
        self.base.config.run_root.join("sites/control.sock")
    }

    /// The control socket of the host's ingress, which a node of a cluster uses too.
    pub fn ingress_socket(&self) -> PathBuf {
        self.base.config.ingress_socket()
    }

    /// While this file is locked, a container on standby gets the requests of its site, in place of
    /// its predecessor. The file is removed with the container.
    pub fn trial_lock(&self, id: &str) -> PathBuf {
        self.base.layout.trial_lock(id)
    }

    /// Returns the page that [`Sites::set_maintenance_page`] has given a service.
    pub fn maintenance_page(&self, service: &str) -> Result<Option<String>> {
        let Some(path) = self.maintenance_file(service) else {
            return Ok(None);
        };
        if_there(fs::read_to_string(&path)).map_err(Error::io("read", &path))
    }

    /// Makes the sites of a project's service answer with a page, or with `None`, serve again.
    /// Returns when the ingress does so.
    pub fn set_maintenance_page(&self, service: &str, page: Option<&str>) -> Result<()> {
        let path = self.maintenance_file(service).ok_or_else(|| {
            Error::Environment(format!("{service} is not a service of a project"))
        })?;
        let written = match page {
            Some(page) => fs::create_dir_all(path.with_file_name(""))
                .and_then(|()| files::replace(&path, page.as_bytes(), Durable::Yes)),
            None => files::remove(&path).map(drop),
        };
        written.map_err(Error::io("write", &path))?;

        self.problems().map(drop)
    }

    /// It is beside the records of the project's deployments, so that it goes with them.
    fn maintenance_file(&self, service: &str) -> Option<PathBuf> {
        let (project, service) = service.split_once('/')?;
        let directory = self.base.config.deployments().join(project);
        Some(directory.join(format!("{service}.maintenance")))
    }

    /// Opens the ports of this host's ingress in other firewalls.
    pub fn open_ports(&self, ports: &BTreeSet<u16>) -> Result<()> {
        Ok(self
            .base
            .networks
            .open_ports(network::Ingress::Host, ports)?)
    }

    /// Brings the ingress up to date if one should run, and returns its problems.
    pub fn problems(&self) -> Result<Vec<Problem>> {
        if self.socket().exists() {
            self.sync()
        } else {
            Ok(Vec::new())
        }
    }

    /// The last step of the controller. It waits for the proxy that it has stopped, so that their
    /// cgroup can be removed.
    pub fn end(&self, proxy: Option<OwnedFd>) {
        if let Some(process) = proxy {
            // Otherwise a later command removes it.
            let _ = poll(
                &mut [PollFd::new(process.as_fd(), PollFlags::POLLIN)],
                u16::MAX,
            );
        }
        runtime::detach::end(&self.base.config.cgroup_parent);
    }

    /// Starts the controller again if it was killed.
    pub(crate) fn revive(&self) -> Result<()> {
        let socket = self.socket();
        if socket.exists() && !sys::lock::is_held(&socket.with_extension("lock")).unwrap_or(true) {
            self.sync()?;
        }
        Ok(())
    }

    /// Tells the ingress that a container has started, has taken over, or is gone.
    pub(crate) fn update(&self, record: &Record) -> Result<()> {
        record
            .spec
            .http
            .as_ref()
            .map_or(Ok(()), |_| self.sync().map(drop))
    }

    /// Tells the ingress that a container is about to stop. It must stop even if that fails;
    /// [`Sites::problems`] reports an ingress that doesn't answer.
    pub(crate) fn leave(&self, record: &Record) {
        if record.spec.http.is_some() {
            let _ = self.call(Some(&record.id));
        }
    }

    /// Brings the ingress up to date, and returns its problems. Starts the controller if none runs.
    pub fn sync(&self) -> Result<Vec<Problem>> {
        self.call(None)
    }

    /// Calls the controller. `leaving` is the ID of a container that is about to stop.
    fn call(&self, leaving: Option<&str>) -> Result<Vec<Problem>> {
        let ask = || -> io::Result<Vec<Problem>> {
            let mut stream = UnixStream::connect(self.socket())?;
            stream.set_read_timeout(Some(TIMEOUT))?;
            writeln!(stream, "{}", leaving.unwrap_or_default())?;
            let replies: Vec<Reply> = serde_json::from_reader(BufReader::new(stream))?;
            Ok(replies.into_iter().map(Problem::from).collect())
        };
        let deadline = Instant::now() + TIMEOUT;
        let words = [self.base.launcher(), self.base.internal_command("sites")].concat();
        loop {
            match ask() {
                Err(_) if Instant::now() < deadline => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    let text = format!("no answer within {TIMEOUT:?}; repeat the command");
                    let timeout = io::Error::new(io::ErrorKind::TimedOut, text);
                    return Err(Error::io("configure", "the ingress")(timeout));
                }
                answer => return answer.map_err(Error::io("configure", "the ingress")),
            }
            let starting = StartingProcess::spawn(
                Command::new(&words[0])
                    .args(&words[1..])
                    .stdin(Stdio::null()),
            );
            starting
                .and_then(StartingProcess::ready)
                .map_err(Error::io("start", "the ingress"))?;
            std::thread::sleep(RETRY_INTERVAL);
        }
    }
}
