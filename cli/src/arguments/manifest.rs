//! The arguments of `minictl manifest`.

use clap::Subcommand;
use registries::reference::Reference;

use crate::arguments::reach::Reach;

/// Manage manifest lists, which give images for several platforms one name
#[derive(Debug, Subcommand)]
pub(crate) enum ManifestCommand {
    Create(CreateArgs),
    Annotate(AnnotateArgs),
    Inspect(InspectArgs),
    Push(PushArgs),
    Rm(RmArgs),
}

/// Set the platform of an image in a manifest list
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Example: minictl manifest annotate --arch arm --variant v7 example.com/web:2 example.com/web:2-arm"
)]
pub(crate) struct AnnotateArgs {
    /// Set the architecture, such as arm64
    #[arg(long, value_name = "NAME")]
    pub(crate) arch: Option<String>,
    /// Set the variant of the architecture, such as v7
    #[arg(long, value_name = "NAME")]
    pub(crate) variant: Option<String>,
    /// Set the operating system, such as linux
    #[arg(long, value_name = "NAME")]
    pub(crate) os: Option<String>,
    /// Set the version of the operating system
    #[arg(long, value_name = "VERSION")]
    pub(crate) os_version: Option<String>,
    /// Set the features that the operating system must have
    #[arg(long, value_name = "FEATURE", value_delimiter = ',')]
    pub(crate) os_features: Option<Vec<String>>,
    /// Name of the list
    #[arg(value_name = "LIST")]
    pub(crate) list: Reference,
    /// Image, as it was added to the list, or NAME@DIGEST
    #[arg(value_name = "IMAGE")]
    pub(crate) image: Reference,
}

/// Create a manifest list on this host, from images in a registry
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Example: minictl manifest create example.com/web:2 example.com/web:2-amd64 example.com/web:2-arm64"
)]
pub(crate) struct CreateArgs {
    /// Add to the list if it exists
    #[arg(short, long)]
    pub(crate) amend: bool,
    #[command(flatten)]
    pub(crate) insecure: Insecure,
    /// Name of the list
    #[arg(value_name = "LIST")]
    pub(crate) list: Reference,
    /// Images that were pushed to the registry of the list
    #[arg(required = true, value_name = "IMAGE")]
    pub(crate) images: Vec<Reference>,
}

/// Show a manifest list on this host, or a manifest or list in a registry
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl manifest inspect redis:7")]
pub(crate) struct InspectArgs {
    /// Show the name, digest and platform of each image
    #[arg(short, long)]
    pub(crate) verbose: bool,
    #[command(flatten)]
    pub(crate) insecure: Insecure,
    /// Name of a list or an image
    #[arg(value_name = "NAME")]
    pub(crate) name: Reference,
}

/// The option of the verbs that talk to a registry.
#[derive(Debug, clap::Args)]
pub(crate) struct Insecure {
    /// Allow HTTP and unverified certificates for the registry
    #[arg(long)]
    pub(crate) insecure: bool,
}

/// Push a manifest list to its registry, and print its digest
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl manifest push --purge example.com/web:2")]
pub(crate) struct PushArgs {
    /// Remove the list from this host after the push
    #[arg(short, long)]
    pub(crate) purge: bool,
    #[command(flatten)]
    pub(crate) insecure: Insecure,
    /// Name of the list
    #[arg(value_name = "LIST")]
    pub(crate) list: Reference,
}

/// Remove manifest lists from this host
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl manifest rm example.com/web:2")]
pub(crate) struct RmArgs {
    /// Names of the lists
    #[arg(required = true, value_name = "LIST")]
    pub(crate) lists: Vec<String>,
}

impl ManifestCommand {
    /// Declares where the verb runs, and which files it names.
    pub(crate) fn reach(&self) -> Reach {
        match self {
            Self::Create(CreateArgs {
                amend: _,
                insecure: Insecure { insecure: _ },
                list: _,
                images: _,
            }) => Reach::host().with_logins(),
            Self::Annotate(AnnotateArgs {
                arch: _,
                variant: _,
                os: _,
                os_version: _,
                os_features: _,
                list: _,
                image: _,
            }) => Reach::host().with_logins(),
            Self::Inspect(InspectArgs {
                verbose: _,
                insecure: Insecure { insecure: _ },
                name: _,
            }) => Reach::host().with_logins(),
            Self::Push(PushArgs {
                purge: _,
                insecure: Insecure { insecure: _ },
                list: _,
            }) => Reach::host().with_logins(),
            Self::Rm(RmArgs { lists: _ }) => Reach::host().with_logins(),
        }
    }
}
