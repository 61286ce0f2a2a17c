//! `minictl service update`.

use waiting::report;

use super::requests::{WaitArgs, get};
use super::rollback::return_to_previous;
use super::spec::{Changes, Settings, change};
use crate::arguments::reach::Reach;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;
use crate::registry::{RegistryArgs, Resolve};

/// Update a service
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl service update --image nginx:1.27 --update-failure-action rollback web
  minictl service update --env-add LOG=debug --env-rm TRACE --limit-memory 512m web
  minictl service update --force web
  minictl service update --rollback web")]
pub(crate) struct Args {
    #[command(flatten)]
    changes: Changes,
    // The heading of the lists would go on.
    #[command(flatten, next_help_heading = None::<&'static str>)]
    wait: WaitArgs,
    #[command(flatten)]
    registry: RegistryArgs,
    /// Don't resolve the image to a digest; let each node resolve it
    #[arg(long)]
    no_resolve_image: bool,
    /// Roll back to the previous configuration
    #[arg(long)]
    rollback: bool,
    /// Set the endpoint mode: vip (one virtual address) or dnsrr (the addresses of the tasks)
    #[arg(long, value_name = "MODE", value_parser = super::spec::endpoint)]
    endpoint_mode: Option<model::EndpointMode>,
    /// Name or ID
    #[arg(value_name = "SERVICE")]
    service: String,
    #[command(flatten)]
    settings: Settings,
}

impl Args {
    pub(super) fn reach(&self) -> Reach {
        let Args {
            changes: _,
            wait: _,
            registry: _,
            no_resolve_image: _,
            rollback: _,
            endpoint_mode: _,
            service: _,
            settings: _,
        } = self;
        if self.resolves_image() {
            Reach::cluster().forwarded_by_client().with_logins()
        } else {
            Reach::cluster()
        }
    }

    /// Whether a registry is asked for the digest of a new image.
    fn resolves_image(&self) -> bool {
        self.changes.names_image() && !self.no_resolve_image
    }
}

/// Changes a service, prints its name, and waits until the change is carried out.
pub(crate) fn update(args: &Args, invocation: &Invocation) -> Outcome {
    let client = invocation.client()?;
    let name = &args.service;
    if args.rollback {
        return return_to_previous(&client, name, args.wait);
    }
    let ours = |name: &str| invocation.caller.variable(name);
    let refused = |failure: Failure| failure.with_code(125);
    // Ask the registries once, before the first change.
    let (service, _) = get(&client, name)?;
    let mut spec = service.spec;
    change(&mut spec, &args.settings, &args.changes, &ours).map_err(refused)?;
    let resolve = if args.resolves_image() {
        Resolve::Always
    } else {
        Resolve::Never
    };
    args.registry
        .prepare([&mut spec], &[], resolve, invocation)?;
    let prepared = spec.task;
    let changed = super::requests::change(&client, name, |spec| {
        change(spec, &args.settings, &args.changes, &ours).map_err(refused)?;
        if resolve == Resolve::Always {
            spec.task
                .container
                .image
                .clone_from(&prepared.container.image);
            spec.task
                .placement
                .platforms
                .clone_from(&prepared.placement.platforms);
            for mount in &mut spec.task.container.mounts {
                let mut resolved = prepared.container.mounts.iter();
                if let Some(resolved) = resolved.find(|resolved| resolved.target == mount.target)
                    && mount.image().and(resolved.image()).is_some()
                {
                    mount.source.clone_from(&resolved.source);
                }
            }
        }
        if let Some(auth) = &prepared.container.registry_auth {
            spec.task.container.registry_auth = Some(auth.clone());
        }
        if let Some(mode) = args.endpoint_mode {
            spec.endpoint.mode = mode.into();
        }
        Ok(())
    })?;
    print(&format!("{name}\n"))?;
    let ended = args.wait.with(&client, &changed)?;
    Ok(report(
        &format!("update of service {name}"),
        "the update",
        &ended,
    ))
}
