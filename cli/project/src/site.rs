//! Services that the HTTP ingress of this host serves.

use std::path::Path;

use compose::{Project, Service};
use engine::HttpSite;
use model::http::{self, PREFIX, Site};

use crate::desired::digest;
use crate::error::{Error, Result};

/// What the containers of a service record for the ingress. Their secrets are in `directory`, under
/// names that follow their content.
pub(crate) fn of(
    project: &Project,
    service: &Service,
    directory: &Path,
    salt: &str,
) -> Option<HttpSite> {
    let spec = &service.spec;
    if !Site::is_served(spec) {
        return None;
    }
    let ports = spec.endpoint.ports.iter().filter_map(|port| {
        port.published
            .try_into()
            .ok()
            .zip(port.target.try_into().ok())
    });
    let mut labels = spec.labels.clone();
    labels.retain(|name, _| name.starts_with(PREFIX));
    let secrets = http::secrets(&spec.labels).map(|name| {
        let identity = digest(format!("{name}{salt}").as_bytes());
        (
            name.to_owned(),
            directory.join(format!("site-{}", &identity[..24])),
        )
    });
    Some(HttpSite {
        service: name(project, service),
        ports: ports.collect(),
        labels,
        secrets: secrets.collect(),
    })
}

pub(crate) fn secret<'a>(project: &'a Project, name: &str) -> Result<&'a [u8]> {
    let found = project.secrets.iter().find(|secret| secret.name == name);
    found
        .map(|secret| &*secret.data)
        .ok_or_else(|| Error::Invalid(format!("secret {name} has no content")))
}

/// Unlike `_`, a slash can't be a part of either name.
pub(crate) fn name(project: &Project, service: &Service) -> String {
    format!("{}/{}", project.name, service.name)
}
