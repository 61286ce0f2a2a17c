//! Options that choose the compose files, and loading them.

use std::path::{Path, PathBuf};

use api::v1::{DeployStackReply, DeployStackRequest, GetStackRequest};
use compose::{Request, Source};
use model::{ServiceSpec, StackSpec};
use tonic::Code;

use crate::compose_files;
use crate::context::Context;
use crate::failure::{Failure, warn};
use crate::registry::{RegistryArgs, Resolve, resolve};
use crate::remote::Client;

/// Flags that say what is deployed.
#[derive(Debug, clap::Args)]
pub(super) struct FileArgs {
    /// Read this compose file, or - for standard input; several files are merged (default: compose.yaml)
    #[arg(
        short = 'c',
        short_alias = 'f',
        long = "compose-file",
        visible_alias = "file",
        value_name = "FILE"
    )]
    compose_files: Vec<PathBuf>,
    /// Read variables for the compose files from this file of NAME=VALUE lines (default: .env next to them)
    #[arg(long, value_name = "FILE")]
    env_file: Option<PathBuf>,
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
    /// Does what `read` does with the files. Where neither the command line nor a file names the stack, the directory does.
    pub(super) fn with_name<T>(
        &self,
        read: impl Fn(&Request) -> Result<T, compose::Error>,
    ) -> Result<T, Failure> {
        let mut request = self.request()?;
        let error = match read(&request) {
            Ok(value) => return Ok(value),
            Err(error) => error,
        };
        let of_name = error
            .location()
            .is_some_and(|location| location.path == "name");
        if request.stack.is_empty() && !of_name {
            request.stack = name_of(&project_directory(&request));
            // Another mistake remains: report the first one.
            if let Ok(value) = read(&request) {
                return Ok(value);
            }
        }
        Err(Failure::of(&error))
    }

    /// The request for the compose crate.
    fn request(&self) -> Result<Request, Failure> {
        Ok(Request {
            stack: self.stack.clone().unwrap_or_default(),
            env_file: self.env_file.clone(),
            profiles: self.profiles.clone(),
            ..compose_files::request(&self.compose_files, None, "-c")?
        })
    }

    /// Loads the stack from the files and prints warnings.
    fn load(&self) -> Result<StackSpec, Failure> {
        let loaded = self.with_name(compose::load)?;
        for warning in &loaded.warnings {
            warn(&warning.to_string());
        }
        Ok(loaded.stack)
    }
}

/// The directory of the first file, or the working directory.
fn project_directory(request: &Request) -> PathBuf {
    match request.files.first() {
        Some(Source::File(path)) => {
            let path = request.directory.join(path);
            path.parent().map(Path::to_owned).unwrap_or_default()
        }
        _ => request.directory.clone(),
    }
}

/// Derives a stack name from a directory like docker compose: invalid characters are left out.
fn name_of(directory: &Path) -> String {
    let name = directory.file_name().unwrap_or_default().to_string_lossy();
    let kept = name.to_lowercase();
    let kept: String = kept
        .chars()
        .filter(|letter| letter.is_ascii_alphanumeric() || matches!(letter, '-' | '_'))
        .collect();
    kept.trim_start_matches(['-', '_']).to_owned()
}

impl DeployArgs {
    /// The complete spec for the managers.
    pub(super) fn spec(&self, client: &Client, context: &Context) -> Result<StackSpec, Failure> {
        let mut spec = self.files.load()?;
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
            env_file: None,
            profiles: Vec::new(),
            stack: stack.map(str::to_owned),
        }
    }

    #[test]
    fn a_directory_gives_a_name() {
        fn check(directory: &str, expected: &str) {
            assert_eq!(name_of(Path::new(directory)), expected);
        }
        check("/srv/My Blog.v2", "myblogv2");
        check("/srv/_shop-1", "shop-1");
        check("/", "");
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
            let loaded = files(std::slice::from_ref(path), stack).with_name(compose::load);
            loaded.map(|loaded| loaded.stack.name)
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
