//! Deploys a stack as it runs, with newer images for some of its services.

use std::collections::BTreeMap;

use model::{Platform, ServiceSpec, Stack, StackSpec};
use spec::Timestamp;
use store::View;

use super::origin::Origin;
use super::{DeploymentPlan, StackError, deploy, records};
use crate::allocator::INGRESS;
use crate::author::author_of;
use crate::following::{AUTOMATIC_UPDATE, is_updated_with};
use crate::keys;
use crate::plan::Ids;

/// The image that the tag of a service refers to now.
#[derive(Clone, Debug)]
pub struct NewImage {
    /// The name of the image with its tag, as the service has it.
    pub image: String,
    /// The digest of its index or manifest.
    pub digest: String,
    /// The platforms that its index lists.
    pub platforms: Vec<Platform>,
}

/// Plans the automatic update of services to new `images`, which are given by their names. Each
/// has the rights of whoever has deployed the service that asks for it.
///
/// # Errors
/// [`StackError::Busy`] if the stack is being deployed, or one of the services has changed since
/// its tag was checked. [`StackError::NoUpdates`] if that author is gone, and
/// [`StackError::Service`] if it may not deploy what the update changes, or if that is suspended.
/// Otherwise as [`deploy`](super::deploy()).
pub fn update_images(
    view: &View,
    stack: &Stack,
    images: &BTreeMap<String, NewImage>,
    now: Timestamp,
    ids: Ids<'_>,
) -> Result<DeploymentPlan, StackError> {
    let busy = || StackError::Busy(stack.name.clone());
    let newest = records::newest(view, &stack.id).ok_or_else(|| StackError::NoHistory {
        stack: stack.name.clone(),
    })?;
    if newest.is_pending() {
        return Err(busy());
    }

    let deployed = view.deployed_services_of(&stack.id);
    let running: Vec<&ServiceSpec> = deployed
        .filter(|service| !service.removing)
        .map(|service| &service.spec)
        .collect();
    let mut updated = BTreeMap::new();
    for (name, new) in images {
        let service = running.iter().find(|service| {
            let container = &service.task.container;
            service.name == *name
                && container.image.starts_with(&format!("{}@", new.image))
                && container.update_interval().is_some()
        });
        let service = service.ok_or_else(busy)?;

        let changed = running
            .iter()
            .filter(|other| other.name == *name || is_updated_with(other, service, &running));
        let changed = StackSpec {
            name: stack.name.clone(),
            services: changed.map(|other| with_image(other, new)).collect(),
            ..StackSpec::default()
        };
        check_rights(view, service, &changed, now)?;
        for other in changed.services {
            let known = view.services().named(&other.name);
            if known.is_some_and(|known| known.suspension.is_some()) {
                return Err(StackError::Service(format!(
                    "service `{name}` is not updated while `{}` is stopped or paused",
                    other.name
                )));
            }
            updated.insert(other.name.clone(), other);
        }
    }

    let names = running.iter().map(|service| service.name.clone());
    let spec = StackSpec {
        untouched: names.filter(|name| !updated.contains_key(name)).collect(),
        services: updated.into_values().collect(),
        prune: false,
        ..newest.spec.clone()
    };
    deploy::run(view, &spec, &Origin::Updated, AUTOMATIC_UPDATE, now, ids)
}

/// Checks whether the author of a `service` may deploy the services that are `changed` for it.
fn check_rights(
    view: &View,
    service: &ServiceSpec,
    changed: &StackSpec,
    now: Timestamp,
) -> Result<(), StackError> {
    match author_of(view, service, now) {
        Ok(None) => Ok(()),
        Ok(Some(author)) => keys::check_update(view, author, changed)
            .map_err(|error| StackError::Service(error.to_string())),
        Err(why) => Err(StackError::NoUpdates {
            service: service.name.clone(),
            why,
        }),
    }
}

fn with_image(service: &ServiceSpec, new: &NewImage) -> ServiceSpec {
    let mut service = service.clone();
    model::pinning::pin(&mut service, &new.image, &new.digest, &new.platforms);

    // The managers attach this network themselves.
    let networks = &mut service.task.networks;
    networks.retain(|attached| attached.network != INGRESS);
    service
}
