//! Sends the manager's requests to one node.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};

use jiff::Timestamp;

use super::protocol::{Identity, Inventory, Observed, Request, Response, Work};
use crate::error::{Error, Result, fail};
use crate::json;
use crate::swarm::mesh;
use crate::swarm::written::StoppedTask;
use crate::volumes::Volume;

/// Holds the manager's end of the connection to a node.
pub(crate) struct Session {
    node: String,
    process: Mutex<Process>,
}

struct Process {
    child: Child,
    output: BufReader<ChildStdout>,
}

impl Session {
    /// Connects to a node. `minictl` is the command that runs `minictl adopt --node` there.
    pub(crate) fn open(node: &str, mut minictl: Command) -> Result<Session> {
        // A hangup of the terminal must not reach it.
        minictl.process_group(0);
        let spawned = minictl.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut child = spawned.map_err(Error::io("start", minictl.get_program().display()))?;
        let output = BufReader::new(child.stdout.take().expect("its output is piped"));
        Ok(Session {
            node: node.to_owned(),
            process: Mutex::new(Process { child, output }),
        })
    }

    /// Returns the host name of the node.
    pub(crate) fn name(&self) -> &str {
        &self.node
    }

    /// Returns whether this is Swarm's node `id`, and has the same version of mini as the manager.
    pub(crate) fn identify(&self, id: &str) -> Result<bool> {
        match self.ask(&Request::Identify)? {
            Response::Identify(identity) => Ok(identity == Identity::of(Some(id))),
            _ => Err(self.wrong_answer()),
        }
    }

    /// Lists the containers and volumes of the node.
    pub(crate) fn survey(&self) -> Result<Inventory> {
        match self.ask(&Request::Survey)? {
            Response::Survey(inventory) => Ok(*inventory),
            _ => Err(self.wrong_answer()),
        }
    }

    /// Returns the bytes that are available for mini's volumes.
    pub(crate) fn free_bytes(&self) -> Result<u64> {
        match self.ask(&Request::FreeBytes)? {
            Response::FreeBytes(bytes) => Ok(bytes),
            _ => Err(self.wrong_answer()),
        }
    }

    /// Returns the IDs of the containers that run for these services of the Swarm.
    pub(crate) fn tasks(&self, services: &BTreeSet<String>) -> Result<Vec<String>> {
        let request = Request::Tasks {
            services: services.clone(),
        };
        match self.ask(&request)? {
            Response::Tasks(containers) => Ok(containers),
            _ => Err(self.wrong_answer()),
        }
    }

    /// Inspects a container of Docker and its files, unless it is gone.
    pub(crate) fn observe(&self, container: &str) -> Result<Option<Box<Observed>>> {
        let request = Request::Observe {
            container: container.to_owned(),
        };
        match self.ask(&request)? {
            Response::Observe(observed) => Ok(observed),
            _ => Err(self.wrong_answer()),
        }
    }

    /// Returns the TCP ports on which a container of Docker listens.
    pub(crate) fn listening(&self, container: &str) -> Result<BTreeSet<u16>> {
        let request = Request::Listening {
            container: container.to_owned(),
        };
        match self.ask(&request)? {
            Response::Listening(ports) => Ok(ports),
            _ => Err(self.wrong_answer()),
        }
    }

    /// Keeps mini's node from removing the containers of these stacks.
    pub(crate) fn protect(&self, stacks: &BTreeSet<String>) -> Result<()> {
        let request = Request::Protect {
            stacks: stacks.clone(),
        };
        self.carry_out(&request)
    }

    /// Describes the files that mini's tasks of these stacks have written outside their volumes.
    /// With `save`, it first writes each such task to an archive.
    pub(crate) fn written_in_mini(
        &self,
        stacks: &BTreeSet<String>,
        save: bool,
    ) -> Result<Vec<String>> {
        let request = Request::WrittenInMini {
            stacks: stacks.clone(),
            save,
        };
        match self.ask(&request)? {
            Response::WrittenInMini(lines) => Ok(lines),
            _ => Err(self.wrong_answer()),
        }
    }

    /// Saves a stopped task of the Swarm if it has written paths that are not `known`.
    pub(crate) fn written_in_swarm(
        &self,
        container: &str,
        known: &BTreeSet<PathBuf>,
    ) -> Result<StoppedTask> {
        let request = Request::WrittenInSwarm {
            container: container.to_owned(),
            known: known.clone(),
        };
        match self.ask(&request)? {
            Response::WrittenInSwarm(task) => Ok(task),
            _ => Err(self.wrong_answer()),
        }
    }

    /// Removes mini's stopped containers of these stacks.
    pub(crate) fn remove_tasks(&self, stacks: &BTreeSet<String>) -> Result<()> {
        let request = Request::RemoveTasks {
            stacks: stacks.clone(),
        };
        self.carry_out(&request)
    }

    /// Names a task of mini that does not listen yet on the TCP ports of its service.
    pub(crate) fn not_listening(
        &self,
        ports_by_service: &BTreeMap<String, BTreeSet<u16>>,
    ) -> Result<Option<String>> {
        let request = Request::NotListening {
            ports_by_service: ports_by_service.clone(),
        };
        match self.ask(&request)? {
            Response::NotListening(why) => Ok(why),
            _ => Err(self.wrong_answer()),
        }
    }

    /// Lets mini's node prepare its rules for these ports while dockerd holds them, or ends that.
    pub(crate) fn share(&self, ports: &mesh::Ports, is_wanted: bool) -> Result<()> {
        let request = Request::Share {
            ports: ports.clone(),
            is_wanted,
        };
        self.carry_out(&request)
    }

    /// Returns one of these ports for which mini's node has no rules yet.
    pub(crate) fn not_forwarded(&self, ports: &mesh::Ports) -> Result<Option<u16>> {
        let request = Request::NotForwarded {
            ports: ports.clone(),
        };
        match self.ask(&request)? {
            Response::NotForwarded(port) => Ok(port),
            _ => Err(self.wrong_answer()),
        }
    }

    /// Leaves new connections to these ports to mini, or gives them back to Swarm's mesh.
    pub(crate) fn bypass(&self, ports: &mesh::Ports, is_wanted: bool) -> Result<()> {
        let request = Request::Bypass {
            ports: ports.clone(),
            is_wanted,
        };
        self.carry_out(&request)
    }

    /// Waits for the clients of these containers of Docker, as far as they run on the node.
    pub(crate) fn drain(&self, containers: &[String]) -> Result<()> {
        let request = Request::Drain {
            containers: containers.to_vec(),
        };
        self.carry_out(&request)
    }

    /// Returns the content of a file in a running container of Docker.
    pub(crate) fn read_file(&self, container: &str, path: &Path) -> Result<Vec<u8>> {
        let request = Request::ReadFile {
            container: container.to_owned(),
            path: path.to_owned(),
        };
        match self.ask(&request)? {
            Response::ReadFile(content) => Ok(content),
            _ => Err(self.wrong_answer()),
        }
    }

    /// Returns the archive of an image of Docker. The node sends nothing else, and then ends.
    pub(crate) fn save_image(self, id: &str) -> Result<impl Read + Send + use<>> {
        self.send(&Request::SaveImage { id: id.to_owned() })?;
        Ok(self)
    }

    /// Loads the images, keeps the anonymous volumes, and copies most of the data.
    pub(crate) fn prepare(&self, attempt: &str, work: Work) -> Result<()> {
        let request = Request::Prepare {
            attempt: attempt.to_owned(),
            work,
        };
        self.carry_out(&request)
    }

    /// Makes the copies exact and durable, and returns when that was by the node's clock.
    pub(crate) fn complete(&self) -> Result<Timestamp> {
        match self.ask(&Request::Complete)? {
            Response::Complete(time) => Ok(time),
            _ => Err(self.wrong_answer()),
        }
    }

    /// Fails if Docker's volumes were written to after their copies were `completed`.
    pub(crate) fn check_unchanged(&self, volumes: &[Volume], completed: Timestamp) -> Result<()> {
        let request = Request::CheckUnchanged {
            volumes: volumes.to_vec(),
            completed,
        };
        self.carry_out(&request)
    }

    /// Names a running container of mini that writes to a copy or is a task of these stacks.
    pub(crate) fn writer(
        &self,
        attempt: &str,
        stacks: &BTreeSet<String>,
    ) -> Result<Option<String>> {
        let request = Request::Writer {
            attempt: attempt.to_owned(),
            stacks: stacks.clone(),
        };
        match self.ask(&request)? {
            Response::Writer(name) => Ok(name),
            _ => Err(self.wrong_answer()),
        }
    }

    /// Removes the copies that were never in use. Describes the others, and the volumes that mini
    /// has created for these stacks.
    pub(crate) fn release(
        &self,
        attempt: &str,
        completed: Option<Timestamp>,
        stacks: &BTreeSet<String>,
    ) -> Result<Vec<String>> {
        let request = Request::Release {
            attempt: attempt.to_owned(),
            completed,
            stacks: stacks.clone(),
        };
        match self.ask(&request)? {
            Response::Release(lines) => Ok(lines),
            _ => Err(self.wrong_answer()),
        }
    }

    fn carry_out(&self, request: &Request) -> Result<()> {
        match self.ask(request)? {
            Response::Done => Ok(()),
            _ => Err(self.wrong_answer()),
        }
    }

    fn ask(&self, request: &Request) -> Result<Response> {
        self.send(request)?;
        let node = &self.node;
        let mut line = String::new();
        let read = self.process().output.read_line(&mut line);
        if read.map_err(Error::io("read from", node))? == 0 {
            fail!(
                "the connection to {node} has ended; `ssh root@ADDRESS minictl version` must work without asking anything"
            );
        }
        match json::parse(&line).map_err(Error::unreadable(format!("the answer of {node}")))? {
            Response::Failed { message } => fail!("{node}: {message}"),
            answer => Ok(answer),
        }
    }

    fn send(&self, request: &Request) -> Result<()> {
        let line = serde_json::to_string(request)? + "\n";
        let process = self.process();
        let mut input = process.child.stdin.as_ref().expect("its input is piped");
        input
            .write_all(line.as_bytes())
            .map_err(Error::io("write to", &self.node))
    }

    fn wrong_answer(&self) -> Error {
        Error::Failed(format!("{} has answered another request", self.node))
    }

    fn process(&self) -> MutexGuard<'_, Process> {
        self.process.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Read for Session {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.process().output.read(buffer)
    }
}
