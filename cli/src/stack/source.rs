//! Options that choose the compose files, and loading them.

use std::path::PathBuf;

use api::v1::{DeployStackReply, DeployStackRequest, GetStackRequest};
use compose::Request;
use model::{ServiceSpec, StackSpec};
use tonic::Code;

use crate::caller;
use crate::compose_files;
use crate::context::Context;
use crate::failure::{Failure, warn};
use crate::registry::{RegistryArgs, Resolve, resolve};
use crate::remote::Client;

/// Flags that say what is deployed.
#[derive(Debug, clap::Args)]
pub(super) struct FileArgs {
    /// Read this compose file, or - for standard input; several files are merged (default:
    /// compose.yaml and compose.override.yaml)
    #[arg(
        short = 'c',
        short_alias = 'f',
        long = "compose-file",
        visible_alias = "file",
        value_name = "FILE"
    )]
    compose_files: Vec<PathBuf>,
    /// Read variables for the compose files from this file of NAME=VALUE lines; later files
    /// override earlier ones (default: .env)
    #[arg(long = "env-file", value_name = "FILE")]
    env_files: Vec<PathBuf>,
    /// Also deploy the services of this profile
    #[arg(long = "profile", value_name = "PROFILE")]
    profiles: Vec<String>,
    /// Name of the stack (default: the name in the files, or that of the directory)
    #[arg(value_name = "STACK")]
    stack: Option<String>,
}

/// Flags that say how it is deployed.
#[derive(Debug, clap::Args)]
pub(super) struct DeployArgs {
    #[command(flatten)]
    files: FileArgs,
    /// Remove services that are no longer in the files
    #[arg(long)]
    prune: bool,
    /// Resolve images to digests: always, changed or never
    #[arg(long, value_name = "WHEN", default_value = "always", value_parser = resolve)]
    resolve_image: Resolve,
    #[command(flatten)]
    registry: RegistryArgs,
    /// Stop old tasks first where old and new ones can't run at the same time
    #[arg(long)]
    allow_dip: bool,
}

impl FileArgs {
    /// The request for the files. If the command line has no name for the stack, it is that of a
    /// Compose project.
    pub(super) fn request(&self) -> Result<Request, Failure> {
        let mut request = Request {
            stack: self.stack.clone().unwrap_or_default(),
            profiles: self.profiles.clone(),
            ..compose_files::request(&self.compose_files, &self.env_files, None)?
        };
        compose_files::require(&request, "-c")?;
        // If this fails, loading fails too, and says where the mistake is.
        if let Ok(name) = compose::project_name(&request) {
            request.stack = name;
        }
        Ok(request)
    }
}

/// Loads a stack from its files and prints warnings.
pub(super) fn load(request: &Request) -> Result<compose::Loaded, Failure> {
    let loaded = compose::load(request).map_err(|error| Failure::of(&error))?;
    for warning in loaded.warnings.iter().filter(|_| !caller::is_recording()) {
        warn(&warning.to_string());
    }
    Ok(loaded)
}

impl DeployArgs {
    /// The complete spec for the managers. Images are built, and pushed to the cluster unless this
    /// is for a plan.
    pub(super) fn spec(
        &self,
        client: &Client,
        is_plan: bool,
        context: &Context,
    ) -> Result<StackSpec, Failure> {
        let loaded = load(&self.files.request()?)?;
        let mut spec = loaded.stack;
        caller::build_inputs::offer_project(&loaded.sources);
        context.forward_if_remote()?;
        if let Some(built) = loaded
            .sources
            .services
            .iter()
            .find(|service| service.host.build.is_some())
        {
            let host = context.this_host.ok_or_else(|| format!("service {}: this minictl builds only on a host with ssh://; use one, or set `image`", built.name))?;
            host.build(&loaded.sources, &mut spec, is_plan, context)?;
        }
        spec.prune = self.prune;
        spec.allow_dip = self.allow_dip;
        let running = running(client, &spec.name)?;
        let services = &mut spec.services;
        self.registry
            .prepare(services, &running, self.resolve_image, context)?;
        Ok(spec)
    }
}

/// The services of a stack as they are; none of a new one.
fn running(client: &Client, stack: &str) -> Result<Vec<ServiceSpec>, Failure> {
    let request = GetStackRequest {
        stack: stack.to_owned(),
    };
    let reply = client.call_async(request, |channel, request| async move {
        api::control(channel).get_stack(request).await
    });
    match client.run(reply) {
        Ok(view) => Ok(view
            .services
            .into_iter()
            .filter_map(|view| Some(view.service?.spec))
            .collect()),
        Err(status) if status.code() == Code::NotFound => Ok(Vec::new()),
        Err(status) => Err(client.failure(&status)),
    }
}

/// Deploys a stack, or plans the deployment.
pub(super) fn deploy(
    client: &Client,
    spec: StackSpec,
    plan: bool,
) -> Result<DeployStackReply, Failure> {
    let request = DeployStackRequest {
        spec: Some(spec),
        plan,
    };
    let reply = client.call(request, |channel, request| async move {
        api::control(channel).deploy_stack(request).await
    })?;
    reply.warnings.iter().for_each(|warning| warn(warning));
    Ok(reply)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn files(paths: &[PathBuf], stack: Option<&str>) -> FileArgs {
        FileArgs {
            compose_files: paths.to_vec(),
            env_files: Vec::new(),
            profiles: Vec::new(),
            stack: stack.map(str::to_owned),
        }
    }

    #[test]
    fn a_stack_is_named_by_the_line_the_file_or_the_directory() {
        let directory = std::env::temp_dir().join(format!("minictl-stack-{}", std::process::id()));
        fs::create_dir_all(directory.join("Shop")).unwrap();
        let write = |name: &str, text: &str| {
            let path = directory.join("Shop").join(name);
            fs::write(&path, text).unwrap();
            path
        };
        let bare = write("bare.yml", "services: {web: {image: nginx}}\n");
        let named = write("named.yml", "name: blog\nservices: {web: {image: nginx}}\n");
        let wrong = write("wrong.yml", "name: '?'\nservices: {web: {image: nginx}}\n");
        let broken = write("broken.yml", "services: {web: {imaeg: nginx}}\n");
        let name = |path: &PathBuf, stack| {
            let request = files(std::slice::from_ref(path), stack).request();
            load(&request.unwrap()).map(|loaded| loaded.stack.name)
        };
        assert_eq!(name(&bare, None).unwrap(), "shop");
        assert_eq!(name(&bare, Some("x")).unwrap(), "x");
        assert_eq!(name(&named, None).unwrap(), "blog");
        assert_eq!(name(&named, Some("x")).unwrap(), "x");
        let refused = [&wrong, &broken].map(|path| name(path, None).unwrap_err().into_message());
        assert!(
            refused[0].contains("not a valid stack name"),
            "{}",
            refused[0]
        );
        assert!(refused[1].contains("imaeg"), "{}", refused[1]);
        fs::remove_dir_all(&directory).unwrap();
    }
}
