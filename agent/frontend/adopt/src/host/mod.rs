//! Moves the containers of one host.
//!
//! A container of mini can only start when Docker has released its ports. So a group without data
//! is first started as *stand-ins*, which get the new connections until the final containers are
//! ready.

mod back;
mod changes;
mod containers;
mod plan;
mod redirect;
mod request;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use engine::{COMPOSE_PROJECT_LABEL, Container, MountKind};
use serde_json::{Value, json};
use spec::resources::Resources;
use sys::files::if_there;
use sys::parallel::in_parallel;

use self::containers::{Containers, STAND_IN};
use self::plan::{Group, Member, Observed, Survey, THIS_HOST};
use crate::docker::Json;
use crate::error::{Error, Result, fail};
use crate::files::{Files, written_in_mini};
use crate::journal::{Journal, Phase};
use crate::mover::{Context, Mover, SETTLING, wait};
use crate::plan::{Plan, list, sample, share_data};
use crate::ports::{drain, listening, pid_of};
use crate::volumes::{self, Copies, is_from, writes_to};
use crate::{HOLDER_SUFFIX, LABEL, say};

pub(crate) struct Host<'a>(&'a Context);

impl Mover for Host<'_> {
    type Group = Group;

    fn plan(&self, begun: &[Journal<Group>]) -> Result<Vec<Plan<Group>>> {
        let survey = self.survey(begun)?;
        let plans = survey.plans(self.0.options.stop_first);
        let groups = plans
            .iter()
            .map(|plan| &plan.group)
            .chain(begun.iter().map(|journal| &journal.group));
        let mut others = survey.volumes;
        for volume in groups.flat_map(|group| &group.volumes) {
            others.remove(&volume.name);
        }
        if !others.is_empty() {
            say(format!(
                "These volumes belong to no container below, and stay with Docker: {}",
                list(others.keys())
            ));
        }
        if self.0.docker.info["Swarm"]["LocalNodeState"] == "active" {
            say("This host is in a Swarm. To move its services, use --swarm on a manager.");
        }
        Ok(plans)
    }

    fn free_bytes(&self) -> Result<BTreeMap<String, u64>> {
        Ok([(THIS_HOST.to_owned(), volumes::free_bytes(&self.0.engine)?)].into())
    }

    fn apply(&self, journal: &mut Journal<Group>) -> Result<()> {
        let Context {
            docker,
            engine,
            options,
        } = self.0;
        if journal.phase < Phase::Starting {
            say("  copying volumes and images");
            // The volumes must exist before the containers, but a slow image would outdate them.
            let mut copies = Copies::create(engine, &journal.id, &journal.group.volumes)?;
            self.containers(journal, "").create(docker)?;
            copies.fill(engine)?;
            if journal.group.overlaps {
                say("  starting stand-ins");
                copies.complete(engine, docker)?;
                self.containers(journal, STAND_IN).create(docker)?;
                self.containers(journal, STAND_IN)
                    .start(options.wait_timeout)?;
            }
            self.check_unchanged(journal)?;
            journal.enter(Phase::Stopping)?;
            if journal.group.overlaps {
                self.redirect(journal)?;
            }
            self.stop_docker(journal)?;
            self.check_late_files(&journal.group)?;
            journal.group.completed = Some(copies.complete(engine, docker)?);
            journal.enter(Phase::Starting)?;
        } else if let Some(completed) = journal.group.completed {
            volumes::check_unchanged(&journal.group.volumes, completed)?;
        }
        self.check_unchanged(journal)?;
        self.check_stopped(journal)?;
        say("  starting mini's containers");
        let containers = self.containers(journal, "");
        containers.start(options.wait_timeout)?;
        // Something like a systemd unit may have started them again meanwhile.
        self.check_stopped(journal)?;
        for member in &journal.group.members {
            engine.update(
                containers.get(member)?.id(),
                &Resources::default(),
                Some(member.spec.restart),
            )?;
        }
        self.remove_stand_ins(journal)
    }

    fn check_stopped(&self, journal: &Journal<Group>) -> Result<()> {
        for running in self.0.docker.get("/containers/json")?.items() {
            for member @ Member { name, .. } in &journal.group.members {
                let is_member = running["Id"] == member.id()
                    || running["Names"]
                        .items()
                        .any(|name| *name == member.inspect["Name"]);
                if is_member && self.0.docker.is_running(running)? {
                    fail!(
                        "{name} was started again in Docker; it must not run on both sides, so run `docker stop {name}`, and turn off what starts it there"
                    );
                }
            }
        }
        Ok(())
    }

    fn missing(&self, journal: &Journal<Group>) -> Result<Option<String>> {
        let docker = &self.0.docker;
        let group = &journal.group;
        let is_idle = group.running().next().is_none();
        for member in group
            .members
            .iter()
            .filter(|member| is_idle || member.was_running())
        {
            if docker.container(member.id())?.is_none() && self.holder(journal, member)?.is_none() {
                return Ok(Some(format!(
                    "the container {} with the ID {:.12}",
                    member.name,
                    member.id()
                )));
            }
            // A stopped container doesn't keep its network from being pruned.
            for name in group.networks.iter().map(|network| &network.name) {
                let id = member.inspect["NetworkSettings"]["Networks"][name]["NetworkID"].text();
                if !id.is_empty() && docker.find(&format!("/networks/{id}"))?.is_none() {
                    return Ok(Some(format!("the network {name}")));
                }
            }
        }
        Ok(None)
    }

    fn check_running(&self, journal: &Journal<Group>) -> Result<()> {
        self.wait_in_docker(&journal.group.running().collect::<Vec<_>>(), SETTLING)
    }

    fn undo(&self, journal: &Journal<Group>) -> Result<()> {
        let engine = &self.0.engine;
        self.retire(&self.successors(journal)?)?;
        if journal.phase > Phase::Preparing {
            self.start_in_docker(journal)?;
        }
        self.remove_stand_ins(journal)?;
        for container in self.successors(journal)? {
            let name = container.name();
            // If it ran too early, it is the evidence that its volumes must be kept.
            let ran_early = journal.phase < Phase::Starting && container.state.started_at.is_some();
            if ran_early || !is_from(&container.record.labels, &journal.id) {
                say(format!("  mini keeps its stopped container {name}"));
            } else {
                self.remove_unless_written(&container)?;
            }
        }
        self.containers(journal, "").remove_networks()?;
        for line in volumes::release(engine, &journal.id, journal.group.completed)? {
            say(format!("  {line}"));
        }
        Ok(())
    }
}

impl<'a> Host<'a> {
    pub(crate) fn open(context: &'a Context) -> Result<Self> {
        context.engine.heal()?.problems.into_iter().for_each(say);
        Ok(Host(context))
    }

    fn containers(&self, journal: &'a Journal<Group>, suffix: &'static str) -> Containers<'a> {
        Containers {
            engine: &self.0.engine,
            journal,
            suffix,
        }
    }

    fn survey(&self, begun: &[Journal<Group>]) -> Result<Survey> {
        let Context { docker, engine, .. } = self.0;
        let mut survey = Survey {
            docker: self.0.docker_paths(),
            ..Survey::default()
        };
        for listed in docker.get("/containers/json?all=1")?.items() {
            let id = listed["Id"].text();
            let is_begun = begun
                .iter()
                .flat_map(|journal| &journal.group.members)
                .any(|member| member.id() == id);
            if !is_begun
                && !listed["Names"][0].text().ends_with(HOLDER_SUFFIX)
                && let Some(inspect) = docker.container(id)?
            {
                survey.containers.insert(0, self.observe(inspect)?);
            }
        }
        for network in docker.get("/networks")?.items() {
            if !["bridge", "host", "none"].contains(&network["Name"].text()) {
                survey
                    .networks
                    .insert(network["Name"].string(), network.clone());
            }
        }
        survey.volumes = volumes::survey(docker, engine)?;
        let mounts = survey
            .containers
            .iter()
            .flat_map(|container| container.inspect["Mounts"].items());
        let devices = survey
            .volumes
            .values()
            .filter_map(|volume| volume.options.get("device").cloned());
        for path in mounts
            .map(|mount| mount["Source"].string())
            .chain(devices)
            .filter(|path| !spec::mount::is_system_path(path.as_ref()))
        {
            let real =
                if_there(std::fs::canonicalize(&path)).map_err(Error::io("resolve", &path))?;
            survey.real_paths.extend(real.map(|real| (path, real)));
        }
        for container in engine.containers(true)? {
            survey
                .taken
                .insert(("container", container.name().to_owned()));
            survey
                .taken
                .extend(project_of(&container.record.spec).map(|name| ("project", name.clone())));
        }
        survey.taken.extend(
            engine
                .networks()?
                .into_iter()
                .map(|network| ("network", network.name)),
        );
        Ok(survey)
    }

    fn observe(&self, inspect: Value) -> Result<Observed> {
        let docker = &self.0.docker;
        let name = inspect["Config"]["Image"].string();
        let is_tag = !name.contains('@')
            && !inspect["Image"]
                .text()
                .trim_start_matches("sha256:")
                .starts_with(name.trim_start_matches("sha256:"));
        let is_current = is_tag
            && docker
                .find(&format!("/images/{name}/json"))?
                .is_some_and(|image| image["Id"] == inspect["Image"]);
        Ok(Observed {
            files: Files::of(docker, &inspect)?,
            listens: listening(&inspect),
            tag: is_current.then_some(name),
            inspect,
        })
    }

    fn redirect(&self, journal: &Journal<Group>) -> Result<()> {
        let mut targets = Vec::new();
        let publishers = || {
            journal
                .group
                .running()
                .filter(|member| !member.spec.ports.is_empty())
        };
        for member in publishers() {
            let stand_in = self.containers(journal, STAND_IN).get(member)?;
            let Some(endpoint) = stand_in
                .endpoints
                .iter()
                .filter(|endpoint| !endpoint.internal)
                .min_by_key(|endpoint| endpoint.connected)
            else {
                fail!("{} has ended", stand_in.name());
            };
            targets.extend(member.spec.ports.iter().map(|port| (port, endpoint.ip)));
        }
        redirect::install(&targets)?;
        drain(
            &publishers()
                .filter_map(|member| pid_of(&member.inspect))
                .collect::<Vec<_>>(),
        );
        Ok(())
    }

    fn remove_stand_ins(&self, journal: &Journal<Group>) -> Result<()> {
        if !journal.group.overlaps {
            return Ok(());
        }
        redirect::remove(
            journal
                .group
                .running()
                .flat_map(|member| &member.spec.ports),
        )?;
        let stand_ins = self.containers(journal, STAND_IN);
        let mut members = journal.group.waves().concat();
        // Those with ports end first, because their last requests may need the others.
        members.sort_by_key(|member| !member.spec.ports.is_empty());
        for member in members.iter().rev() {
            if let Some(stand_in) = stand_ins.find(member)? {
                drain(
                    stand_in
                        .state
                        .pid
                        .filter(|_| !member.spec.ports.is_empty())
                        .as_slice(),
                );
                self.0.engine.stop(stand_in.id(), None)?;
                self.remove_unless_written(&stand_in)?;
            }
        }
        stand_ins.remove_networks()
    }

    /// Removes a stopped container of mini, unless it has written files of its own.
    fn remove_unless_written(&self, container: &Container) -> Result<()> {
        let engine = &self.0.engine;
        let name = container.name();
        match &written_in_mini(engine, container)?[..] {
            [] => engine.remove(container.id(), false, false)?,
            files => say(format!(
                "  mini keeps its stopped container {name}, which has written {}",
                sample(files)
            )),
        }
        Ok(())
    }

    fn stop_docker(&self, journal: &Journal<Group>) -> Result<()> {
        let docker = &self.0.docker;
        for member in &journal.group.members {
            if !member.is_temporary() {
                // With `always`, the next start of dockerd would start it too.
                docker.post(
                    &format!("/containers/{}/update", member.id()),
                    &json!({"RestartPolicy": {"Name": "no"}}),
                )?;
            } else if self.holder(journal, member)?.is_none() {
                let mut request = member.request.clone();
                request["Labels"][LABEL] = json!(journal.id);
                docker.post(
                    &format!("/containers/create?name={}{HOLDER_SUFFIX}", member.name),
                    &request,
                )?;
            }
        }
        say("  stopping Docker's containers");
        for wave in journal.group.waves().into_iter().rev() {
            in_parallel(wave, |member| self.stop_one(member))
                .into_iter()
                .collect::<Result<()>>()?;
        }
        Ok(())
    }

    fn stop_one(&self, member: &Member) -> Result<()> {
        match self
            .0
            .docker
            .post(&format!("/containers/{}/stop", member.id()), &Value::Null)
        {
            Err(Error::Docker { status: 404, .. }) => Ok(()),
            other => other,
        }
    }

    /// The copy in Docker of a container with `--rm`. It keeps Docker from deleting the anonymous
    /// volumes, and takes the original's place in an undo.
    fn holder(&self, journal: &Journal<Group>, member: &Member) -> Result<Option<Value>> {
        let names = [HOLDER_SUFFIX, ""].map(|suffix| json!(format!("/{}{suffix}", member.name)));
        let all = self.0.docker.get("/containers/json?all=1")?;
        Ok(all
            .items()
            .find(|container| {
                container["Labels"][LABEL] == journal.id
                    && container["Names"].items().any(|name| names.contains(name))
            })
            .cloned())
    }

    fn start_docker(&self, journal: &Journal<Group>, member: &Member) -> Result<()> {
        let docker = &self.0.docker;
        let name = &member.name;
        let mut id = member.id().to_owned();
        let now = docker.container(member.id())?;
        // dockerd goes on with a stop whose client was killed, and would end the container later.
        let is_first_run = now.as_ref().is_some_and(|container| {
            container["State"]["StartedAt"] == member.inspect["State"]["StartedAt"]
        });
        if let Some(holder) = self.holder(journal, member)? {
            self.stop_one(member)?;
            wait(self.0.options.wait_timeout, Duration::ZERO, || {
                Ok(docker
                    .container(&id)?
                    .map(|_| format!("Docker has not removed {name}")))
            })?;
            id = holder["Id"].string();
            if holder["Names"][0].text().ends_with(HOLDER_SUFFIX) {
                docker.post(
                    &format!("/containers/{id}/rename?name={name}"),
                    &Value::Null,
                )?;
            }
        } else if now.is_some() && !member.is_temporary() {
            if is_first_run {
                self.stop_one(member)?;
            }
            docker.post(
                &format!("/containers/{id}/update"),
                &json!({"RestartPolicy": member.inspect["HostConfig"]["RestartPolicy"]}),
            )?;
        }
        if member.was_running() {
            docker.post(&format!("/containers/{id}/start"), &Value::Null)?;
        }
        Ok(())
    }

    /// The containers of mini that do the group's work, the newest first. `minictl up` or a person
    /// may have replaced the adopted ones.
    fn successors(&self, journal: &Journal<Group>) -> Result<Vec<Container>> {
        let mut all = self.0.engine.containers(true)?;
        all.retain(|container| {
            let project = project_of(&container.record.spec);
            let is_newer = journal
                .group
                .completed
                .is_some_and(|time| container.record.created > time);
            let replaces = |member: &Member| {
                member.name == container.name()
                    || (is_newer && writes_to_binds_of(container, member))
                    || (project.is_some() && project == project_of(&member.spec))
            };
            let is_replacement = journal.group.members.iter().any(replaces)
                || journal
                    .group
                    .volumes
                    .iter()
                    .any(|volume| writes_to(container, &volume.name));
            if is_from(&container.record.labels, &journal.id) {
                !container.name().ends_with(STAND_IN)
            } else {
                journal.phase > Phase::Preparing && is_replacement
            }
        });
        Ok(all)
    }
}

fn writes_to_binds_of(container: &Container, member: &Member) -> bool {
    let mut writable = container
        .record
        .mounts
        .iter()
        .filter(|mount| !mount.read_only);
    writable.any(|ours| match &ours.kind {
        MountKind::Bind { source, .. } => member.inspect["Mounts"]
            .items()
            .filter(|mount| mount["RW"] == true && mount["Type"] == "bind")
            .any(|mount| share_data(source, mount["Source"].text().as_ref())),
        _ => false,
    })
}

fn project_of(spec: &engine::RunSpec) -> Option<&String> {
    spec.container.labels.get(COMPOSE_PROJECT_LABEL)
}
