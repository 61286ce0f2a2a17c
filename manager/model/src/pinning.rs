//! Pins the image of a service to one version.

use std::fmt::Display;

use crate::{Platform, ServiceSpec};

/// `redis` becomes `redis:latest@sha256:...`.
pub fn pin(spec: &mut ServiceSpec, image: &str, digest: &impl Display, found: &[Platform]) {
    spec.task.container.image = format!("{}@{digest}", tagged(image));
    let mut platforms: Vec<Platform> = Vec::new();
    for platform in found {
        if !platforms.contains(platform) {
            platforms.push(platform.clone());
        }
    }
    spec.task.placement.platforms = platforms;
}

/// Gives each `pre_start` hook without an image of its own the version that its service runs.
pub fn lend_images(services: &mut [ServiceSpec]) {
    for index in 0..services.len() {
        let name = services[index].task.image_lender();
        let Some(lender) = services.iter().find(|other| Some(&*other.name) == name) else {
            continue;
        };

        let lender = lender.task.clone();
        let hook = &mut services[index].task;
        hook.container.image = lender.container.image;
        hook.container.registry_auth = lender.container.registry_auth;
        hook.placement.platforms = lender.placement.platforms;
    }
}

/// Returns the name of an image with its tag, which is `latest` if it has none.
pub fn tagged(image: &str) -> String {
    if image.rsplit('/').next().unwrap_or_default().contains(':') {
        image.to_owned()
    } else {
        format!("{image}:latest")
    }
}

/// Returns the name of an image without its tag and its digest.
pub fn repository(image: &str) -> &str {
    let name = image.split_once('@').map_or(image, |(name, _)| name);
    match name.rsplit_once(':') {
        Some((repository, tag)) if !tag.contains('/') => repository,
        _ => name,
    }
}
