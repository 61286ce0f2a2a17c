//! Carries out the manager's requests on a node.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::path::Path;

use jiff::Timestamp;
use serde_json::json;
use sys::lock::Lock;

use super::protocol::{Identity, Inventory, Observed, Request, Response, Work};
use crate::docker::{SERVICE_ID_LABEL, load_image};
use crate::error::{Error, Result};
use crate::files::{self, Files};
use crate::mover::Context;
use crate::swarm::{mesh, written};
use crate::volumes::{self, Copies, is_from, writes_to};
use crate::{HOLDER_SUFFIX, ports};

/// Answers requests until standard input ends, or an image has been sent.
pub(crate) fn serve(context: &Context) -> Result<()> {
    let mut server = Server {
        context,
        copies: Copies::default(),
        lock: None,
    };
    for line in io::stdin().lines() {
        let request = serde_json::from_str(&line.map_err(Error::io("read", "a request"))?)?;
        let is_last = matches!(request, Request::SaveImage { .. });
        let answer = server.answer(request);
        if is_last {
            return answer.map(drop);
        }
        let line = match answer.and_then(|answer| Ok(serde_json::to_string(&answer)?)) {
            Ok(line) => line,
            Err(error) => serde_json::to_string(&Response::Failed {
                message: sys::error::chain(&error),
            })?,
        };
        writeln!(io::stdout(), "{line}").map_err(Error::io("send", "an answer"))?;
    }
    Ok(())
}

struct Server<'a> {
    context: &'a Context,
    copies: Copies,
    lock: Option<Lock>,
}

impl Server<'_> {
    fn answer(&mut self, request: Request) -> Result<Response> {
        let context = self.context;
        let Context { docker, engine, .. } = context;
        let done = |()| Response::Done;
        match request {
            Request::Identify => Ok(Response::Identify(Identity::of(docker.info.node_id()))),
            Request::Survey => Ok(Response::Survey(Box::new(self.survey()?))),
            Request::FreeBytes => volumes::free_bytes(engine).map(Response::FreeBytes),
            Request::Tasks { services } => self.tasks(&services).map(Response::Tasks),
            Request::Observe { container } => {
                Ok(Response::Observe(self.observe(&container)?.map(Box::new)))
            }
            Request::Listening { container } => self.listening(&container).map(Response::Listening),
            Request::Protect { stacks } => written::protect(engine, &stacks).map(done),
            Request::WrittenInMini { stacks, save } => {
                self.lock()?;
                written::in_mini(context, &stacks, save).map(Response::WrittenInMini)
            }
            Request::WrittenInSwarm { container, known } => {
                self.lock()?;
                written::in_swarm(context, &container, &known).map(Response::WrittenInSwarm)
            }
            Request::RemoveTasks { stacks } => written::remove(engine, &stacks).map(done),
            Request::NotListening { ports_by_service } => self
                .not_listening(&ports_by_service)
                .map(Response::NotListening),
            Request::Share { ports, is_wanted } => {
                mesh::share(engine.networks().of_node(), &ports, is_wanted).map(done)
            }
            Request::NotForwarded { ports } => {
                mesh::not_forwarded(&ports).map(Response::NotForwarded)
            }
            Request::Bypass { ports, is_wanted } => mesh::set_bypass(&ports, is_wanted).map(done),
            Request::Drain { containers } => self.drain(&containers).map(done),
            Request::ReadFile { container, path } => {
                self.read_file(&container, &path).map(Response::ReadFile)
            }
            Request::SaveImage { id } => self.save_image(&id).map(done),
            Request::Prepare { attempt, work } => self.prepare(&attempt, &work).map(done),
            Request::Complete => self.copies.complete(engine, docker).map(Response::Complete),
            Request::CheckUnchanged { volumes, completed } => {
                volumes::check_unchanged(&volumes, completed).map(done)
            }
            Request::Writer { attempt, stacks } => {
                self.writer(&attempt, &stacks).map(Response::Writer)
            }
            Request::Release {
                attempt,
                completed,
                stacks,
            } => self
                .release(&attempt, completed, &stacks)
                .map(Response::Release),
        }
    }

    fn survey(&self) -> Result<Inventory> {
        let Context { docker, engine, .. } = self.context;
        let mut containers = Vec::new();
        for listed in docker.running_containers()? {
            containers.extend(self.observe(&listed.id)?);
        }
        let listens = containers
            .iter()
            .map(|Observed { inspect, .. }| (inspect.id().to_owned(), ports::listening(inspect)))
            .collect();
        Ok(Inventory {
            containers,
            listens,
            volumes: volumes::survey(docker, engine)?,
            volumes_in_mini: engine
                .volumes()
                .list()?
                .into_iter()
                .map(|volume| volume.name)
                .collect(),
            docker: self.context.docker_paths(),
            can_bypass_mesh: mesh::can_bypass()?,
        })
    }

    fn tasks(&self, services: &BTreeSet<String>) -> Result<Vec<String>> {
        let running = self.context.docker.running_containers()?;
        let tasks = running.into_iter().filter(|container| {
            let service = container.labels.get(SERVICE_ID_LABEL);
            service.is_some_and(|service| services.contains(service))
        });
        Ok(tasks.map(|task| task.id).collect())
    }

    fn observe(&self, id: &str) -> Result<Option<Observed>> {
        let docker = &self.context.docker;
        let Some(inspect) = docker.find_container(id)? else {
            return Ok(None);
        };
        let files = Files::of(docker, &inspect)?;
        Ok(Some(Observed { inspect, files }))
    }

    fn listening(&self, id: &str) -> Result<BTreeSet<u16>> {
        let container = self.context.docker.find_container(id)?;
        Ok(container.as_ref().map(ports::listening).unwrap_or_default())
    }

    fn not_listening(
        &self,
        ports_by_service: &BTreeMap<String, BTreeSet<u16>>,
    ) -> Result<Option<String>> {
        let running = self.context.engine.containers().list(false)?;
        Ok(running.iter().find_map(|container| {
            let expected = ports_by_service.get(service_of(container)?)?;
            ports::missing(container, expected)
        }))
    }

    fn drain(&self, containers: &[String]) -> Result<()> {
        let mut pids = Vec::new();
        for id in containers {
            if let Some(container) = self.context.docker.find_container(id)? {
                pids.extend(container.pid());
            }
        }
        ports::drain(&pids);
        Ok(())
    }

    fn read_file(&self, id: &str, path: &Path) -> Result<Vec<u8>> {
        let container = self.context.docker.container(id)?;
        files::read(&container, path).map_err(Error::io("read a task's", path.display()))
    }

    fn save_image(&self, id: &str) -> Result<()> {
        let mut archive = self.context.docker.save(id)?;
        io::copy(&mut archive, &mut io::stdout()).map_err(Error::io("send image", id))?;
        Ok(())
    }

    fn prepare(&mut self, attempt: &str, work: &Work) -> Result<()> {
        let Context { docker, engine, .. } = self.context;
        self.lock()?;
        for image in &work.images {
            load_image(engine, image, || docker.save(image))?;
        }
        for volume in &work.held {
            self.hold(volume, work.images.first())?;
        }
        self.copies = Copies::create(engine, attempt, &work.volumes)?;
        self.copies.fill(engine)
    }

    /// Creates a container that uses an anonymous volume, so that Docker does not delete it.
    fn hold(&self, volume: &str, image: Option<&String>) -> Result<()> {
        let docker = &self.context.docker;
        let name = format!("volume-{volume}{HOLDER_SUFFIX}");
        if docker.find_container(&name)?.is_some() {
            return Ok(());
        }
        let mount = json!({
            "Type": "volume",
            "Source": volume,
            "Target": "/held",
            "VolumeOptions": {"NoCopy": true},
        });
        let body = json!({
            "Image": image,
            "Entrypoint": ["never-started"],
            "HostConfig": {"Mounts": [mount]},
        });
        docker.post(&format!("/containers/create?name={name}"), Some(&body))
    }

    fn writer(&self, attempt: &str, stacks: &BTreeSet<String>) -> Result<Option<String>> {
        let engine = &self.context.engine;
        let mut copies = engine.volumes().list()?;
        copies.retain(|copy| is_from(&copy.labels, attempt));
        let running = engine.containers().list(false)?;
        let writer = running.iter().find(|container| {
            written::is_task_of(stacks, container)
                || copies.iter().any(|copy| writes_to(container, &copy.name))
        });
        Ok(writer.map(|container| container.name().to_owned()))
    }

    fn release(
        &mut self,
        attempt: &str,
        completed: Option<Timestamp>,
        stacks: &BTreeSet<String>,
    ) -> Result<Vec<String>> {
        self.lock()?;
        let engine = &self.context.engine;
        let mut kept = volumes::release(engine, attempt, completed)?;
        for volume in engine.volumes().list()? {
            let is_of_stack = stacks
                .iter()
                .any(|stack| volume.name.starts_with(&format!("{stack}_")));
            if let Some(time) = completed
                && is_of_stack
                && !is_from(&volume.labels, attempt)
            {
                kept.push(volumes::describe_kept(&volume, time)?);
            }
        }
        Ok(kept)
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

/// Returns the name of the service of a task of mini.
fn service_of(container: &engine::Container) -> Option<&String> {
    container.record.labels.get("com.docker.swarm.service.name")
}
