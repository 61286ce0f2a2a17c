//! The work on each node of a Swarm. The manager starts `minictl adopt --node` there, and they
//! exchange lines of JSON. That process lives for the whole move, because it knows what its copies
//! contain.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::{Mutex, PoisonError};

use jiff::Timestamp;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sys::lock::Lock;

use super::{mesh, written};
use crate::docker::{Json, load_image};
use crate::error::{Error, Result, fail};
use crate::files::{self, Files};
use crate::mover::Context;
use crate::plan::DockerPaths;
use crate::volumes::{self, Copies, Volume, is_from, writes_to};
use crate::{HOLDER_SUFFIX, ports};

/// The label of a task's container with the ID of its service.
pub(super) const SERVICE_ID: &str = "com.docker.swarm.service.id";

#[derive(Serialize, Deserialize)]
pub(super) enum Request {
    /// Answers with the node's ID in the Swarm, and mini's version.
    Identify,
    /// Answers with [`Inventory`].
    Survey,
    /// See [`volumes::free_bytes`].
    FreeBytes,
    /// Answers with the IDs of the containers that run for these services of the Swarm.
    Tasks(BTreeSet<String>),
    /// Answers with one item of [`Inventory::containers`], unless that container is gone.
    Observe(String),
    /// Answers with the TCP ports on which a container of Docker listens.
    Listening(String),
    /// See [`written::protect`].
    Protect(BTreeSet<String>),
    /// See [`written::in_mini`].
    WrittenInMini {
        stacks: BTreeSet<String>,
        save: bool,
    },
    /// See [`written::in_swarm`].
    WrittenInSwarm {
        container: String,
        known: BTreeSet<PathBuf>,
    },
    /// See [`written::remove`].
    RemoveTasks(BTreeSet<String>),
    /// Names a task of mini that does not listen yet on the TCP ports given for its service.
    NotListening(BTreeMap<String, BTreeSet<u16>>),
    /// See [`mesh::share`].
    Share(mesh::Ports, bool),
    /// See [`mesh::not_forwarded`].
    NotForwarded(mesh::Ports),
    /// See [`mesh::set_bypass`].
    Bypass(mesh::Ports, bool),
    /// Waits for the clients of those of these containers of Docker that run here.
    Drain(Vec<String>),
    /// Answers with the content of a file in a running container.
    Read {
        container: String,
        path: PathBuf,
    },
    /// Answers with the bare archive of an image, and ends.
    Save(String),
    Prepare {
        attempt: String,
        work: Work,
    },
    /// See [`Copies::complete`].
    Complete,
    /// See [`volumes::check_unchanged`].
    CheckUnchanged(Vec<Volume>, Timestamp),
    /// Answers with the name of a container of mini that writes to a copy or is a task of these
    /// stacks, if there is one.
    Writer {
        attempt: String,
        stacks: BTreeSet<String>,
    },
    /// See [`volumes::release`]. Also names the volumes that mini has created for these stacks.
    Release {
        attempt: String,
        completed: Option<Timestamp>,
        stacks: BTreeSet<String>,
    },
}

/// The containers and volumes of a node before a move.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Inventory {
    /// The output of `docker inspect` for each running container, and its files.
    pub(super) containers: Vec<(Value, Files)>,
    /// The TCP ports on which each of them listens, by its ID.
    pub(super) listens: BTreeMap<String, BTreeSet<u16>>,
    pub(super) volumes: BTreeMap<String, Volume>,
    /// The names of mini's volumes.
    pub(super) volumes_in_mini: BTreeSet<String>,
    pub(super) docker: DockerPaths,
    /// See [`mesh::can_bypass`].
    pub(super) can_bypass_mesh: bool,
}

/// What a node does for a group before its services stop.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Work {
    pub(super) volumes: Vec<Volume>,
    /// Docker's IDs of the images of its tasks.
    pub(super) images: BTreeSet<String>,
    /// Anonymous volumes, which Swarm would delete with their tasks.
    pub(super) held: BTreeSet<String>,
}

/// The manager's end of a connection.
pub(super) struct Session {
    node: String,
    process: Mutex<(Child, BufReader<ChildStdout>)>,
}

impl Session {
    /// `minictl` is the command that runs that program on the node.
    pub(super) fn open(node: &str, mut minictl: Command) -> Result<Session> {
        // A hangup of the terminal must not reach it.
        minictl.process_group(0);
        let spawned = minictl.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut child = spawned.map_err(Error::io("start", minictl.get_program().display()))?;
        let output = BufReader::new(child.stdout.take().expect("its output is piped"));
        Ok(Session {
            node: node.to_owned(),
            process: Mutex::new((child, output)),
        })
    }

    pub(super) fn ask<T: DeserializeOwned>(&self, request: &Request) -> Result<T> {
        self.send(request)?;
        let node = &self.node;
        let mut line = String::new();
        let mut process = self.process.lock().unwrap_or_else(PoisonError::into_inner);
        if process
            .1
            .read_line(&mut line)
            .map_err(Error::io("read from", node))?
            == 0
        {
            fail!(
                "the connection to {node} has ended; `ssh root@ADDRESS minictl version` must work without asking anything"
            );
        }
        serde_json::from_str::<std::result::Result<T, String>>(&line)?
            .map_err(|why| Error::Failed(format!("{node}: {why}")))
    }

    /// Sends a request whose answer the caller reads.
    pub(super) fn send(&self, request: &Request) -> Result<()> {
        let line = serde_json::to_string(request)? + "\n";
        let process = self.process.lock().unwrap_or_else(PoisonError::into_inner);
        let mut input = process.0.stdin.as_ref().expect("its input is piped");
        input
            .write_all(line.as_bytes())
            .map_err(Error::io("write to", &self.node))
    }
}

impl Read for Session {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.process
            .get_mut()
            .unwrap_or_else(PoisonError::into_inner)
            .1
            .read(buffer)
    }
}

/// Answers requests until standard input ends.
pub(crate) fn serve(context: &Context) -> Result<()> {
    let mut server = Server {
        context,
        copies: Copies::default(),
        lock: None,
    };
    for line in io::stdin().lines() {
        let request = serde_json::from_str(&line.map_err(Error::io("read", "a request"))?)?;
        let is_last = matches!(request, Request::Save(_));
        let answer = server.answer(request);
        if is_last {
            return answer.map(drop);
        }
        let answer = serde_json::to_string(&answer.map_err(|error| sys::error::chain(&error)))?;
        writeln!(io::stdout(), "{answer}").map_err(Error::io("send", "an answer"))?;
    }
    Ok(())
}

struct Server<'a> {
    context: &'a Context,
    copies: Copies,
    lock: Option<Lock>,
}

impl Server<'_> {
    fn answer(&mut self, request: Request) -> Result<Value> {
        let Context { docker, engine, .. } = self.context;
        Ok(match request {
            Request::Identify => json!([docker.info["Swarm"]["NodeID"], env!("CARGO_PKG_VERSION")]),
            Request::FreeBytes => json!(volumes::free_bytes(engine)?),
            Request::Survey => {
                let mut containers = Vec::new();
                for id in docker
                    .get("/containers/json")?
                    .items()
                    .map(|container| container["Id"].text())
                {
                    containers.extend(self.observe(id)?);
                }
                serde_json::to_value(Inventory {
                    listens: containers
                        .iter()
                        .map(|(container, _)| {
                            (container["Id"].string(), ports::listening(container))
                        })
                        .collect(),
                    containers,
                    volumes: volumes::survey(docker, engine)?,
                    volumes_in_mini: engine
                        .volumes()?
                        .into_iter()
                        .map(|volume| volume.name)
                        .collect(),
                    docker: self.context.docker_paths(),
                    can_bypass_mesh: mesh::can_bypass()?,
                })?
            }
            Request::Tasks(services) => {
                let running = docker.get("/containers/json")?;
                running
                    .items()
                    .filter(|container| services.contains(container["Labels"][SERVICE_ID].text()))
                    .map(|container| container["Id"].text())
                    .collect()
            }
            Request::Observe(id) => serde_json::to_value(self.observe(&id)?)?,
            Request::Listening(id) => json!(
                docker
                    .container(&id)?
                    .as_ref()
                    .map(ports::listening)
                    .unwrap_or_default()
            ),
            Request::Protect(stacks) => json!(written::protect(engine, &stacks)?),
            Request::WrittenInMini { stacks, save } => {
                self.lock()?;
                json!(written::in_mini(self.context, &stacks, save)?)
            }
            Request::WrittenInSwarm { container, known } => {
                self.lock()?;
                json!(written::in_swarm(self.context, &container, &known)?)
            }
            Request::RemoveTasks(stacks) => json!(written::remove(engine, &stacks)?),
            Request::NotListening(services) => {
                let running = engine.containers(false)?;
                running
                    .iter()
                    .find_map(|container| {
                        ports::missing(container, services.get(service_of(container)?)?)
                    })
                    .into()
            }
            Request::Share(ports, is_wanted) => {
                mesh::share(engine.node_networks(), &ports, is_wanted)?;
                Value::Null
            }
            Request::NotForwarded(ports) => json!(mesh::not_forwarded(&ports)?),
            Request::Bypass(ports, is_wanted) => {
                mesh::set_bypass(&ports, is_wanted)?;
                Value::Null
            }
            Request::Drain(containers) => {
                let mut pids = Vec::new();
                for id in &containers {
                    pids.extend(docker.container(id)?.as_ref().and_then(ports::pid_of));
                }
                ports::drain(&pids);
                Value::Null
            }
            Request::Read { container, path } => {
                let inspect = docker.get(&format!("/containers/{container}/json"))?;
                let content = files::read(&inspect, &path);
                content
                    .map_err(Error::io("read a task's", path.display()))?
                    .into()
            }
            Request::Save(image) => {
                let sent = io::copy(&mut docker.save(&image)?, &mut io::stdout());
                json!(sent.map_err(Error::io("send image", image))?)
            }
            Request::Prepare { attempt, work } => {
                self.lock()?;
                for image in &work.images {
                    load_image(engine, image, || docker.save(image))?;
                }
                for volume in &work.held {
                    let name = format!("volume-{volume}{HOLDER_SUFFIX}");
                    if docker.container(&name)?.is_none() {
                        let mount = json!({"Type": "volume", "Source": volume, "Target": "/held", "VolumeOptions": {"NoCopy": true}});
                        let body = json!({"Image": work.images.first(), "Entrypoint": ["never-started"], "HostConfig": {"Mounts": [mount]}});
                        docker.post(&format!("/containers/create?name={name}"), &body)?;
                    }
                }
                self.copies = Copies::create(engine, &attempt, &work.volumes)?;
                self.copies.fill(engine)?;
                Value::Null
            }
            Request::Complete => json!(self.copies.complete(engine, docker)?),
            Request::CheckUnchanged(volumes, completed) => {
                volumes::check_unchanged(&volumes, completed)?;
                Value::Null
            }
            Request::Writer { attempt, stacks } => {
                let mut copies = engine.volumes()?;
                copies.retain(|copy| is_from(&copy.labels, &attempt));
                let running = engine.containers(false)?;
                let writer = running.iter().find(|container| {
                    written::is_task_of(&stacks, container)
                        || copies.iter().any(|copy| writes_to(container, &copy.name))
                });
                json!(writer.map(|container| container.name()))
            }
            Request::Release {
                attempt,
                completed,
                stacks,
            } => {
                self.lock()?;
                let mut kept = volumes::release(engine, &attempt, completed)?;
                for volume in engine.volumes()? {
                    let is_of_stack = stacks
                        .iter()
                        .any(|stack| volume.name.starts_with(&format!("{stack}_")));
                    if let Some(time) = completed
                        && is_of_stack
                        && !is_from(&volume.labels, &attempt)
                    {
                        kept.push(volumes::describe_kept(&volume, time)?);
                    }
                }
                json!(kept)
            }
        })
    }

    fn observe(&self, id: &str) -> Result<Option<(Value, Files)>> {
        let docker = &self.context.docker;
        let Some(inspect) = docker.container(id)? else {
            return Ok(None);
        };
        let files = Files::of(docker, &inspect)?;
        Ok(Some((inspect, files)))
    }

    /// Waits for the process of a manager that was killed, which may still be copying.
    fn lock(&mut self) -> Result<()> {
        if self.lock.is_none() {
            let directory = self.context.directory();
            let lock = sys::files::create_private_directory(&directory)
                .and_then(|()| Lock::wait(sys::lock::open(&directory.join("node.lock"))?));
            self.lock = Some(lock.map_err(Error::io("lock", directory.display()))?);
        }
        Ok(())
    }
}

/// The name of the service of a task of mini.
fn service_of(container: &engine::Container) -> Option<&String> {
    container.record.labels.get("com.docker.swarm.service.name")
}
