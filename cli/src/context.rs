//! Where the containers of this command line live: the global flags, and the engine opened from them when a verb needs it.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::Args;
use engine::{Config, Engine};
use nix::sys::stat::{Mode, umask};

use crate::failure::{Failure, print_error};
use crate::remote::Endpoint;
use crate::remote::saved::{Contexts, DEFAULT};

/// Flags that stand before or after any verb.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct Global {
    /// Store images, containers, networks and volumes in this directory [default: /var/lib/mini, or ~/.local/share/mini without root]
    #[arg(
        long,
        global = true,
        env = "MINI_DATA_ROOT",
        hide_env_values = true,
        value_name = "DIR"
    )]
    #[arg(help_heading = "Global options")]
    pub(crate) data_root: Option<PathBuf>,
    /// Store the state of running containers in this directory [default: /run/mini, or $XDG_RUNTIME_DIR/mini without root]
    #[arg(
        long,
        global = true,
        env = "MINI_RUN_ROOT",
        hide_env_values = true,
        value_name = "DIR"
    )]
    #[arg(help_heading = "Global options")]
    pub(crate) run_root: Option<PathBuf>,
    /// Create containers below this cgroup [default: mini, which is below user@UID.service without root]
    #[arg(
        long,
        global = true,
        env = "MINI_CGROUP_PARENT",
        hide_env_values = true,
        value_name = "PATH"
    )]
    #[arg(help_heading = "Global options")]
    pub(crate) cgroup_parent: Option<String>,
    /// Allow HTTP and unverified certificates for this registry: HOST[:PORT]; always allowed on loopback
    #[arg(
        long = "insecure-registry",
        global = true,
        value_name = "HOST",
        help_heading = "Global options"
    )]
    pub(crate) insecure_registries: Vec<String>,
    /// Connect to this daemon: unix:///PATH, ssh://[USER@]HOST or tcp://HOST:PORT [env: MINI_HOST=] [default: this host's]
    #[arg(
        short = 'H',
        long,
        global = true,
        value_name = "HOST",
        help_heading = "Global options"
    )]
    pub(crate) host: Option<String>,
    /// Connect to the daemon of this context (see minictl context) [env: MINI_CONTEXT=]
    #[arg(
        long,
        global = true,
        conflicts_with = "host",
        value_name = "NAME",
        help_heading = "Global options"
    )]
    pub(crate) context: Option<String>,
}

/// What a verb is given besides its own arguments.
#[derive(Debug)]
pub(crate) struct Context {
    global: Global,
}

impl Context {
    /// A context of these flags; nothing is opened yet.
    pub(crate) fn new(global: Global) -> Self {
        Context { global }
    }

    /// The daemon that is asked about the cluster: the one that was named, that of the context, or this host's. What stands on the
    /// command line wins over the environment, and that over the context in use; a host wins over a context.
    pub(crate) fn endpoint(&self) -> Result<Endpoint, Failure> {
        let environment = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
        let mut context = self.global.context.clone();
        let mut host = self.global.host.clone();
        if context.is_none() && host.is_none() {
            host = environment("MINI_HOST");
            context = environment("MINI_CONTEXT");
        }
        if let Some(host) = host {
            return Endpoint::parse(&host, None);
        }
        let contexts = Contexts::load()?;
        match context.as_ref().or(contexts.current.as_ref()) {
            None => Ok(self.own_endpoint()),
            Some(name) if name == DEFAULT => Ok(self.own_endpoint()),
            Some(name) => Endpoint::from_saved(contexts.get(name)?),
        }
    }

    /// The global options that were given, for another `minictl` that is to use the same daemon and the same containers.
    pub(crate) fn options(&self) -> Vec<OsString> {
        let global = self.global.clone();
        let values = [
            ("--data-root", global.data_root.map(OsString::from)),
            ("--run-root", global.run_root.map(OsString::from)),
            ("--cgroup-parent", global.cgroup_parent.map(OsString::from)),
            ("--host", global.host.map(OsString::from)),
            ("--context", global.context.map(OsString::from)),
        ];
        let given = values
            .into_iter()
            .filter_map(|(name, value)| Some([name.into(), value?]));
        given.flatten().collect()
    }

    /// Whether commands are meant for this host, and not for the daemon of another one.
    pub(crate) fn is_local(&self) -> Result<bool, Failure> {
        Ok(self.endpoint()? == self.own_endpoint())
    }

    fn own_endpoint(&self) -> Endpoint {
        // Also for an ordinary user: the daemon is root's.
        let run_root = self.global.run_root.as_deref();
        let run_root = run_root.unwrap_or(Config::RUN_ROOT.as_ref());
        Endpoint::Unix(run_root.join("minid.sock"))
    }

    /// The engine on the roots of the command line, after what a killed command or a reboot has left was put in order.
    /// What resists is told, and no reason not to do what was asked for.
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

    /// The engine without that cleanup, for our own processes and for commands that only enter a running container.
    pub(crate) fn engine_without_heal(&self) -> Result<Engine, Failure> {
        // What the engine keeps is the host's: a person's own umask would shut containers out of their volumes, or let others in.
        umask(Mode::S_IWGRP | Mode::S_IWOTH);
        let config = self.config()?;
        engine::rootless::enter(&config)?;
        Ok(Engine::open(config)?)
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
}
