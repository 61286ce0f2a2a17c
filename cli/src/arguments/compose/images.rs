//! The arguments of the verbs for the images of a project.

use crate::arguments::compose::project::Progress;

/// Build the images of services
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose build --no-cache web")]
pub(crate) struct BuildArgs {
    /// Set a build argument: NAME=VALUE, or NAME to pass on its current value
    #[arg(long = "build-arg", value_name = "ARG")]
    pub(crate) build_args: Vec<String>,
    /// Don't use the build cache
    #[arg(long)]
    pub(crate) no_cache: bool,
    /// Pull base images even if they are on this host
    #[arg(long)]
    pub(crate) pull: bool,
    /// Also build the images of the services that they depend on
    #[arg(long)]
    pub(crate) with_dependencies: bool,
    /// Don't show progress
    #[arg(short, long)]
    pub(crate) quiet: bool,
    /// Set how progress is shown
    #[arg(long, value_name = "MODE")]
    pub(crate) progress: Option<Progress>,
    /// Push the images of services that have `image`
    #[arg(long)]
    pub(crate) push: bool,
    /// Provide an SSH agent for RUN --mount=type=ssh: default, or ID=SOCKET
    #[arg(long, value_name = "AGENT")]
    pub(crate) ssh: Vec<String>,
    /// There is only one builder
    #[arg(long = "builder", hide = true, value_parser = only("default", "there is one builder"))]
    pub(crate) _builder: Option<()>,
    /// Images have no attestations
    #[arg(long = "provenance", alias = "sbom", hide = true, value_parser = only("false", "images have neither provenance nor an SBOM"))]
    pub(crate) _attestations: Option<()>,
    /// Ignored, as by Docker Compose
    #[arg(long = "parallel", aliases = ["compress", "force-rm", "no-rm"], hide = true)]
    pub(crate) _obsolete: bool,
    /// Services (default: all)
    #[arg(value_name = "SERVICE")]
    pub(crate) services: Vec<String>,
}

/// Accepts only the value that asks for what is done anyway.
pub(crate) fn only(
    value: &'static str,
    why: &'static str,
) -> impl Fn(&str) -> Result<(), String> + Clone {
    move |text| {
        (text == value)
            .then_some(())
            .ok_or_else(|| format!("{why}; use {value}"))
    }
}

/// Pull the images of services
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose pull db")]
pub(crate) struct PullArgs {
    /// Don't show progress
    #[arg(short, long)]
    pub(crate) quiet: bool,
    /// Also pull the images of the services that they depend on
    #[arg(long)]
    pub(crate) include_deps: bool,
    /// Succeed even if some images can't be pulled
    #[arg(long)]
    pub(crate) ignore_pull_failures: bool,
    /// Leave out images that can be built
    #[arg(long)]
    pub(crate) ignore_buildable: bool,
    /// Set which images are pulled (default: the pull_policy of each service, or always)
    #[arg(long, value_name = "WHEN", value_parser = ["always", "missing"])]
    pub(crate) policy: Option<String>,
    /// Ignored, as by Docker Compose
    #[arg(long = "parallel", alias = "no-parallel", hide = true)]
    pub(crate) _obsolete: bool,
    /// Services (default: all)
    #[arg(value_name = "SERVICE")]
    pub(crate) services: Vec<String>,
}

/// Push the images of the services that have both build and image
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose push web")]
pub(crate) struct PushArgs {
    /// Print only the names of the images
    #[arg(short, long)]
    pub(crate) quiet: bool,
    /// Also push the images of the services that they depend on
    #[arg(long)]
    pub(crate) include_deps: bool,
    /// Succeed even if some images can't be pushed
    #[arg(long)]
    pub(crate) ignore_push_failures: bool,
    /// Services (default: all)
    #[arg(value_name = "SERVICE")]
    pub(crate) services: Vec<String>,
}

/// List the images of the project's containers
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose images web")]
pub(crate) struct ImagesArgs {
    /// Print only IDs
    #[arg(short, long)]
    pub(crate) quiet: bool,
    /// Format the output: table, json, or a template such as '{{.Repository}}:{{.Tag}}'
    #[arg(long, value_name = "FORMAT")]
    pub(crate) format: Option<String>,
    /// Services (default: all)
    #[arg(value_name = "SERVICE")]
    pub(crate) services: Vec<String>,
}
