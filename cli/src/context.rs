//! Where the containers of this command line live: the global flags, and the engine opened from
//! them when a verb needs it.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
use engine::{Config, CredentialSource, Engine};
use nix::sys::stat::{Mode, umask};

use crate::caller;
use crate::failure::{Failure, print_error};
use crate::remote::saved::DEFAULT;
use crate::remote::{Endpoint, Target};

/// Flags that stand before or after any verb.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct Global {
    /// Store images, containers, networks and volumes in this directory [default: /var/lib/mini, or
    /// ~/.local/share/mini without root]
    #[arg(
        long,
        global = true,
        env = "MINI_DATA_ROOT",
        hide_env_values = true,
        value_name = "DIR"
    )]
    #[arg(help_heading = "Global options")]
    pub(crate) data_root: Option<PathBuf>,
    /// Store the state of running containers in this directory [default: /run/mini, or
    /// $XDG_RUNTIME_DIR/mini without root]
    #[arg(
        long,
        global = true,
        env = "MINI_RUN_ROOT",
        hide_env_values = true,
        value_name = "DIR"
    )]
    #[arg(help_heading = "Global options")]
    pub(crate) run_root: Option<PathBuf>,
    /// Create containers below this cgroup [default: mini, which is below user@UID.service without
    /// root]
    #[arg(
        long,
        global = true,
        env = "MINI_CGROUP_PARENT",
        hide_env_values = true,
        value_name = "PATH"
    )]
    #[arg(help_heading = "Global options")]
    pub(crate) cgroup_parent: Option<String>,
    /// Allow HTTP and unverified certificates for this registry: HOST[:PORT]; always allowed on
    /// loopback
    #[arg(
        long = "insecure-registry",
        global = true,
        value_name = "HOST",
        help_heading = "Global options"
    )]
    pub(crate) insecure_registries: Vec<String>,
    /// Act on this host: ssh://[USER@]HOST[:PORT], or unix:///PATH for the cluster of a daemon
    /// [env: MINI_HOST=]
    #[arg(
        short = 'H',
        long,
        global = true,
        value_name = "HOST",
        help_heading = "Global options"
    )]
    pub(crate) host: Option<String>,
    /// Act on the host of this context, as with -H; 'default' is this host [env: MINI_CONTEXT=]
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
    /// The daemon that was named, unless it is this host's.
    elsewhere: Option<Target>,
}

impl Context {
    /// A context of these flags, and of the daemon that was named; nothing is opened yet.
    pub(crate) fn new(global: Global, target: Option<Target>) -> Self {
        let elsewhere = target.filter(|target| match &target.endpoint {
            Endpoint::Unix(path) => !is_same_socket(path, &own_socket(&global)),
            Endpoint::Ssh(_) | Endpoint::Tcp { .. } | Endpoint::Key(_) => true,
        });
        Context { global, elsewhere }
    }

    /// The daemon that is asked about the cluster: the one that was named, or this host's.
    pub(crate) fn endpoint(&self) -> Endpoint {
        match &self.elsewhere {
            Some(target) => target.endpoint.clone(),
            None => Endpoint::Unix(self.own_socket()),
        }
    }

    /// The socket of this host's daemon.
    pub(crate) fn own_socket(&self) -> PathBuf {
        own_socket(&self.global)
    }

    /// The global options that were given, for another `minictl` that is to use the same daemon and
    /// the same containers.
    pub(crate) fn options(&self) -> Vec<OsString> {
        let global = self.global.clone();
        let values = [
            ("--data-root", global.data_root.map(OsString::from)),
            ("--run-root", global.run_root.map(OsString::from)),
            ("--cgroup-parent", global.cgroup_parent.map(OsString::from)),
        ];
        let given = values
            .into_iter()
            .filter_map(|(name, value)| Some([name.into(), value?]));
        // The daemon is always named, because the current context can change in the meantime.
        let daemon = match &self.elsewhere {
            Some(target) => target.option.clone().map(OsString::from),
            None => ["--context", DEFAULT].map(OsString::from),
        };
        given.flatten().chain(daemon).collect()
    }

    /// Whether commands are meant for this host, and not for the daemon of another one.
    pub(crate) fn is_local(&self) -> bool {
        self.elsewhere.is_none()
    }

    /// The host that was named, if it is reached through ssh.
    pub(crate) fn ssh_host(&self) -> Option<&str> {
        match &self.elsewhere.as_ref()?.endpoint {
            Endpoint::Ssh(host) => Some(host),
            _ => None,
        }
    }

    /// Ends the first run of a verb for another host: see [`caller`].
    pub(crate) fn forward_if_remote(&self) -> Result<(), Failure> {
        match caller::is_recording() && !self.is_local() {
            true => Err(Failure::forward()),
            false => Ok(()),
        }
    }

    /// Fails if another host was named.
    pub(crate) fn require_local(&self) -> Result<(), Failure> {
        let Some(Target { setting, undo, .. }) = &self.elsewhere else {
            return Ok(());
        };
        Err(Failure::new(format!(
            "{setting} names another host, but this command works only on the host where it runs\n\
             Log in to that host and run it there. To act on this host, {undo}."
        )))
    }

    /// This host's engine even if another host was named, for images that are sent to its cluster.
    pub(crate) fn engine_for_upload(&self) -> Result<Engine, Failure> {
        Context::new(self.global.clone(), None).engine()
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
        self.forward_if_remote()?;
        self.require_local()?;
        // What the engine keeps is the host's: a person's own umask would shut containers out of
        // their volumes, or let others in.
        umask(Mode::S_IWGRP | Mode::S_IWOTH);
        let config = self.config()?;
        engine::rootless::enter(&config)?;
        let engine = Engine::open(config)?;
        Ok(match caller::link() {
            Some(link) => engine.with_credentials(CredentialSource::Provider(Arc::new(link))),
            None => engine,
        })
    }

    /// Whether this host was made a node, and its daemon should run.
    pub(crate) fn is_member(&self) -> bool {
        self.config()
            .is_ok_and(|config| config.data_root.join("cluster/node.json").exists())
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

fn own_socket(global: &Global) -> PathBuf {
    // Also for an ordinary user: the daemon is root's.
    let run_root = global.run_root.as_deref();
    run_root
        .unwrap_or(Config::RUN_ROOT.as_ref())
        .join("minid.sock")
}

/// Follows links, such as `/var/run` and that of `minid --socket`. The daemon needn't run.
fn is_same_socket(named: &Path, own: &Path) -> bool {
    let resolve = |path: &Path| {
        let path = path
            .parent()?
            .join(path.read_link().unwrap_or(path.file_name()?.into()));
        Some(path.parent()?.canonicalize().ok()?.join(path.file_name()?))
    };
    named == own || resolve(named).is_some_and(|named| Some(named) == resolve(own))
}
