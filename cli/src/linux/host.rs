//! Opens the engine of this host for a command.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use compose::Project;
use console::print_error;
use engine::{Config, Credentials, Engine, PullOptions, Reference};
use model::{Platform, ServiceSpec, StackSpec};
use nix::sys::stat::{Mode, umask};

use crate::commands::stack;
use crate::failure::Failure;
use crate::invocation::{Invocation, Lookups, ThisHost};

/// The link that `systemctl enable minid` makes.
const ENABLED_UNIT: &str = "/etc/systemd/system/multi-user.target.wants/minid.service";

impl Invocation {
    /// This host's engine even if another host was named, for images that are sent to its cluster.
    pub(crate) fn engine_for_upload(&self) -> Result<Engine, Failure> {
        self.on_this_host().engine()
    }

    /// The engine on the roots of the command line, after what a killed command or a reboot has
    /// left was put in order. What resists is told, and no reason not to do what was asked for.
    ///
    /// It fails if another host was named, so that no verb can act on this one by mistake.
    ///
    /// Call it before starting threads: for an ordinary user, it enters a user namespace.
    pub(crate) fn engine(&self) -> Result<Engine, Failure> {
        let engine = self.engine_without_heal()?;
        match engine.heal() {
            Ok(report) => report
                .problems
                .iter()
                .for_each(|problem| print_error(problem)),
            Err(error) => print_error(&sys::error::chain(&error)),
        }
        Ok(engine)
    }

    /// The engine without that cleanup, for our own processes and for commands that only enter a
    /// running container.
    pub(crate) fn engine_without_heal(&self) -> Result<Engine, Failure> {
        self.require_local()?;
        // What the engine keeps is the host's: a person's own umask would shut containers out of
        // their volumes, or let others in.
        umask(Mode::S_IWGRP | Mode::S_IWOTH);
        let config = self.config()?;
        engine::rootless::enter(&config)?;
        Ok(Engine::open(config)?.with_credentials(self.caller.logins()))
    }

    /// Whether this host was made a node, and its daemon should run.
    pub(crate) fn is_member(&self) -> bool {
        self.config().is_ok_and(|config| checkup::is_node(&config))
    }

    /// Whether `minid` runs on this host, or is meant to. It needn't answer now. The applications
    /// of an ordinary user are not its business.
    pub(crate) fn is_server(&self) -> bool {
        let run_root = self.global.run_root.as_deref();
        let is_default_root = run_root.is_none_or(|root| root == Path::new(spec::RUN_ROOT));
        let starts_at_boot = is_default_root && Path::new(ENABLED_UNIT).is_symlink();
        !engine::rootless::is_rootless()
            && (self.is_member() || self.own_socket().exists() || starts_at_boot)
    }

    /// The engine's settings as the command line has them.
    pub(crate) fn config(&self) -> Result<Config, Failure> {
        let global = self.global.clone();
        let defaults = Config::defaults()?;
        let cgroup_parent = global.cgroup_parent.unwrap_or(defaults.cgroup_parent);
        Ok(Config {
            data_root: global.data_root.unwrap_or(defaults.data_root),
            run_root: global.run_root.unwrap_or(defaults.run_root),
            cgroup_parent: cgroup_parent.trim_matches('/').to_owned(),
            insecure_registries: global.insecure_registries,
            ..defaults
        })
    }

    /// Options for a short request to a registry.
    pub(crate) fn registry_options(&self) -> Result<PullOptions, Failure> {
        Ok(PullOptions {
            credentials: self.caller.logins(),
            ..self.config()?.pull_options()?.fail_fast()
        })
    }
}

#[derive(Debug)]
pub(super) struct Linux;

impl ThisHost for Linux {
    fn build(
        &self,
        project: &Project,
        stack: &mut StackSpec,
        is_plan: bool,
        invocation: &Invocation,
    ) -> Result<(), Failure> {
        stack::build::build(project, stack, is_plan, invocation)
    }

    fn send_own_images(
        &self,
        stack: &mut StackSpec,
        running: &[ServiceSpec],
        pulls_all: bool,
        is_plan: bool,
        invocation: &Invocation,
    ) -> Result<(), Failure> {
        // The holder of a deploy key, or a pusher, must not get at the images of the host. An
        // ordinary user's own store may not even be set up.
        if !invocation.is_local() || engine::rootless::is_rootless() {
            return Ok(());
        }
        stack::own_images::send(self, stack, running, pulls_all, is_plan, invocation)
    }

    fn uploads(&self, stack: &str, invocation: &Invocation) -> Result<PathBuf, Failure> {
        let data_root = std::path::absolute(invocation.config()?.data_root)?;
        Ok(data_root.join("uploads").join(stack))
    }

    fn pulled_services(
        &self,
        stack: &str,
        invocation: &Invocation,
    ) -> Result<BTreeSet<String>, Failure> {
        Ok(engine::RequestedUpdates::of(&invocation.config()?, stack).services()?)
    }

    fn settle_pulls(
        &self,
        stack: &str,
        services: &[String],
        invocation: &Invocation,
    ) -> Result<(), Failure> {
        let requests = engine::RequestedUpdates::of(&invocation.config()?, stack);
        Ok(requests.withdraw(|name| services.contains(&model::full_name(stack, name)))?)
    }

    fn look_up(
        &self,
        images: &BTreeMap<String, Reference>,
        invocation: &Invocation,
    ) -> Result<Lookups, Failure> {
        let options = invocation.registry_options()?;
        let platform = |engine::Platform {
                            os, architecture, ..
                        }| Platform { os, architecture };
        let results = sys::parallel::in_parallel(images, |(image, reference)| {
            let found = engine::look_up(reference, &options)
                .map(|found| {
                    (
                        found.digest,
                        found.platforms.into_iter().map(platform).collect(),
                    )
                })
                .map_err(|error| sys::error::chain(&error));
            (image.clone(), found)
        });
        Ok(results.into_iter().collect())
    }

    fn check_login(
        &self,
        registry: &str,
        credentials: &Credentials,
        invocation: &Invocation,
    ) -> Result<(), Failure> {
        engine::check_credentials(registry, credentials, &invocation.registry_options()?)
            .map_err(|error| Failure::of(&error))
    }

    fn network_names(&self, invocation: &Invocation) -> Result<Vec<String>, Failure> {
        let networks = invocation.engine_without_heal()?.networks().list()?;
        Ok(networks.into_iter().map(|network| network.name).collect())
    }

    fn volume_names(&self, invocation: &Invocation) -> Result<BTreeSet<String>, Failure> {
        let volumes = invocation.engine_without_heal()?.volumes().list()?;
        Ok(volumes.into_iter().map(|volume| volume.name).collect())
    }

    fn has_container(&self, name: &str, invocation: &Invocation) -> bool {
        invocation
            .engine_without_heal()
            .is_ok_and(|engine| engine.containers().get(name).is_ok())
    }
}
