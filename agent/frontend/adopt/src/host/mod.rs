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
use std::path::PathBuf;
use std::time::Duration;

use engine::{COMPOSE_PROJECT_LABEL, Container, MountKind};
use serde_json::json;
use spec::resources::Resources;
use sys::files::if_there;
use sys::parallel::in_parallel;

use self::containers::{Containers, Role, STAND_IN};
use self::plan::{Group, Member, Observed, Survey, THIS_HOST};
use self::redirect::Target;
use crate::docker::{self, ListedContainer};
use crate::error::{Error, Result, fail};
use crate::files::{Files, written_in_mini};
use crate::mover::{Context, Mover, SETTLING, wait};
use crate::object::Kind;
use crate::plan::{Plan, list, sample, share_data};
use crate::ports::{drain, listening};
use crate::volumes::{self, Copies, is_from, writes_to};
use crate::{HOLDER_SUFFIX, LABEL, say};
use engine::journal::{Journal, Phase};

pub(crate) struct Host<'a> {
    context: &'a Context,
}

impl Mover for Host<'_> {
    type Group = Group;

    fn plan(&self, begun: &[Journal<Group>]) -> Result<Vec<Plan<Group>>> {
        let survey = self.survey(begun)?;
        let plans = survey.plans(self.context.options.stop_first);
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
        if self.context.docker.info.is_in_swarm() {
            say("This host is in a Swarm. To move its services, use --swarm on a manager.");
        }
        Ok(plans)
    }

    fn free_bytes(&self) -> Result<BTreeMap<String, u64>> {
        Ok([(
            THIS_HOST.to_owned(),
            volumes::free_bytes(&self.context.engine)?,
        )]
        .into())
    }

    fn apply(&self, journal: &mut Journal<Group>) -> Result<()> {
        let Context {
            docker,
            engine,
            options,
        } = self.context;
        if journal.phase < Phase::Starting {
            say("  copying volumes and images");
            // The volumes must exist before the containers, but a slow image would outdate them.
            let mut copies = Copies::create(engine, &journal.id, &journal.group.volumes)?;
            self.containers(journal, Role::Final).create(docker)?;
            copies.fill(engine)?;
            if journal.group.overlaps {
                say("  starting stand-ins");
                copies.complete(engine, docker)?;
                self.containers(journal, Role::StandIn).create(docker)?;
                self.containers(journal, Role::StandIn)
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
        let containers = self.containers(journal, Role::Final);
        containers.start(options.wait_timeout)?;
        // Something like a systemd unit may have started them again meanwhile.
        self.check_stopped(journal)?;
        for member in &journal.group.members {
            engine.containers().update(
                containers.get(member)?.id(),
                &Resources::default(),
                Some(member.spec.restart),
            )?;
        }
        self.remove_stand_ins(journal)
    }

    fn check_stopped(&self, journal: &Journal<Group>) -> Result<()> {
        let docker = &self.context.docker;
        for running in docker.running_containers()? {
            for member in &journal.group.members {
                let name = &member.name;
                let is_member = running.id == member.id() || running.has_name(name);
                if is_member && docker.is_running(&running)? {
                    fail!(
                        "{name} was started again in Docker; it must not run on both sides, so run `docker stop {name}`, and turn off what starts it there"
                    );
                }
            }
        }
        Ok(())
    }

    fn missing(&self, journal: &Journal<Group>) -> Result<Option<String>> {
        let docker = &self.context.docker;
        let group = &journal.group;
        let is_idle = group.running().next().is_none();
        for member in group
            .members
            .iter()
            .filter(|member| is_idle || member.was_running())
        {
            if docker.find_container(member.id())?.is_none()
                && self.holder(journal, member)?.is_none()
            {
                return Ok(Some(format!(
                    "the container {} with the ID {:.12}",
                    member.name,
                    member.id()
                )));
            }
            // A stopped container doesn't keep its network from being pruned.
            for name in group.networks.iter().map(|network| &network.name) {
                if let Some(endpoint) = member.inspect.networks().get(name)
                    && let Some(id) = endpoint.network_id()
                    && !docker.exists(&format!("/networks/{id}"))?
                {
                    return Ok(Some(format!("the network {name}")));
                }
            }
        }
        Ok(None)
    }

    fn check_running(&self, journal: &Journal<Group>) -> Result<()> {
        let running: Vec<_> = journal.group.running().collect();
        self.wait_in_docker(&running, SETTLING)
    }

    fn undo(&self, journal: &Journal<Group>) -> Result<()> {
        let engine = &self.context.engine;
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
        self.containers(journal, Role::Final).remove_networks()?;
        for line in volumes::release(engine, &journal.id, journal.group.completed)? {
            say(format!("  {line}"));
        }
        Ok(())
    }
}

impl<'a> Host<'a> {
    pub(crate) fn open(context: &'a Context) -> Result<Self> {
        for problem in context.engine.heal()?.problems {
            say(problem);
        }
        Ok(Host { context })
    }

    fn containers(&self, journal: &'a Journal<Group>, role: Role) -> Containers<'a> {
        Containers {
            engine: &self.context.engine,
            journal,
            role,
        }
    }

    fn survey(&self, begun: &[Journal<Group>]) -> Result<Survey> {
        let Context { docker, engine, .. } = self.context;
        let mut survey = Survey {
            docker: self.context.docker_paths(),
            ..Survey::default()
        };
        for listed in docker.all_containers()? {
            let is_begun = begun
                .iter()
                .flat_map(|journal| &journal.group.members)
                .any(|member| member.id() == listed.id);
            if !is_begun
                && !listed.name().ends_with(HOLDER_SUFFIX)
                && let Some(inspect) = docker.find_container(&listed.id)?
            {
                survey.containers.insert(0, self.observe(inspect)?);
            }
        }
        for network in docker.get::<Vec<docker::Network>>("/networks")? {
            if !network.is_predefined() {
                survey.networks.insert(network.name().to_owned(), network);
            }
        }
        survey.volumes = volumes::survey(docker, engine)?;
        survey.real_paths = real_paths(&survey)?;
        for container in engine.containers().list(true)? {
            survey.taken.insert(Kind::Container.named(container.name()));
            if let Some(project) = project_of(&container.record.spec) {
                survey.taken.insert(Kind::Project.named(project));
            }
        }
        for network in engine.networks().list()? {
            survey.taken.insert(Kind::Network.named(network.name));
        }
        Ok(survey)
    }

    fn observe(&self, inspect: docker::Container) -> Result<Observed> {
        Ok(Observed {
            tag: self.current_tag(&inspect)?,
            files: Files::of(&self.context.docker, &inspect)?,
            listens: listening(&inspect),
            inspect,
        })
    }

    /// Returns the tag by which a container names its image, unless that is another image by now.
    fn current_tag(&self, container: &docker::Container) -> Result<Option<String>> {
        let Some(name) = container.image_name() else {
            return Ok(None);
        };
        let id = container.image_id();
        if !docker::is_tag(name, id) {
            return Ok(None);
        }
        let tagged = self.context.docker.find_image(name)?;
        let is_current = tagged.is_some_and(|image| image.id == id);
        Ok(is_current.then(|| name.to_owned()))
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
            let stand_in = self.containers(journal, Role::StandIn).get(member)?;
            let Some(endpoint) = stand_in
                .endpoints
                .iter()
                .filter(|endpoint| !endpoint.internal)
                .min_by_key(|endpoint| endpoint.connected)
            else {
                fail!("{} has ended", stand_in.name());
            };
            targets.extend(member.spec.ports.iter().map(|port| Target {
                port,
                address: endpoint.ip,
            }));
        }
        redirect::install(&targets)?;
        let pids: Vec<_> = publishers()
            .filter_map(|member| member.inspect.pid())
            .collect();
        drain(&pids);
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
        let stand_ins = self.containers(journal, Role::StandIn);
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
                self.context.engine.containers().stop(stand_in.id(), None)?;
                self.remove_unless_written(&stand_in)?;
            }
        }
        stand_ins.remove_networks()
    }

    /// Removes a stopped container of mini, unless it has written files of its own.
    fn remove_unless_written(&self, container: &Container) -> Result<()> {
        let engine = &self.context.engine;
        let name = container.name();
        match &written_in_mini(engine, container)?[..] {
            [] => engine.containers().remove(container.id(), false, false)?,
            files => say(format!(
                "  mini keeps its stopped container {name}, which has written {}",
                sample(files)
            )),
        }
        Ok(())
    }

    fn stop_docker(&self, journal: &Journal<Group>) -> Result<()> {
        let docker = &self.context.docker;
        for member in &journal.group.members {
            if !member.is_temporary() {
                // With `always`, the next start of dockerd would start it too.
                docker.post(
                    &format!("/containers/{}/update", member.id()),
                    Some(&json!({"RestartPolicy": {"Name": "no"}})),
                )?;
            } else if self.holder(journal, member)?.is_none() {
                let mut request = member.request.clone();
                request["Labels"][LABEL] = json!(journal.id);
                docker.post(
                    &format!("/containers/create?name={}{HOLDER_SUFFIX}", member.name),
                    Some(&request),
                )?;
            }
        }
        say("  stopping Docker's containers");
        for wave in journal.group.waves().into_iter().rev() {
            in_parallel(wave, |member| self.stop_one(member))
                .into_iter()
                .collect::<Result<()>>()?;
        }

        for member in journal.group.running() {
            let stopped = docker.find_container(member.id())?;
            if stopped.is_some_and(|container| container.was_killed()) {
                say(format!(
                    "  warning: {} was killed instead of ending by itself, so its data is as after a crash",
                    member.name
                ));
            }
        }
        Ok(())
    }

    fn stop_one(&self, member: &Member) -> Result<()> {
        let path = format!("/containers/{}/stop", member.id());
        match self.context.docker.post(&path, None) {
            Err(Error::Docker { status: 404, .. }) => Ok(()),
            other => other,
        }
    }

    /// Finds the copy in Docker of a container with `--rm`. The copy keeps Docker from deleting the
    /// anonymous volumes, and takes the original's place in an undo.
    fn holder(&self, journal: &Journal<Group>, member: &Member) -> Result<Option<ListedContainer>> {
        let first_name = format!("{}{HOLDER_SUFFIX}", member.name);
        let mut all = self.context.docker.all_containers()?.into_iter();
        Ok(all.find(|container| {
            is_from(&container.labels, &journal.id)
                && (container.has_name(&first_name) || container.has_name(&member.name))
        }))
    }

    fn start_docker(&self, journal: &Journal<Group>, member: &Member) -> Result<()> {
        let docker = &self.context.docker;
        let name = &member.name;
        let mut id = member.id().to_owned();
        let now = docker.find_container(member.id())?;
        // dockerd goes on with a stop whose client was killed, and would end the container later.
        let is_first_run = now
            .as_ref()
            .is_some_and(|container| container.is_same_run(&member.inspect));
        if let Some(holder) = self.holder(journal, member)? {
            self.stop_one(member)?;
            wait(self.context.options.wait_timeout, Duration::ZERO, || {
                Ok(docker
                    .find_container(&id)?
                    .map(|_| format!("Docker has not removed {name}")))
            })?;
            id = holder.id.clone();
            if holder.name().ends_with(HOLDER_SUFFIX) {
                docker.post(&format!("/containers/{id}/rename?name={name}"), None)?;
            }
        } else if now.is_some() && !member.is_temporary() {
            if is_first_run {
                self.stop_one(member)?;
            }
            docker.post(
                &format!("/containers/{id}/update"),
                Some(&json!({"RestartPolicy": member.inspect.host_config().restart_policy})),
            )?;
        }
        if member.was_running() {
            docker.post(&format!("/containers/{id}/start"), None)?;
        }
        Ok(())
    }

    /// Returns the containers of mini that do the group's work, the newest first. `minictl up` or a
    /// person may have replaced the adopted ones.
    fn successors(&self, journal: &Journal<Group>) -> Result<Vec<Container>> {
        let mut all = self.context.engine.containers().list(true)?;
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

/// Resolves the symbolic links in the paths of the host that containers and volumes mount.
fn real_paths(survey: &Survey) -> Result<BTreeMap<String, PathBuf>> {
    let sources = survey
        .containers
        .iter()
        .flat_map(|container| container.inspect.mounts())
        .map(|mount| mount.source());
    let devices = survey
        .volumes
        .values()
        .filter_map(|volume| volume.options.get("device"))
        .map(String::as_str);
    let mut real_paths = BTreeMap::new();
    for path in sources.chain(devices) {
        if spec::mount::is_system_path(path.as_ref()) {
            continue;
        }
        let real = if_there(std::fs::canonicalize(path)).map_err(Error::io("resolve", path))?;
        if let Some(real) = real {
            real_paths.insert(path.to_owned(), real);
        }
    }
    Ok(real_paths)
}

fn writes_to_binds_of(container: &Container, member: &Member) -> bool {
    let mut writable = container
        .record
        .mounts
        .iter()
        .filter(|mount| !mount.read_only);
    writable.any(|ours| match &ours.kind {
        MountKind::Bind { source, .. } => member
            .inspect
            .mounts()
            .iter()
            .filter(|theirs| theirs.is_writable() && theirs.is_bind())
            .any(|theirs| share_data(source, theirs.source().as_ref())),
        _ => false,
    })
}

fn project_of(spec: &engine::RunSpec) -> Option<&String> {
    spec.container.labels.get(COMPOSE_PROJECT_LABEL)
}
