//! The arguments of the verbs for volumes, their snapshots and their moves.

use clap::builder::NonEmptyStringValueParser;

/// List volumes
///
/// On a manager, the table shows the volumes of all nodes. With -q, --format or --filter, only
/// those of this host are listed, unless --cluster is given.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl volume ls -f label=app=shop")]
pub(crate) struct LsArgs {
    /// Print only names
    #[arg(short, long)]
    pub(crate) quiet: bool,
    /// Format the output: table, json, or a template such as '{{.Name}}'
    #[arg(long, value_name = "FORMAT")]
    pub(crate) format: Option<String>,
    /// Show only volumes that match: name, label, driver or dangling=true|false (no container
    /// has it)
    #[arg(short, long = "filter", value_name = "FILTER")]
    pub(crate) filters: Vec<String>,
    /// List the volumes of all nodes, with their copies and backups
    #[arg(long, conflicts_with_all = ["filters", "quiet"])]
    pub(crate) cluster: bool,
}

/// Create a volume
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl volume create --label app=shop data
  minictl volume create -o type=nfs -o device=:/export/data -o o=addr=nas.example.org,rw,nfsvers=4 data
  minictl volume create -o type=none -o device=/srv/data -o o=bind data")]
pub(crate) struct CreateArgs {
    /// Set the driver; only 'local' is supported
    #[arg(short, long, value_name = "DRIVER", default_value = "local", value_parser = ["local"])]
    pub(crate) driver: String,
    /// Add a label: KEY=VALUE
    #[arg(long = "label", value_name = "LABEL")]
    pub(crate) labels: Vec<String>,
    /// Set a driver option: type=, device=, or o= for mount options; o=@FILE reads those
    /// from a file, which keeps a password off the command line
    #[arg(short, long = "opt", value_name = "OPTION")]
    pub(crate) options: Vec<String>,
    /// Name of the volume (default: a random name)
    #[arg(value_name = "VOLUME")]
    pub(crate) name: Option<String>,
}

/// Remove volumes
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl volume rm data")]
pub(crate) struct RmArgs {
    /// Ignore missing volumes, and remove those that a service without tasks still needs
    #[arg(short, long)]
    pub(crate) force: bool,
    /// Remove the volume from this node of the cluster, or the copy that this node has of it
    #[arg(long, value_name = "NODE", conflicts_with = "force", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) node: Option<String>,
    /// Names
    #[arg(required = true, value_name = "VOLUME")]
    pub(crate) volumes: Vec<String>,
}

/// Show details of this host's volumes
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl volume inspect -f '{{.Mountpoint}}' data")]
pub(crate) struct InspectArgs {
    /// Format the output: json, or a template such as '{{.Mountpoint}}'
    #[arg(short, long, value_name = "FORMAT")]
    pub(crate) format: Option<String>,
    /// Names
    #[arg(required = true, value_name = "VOLUME")]
    pub(crate) volumes: Vec<String>,
}

/// Remove unused anonymous volumes
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl volume prune -f")]
pub(crate) struct PruneArgs {
    /// Remove all unused volumes, not only anonymous ones
    #[arg(short, long)]
    pub(crate) all: bool,
    /// Remove only volumes that match: label=KEY[=VALUE] or label!=KEY[=VALUE]
    #[arg(long = "filter", value_name = "FILTER")]
    pub(crate) filters: Vec<String>,
    /// Don't ask for confirmation
    #[arg(short, long)]
    pub(crate) force: bool,
}

/// Chooses among volumes with the same name.
#[derive(Debug, clap::Args)]
pub(crate) struct Scope {
    /// Use the volume of this node, if several nodes have one with that name
    #[arg(long, value_name = "NODE", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) node: Option<String>,
    /// Use the volume of this host, and don't ask the managers
    #[arg(long, conflicts_with = "node")]
    pub(crate) local: bool,
}

/// Take a snapshot of a volume, while its containers run
///
/// The containers are frozen for the last moment of the copy. The other volumes that they write to
/// get a snapshot of the same instant. A snapshot is on the disk of its volume, so it is no backup.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl volume snapshot --name before-upgrade shop_pgdata")]
pub(crate) struct SnapshotArgs {
    /// Name the snapshot (default: the time in UTC)
    #[arg(long, value_name = "NAME")]
    pub(crate) name: Option<String>,
    /// Give up if containers would be frozen for longer (default: their own limit, or 10s)
    #[arg(long, value_name = "DURATION", value_parser = spec::duration::milliseconds)]
    pub(crate) max_pause: Option<u64>,
    #[command(flatten)]
    pub(crate) scope: Scope,
    /// Name of the volume
    #[arg(value_name = "VOLUME")]
    pub(crate) volume: String,
}

/// List snapshots of volumes: those of this host, and on a manager those of all nodes
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl volume snapshots shop_pgdata")]
pub(crate) struct SnapshotsArgs {
    /// Format the output: table, json, or a template such as '{{.Name}}'
    #[arg(long, value_name = "FORMAT")]
    pub(crate) format: Option<String>,
    /// List only those of this host, and its copies of other nodes' volumes
    #[arg(long)]
    pub(crate) local: bool,
    /// Name of the volume (default: all)
    #[arg(value_name = "VOLUME")]
    pub(crate) volume: Option<String>,
}

/// Remove snapshots of a volume
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl volume rm-snapshot shop_pgdata before-upgrade")]
pub(crate) struct RmSnapshotArgs {
    #[command(flatten)]
    pub(crate) scope: Scope,
    /// Name of the volume
    #[arg(value_name = "VOLUME")]
    pub(crate) volume: String,
    /// Names of the snapshots
    #[arg(required = true, value_name = "SNAPSHOT")]
    pub(crate) snapshots: Vec<String>,
}

/// Move a volume and its tasks to another node
///
/// The volume is copied while its tasks run. Then they stop, the last changes are sent, and they
/// start on the new node. Other volumes of these tasks go too. If the tasks don't start there,
/// everything moves back. Interrupting this command doesn't end the move; `volume cancel` does.
///
/// A folder of a project, such as ./data, becomes an ordinary volume. On a single server, or if you
/// name its own node, that is all that happens.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl volume move shop_pgdata node3")]
pub(crate) struct MoveArgs {
    /// Use the volume of this node, if several nodes have one with that name
    #[arg(long, value_name = "NODE", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) node: Option<String>,
    /// Name of the volume
    #[arg(value_name = "VOLUME")]
    pub(crate) volume: String,
    /// The new node (default: one that the managers choose)
    #[arg(value_name = "NODE", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) to: Option<String>,
}

/// Start the tasks of a volume on a copy, because its node is lost
///
/// What was written after the copy was made is missing; `volume ls` shows how old it is. If the
/// lost node comes back, it keeps its data as a snapshot. No copy is used while a node that answers
/// has a newer one.
///
/// If the volume's node was restored from an image, and has older data than a copy or a backup, the
/// tasks wait for you. To go on with the older data, name that node.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl volume failover shop_pgdata")]
pub(crate) struct FailoverArgs {
    /// Use the volume of this node, if several nodes have one with that name
    #[arg(long, value_name = "NODE", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) node: Option<String>,
    /// Name of the volume
    #[arg(value_name = "VOLUME")]
    pub(crate) volume: String,
    /// The node whose copy is used (default: the one with the newest copy)
    #[arg(value_name = "NODE", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) to: Option<String>,
}

/// Cancel the backup, check, drill, move, failover or restore of a volume
///
/// On one host, a restore ends when you interrupt its command.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl volume cancel shop_pgdata")]
pub(crate) struct CancelArgs {
    #[command(flatten)]
    pub(crate) scope: Scope,
    /// Name of the volume
    #[arg(value_name = "VOLUME")]
    pub(crate) volume: String,
}
