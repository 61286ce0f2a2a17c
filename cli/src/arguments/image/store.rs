//! The arguments of the verbs that list, transfer and remove images.

use std::path::PathBuf;

use registries::reference::Reference;
use spec::size::ByteSize;

/// List images
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl images --format '{{.Repository}}:{{.Tag}}'")]
pub(crate) struct LsArgs {
    /// Do nothing; accepted for compatibility with Docker
    #[arg(short, long)]
    pub(crate) all: bool,
    /// List the images that were pushed to the cluster
    #[arg(long, conflicts_with = "digests")]
    pub(crate) cluster: bool,
    /// Print only IDs
    #[arg(short, long)]
    pub(crate) quiet: bool,
    /// Don't truncate IDs
    #[arg(long)]
    pub(crate) no_trunc: bool,
    /// Show digests
    #[arg(long)]
    pub(crate) digests: bool,
    /// Format the output: table, json, or a template such as '{{.ID}} {{.Repository}}'
    #[arg(long, value_name = "FORMAT")]
    pub(crate) format: Option<String>,
    /// Show only images that match: reference=NAME, dangling=true|false, label=KEY[=VALUE],
    /// before=IMAGE, since=IMAGE or until=TIME|AGE; with --cluster, only reference
    #[arg(short, long = "filter", value_name = "FILTER")]
    pub(crate) filters: Vec<String>,
    /// Show only images of this repository or reference
    #[arg(value_name = "REPOSITORY[:TAG]")]
    pub(crate) reference: Option<String>,
}

/// Pull an image from a registry
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl pull --platform linux/arm64 redis:7")]
pub(crate) struct PullArgs {
    /// Print only the name of the image
    #[arg(short, long)]
    pub(crate) quiet: bool,
    /// Set the platform of the image, such as linux/arm64
    #[arg(long, value_name = "OS/ARCH[/VARIANT]")]
    pub(crate) platform: Option<String>,
    /// Image: [HOST[:PORT]/]NAME[:TAG][@DIGEST]
    #[arg(value_name = "IMAGE")]
    pub(crate) image: String,
}

/// Push images to a registry, or to the cluster
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl push registry.example.com/team/web:2
  minictl push --all-tags registry.example.com/team/web
  minictl push --cluster web:2

The name says where an image goes. Use 'minictl tag' to give it such a name.")]
pub(crate) struct PushArgs {
    /// Push all tags of each repository
    #[arg(short, long)]
    pub(crate) all_tags: bool,
    /// Push to the managers of the cluster instead of a registry; services can then use the image
    #[arg(long)]
    pub(crate) cluster: bool,
    /// Print only the names of the images
    #[arg(short, long)]
    pub(crate) quiet: bool,
    /// Images: [HOST[:PORT]/]NAME[:TAG]
    #[arg(required = true, value_name = "IMAGE")]
    pub(crate) images: Vec<String>,
}

impl PushArgs {
    /// Returns whether the images go to a cluster, and so are taken from the machine where the
    /// command is typed.
    pub(crate) fn is_for_cluster(&self) -> bool {
        let is_in_cluster = |name: &String| {
            name.parse()
                .is_ok_and(|reference: Reference| reference.is_in_cluster())
        };
        self.cluster || self.images.iter().all(is_in_cluster)
    }
}

/// Give an image another name
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl tag web:2 registry.example.com/team/web:2")]
pub(crate) struct TagArgs {
    /// Name or ID of the image
    #[arg(value_name = "SOURCE")]
    pub(crate) source: String,
    /// New name: [HOST[:PORT]/]NAME[:TAG]
    #[arg(value_name = "TARGET")]
    pub(crate) target: String,
}

/// Save images to a tar archive
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl save -o images.tar web:2 redis:7
  minictl save web:2 | ssh node2 minictl load

The archive is both a Docker archive and an OCI archive. Its layers are compressed.")]
pub(crate) struct SaveArgs {
    /// Write to this file (default: standard output)
    #[arg(short, long, value_name = "FILE")]
    pub(crate) output: Option<PathBuf>,
    /// Names or IDs; a name without a tag means all its tags
    #[arg(required = true, value_name = "IMAGE")]
    pub(crate) images: Vec<String>,
}

/// Load images from a tar archive
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Example: minictl load -i images.tar.gz

Reads Docker archives and OCI archives, plain or compressed with gzip, zstd, xz or bzip2.")]
pub(crate) struct LoadArgs {
    /// Read from this file (default: standard input)
    #[arg(short, long, value_name = "FILE")]
    pub(crate) input: Option<PathBuf>,
    /// Load only images for this platform, such as linux/arm64
    #[arg(long, value_name = "OS/ARCH[/VARIANT]")]
    pub(crate) platform: Option<String>,
    /// Print only which images were loaded
    #[arg(short, long)]
    pub(crate) quiet: bool,
}

/// Show the history of an image
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl history --no-trunc redis:7")]
pub(crate) struct HistoryArgs {
    /// Print sizes and dates in a form for people
    #[arg(long, default_value_t = true, num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "true", value_name = "BOOL", action = clap::ArgAction::Set)]
    pub(crate) human: bool,
    /// Print only image IDs
    #[arg(short, long)]
    pub(crate) quiet: bool,
    /// Don't truncate IDs and commands
    #[arg(long)]
    pub(crate) no_trunc: bool,
    /// Format the output: table, json, or a template such as '{{.Size}} {{.CreatedBy}}'
    #[arg(long, value_name = "FORMAT")]
    pub(crate) format: Option<String>,
    /// Name or ID
    #[arg(value_name = "IMAGE")]
    pub(crate) image: String,
}

/// Check all images for damage, and repair it
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Example: minictl image verify

Every layer is unpacked again and compared, file by file. The exit code is 1 if damage remains.")]
pub(crate) struct VerifyArgs {
    /// Only report damage
    #[arg(long)]
    pub(crate) dry_run: bool,
}

/// Remove images
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl rmi redis:7")]
pub(crate) struct RmArgs {
    /// Remove an image even if stopped containers use it or it has several names
    #[arg(short, long)]
    pub(crate) force: bool,
    /// Remove images that were pushed to the cluster, from all nodes
    #[arg(long, conflicts_with = "force")]
    pub(crate) cluster: bool,
    /// Names or IDs
    #[arg(required = true, value_name = "IMAGE")]
    pub(crate) images: Vec<String>,
}

/// Show details of images
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl image inspect -f '{{.Config.Cmd}}' redis:7")]
pub(crate) struct InspectArgs {
    /// Format the output: json, or a template such as '{{.Id}}'
    #[arg(short, long, value_name = "FORMAT")]
    pub(crate) format: Option<String>,
    /// Names or IDs
    #[arg(required = true, value_name = "IMAGE")]
    pub(crate) images: Vec<String>,
}

/// Create an image from a tar archive of a root file system
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl import -c 'CMD [\"sh\"]' rootfs.tar.gz base:1")]
pub(crate) struct ImportArgs {
    /// Apply a Dockerfile instruction to the image, such as CMD, ENV, EXPOSE or USER
    #[arg(short, long = "change", value_name = "INSTRUCTION")]
    pub(crate) changes: Vec<String>,
    /// Add a comment to the history of the image
    #[arg(short, long)]
    pub(crate) message: Option<String>,
    /// Set the platform of the image, such as linux/arm64 [default: this host's]
    #[arg(long)]
    pub(crate) platform: Option<String>,
    /// File or URL of the archive, which may be compressed with gzip, zstd, xz or bzip2; - is
    /// standard input
    pub(crate) file: PathBuf,
    /// Name of the new image
    #[arg(value_name = "REPOSITORY[:TAG]")]
    pub(crate) name: Option<String>,
}

/// Remove unused images
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl image prune -af --filter until=168h
  minictl image prune -a --min-free-space 20GB --dry-run")]
pub(crate) struct PruneArgs {
    /// Remove all unused images, not only those without a name
    #[arg(short, long)]
    pub(crate) all: bool,
    /// Remove only images that match: until=TIME|AGE (created before), label=KEY[=VALUE] or
    /// label!=KEY[=VALUE]
    #[arg(long = "filter", value_name = "FILTER")]
    pub(crate) filters: Vec<String>,
    /// Stop when this much disk space is free; images that have been on this host the longest go
    /// first
    #[arg(long, value_name = "SIZE")]
    pub(crate) min_free_space: Option<ByteSize>,
    /// Remove nothing; show what would be removed, and why the other images stay
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Show why each remaining image stays
    #[arg(short, long)]
    pub(crate) verbose: bool,
    /// Don't ask for confirmation
    #[arg(short, long)]
    pub(crate) force: bool,
}

/// Search a registry for images
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl search --filter is-official=true redis
  minictl search registry.example.com/web")]
pub(crate) struct SearchArgs {
    /// Show only repositories that match: stars=NUMBER (at least) or is-official=true|false
    #[arg(short, long = "filter", value_name = "FILTER")]
    pub(crate) filters: Vec<String>,
    /// Ask for at most this many results
    #[arg(long, value_name = "NUMBER", default_value_t = 25, value_parser = clap::value_parser!(u16).range(1..=100))]
    pub(crate) limit: u16,
    /// Don't truncate descriptions
    #[arg(long)]
    pub(crate) no_trunc: bool,
    /// Format the output: table, json, or a template such as '{{.Name}} {{.StarCount}}'
    #[arg(long, value_name = "FORMAT")]
    pub(crate) format: Option<String>,
    /// Word to search Docker Hub for, or HOST[:PORT]/WORD for another registry
    #[arg(value_name = "TERM")]
    pub(crate) term: String,
}
