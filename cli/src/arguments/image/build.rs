//! The arguments of `minictl build`.

use std::path::PathBuf;

use clap::ValueEnum;
use spec::limit::Ulimit;
use spec::network::{ExtraHost, NetworkAttach};
use spec::size::ByteSize;

/// Build an image from a Dockerfile
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  minictl build -t web:1 .
  minictl build --target test --build-arg VERSION=2 -f docker/Dockerfile .
  minictl build --secret id=npmrc,src=.npmrc -o type=local,dest=dist .")]
pub(crate) struct BuildArgs {
    /// Name the image: NAME[:TAG]
    #[arg(short, long = "tag", value_name = "NAME")]
    pub(crate) tags: Vec<String>,
    /// Read the Dockerfile from this file, or from standard input with - [default: PATH/Dockerfile]
    #[arg(short, long, value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,
    /// Build this stage instead of the last one
    #[arg(long, value_name = "STAGE")]
    pub(crate) target: Option<String>,
    /// Set a variable that the Dockerfile declares with ARG; without a value, take it from the
    /// environment
    #[arg(long = "build-arg", value_name = "NAME[=VALUE]")]
    pub(crate) args: Vec<String>,
    /// Add a context for FROM and --from: a directory, a URL, docker-image://IMAGE or
    /// oci-layout://PATH[:TAG]
    #[arg(long = "build-context", value_name = "NAME=SOURCE")]
    pub(crate) contexts: Vec<String>,
    /// Set a label on the image
    #[arg(long = "label", value_name = "KEY=VALUE")]
    pub(crate) labels: Vec<String>,
    /// Annotate the image's manifest, or its index with index:KEY=VALUE
    #[arg(long = "annotation", value_name = "KEY=VALUE")]
    pub(crate) annotations: Vec<String>,
    /// Build for this platform, such as linux/arm64, or for several
    #[arg(long, value_name = "OS/ARCH[/VARIANT]", value_delimiter = ',')]
    pub(crate) platform: Vec<String>,
    /// Pull base images even if they are on this host
    #[arg(long)]
    pub(crate) pull: bool,
    /// Run all steps, even those that are in the build cache
    #[arg(long)]
    pub(crate) no_cache: bool,
    /// Run all steps of these stages
    #[arg(long, value_name = "STAGES", value_delimiter = ',')]
    pub(crate) no_cache_filter: Vec<String>,
    /// Also take steps from this cache: IMAGE, or type=local,src=DIRECTORY
    #[arg(long, value_name = "CACHE")]
    pub(crate) cache_from: Vec<String>,
    /// Write the steps to this cache: type=registry,ref=IMAGE, type=local,dest=DIRECTORY or
    /// type=inline; with mode=max, those of all stages
    #[arg(long, value_name = "CACHE")]
    pub(crate) cache_to: Vec<String>,
    /// Provide a secret for RUN --mount=type=secret: id=ID[,src=FILE|,env=NAME]
    #[arg(long = "secret", value_name = "SECRET")]
    pub(crate) secrets: Vec<String>,
    /// Provide an SSH agent for RUN --mount=type=ssh: default, or ID=SOCKET
    #[arg(long, value_name = "AGENT")]
    pub(crate) ssh: Vec<String>,
    /// Connect RUN to this network: default, none, host or a name
    #[arg(long, value_name = "NETWORK")]
    pub(crate) network: Option<NetworkAttach>,
    /// Add a line to /etc/hosts for RUN
    #[arg(long = "add-host", value_name = "NAME:ADDRESS")]
    pub(crate) extra_hosts: Vec<ExtraHost>,
    /// Set the size of /dev/shm for RUN
    #[arg(long, value_name = "SIZE")]
    pub(crate) shm_size: Option<ByteSize>,
    /// Limit a resource of each process of RUN
    #[arg(long = "ulimit", value_name = "NAME=SOFT[:HARD]")]
    pub(crate) ulimits: Vec<Ulimit>,
    /// Allow RUN --network=host or RUN --security=insecure
    #[arg(long, value_name = "PRIVILEGE", value_delimiter = ',')]
    pub(crate) allow: Vec<Privilege>,
    /// Write the result elsewhere: a directory, type=local|tar|oci|docker,dest=PATH, or
    /// type=registry[,push-by-digest=true][,compression=zstd]
    #[arg(short, long = "output", value_name = "OUTPUT")]
    pub(crate) outputs: Vec<String>,
    /// Store the image on this host, which is the default without --output
    #[arg(long)]
    pub(crate) load: bool,
    /// Push the image to the registries of its names
    #[arg(long)]
    pub(crate) push: bool,
    /// Write the ID of the image to this file
    #[arg(long, value_name = "FILE")]
    pub(crate) iidfile: Option<PathBuf>,
    /// Write the digest and the names of the image to this file, as JSON
    #[arg(long, value_name = "FILE")]
    pub(crate) metadata_file: Option<PathBuf>,
    /// Set how progress is shown
    #[arg(long, value_name = "MODE", default_value = "auto")]
    pub(crate) progress: ProgressMode,
    /// Print only the ID of the image
    #[arg(short, long)]
    pub(crate) quiet: bool,
    // Scripts for Docker's older builder have these. The containers of steps are always removed.
    #[arg(long = "rm", alias = "force-rm", hide = true)]
    pub(crate) _remove: bool,
    // Scripts for buildx use these to ask for what always happens here.
    #[arg(long = "provenance", aliases = ["sbom", "attest"], hide = true, value_parser = no_attestation)]
    pub(crate) _attestations: Vec<()>,
    #[arg(long = "builder", hide = true, value_parser = ["default"])]
    pub(crate) _builder: Option<String>,
    /// Build context: a directory, a tar archive, a URL, a Git repository, or - for standard input
    #[arg(value_name = "PATH")]
    pub(crate) path: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Privilege {
    #[value(name = "network.host")]
    HostNetwork,
    #[value(name = "security.insecure")]
    Insecure,
}

pub(crate) fn no_attestation(text: &str) -> Result<(), &'static str> {
    if matches!(text, "false" | "0") || text.split(',').any(|field| field == "disabled=true") {
        Ok(())
    } else {
        Err("images have no attestations here; remove --provenance, --sbom and --attest")
    }
}

/// How progress is shown.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum ProgressMode {
    #[default]
    Auto,
    Plain,
    Tty,
    #[value(alias = "none")]
    Quiet,
}
