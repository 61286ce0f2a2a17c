//! The periodic check of tags, and the automatic updates that follow from it.

use std::collections::BTreeMap;
use std::io;
use std::time::{Duration, SystemTime};

use api::v1::{ListKeysRequest, ListServicesRequest, NewImage, UpdateImagesRequest};
use client::{Client, Endpoint};
use engine::{CredentialSource, PullOptions, Reference};
use follow::Store;
use follow::tags::{self, NotUpdated};
use model::following::Following;
use model::{Platform, STACK_LABEL};
use orchestrator::author::author_among;
use orchestrator::following::TaggedService;
use tonic::Code;

use crate::commands::stack::up::{WaitArgs, follow as follow_deployment};
use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;

/// How long the result of a stack's update is waited for, while other applications wait too.
const WAIT_TIMEOUT: Duration = Duration::from_hours(1);

/// Returns the services that run a tag of a registry.
pub(crate) fn services(
    store: &Store,
    invocation: &Invocation,
) -> Result<Vec<TaggedService>, Failure> {
    let client = store.client();

    let views = client
        .list_services(ListServicesRequest::default())?
        .services;
    // A deploy key sees neither keys nor followers.
    let authors = match invocation.endpoint() {
        Endpoint::Key(_) => None,
        _ => Some((client.list_keys(ListKeysRequest {})?.keys, store.load()?)),
    };
    let now = SystemTime::now().into();

    let mut tagged = Vec::new();
    for service in views.into_iter().filter_map(|view| view.service) {
        let stack = service.spec.labels.get(STACK_LABEL);
        let Some(mut found) = TaggedService::of(&service, stack.map_or("", String::as_str)) else {
            continue;
        };
        if let Some((keys, following)) = &authors
            && author_among(keys, Some(following), &service.spec, now).is_err()
        {
            found.update_interval = None;
        }
        tagged.push(found);
    }
    Ok(tagged)
}

/// Checks the tags of the cluster's services that `minid` names on standard input, as one line of
/// JSON with the registry login that each was deployed with.
pub(crate) fn check(invocation: &Invocation) -> Outcome {
    let mut line = String::new();
    io::stdin().read_line(&mut line)?;
    let logins: BTreeMap<String, Option<String>> =
        serde_json::from_str(&line).map_err(io::Error::from)?;
    super::background::end_with_daemon();

    let store = Store::new(invocation.client()?);
    let all = services(&store, invocation)?;

    let following = store.load()?;

    let mut due = Vec::new();
    for service in &all {
        if let Some(login) = logins.get(&service.name) {
            // Its nodes and its builds have no other login either.
            let login = if service.is_base {
                login_for_base(service, &following)
            } else {
                login.as_deref()
            };
            let credentials = login.and_then(registries::config_file::decode_auth);
            let options = PullOptions {
                credentials: credentials
                    .map_or(CredentialSource::Anonymous, CredentialSource::Given),
                ..invocation.registry_options()?
            };
            due.push((service, options));
        }
    }

    tags::check(&store, &all, &due, &|services| {
        update_stack(store.client(), services, &due)
    })?;
    Ok(0)
}

/// Returns the login that the follower of a service was given for the registry of its base image.
fn login_for_base<'a>(service: &TaggedService, following: &'a Following) -> Option<&'a str> {
    let image: Reference = service.image.parse().ok()?;
    let logins = &following.followers.get(&service.application)?.spec.logins;
    logins.get(image.registry()).map(String::as_str)
}

fn update_stack(
    client: &Client,
    services: &[(&TaggedService, &str)],
    questions: &[tags::Question<'_>],
) -> Result<(), NotUpdated> {
    let stack = &services[0].0.application;
    let mut request = UpdateImagesRequest {
        stack: stack.clone(),
        ..UpdateImagesRequest::default()
    };
    for (service, options) in questions {
        if let Some((_, digest)) = services
            .iter()
            .find(|(other, _)| other.name == service.name)
        {
            let image = new_image(service, digest, options);
            let image = image.map_err(|failure| NotUpdated::Postponed(failure.into_message()))?;
            request.images.insert(service.name.clone(), image);
        }
    }

    let reply = client.update_images(request).map_err(|error| {
        if error.is(Code::FailedPrecondition) {
            NotUpdated::Failed(error.to_string())
        } else {
            NotUpdated::Postponed(error.to_string())
        }
    })?;

    let wait = WaitArgs {
        detach: false,
        wait_timeout: Some(WAIT_TIMEOUT),
        quiet: true,
    };
    match follow_deployment(client, stack, &reply, wait, None) {
        Ok(0) => Ok(()),
        Ok(_) => Err(NotUpdated::Failed(why_failed(
            client,
            stack,
            reply.deployment,
        ))),
        Err(failure) => Err(NotUpdated::Failed(failure.into_message())),
    }
}

fn new_image(
    service: &TaggedService,
    digest: &str,
    options: &PullOptions,
) -> Result<NewImage, Failure> {
    let reference = format!("{}@{digest}", service.image).parse::<Reference>();
    let reference = reference.map_err(|error| Failure::of(&error))?;
    let found = engine::look_up(&reference, options).map_err(|error| Failure::of(&error))?;

    let platforms = found.platforms.into_iter().map(|platform| Platform {
        os: platform.os,
        architecture: platform.architecture,
    });
    Ok(NewImage {
        image: service.image.clone(),
        digest: digest.to_owned(),
        platforms: platforms.collect(),
    })
}

fn why_failed(client: &Client, stack: &str, number: u64) -> String {
    let history = client.find_stack(stack).map(Option::unwrap_or_default);
    let deployment = history
        .iter()
        .flat_map(|view| &view.deployments)
        .find(|known| known.number == number);

    match deployment.and_then(|deployment| deployment.error_parts()) {
        Some((_, why)) => why.to_owned(),
        None => {
            format!("deployment {number} has not succeeded; see `minictl deployments -p {stack}`")
        }
    }
}
