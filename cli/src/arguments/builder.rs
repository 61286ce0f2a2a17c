//! The arguments of `minictl builder`.

use clap::Subcommand;
use spec::size::ByteSize;

use crate::arguments::image::build::BuildArgs;
use crate::arguments::reach::Reach;

/// Manage builds and the build cache
#[derive(Debug, Subcommand)]
pub(crate) enum BuilderCommand {
    Build(Box<BuildArgs>),
    Du(DuArgs),
    Prune(PruneArgs),
}

/// Show the disk usage of the build cache
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl builder du")]
pub(crate) struct DuArgs {}

/// Remove the build cache, and show why the rest is kept
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl builder prune -f --filter until=7d --keep-storage 10g")]
pub(crate) struct PruneArgs {
    /// Also forget the steps of existing images
    #[arg(short, long)]
    pub(crate) all: bool,
    /// Remove only what was last used before this: until=24h
    #[arg(long, value_name = "KEY=VALUE")]
    pub(crate) filter: Vec<String>,
    /// Keep the most recently used cache, up to this size
    #[arg(long, alias = "reserved-space", value_name = "SIZE")]
    pub(crate) keep_storage: Option<ByteSize>,
    /// Don't ask for confirmation
    #[arg(short, long)]
    pub(crate) force: bool,
}

impl BuilderCommand {
    /// Declares where the verb runs, and which files it names.
    pub(crate) fn reach(&self) -> Reach {
        match self {
            Self::Build(args) => args.reach(),
            Self::Du(DuArgs {}) => Reach::host(),
            Self::Prune(PruneArgs {
                all: _,
                filter: _,
                keep_storage: _,
                force: _,
            }) => Reach::host(),
        }
    }
}
