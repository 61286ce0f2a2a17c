//! The variables that the cluster holds for the compose files of an application.
//!
//! They are one secret, a JSON object. It belongs to no stack, so it can be set before the first
//! deployment, and outlasts `down` as the volumes do whose passwords it has.

use std::collections::BTreeMap;

use api::v1::{GetVariablesRequest, SetVariablesReply, SetVariablesRequest, Variables};
use model::{Secret, SecretSpec};
use store::{Change, View};
use tonic::{Request, Status};

use super::request::{check_name, request_id};
use crate::manager::Manager;

pub(super) async fn get(
    manager: &Manager,
    request: &Request<GetVariablesRequest>,
) -> Result<Variables, Status> {
    let view = manager.read().await?;
    let values = stored(&view, &request.get_ref().stack)?
        .into_iter()
        .collect();
    Ok(Variables { values })
}

pub(super) async fn set(
    manager: &Manager,
    request: &Request<SetVariablesRequest>,
) -> Result<SetVariablesReply, Status> {
    let id = request_id(request)?;
    let request = request.get_ref();

    check_name("stack", &request.stack)?;
    let change = |view: &View| changes(view, request);
    manager.change(&id, change).await?;
    Ok(SetVariablesReply {})
}

fn changes(view: &View, request: &SetVariablesRequest) -> Result<Vec<Change>, Status> {
    let old = stored(view, &request.stack)?;
    let mut values = old.clone();
    values.retain(|name, _| !request.unset.contains(name));
    values.extend(request.set.clone());
    if values == old {
        return Ok(Vec::new());
    }

    let data = serde_json::to_vec(&values).expect("texts can be serialized");
    if data.len() > SecretSpec::MAX_BYTES {
        return Err(Status::invalid_argument(format!(
            "the variables of {} would have {} bytes, and the maximum is {}; make a secret of a large one",
            request.stack,
            data.len(),
            SecretSpec::MAX_BYTES
        )));
    }

    let spec = SecretSpec {
        name: secret_name(&request.stack),
        data: data.into(),
        ..SecretSpec::default()
    };
    Ok(vec![match view.secrets().named(&spec.name) {
        Some(known) if values.is_empty() => Change::remove(&**known),
        Some(known) => Change::update(Secret {
            spec,
            ..Secret::clone(known)
        }),
        None => Change::create(Secret {
            id: identity::new_id(),
            spec,
            ..Secret::default()
        }),
    }])
}

fn stored(view: &View, stack: &str) -> Result<BTreeMap<String, String>, Status> {
    let name = secret_name(stack);
    let Some(secret) = view.secrets().named(&name) else {
        return Ok(BTreeMap::new());
    };
    serde_json::from_slice(&secret.spec.data).map_err(|_| {
        Status::data_loss(format!(
            "secret `{name}` has the name that is kept for the variables of {stack}; remove it with `minictl secret rm {name}`"
        ))
    })
}

/// The name of a stack has no dot, so no deploy key owns this one.
fn secret_name(stack: &str) -> String {
    format!("env.{stack}")
}
