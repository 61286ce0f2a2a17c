//! The options of `minictl build`, and the request that they make.

use std::collections::BTreeMap;
use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};

use builder::{Dockerfile, ExternalCache, Output, Request, Source, Target};
use clap::ValueEnum;
use spec::limit::Ulimit;
use spec::network::{ExtraHost, NetworkAttach};
use spec::size::ByteSize;

use super::progress::ProgressMode;
use crate::caller;
use crate::failure::Failure;
use crate::output::pairs;

/// Build an image from a Dockerfile
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  minictl build -t web:1 .
  minictl build --target test --build-arg VERSION=2 -f docker/Dockerfile .
  minictl build --secret id=npmrc,src=.npmrc -o type=local,dest=dist .")]
pub(crate) struct Args {
    /// Name the image: NAME[:TAG]
    #[arg(short, long = "tag", value_name = "NAME")]
    tags: Vec<String>,
    /// Read the Dockerfile from this file, or from standard input with - [default: PATH/Dockerfile]
    #[arg(short, long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// Build this stage instead of the last one
    #[arg(long, value_name = "STAGE")]
    target: Option<String>,
    /// Set a variable that the Dockerfile declares with ARG; without a value, take it from the
    /// environment
    #[arg(long = "build-arg", value_name = "NAME[=VALUE]")]
    args: Vec<String>,
    /// Add a context for FROM and --from: a directory, a URL, docker-image://IMAGE or
    /// oci-layout://PATH[:TAG]
    #[arg(long = "build-context", value_name = "NAME=SOURCE")]
    contexts: Vec<String>,
    /// Set a label on the image
    #[arg(long = "label", value_name = "KEY=VALUE")]
    labels: Vec<String>,
    /// Annotate the image's manifest, or its index with index:KEY=VALUE
    #[arg(long = "annotation", value_name = "KEY=VALUE")]
    annotations: Vec<String>,
    /// Build for this platform, such as linux/arm64, or for several
    #[arg(long, value_name = "OS/ARCH[/VARIANT]", value_delimiter = ',')]
    platform: Vec<String>,
    /// Pull base images even if they are on this host
    #[arg(long)]
    pull: bool,
    /// Run all steps, even those that are in the build cache
    #[arg(long)]
    no_cache: bool,
    /// Run all steps of these stages
    #[arg(long, value_name = "STAGES", value_delimiter = ',')]
    no_cache_filter: Vec<String>,
    /// Also take steps from this cache: IMAGE, or type=local,src=DIRECTORY
    #[arg(long, value_name = "CACHE")]
    cache_from: Vec<String>,
    /// Write the steps to this cache: type=registry,ref=IMAGE, type=local,dest=DIRECTORY or
    /// type=inline; with mode=max, those of all stages
    #[arg(long, value_name = "CACHE")]
    cache_to: Vec<String>,
    /// Provide a secret for RUN --mount=type=secret: id=ID[,src=FILE|,env=NAME]
    #[arg(long = "secret", value_name = "SECRET")]
    secrets: Vec<String>,
    /// Provide an SSH agent for RUN --mount=type=ssh: default, or ID=SOCKET
    #[arg(long, value_name = "AGENT")]
    ssh: Vec<String>,
    /// Connect RUN to this network: default, none, host or a name
    #[arg(long, value_name = "NETWORK")]
    network: Option<NetworkAttach>,
    /// Add a line to /etc/hosts for RUN
    #[arg(long = "add-host", value_name = "NAME:ADDRESS")]
    extra_hosts: Vec<ExtraHost>,
    /// Set the size of /dev/shm for RUN
    #[arg(long, value_name = "SIZE")]
    shm_size: Option<ByteSize>,
    /// Limit a resource of each process of RUN
    #[arg(long = "ulimit", value_name = "NAME=SOFT[:HARD]")]
    ulimits: Vec<Ulimit>,
    /// Allow RUN --network=host or RUN --security=insecure
    #[arg(long, value_name = "PRIVILEGE", value_delimiter = ',')]
    allow: Vec<Privilege>,
    /// Write the result elsewhere: a directory, type=local|tar|oci|docker,dest=PATH, or
    /// type=registry[,push-by-digest=true][,compression=zstd]
    #[arg(short, long = "output", value_name = "OUTPUT")]
    outputs: Vec<String>,
    /// Store the image on this host, which is the default without --output
    #[arg(long)]
    load: bool,
    /// Push the image to the registries of its names
    #[arg(long)]
    push: bool,
    /// Write the ID of the image to this file
    #[arg(long, value_name = "FILE")]
    pub(super) iidfile: Option<PathBuf>,
    /// Write the digest and the names of the image to this file, as JSON
    #[arg(long, value_name = "FILE")]
    pub(super) metadata_file: Option<PathBuf>,
    /// Set how progress is shown
    #[arg(long, value_name = "MODE", default_value = "auto")]
    progress: ProgressMode,
    /// Print only the ID of the image
    #[arg(short, long)]
    pub(super) quiet: bool,
    // Scripts for Docker's older builder have these. The containers of steps are always removed.
    #[arg(long = "rm", alias = "force-rm", hide = true)]
    _remove: bool,
    // Scripts for buildx use these to ask for what always happens here.
    #[arg(long = "provenance", aliases = ["sbom", "attest"], hide = true, value_parser = no_attestation)]
    _attestations: Vec<()>,
    #[arg(long = "builder", hide = true, value_parser = ["default"])]
    _builder: Option<String>,
    /// Build context: a directory, a tar archive, a URL, a Git repository, or - for standard input
    #[arg(value_name = "PATH")]
    path: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Privilege {
    #[value(name = "network.host")]
    HostNetwork,
    #[value(name = "security.insecure")]
    Insecure,
}

impl Args {
    pub(super) fn progress_mode(&self) -> ProgressMode {
        if self.quiet {
            ProgressMode::Quiet
        } else {
            self.progress
        }
    }

    pub(super) fn request(&self) -> Result<Request, Failure> {
        let given = [&["SOURCE_DATE_EPOCH".to_owned()], &self.args[..]].concat();
        let args = spec::environment::resolve(&given, &caller::variable).map_err(String::from)?;
        let context = Source::parse(&self.path, Path::new(""));
        let secret = |text: &String| {
            caller::build_inputs::secret(text, |name| caller::variable(name).is_some())
                .map(caller::build::secret)
                .map_err(|why| format!("invalid --secret {text}: {why}"))
        };
        let request = Request {
            dockerfile: self.dockerfile(&context)?,
            context,
            contexts: contexts(&self.contexts)?,
            args: pairs(&args),
            target: self.target.clone(),
            platform: Some(self.platform.join(",")).filter(|list| !list.is_empty()),
            tags: self.tags.clone(),
            labels: spec::environment::labels(&self.labels).map_err(String::from)?,
            outputs: self.outputs()?,
            cache_from: caches("--cache-from", &self.cache_from, Path::new(""))?,
            cache_to: caches("--cache-to", &self.cache_to, Path::new(""))?,
            client: None,
            policy: None,
            pull: self.pull,
            no_cache: self.no_cache,
            no_cache_stages: self.no_cache_filter.clone(),
            secrets: self.secrets.iter().map(secret).collect::<Result<_, _>>()?,
            ssh: self.ssh.iter().map(|text| agent(text)).collect(),
            network: self.network.clone(),
            extra_hosts: self.extra_hosts.clone(),
            shm_size: self.shm_size,
            ulimits: self.ulimits.clone(),
            allow_host_network: self.allow.contains(&Privilege::HostNetwork),
            allow_privileged: self.allow.contains(&Privilege::Insecure),
        };
        if writes_to_stdout(&request) && io::stdout().is_terminal() {
            return Err(Failure::new(
                "refusing to write an archive to a terminal; add dest=FILE, or redirect the output",
            ));
        }
        caller::build::adapt(request)
    }

    fn outputs(&self) -> Result<Vec<Output>, String> {
        let parse = |text: &String| {
            Output::parse(text, self.push).map_err(|why| format!("invalid --output {text}: {why}"))
        };
        let mut outputs = self
            .outputs
            .iter()
            .map(parse)
            .collect::<Result<Vec<_>, _>>()?;
        if self.push
            && !outputs
                .iter()
                .any(|output| matches!(output.target, Target::Registry | Target::RegistryByDigest))
        {
            outputs.push(Output::to(Target::Registry));
        }
        if (self.load || outputs.is_empty())
            && !outputs
                .iter()
                .any(|output| matches!(output.target, Target::Image | Target::Registry))
        {
            outputs.push(Output::default());
        }
        for output in &mut outputs {
            for text in &self.annotations {
                output
                    .annotate(text)
                    .map_err(|why| format!("invalid --annotation {text}: {why}"))?;
            }
        }
        Ok(outputs)
    }

    /// As with Docker, the path starts at the current directory, unless the context is not a
    /// directory.
    fn dockerfile(&self, context: &Source) -> Result<Dockerfile, Failure> {
        Ok(match (&self.file, context) {
            (None, _) => Dockerfile::Default,
            (Some(file), Source::Stdin) if file == "-" => {
                return Err(Failure::new(
                    "the context and the Dockerfile can't both be on standard input; put the Dockerfile into the archive",
                ));
            }
            (Some(file), _) if file == "-" => Dockerfile::Text(caller::read_input()?),
            (Some(file), Source::Path(path)) if caller::FILES.is_directory(path) => {
                Dockerfile::Path(caller::directory()?.join(file))
            }
            (Some(file), _) => Dockerfile::Path(file.clone()),
        })
    }
}

pub(super) fn writes_to_stdout(request: &Request) -> bool {
    let mut outputs = request.outputs.iter();
    outputs.any(|output| matches!(output.target, Target::Tar(None) | Target::Archive(None)))
}

/// `option` is for errors. Relative paths start at `directory`.
pub(crate) fn caches(
    option: &str,
    texts: &[String],
    directory: &Path,
) -> Result<Vec<ExternalCache>, String> {
    let parse = |text: &String| {
        ExternalCache::parse(text, directory)
            .map_err(|why| format!("invalid {option} {text}: {why}"))
    };
    texts
        .iter()
        .filter(|text| !text.is_empty())
        .map(parse)
        .collect()
}

fn no_attestation(text: &str) -> Result<(), &'static str> {
    if matches!(text, "false" | "0") || text.split(',').any(|field| field == "disabled=true") {
        Ok(())
    } else {
        Err("images have no attestations here; remove --provenance, --sbom and --attest")
    }
}

fn contexts(texts: &[String]) -> Result<BTreeMap<String, Source>, String> {
    let context = |text: &String| match text.split_once('=') {
        Some((name, source)) if !name.is_empty() && !source.is_empty() => {
            Ok((name.to_owned(), Source::parse(source, Path::new(""))))
        }
        _ => Err(format!(
            "invalid --build-context {text}: use NAME=SOURCE, such as docs=../docs"
        )),
    };
    texts.iter().map(context).collect()
}

fn agent(text: &str) -> (String, Option<PathBuf>) {
    match text.split_once('=') {
        Some((id, socket)) => (id.to_owned(), Some(socket.into())),
        None => (text.to_owned(), None),
    }
}
