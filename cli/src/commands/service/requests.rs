//! Requests to the managers about services, and waiting for a service.

use api::v1::{GetServiceRequest, ServiceReply, ServiceView, UpdateServiceRequest};
use client::Client;
use console::warn;
use model::{Service, ServiceSpec};
use spec::Timestamp;
use waiting::{Target, WaitOptions, WaitOutcome, report, wait_for};

use crate::failure::{Failure, Outcome};

pub(super) fn get(client: &Client, name: &str) -> Result<(Service, ServiceView), Failure> {
    let view = get_reply(client, name)?.service.unwrap_or_default();
    Ok((view.service.clone().unwrap_or_default(), view))
}

/// The complete reply about a service.
pub(super) fn get_reply(client: &Client, name: &str) -> Result<ServiceReply, Failure> {
    let request = GetServiceRequest {
        service: name.to_owned(),
    };
    Ok(client.get_service(request)?)
}

/// A service as it was made or changed.
#[derive(Debug)]
pub(crate) struct ChangedService {
    pub(super) service: Service,
    /// When the rollout began that it had before.
    pub(super) before: Option<Timestamp>,
}

impl ChangedService {
    /// Describes a change from the service as it was `before`.
    #[cfg(target_os = "linux")]
    pub(crate) fn new(before: &Service, service: Service) -> Self {
        let before = before.rollout.as_ref().map(|rollout| rollout.started_at);
        ChangedService { service, before }
    }
}

/// Changes the spec of a service. Repeats that if another client has changed it meanwhile.
pub(crate) fn change(
    client: &Client,
    name: &str,
    change: impl Fn(&mut ServiceSpec) -> Result<(), Failure>,
) -> Result<ChangedService, Failure> {
    let mut before = None;
    let prepare = || -> Result<_, Failure> {
        let (service, _) = get(client, name)?;
        before = service.rollout.as_ref().map(|rollout| rollout.started_at);
        let mut spec = service.spec;
        change(&mut spec)?;
        Ok(UpdateServiceRequest {
            service: service.id,
            version: service.meta.version,
            spec: Some(spec),
        })
    };
    let reply = client.update(prepare, Client::update_service)?;
    reply.warnings.iter().for_each(|warning| warn(warning));
    let service = reply
        .service
        .and_then(|view| view.service)
        .unwrap_or_default();
    Ok(ChangedService { service, before })
}

/// Whether a verb stays until it is done.
#[derive(Debug, Clone, Copy, Default, clap::Args)]
pub(crate) struct WaitArgs {
    /// Exit immediately instead of waiting for the service to converge
    #[arg(short, long, num_args = 0..=1, default_missing_value = "true", default_value = "false", hide_default_value = true, require_equals = true, value_name = "BOOL")]
    detach: bool,
    /// Don't show progress
    #[arg(short, long)]
    quiet: bool,
}

impl WaitArgs {
    /// Waits for the service, unless `--detach` is given.
    pub(super) fn with(
        self,
        client: &Client,
        changed: &ChangedService,
    ) -> Result<WaitOutcome, Failure> {
        let target = Target::Service {
            id: changed.service.id.clone(),
            name: changed.service.spec.name.clone(),
            before: changed.before,
            generation: changed.service.generation,
        };
        self.until(client, &target)
    }

    /// Waits for each of these services, and reports those that don't converge.
    pub(crate) fn with_each(self, client: &Client, services: &[ChangedService]) -> Outcome {
        let mut code = 0;
        for changed in services {
            let ended = self.with(client, changed)?;
            let name = &changed.service.spec.name;
            code = code.max(report(&format!("service {name}"), "the service", &ended));
            if matches!(ended, WaitOutcome::Interrupted) {
                break;
            }
        }
        Ok(code)
    }

    pub(super) fn until(self, client: &Client, target: &Target) -> Result<WaitOutcome, Failure> {
        if self.detach {
            return Ok(WaitOutcome::Converged);
        }
        let options = WaitOptions {
            limit: None,
            quiet: self.quiet,
        };
        Ok(wait_for(client, target, options)?)
    }
}
