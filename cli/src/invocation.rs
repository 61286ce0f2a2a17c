//! What a verb is given besides its own arguments: the global options, the daemon that they name,
//! and the machine where they were typed.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use clap::Args;
use client::saved::DEFAULT;
use client::{Client, Endpoint, Target};
use compose::Project;
use model::{Platform, ServiceSpec, StackSpec};
use registries::auth::Credentials;
use registries::digest::Digest;
use registries::reference::Reference;
use remote::Caller;

use crate::failure::Failure;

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
    /// Act on this host: USER@HOST[:PORT] or ssh://HOST, or unix:///PATH for the cluster of a
    /// daemon [env: MINI_HOST=]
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
    /// Print each step to standard error [env: MINI_DEBUG=]
    #[arg(short = 'D', long, global = true, help_heading = "Global options")]
    pub(crate) debug: bool,
    /// Append the debug log of an internal command to this file
    #[arg(long, hide = true, value_name = "FILE")]
    pub(crate) internal_debug_file: Option<PathBuf>,
}

/// The parts of the program that only Linux has: the engine and the registry client.
pub(crate) trait ThisHost: std::fmt::Debug + Sync {
    /// Builds the images of a stack, and puts their IDs into it. For a plan, nothing is pushed.
    fn build(
        &self,
        project: &Project,
        stack: &mut StackSpec,
        is_plan: bool,
        invocation: &Invocation,
    ) -> Result<(), Failure>;

    /// Gives a stack the images of this host that no registry has. For a plan, nothing is pushed.
    /// `pulls_all` stands for `--pull always`.
    fn send_own_images(
        &self,
        stack: &mut StackSpec,
        running: &[ServiceSpec],
        pulls_all: bool,
        is_plan: bool,
        invocation: &Invocation,
    ) -> Result<(), Failure>;

    /// Returns the directory of this host to which the files of a stack are sent.
    fn uploads(&self, stack: &str, invocation: &Invocation) -> Result<PathBuf, Failure>;

    /// Returns the services of a stack whose images `compose pull` has fetched on this host.
    fn pulled_services(
        &self,
        stack: &str,
        invocation: &Invocation,
    ) -> Result<BTreeSet<String>, Failure>;

    /// Notes that a stack has got the images that were pulled for these services.
    fn settle_pulls(
        &self,
        stack: &str,
        services: &[String],
        invocation: &Invocation,
    ) -> Result<(), Failure>;

    /// Asks the registries for all of these images at once.
    fn look_up(
        &self,
        images: &BTreeMap<String, Reference>,
        invocation: &Invocation,
    ) -> Result<Lookups, Failure>;

    /// Fails unless a registry accepts these credentials.
    fn check_login(
        &self,
        registry: &str,
        credentials: &Credentials,
        invocation: &Invocation,
    ) -> Result<(), Failure>;

    /// Returns the names of the networks of this host.
    fn network_names(&self, invocation: &Invocation) -> Result<Vec<String>, Failure>;

    /// Returns the names of the volumes of this host.
    fn volume_names(&self, invocation: &Invocation) -> Result<BTreeSet<String>, Failure>;

    /// Whether a container is known to have this name.
    fn has_container(&self, name: &str, invocation: &Invocation) -> bool;
}

/// For the name of each image, its digest and its platforms, or why they are not known.
pub(crate) type Lookups = BTreeMap<String, Result<(Digest, Vec<Platform>), String>>;

/// What a verb is given besides its own arguments.
#[derive(Debug)]
pub(crate) struct Invocation {
    pub(crate) global: Global,
    /// The machine where the command was typed.
    pub(crate) caller: Caller,
    /// `None` in the `minictl` for macOS.
    pub(crate) this_host: Option<&'static dyn ThisHost>,
    /// The daemon that was named, unless it is this host's.
    elsewhere: Option<Target>,
}

impl Invocation {
    /// Notes the options and the daemon that was named. Nothing is opened yet.
    pub(crate) fn new(
        global: Global,
        target: Option<Target>,
        this_host: Option<&'static dyn ThisHost>,
        caller: Caller,
    ) -> Self {
        let elsewhere = target.filter(|target| match &target.endpoint {
            Endpoint::Unix(path) => {
                this_host.is_none() || !is_same_socket(path, &own_socket(&global))
            }
            Endpoint::Ssh(_) | Endpoint::Tcp { .. } | Endpoint::Key(_) => true,
        });
        Invocation {
            global,
            caller,
            this_host,
            elsewhere,
        }
    }

    /// Returns the same invocation for this host, whichever host was named.
    pub(crate) fn on_this_host(&self) -> Self {
        Invocation::new(
            self.global.clone(),
            None,
            self.this_host,
            self.caller.clone(),
        )
    }

    /// Returns a client for the daemon that was named, or else for that of this host.
    pub(crate) fn client(&self) -> Result<Client, Failure> {
        self.require_host()?;
        Ok(Client::to(self.endpoint())?)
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

    /// Whether this host's daemon has listed a stack of this name. This needs neither its answer
    /// nor the right to ask it. Only a manager lists stacks, and the list is empty after a reboot
    /// until it runs.
    pub(crate) fn lists_stack(&self, name: &str) -> bool {
        let names = self.own_socket().with_file_name(spec::STACK_NAMES);
        !name.is_empty() && names.join(name).exists()
    }

    /// The global options that were given, for another `minictl` that is to use the same daemon and
    /// the same containers.
    pub(crate) fn options(&self) -> Vec<OsString> {
        let daemon = self.daemon_options();
        self.root_options().into_iter().chain(daemon).collect()
    }

    /// The option that names the same daemon to another `minictl`. There always is one, because the
    /// current context can change in the meantime.
    pub(crate) fn daemon_options(&self) -> [OsString; 2] {
        match &self.elsewhere {
            Some(target) => target.option.clone().map(OsString::from),
            None => ["--context", DEFAULT].map(OsString::from),
        }
    }

    /// The global options that were given for the directories and the cgroup of containers.
    pub(crate) fn root_options(&self) -> Vec<OsString> {
        let global = self.global.clone();
        let values = [
            ("--data-root", global.data_root.map(OsString::from)),
            ("--run-root", global.run_root.map(OsString::from)),
            ("--cgroup-parent", global.cgroup_parent.map(OsString::from)),
        ];
        let given = values
            .into_iter()
            .filter_map(|(name, value)| Some([name.into(), value?]));
        given.flatten().collect()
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

    /// Fails in the client if no host was named.
    pub(crate) fn require_host(&self) -> Result<(), Failure> {
        if self.this_host.is_some() || !self.is_local() {
            return Ok(());
        }
        Err(Failure::new(
            "this minictl only acts on other hosts, and none is named; add `-H ssh://USER@HOST`, or choose one for all commands:\n  \
             minictl context create prod --endpoint ssh://USER@HOST\n  \
             minictl context use prod",
        ))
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
}

fn own_socket(global: &Global) -> PathBuf {
    // Also for an ordinary user: the daemon is root's.
    let run_root = global.run_root.as_deref();
    run_root
        .unwrap_or(spec::RUN_ROOT.as_ref())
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
