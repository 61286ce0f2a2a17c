//! `minictl service create`.

use std::path::PathBuf;

use api::v1::CreateServiceRequest;
use console::warn;
use waiting::report;

use super::requests::{ChangedService, WaitArgs};
use super::spec::{Lists, Settings, new};
use crate::arguments::reach::Reach;
use crate::commands::cluster::single;
use crate::failure::{Outcome, print_id};
use crate::invocation::Invocation;
use crate::registry::{RegistryArgs, Resolve};

/// Create a service
#[derive(Debug, clap::Args)]
#[command(
    override_usage = "minictl service create [OPTIONS] IMAGE [COMMAND] [ARG...]",
    after_help = "\
Examples:
  minictl service create --name web --replicas 3 -p 8080:80 nginx
  minictl service create --name db --constraint node.labels.disk==ssd --mount source=data,target=/data --health-cmd pg_isready postgres
  minictl service create --name migrate --mode replicated-job --depends-on db:service_healthy blog:2 migrate
  minictl service create --name api --autoscale min=2,max=10,cpu=60% blog:2"
)]
pub(crate) struct Args {
    /// Name the service (default: a name derived from the image)
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    #[command(flatten)]
    wait: WaitArgs,
    #[command(flatten)]
    registry: RegistryArgs,
    /// Don't resolve the image to a digest; let each node resolve it
    #[arg(long)]
    no_resolve_image: bool,
    /// Read environment variables from a file
    #[arg(long = "env-file", value_name = "FILE")]
    env_files: Vec<PathBuf>,
    #[command(flatten)]
    lists: Lists,
    #[command(flatten)]
    settings: Settings,
    /// Set the endpoint mode: vip (one virtual address) or dnsrr (the addresses of the tasks)
    #[arg(long, value_name = "MODE", default_value = "vip", value_parser = super::spec::endpoint)]
    endpoint_mode: model::EndpointMode,
    /// Image, then the command to run in it and its arguments
    #[arg(
        required = true,
        trailing_var_arg = true,
        value_name = "IMAGE",
        hide = true
    )]
    image_and_command: Vec<String>,
}

impl Args {
    pub(super) fn reach(&self) -> Reach {
        let Args {
            name: _,
            wait: _,
            registry: _,
            no_resolve_image,
            env_files,
            lists: _,
            settings: _,
            endpoint_mode: _,
            image_and_command: _,
        } = self;
        if *no_resolve_image {
            return Reach::cluster();
        }
        Reach::cluster()
            .forwarded_by_client()
            .with_logins()
            .reading(env_files)
    }
}

/// Creates a service, prints its ID, and waits until its tasks run.
pub(crate) fn create(args: &Args, invocation: &Invocation) -> Outcome {
    let image = args.image_and_command.first().map_or("", String::as_str);
    let name = match &args.name {
        Some(name) => name.clone(),
        None => model::notation::service_name(image, &identity::new_id()),
    };
    let mut files = Vec::new();
    for path in &args.env_files {
        files.extend(invocation.caller.read_env_file(path)?);
    }
    let ours = |name: &str| invocation.caller.variable(name);
    let settings = &args.settings;
    let lists = &args.lists;
    let mut spec = new(
        &name,
        &args.image_and_command,
        settings,
        lists,
        &files,
        &ours,
    )
    .map_err(|failure| failure.with_code(125))?;
    spec.endpoint.mode = args.endpoint_mode.into();
    let resolve = if args.no_resolve_image {
        Resolve::Never
    } else {
        Resolve::Always
    };
    args.registry
        .prepare([&mut spec], &[], resolve, invocation)?;
    let client = single::ensure(invocation)?;
    let request = CreateServiceRequest { spec: Some(spec) };
    let reply = client.create_service(request)?;
    reply.warnings.iter().for_each(|warning| warn(warning));
    let service = reply
        .service
        .unwrap_or_default()
        .service
        .unwrap_or_default();
    print_id(&service.id, &format!("service {name} was created"))?;
    let made = ChangedService {
        service,
        before: None,
    };
    let ended = args.wait.with(&client, &made)?;
    Ok(report(&format!("service {name}"), "the service", &ended))
}
