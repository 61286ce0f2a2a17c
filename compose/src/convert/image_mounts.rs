//! Mounts of the images that the project builds itself.

use std::collections::BTreeMap;

use model::image::CLUSTER_PREFIX;

use super::service::Service;
use crate::host::built_image;

/// Lets a service mount the image that is built for another one, by the name of that service or by
/// the name that Docker Compose gives to its image.
pub(super) fn connect(stack: &str, services: &mut [Service]) {
    let mut built = BTreeMap::new();
    for service in services
        .iter()
        .filter(|service| service.host.build.is_some())
    {
        let image = &service.spec.task.container.image;
        let default_name = built_image(stack, &service.short);
        if image.trim_start_matches(CLUSTER_PREFIX) == default_name {
            built.insert(default_name, image.clone());
            built.insert(service.short.clone(), image.clone());
        }
    }

    for service in services {
        for mount in &mut service.spec.task.container.mounts {
            if let Some(image) = mount.image().and_then(|name| built.get(name)) {
                mount.source.clone_from(image);
            }
        }
    }
}
