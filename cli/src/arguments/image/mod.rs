//! The arguments of `minictl image`.

pub(crate) mod build;
mod reach;
pub(crate) mod store;

use clap::Subcommand;

use build::BuildArgs;
use store::{
    HistoryArgs, ImportArgs, InspectArgs, LoadArgs, LsArgs, PruneArgs, PullArgs, PushArgs, RmArgs,
    SaveArgs, TagArgs, VerifyArgs,
};

/// Manage images
#[derive(Debug, Subcommand)]
pub(crate) enum ImageCommand {
    #[command(visible_alias = "list")]
    Ls(LsArgs),
    Build(Box<BuildArgs>),
    Pull(PullArgs),
    Push(PushArgs),
    Tag(TagArgs),
    Save(SaveArgs),
    Load(LoadArgs),
    History(HistoryArgs),
    Verify(VerifyArgs),
    #[command(visible_alias = "remove")]
    Rm(RmArgs),
    Inspect(InspectArgs),
    Import(ImportArgs),
    Prune(PruneArgs),
}
