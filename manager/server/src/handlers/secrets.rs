//! Secrets: they come in, and are never shown again.

use api::v1::{
    CreateSecretRequest, ListSecretsReply, RemoveSecretReply, SecretReply, UpdateFileRequest,
};
use model::{Secret, SecretSpec, ServiceSpec, TaskSpec, http};
use store::Change;
use tonic::Status;

use super::find::{find, named};
use super::request::{check_file_update, check_name};
use super::{strip, uses};
use crate::manager::Manager;

pub(crate) async fn create(
    manager: &Manager,
    request_id: &str,
    request: CreateSecretRequest,
) -> Result<SecretReply, Status> {
    let spec = request
        .spec
        .ok_or_else(|| Status::invalid_argument("no spec given"))?;
    if spec.data.is_empty() || spec.data.len() > SecretSpec::MAX_BYTES {
        return Err(Status::invalid_argument(format!(
            "secret `{}` has {} bytes; it must have 1 to {}",
            spec.name,
            spec.data.len(),
            SecretSpec::MAX_BYTES
        )));
    }
    check_name("secret", &spec.name)?;
    let name = spec.name.clone();
    manager
        .change(request_id, |_| {
            Ok(vec![Change::create(Secret {
                id: identity::new_id(),
                spec: spec.clone(),
                ..Secret::default()
            })])
        })
        .await?;
    let view = manager.replica().view();
    show(named(view.secrets(), &name)?)
}

pub(crate) async fn update(
    manager: &Manager,
    request_id: &str,
    request: &UpdateFileRequest,
) -> Result<SecretReply, Status> {
    manager
        .change(request_id, |view| {
            let mut secret = Secret::clone(find(view.secrets(), &request.file)?);
            let spec = &mut secret.spec;
            check_file_update(
                "secret",
                request,
                secret.meta.version,
                &spec.name,
                &spec.data,
            )?;
            let labels = request.labels.clone().into_iter().collect();
            if spec.labels == labels {
                return Ok(Vec::new());
            }
            spec.labels = labels;
            Ok(vec![Change::update(secret)])
        })
        .await?;
    show(find(manager.replica().view().secrets(), &request.file)?)
}

pub(crate) async fn get(manager: &Manager, name_or_id: &str) -> Result<SecretReply, Status> {
    let view = manager.read().await?;
    show(find(view.secrets(), name_or_id)?)
}

pub(crate) async fn list(manager: &Manager) -> Result<ListSecretsReply, Status> {
    let view = manager.read().await?;
    let secrets = view.secrets().iter().map(|secret| strip::secret(secret));
    Ok(ListSecretsReply {
        secrets: secrets.collect(),
    })
}

pub(crate) async fn remove(
    manager: &Manager,
    request_id: &str,
    name_or_id: &str,
) -> Result<RemoveSecretReply, Status> {
    manager
        .change(request_id, |view| {
            let secret = find(view.secrets(), name_or_id)?;
            uses::refuse_if_used(view, &**secret, is_shown, is_used)?;
            Ok(vec![Change::remove(&**secret)])
        })
        .await?;
    Ok(RemoveSecretReply {})
}

fn is_used(task: &TaskSpec, secret: &Secret) -> bool {
    let mut files = task.container.secrets.iter();
    files.any(|file| file.source == secret.spec.name || file.source == secret.id)
}

/// Whether a service uses the secret for its ingress, or for backups.
fn is_shown(service: &ServiceSpec, secret: &Secret) -> bool {
    http::secrets(&service.labels).any(|name| name == secret.spec.name)
        || service
            .volumes
            .iter()
            .flat_map(|policy| &policy.backup)
            .any(|backup| backup.secret == secret.spec.name)
}

fn show(secret: &Secret) -> Result<SecretReply, Status> {
    Ok(SecretReply {
        secret: Some(strip::secret(secret)),
    })
}

#[cfg(test)]
mod tests {
    use model::{Secret, ServiceSpec};

    use super::is_shown;

    #[test]
    fn a_service_shows_the_secrets_that_its_labels_name() {
        let mut service = ServiceSpec::default();
        for (label, secret) in [("certificate", "shop-crt"), ("key", "shop-key")] {
            let label = format!("mini.http.tls.{label}");
            service.labels.insert(label, secret.to_owned());
        }
        for (name, expected) in [("shop-crt", true), ("shop-key", true), ("other", false)] {
            let mut secret = Secret::default();
            secret.spec.name = name.to_owned();
            assert_eq!(is_shown(&service, &secret), expected, "{name}");
        }
    }
}
