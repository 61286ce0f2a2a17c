//! The arguments of the verbs of a host that don't belong to a noun.

use std::ffi::OsString;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use remote::{FileArgument, Hangup, ProjectFiles, ProjectUse};
use spec::duration::Span;

use crate::arguments::everyday::ApplicationArgs;
use crate::arguments::reach::Reach;

/// Move the containers of Docker, or the stacks of a Swarm, to mini
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Without --apply or --undo, it prints a plan and changes nothing. If it is interrupted, the same command continues.

Values of --accept:
  addresses  fixed addresses of containers
  files      files that a container has written outside its volumes
  options    options that have no effect in mini
  rm         Docker's own container, if it was started with --rm
  socket     Docker's socket in a container, which does not show mini's containers
  volumes    volumes that are not copied; the plan says why

Examples:
  minictl adopt
  minictl adopt --apply --accept files shop
  minictl adopt --undo shop
  minictl adopt --swarm --apply")]
pub(crate) struct AdoptArgs {
    /// Compose projects, containers or stacks, each with all that shares its networks or data
    /// [default: all that run]
    #[arg(value_name = "NAME")]
    pub(crate) names: Vec<String>,
    /// Carry out the plan
    #[arg(long)]
    pub(crate) apply: bool,
    /// Go back to Docker, whose volumes have the data from before the move
    #[arg(long, conflicts_with_all = ["apply", "stop_first"])]
    pub(crate) undo: bool,
    /// Move the services of the Swarm that this host manages; needs ssh to its other nodes
    #[arg(long)]
    pub(crate) swarm: bool,
    /// Move although the plan says that this is not carried over
    #[arg(long, value_name = "WHAT", value_delimiter = ',')]
    #[arg(value_parser = ["addresses", "files", "options", "rm", "socket", "volumes"])]
    pub(crate) accept: Vec<String>,
    /// Never run a container twice, even if it has no data; this causes a pause
    #[arg(long)]
    pub(crate) stop_first: bool,
    /// Go back if the containers are not ready after this long
    #[arg(long, value_name = "DURATION", default_value = "2m")]
    pub(crate) wait_timeout: Span,
    /// Reach dockerd through this socket
    #[arg(
        long,
        value_name = "PATH",
        default_value = "/run/docker.sock",
        env = "MINI_ADOPT_SOCKET",
        hide_env_values = true
    )]
    pub(crate) docker_socket: String,
    /// Work for the manager that moves a Swarm, on standard input and output
    #[arg(long, hide = true)]
    pub(crate) node: bool,
}

/// Serve Docker's API, for tools that need a Docker socket
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl docker-socket
  minictl docker-socket /tmp/docker.sock -- --group developers

To start it only when a tool connects: systemctl enable --now mini-docker.socket")]
pub(crate) struct DockerSocketArgs {
    /// Listen on this socket [default: /run/docker.sock, or $XDG_RUNTIME_DIR/docker.sock without
    /// root]
    #[arg(value_name = "PATH")]
    pub(crate) socket: Option<PathBuf>,
    /// Pass these options to the server (see mini-docker-api --help)
    #[arg(last = true, value_name = "OPTION")]
    pub(crate) options: Vec<OsString>,
}

/// Show events of this host and, on a manager, of the cluster
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl events --filter container=web --filter event=die
  minictl events --since 1h --until 0s --format json
  minictl events --filter type=container --format '{{.Action}} {{.Actor.Attributes.name}}'
  minictl events --filter type=task --since 2d")]
pub(crate) struct EventsArgs {
    /// Show events since a time (2026-01-02T15:04:05Z) or an age (10m, 2d), or the cluster's after
    /// a version of its state (1200)
    #[arg(long, value_name = "TIME|VERSION")]
    pub(crate) since: Option<String>,
    /// Exit at this time or age; 0s exits after the past events
    #[arg(long, value_name = "TIME")]
    pub(crate) until: Option<String>,
    /// Show only events that match: type, event, name, label, scope (local, swarm), or the name of
    /// a container, image, network, volume, service, node, secret or config
    #[arg(short, long = "filter", value_name = "KEY=VALUE")]
    pub(crate) filters: Vec<String>,
    /// Format the output: json, or a template such as '{{.Type}} {{.Action}} {{.Name}}'
    #[arg(long, value_name = "FORMAT")]
    pub(crate) format: Option<String>,
}

/// Show details of containers, images, networks, volumes, services and other objects
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl inspect -f '{{.State.ExitCode}}' web
  minictl inspect --type service web")]
pub(crate) struct InspectArgs {
    /// Format the output: json, or a template such as '{{.State.Status}}'
    #[arg(short, long, value_name = "FORMAT")]
    pub(crate) format: Option<String>,
    /// Look only for objects of this type
    #[arg(long = "type", value_name = "TYPE")]
    #[arg(value_parser = ["container", "image", "network", "volume", "service", "task", "node", "secret", "config"])]
    pub(crate) noun: Option<String>,
    /// Add the size of the files of containers
    #[arg(short, long)]
    pub(crate) size: bool,
    /// Names or IDs
    #[arg(required = true, value_name = "NAME")]
    pub(crate) names: Vec<String>,
}

/// Show a live dashboard of the cluster, or of this host's containers
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl ui
  minictl ui --web
  minictl -H ssh://admin@node1 ui --web

In the terminal, press ? to see the keys. If the output is not a terminal, it is printed once as plain text.
To serve the page to other people, start minid with --ui. They log in with their deploy key, which shows only its applications, or with a token, which shows everything.")]
pub(crate) struct UiArgs {
    #[command(subcommand)]
    pub(crate) verb: Option<TokenCommand>,
    /// Open it in a browser, and serve it until interrupted
    #[arg(long)]
    pub(crate) web: bool,
    /// Serve the page on this address, without TLS [default: a free port of 127.0.0.1]
    #[arg(long, value_name = "ADDRESS", requires = "web")]
    pub(crate) listen: Option<SocketAddr>,
    /// Allow no actions and no shells
    #[arg(long)]
    pub(crate) read_only: bool,
}

#[derive(Debug, clap::Subcommand)]
pub(crate) enum TokenCommand {
    /// Create a token to log in to the page of minid --ui
    #[command(after_help = "Example: minictl ui token --expires 1h")]
    Token {
        /// Let it expire after this time
        #[arg(long, value_name = "DURATION", default_value = "24h", value_parser = spec::duration::milliseconds)]
        expires: u64,
        /// Print only the token, not a link with it
        #[arg(short, long)]
        quiet: bool,
    },
    /// Revoke all tokens of this host, and log their viewers out
    #[command(after_help = "Example: minictl ui revoke")]
    Revoke,
}

/// Explain why a site, service or container is down, slow or failing
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl why
  minictl why web
  minictl why example.org
  minictl why web --since 12h
  minictl why shop/db.1

Exit codes: 0 no problem found, 1 it has a problem, is stopped or is still starting.")]
pub(crate) struct WhyArgs {
    #[command(flatten)]
    pub(crate) application: ApplicationArgs,
    /// A site, a container, compose project or compose service of this host, the host's name, or a
    /// service, task, stack or node of the cluster (default: the project of the compose file in
    /// this directory)
    #[arg(value_name = "NAME")]
    pub(crate) name: Option<String>,
    /// Also list its deployments, restarts, moves and failed requests since a time (03:00) or an
    /// age (12h, 7d)
    #[arg(long, value_name = "TIME")]
    pub(crate) since: Option<String>,
}

impl AdoptArgs {
    /// Declares where the verb runs, and which files it names.
    pub(crate) fn reach(&self) -> Reach {
        let Self {
            names: _,
            apply: _,
            undo: _,
            swarm: _,
            accept: _,
            stop_first: _,
            wait_timeout: _,
            docker_socket: _,
            node: _,
        } = self;
        Reach::host()
    }
}

impl DockerSocketArgs {
    /// Declares where the verb runs, and which files it names.
    pub(crate) fn reach(&self) -> Reach {
        let Self {
            socket: _,
            options: _,
        } = self;
        Reach::host_where_typed()
    }
}

impl InspectArgs {
    /// Declares where the verb runs, and which files it names.
    pub(crate) fn reach(&self) -> Reach {
        let Self {
            format: _,
            noun: _,
            size: _,
            names: _,
        } = self;
        Reach::host_or_cluster()
    }
}

impl UiArgs {
    /// Returns the address at which a browser finds the page.
    pub(crate) fn page_address(&self) -> SocketAddr {
        self.listen.unwrap_or((Ipv4Addr::LOCALHOST, 0).into())
    }

    /// Declares where the verb runs, and which files it names.
    pub(crate) fn reach(&self) -> Reach {
        let Self {
            verb: _,
            web,
            listen: _,
            read_only: _,
        } = self;
        Reach::host_or_cluster()
            .on_hangup(Hangup::Kill)
            .showing_page(web.then(|| self.page_address()))
    }
}

impl WhyArgs {
    /// Declares where the verb runs, and which files it names.
    pub(crate) fn reach(&self) -> Reach {
        let Self {
            application,
            name,
            since: _,
        } = self;
        let reads_files = name.is_none() && application.project_name.is_none();
        let project = ProjectFiles {
            purpose: ProjectUse::Read,
            ..ProjectFiles::default()
        };
        Reach::host_or_cluster()
            .naming_services()
            .naming(reads_files.then_some(FileArgument::Project(project)))
    }
}
