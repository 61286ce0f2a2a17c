//! Creates, starts and watches the containers of a group in mini.

use std::collections::BTreeMap;
use std::time::Duration;

use engine::{Container, Engine, HealthStatus, LogOptions, NetworkSpec, RunSpec, Stdio};
use spec::mount::MountSource;
use spec::network::{DEFAULT_NETWORK, NetworkAttach};
use spec::restart::RestartPolicy;
use sys::parallel::in_parallel;

use super::plan::{Group, Member};
use crate::docker::{self, Docker, load_image};
use crate::error::{Result, fail};
use crate::mover::{SETTLING, wait};
use crate::volumes::is_from;
use crate::{LABEL, ports, say};
use engine::journal::{Journal, Phase};

/// This ends the names of stand-ins and their networks.
pub(super) const STAND_IN: &str = "-stand-in";
/// A container may exit because another one is not ready yet. It is started again this often, each
/// time a second later.
const RESTARTS: u32 = 10;
/// By default, Docker waits this long before the first health check.
const HEALTH_INTERVAL: Duration = Duration::from_secs(30);

/// Manages the final containers of a group, or its stand-ins.
pub(super) struct Containers<'a> {
    pub(super) engine: &'a Engine,
    pub(super) journal: &'a Journal<Group>,
    pub(super) role: Role,
}

/// Says what a set of containers is for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// These containers stay when the move is over.
    Final,
    /// These containers serve while the ports change their owner. They have networks of their own.
    StandIn,
}

impl Containers<'_> {
    /// Creates the images, networks and containers that are missing.
    pub(super) fn create(&self, docker: &Docker) -> Result<()> {
        let Journal { id, group, .. } = self.journal;
        let existing = self.engine.networks().list()?;
        for network in &group.networks {
            let name = self.name(&network.name);
            if !existing
                .iter()
                .any(|other| other.name == name && is_from(&other.labels, id))
            {
                self.engine.networks().create(&NetworkSpec {
                    name,
                    internal: network.internal,
                    ipv6: network.ipv6,
                    labels: self.labels(&network.labels),
                    options: network.options.clone(),
                    ..NetworkSpec::default()
                })?;
            }
        }
        for member in group.waves().concat() {
            if (self.role == Role::Final || member.was_running()) && self.find(member)?.is_none() {
                let mut spec = self.spec(member, self.image(member, docker)?);
                self.copy_mounted_images(member, docker, &mut spec)?;
                self.engine.containers().create(&spec)?;
            }
        }
        Ok(())
    }

    /// Copies the image, and returns its name. A tag of another image in mini is left alone.
    fn image(&self, member: &Member, docker: &Docker) -> Result<String> {
        let theirs = member.inspect.image_id();
        let id = load_image(self.engine, theirs, || docker.save(theirs))?;
        match &member.tag {
            Some(tag)
                if self
                    .engine
                    .images()
                    .id_of(tag)?
                    .is_none_or(|tagged| tagged == id) =>
            {
                self.engine.images().tag(&id, tag)?;
                Ok(tag.clone())
            }
            Some(tag) => {
                say(format!(
                    "  warning: {tag} is another image in mini; {} runs Docker's, until `minictl up` replaces it",
                    member.name
                ));
                Ok(id)
            }
            None => Ok(id),
        }
    }

    /// Copies the images that a member mounts, and puts their IDs into its spec. As with its own
    /// image, a tag of another image in mini is left alone.
    fn copy_mounted_images(
        &self,
        member: &Member,
        docker: &Docker,
        spec: &mut RunSpec,
    ) -> Result<()> {
        let images = self.engine.images();
        for mount in &mut spec.container.mounts {
            if let MountSource::Image { name, id } = &mut mount.source
                && let Some(theirs) = member.mounted_images.get(name)
            {
                let copy = load_image(self.engine, theirs, || docker.save(theirs))?;
                if docker::is_tag(name, theirs) && images.id_of(name)?.is_none() {
                    images.tag(&copy, name)?;
                }
                *id = Some(copy);
            }
        }
        Ok(())
    }

    /// Returns the name that a container or a network of Docker has in this set.
    fn name(&self, in_docker: &str) -> String {
        match self.role {
            Role::Final => in_docker.to_owned(),
            Role::StandIn => format!("{in_docker}{STAND_IN}"),
        }
    }

    /// Returns the labels for a container or a network. Stand-ins have none by which `minictl up`
    /// or a proxy would find them.
    fn labels(&self, given: &BTreeMap<String, String>) -> BTreeMap<String, String> {
        let mut labels = if self.role == Role::Final {
            given.clone()
        } else {
            BTreeMap::new()
        };
        labels.insert(LABEL.to_owned(), self.journal.id.clone());
        labels
    }

    fn spec(&self, member: &Member, image: String) -> RunSpec {
        let mut spec = member.spec.clone();
        spec.name = Some(self.name(&member.name));
        spec.container.image = image;
        spec.container.labels = self.labels(&spec.container.labels);
        // A reboot must not start it before the move is complete.
        spec.restart = RestartPolicy::No;
        if self.role == Role::StandIn {
            spec.ports.clear();
            for attachment in &mut spec.networks {
                if let NetworkAttach::Network(endpoint) = attachment
                    && endpoint.network != DEFAULT_NETWORK
                {
                    endpoint.network += STAND_IN;
                    endpoint.aliases.push(member.name.clone());
                }
            }
        }
        spec
    }

    /// Returns the container that this attempt has created for a member.
    pub(super) fn find(&self, member: &Member) -> Result<Option<Container>> {
        // The engine would also take a name such as `db` for the beginning of an ID.
        let name = self.name(&member.name);
        let mut all = self.engine.containers().list(true)?.into_iter();
        // After an interruption, `minictl up` may have replaced it.
        let may_be_replaced = self.role == Role::Final && self.journal.phase >= Phase::Starting;
        Ok(all.find(|found| {
            found.name() == name
                && (may_be_replaced || is_from(&found.record.labels, &self.journal.id))
        }))
    }

    pub(super) fn get(&self, member: &Member) -> Result<Container> {
        match self.find(member)? {
            Some(container) => Ok(container),
            None => fail!(
                "mini's container {} was removed or replaced",
                self.name(&member.name)
            ),
        }
    }

    /// Starts the members that ran in Docker, and waits until they are as ready as they were there.
    pub(super) fn start(&self, timeout: Duration) -> Result<()> {
        let group = &self.journal.group;
        let mut restarts = BTreeMap::new();
        for mut wave in group.waves() {
            wave.retain(|member| member.was_running());
            // The first health check may be half a minute away, which would lengthen the pause.
            wait(timeout, Duration::ZERO, || {
                self.pending(group.awaited_by(&wave), false, &mut restarts)
            })?;
            let started = in_parallel(wave, |member| self.start_one(&self.get(member)?));
            started.into_iter().collect::<Result<()>>()?;
        }
        say("  waiting until they are ready");
        let checks = group
            .running()
            .flat_map(|member| &member.spec.container.health);
        let first_check = checks
            .map(|check| check.interval.unwrap_or(HEALTH_INTERVAL))
            .max();
        wait(timeout + first_check.unwrap_or_default(), SETTLING, || {
            self.pending(group.running(), true, &mut restarts)
        })
    }

    fn start_one(&self, container: &Container) -> Result<()> {
        if !container.is_active() {
            self.engine
                .containers()
                .start(container.id(), Stdio::Detached)?;
        }
        Ok(())
    }

    /// Says why one of these members is not ready yet, and starts those again that have exited.
    fn pending<'m>(
        &self,
        members: impl Iterator<Item = &'m Member>,
        with_health: bool,
        restarts: &mut BTreeMap<String, u32>,
    ) -> Result<Option<String>> {
        let mut pending = None;
        for member in members {
            let name = &member.name;
            let container = self.get(member)?;
            let state = &container.state;
            let needs_health = with_health && member.inspect.is_healthy_or_starting();
            let health = state.health.as_ref().map(|health| health.status);
            if !container.is_alive() {
                let why = format!("{name} exits with code {}", state.exit_code.unwrap_or(-1));
                let count = restarts.entry(name.clone()).or_default();
                *count += 1;
                if *count > RESTARTS {
                    fail!("{why}{}", self.last_lines(&container)?);
                }
                std::thread::sleep(Duration::from_secs(1));
                self.start_one(&container)?;
                pending = Some(why);
            } else if needs_health && health == Some(HealthStatus::Unhealthy) {
                fail!("{name} is unhealthy{}", self.last_lines(&container)?);
            } else if needs_health && health != Some(HealthStatus::Healthy) {
                pending = Some(format!("{name} is not healthy"));
            } else if let Some(why) = ports::missing(&container, &member.listens) {
                pending = Some(why);
            }
        }
        Ok(pending)
    }

    fn last_lines(&self, container: &Container) -> Result<String> {
        let options = LogOptions {
            tail: Some(10),
            ..LogOptions::default()
        };
        let mut text = String::new();
        self.engine
            .logs()
            .read(container.id(), &options, &mut |entry| {
                text += &format!("\n  | {}", String::from_utf8_lossy(entry.bytes).trim_end());
                true
            })?;
        Ok(text)
    }

    /// Removes the networks of this set, unless a container still has them.
    pub(super) fn remove_networks(&self) -> Result<()> {
        let containers = self.engine.containers().list(true)?;
        for network in self.engine.networks().list()? {
            let has_role = self.role == Role::Final || network.name.ends_with(STAND_IN);
            if !is_from(&network.labels, &self.journal.id) || !has_role {
                continue;
            }
            let is_used = containers
                .iter()
                .flat_map(|container| &container.record.spec.networks)
                .any(|attachment| match attachment {
                    NetworkAttach::Network(endpoint) => endpoint.network == network.name,
                    _ => false,
                });
            if is_used {
                say(format!("  mini keeps its network {}", network.name));
            } else {
                self.engine.networks().remove(&network.name)?;
            }
        }
        Ok(())
    }
}
