//! The variables that the cluster holds for the compose files of an application.
//!
//! They are one secret, a JSON object. It belongs to no stack, so it can be set before the first
//! deployment, and outlasts `down` as the volumes do whose passwords it has. Its labels say which
//! variables a deploy key has set: each has the name of a variable, and that of the key.

use std::collections::BTreeMap;

use api::v1::{GetVariablesRequest, SetVariablesReply, SetVariablesRequest, Variables};
use model::{DeployKey, Secret, SecretSpec, StackSpec, variables_secret};
use store::{Change, View};
use tonic::{Request, Status};

use super::request::{check_name, request_id};
use crate::actor;
use crate::manager::Manager;

/// The most variables that the event of a change names.
const MAX_NAMED: usize = 5;

/// Returns the variables. `key` is the deploy key that asks, if one does.
pub(super) async fn get(
    manager: &Manager,
    request: &Request<GetVariablesRequest>,
    key: Option<&DeployKey>,
) -> Result<Variables, Status> {
    let view = manager.read().await?;
    let stack = &request.get_ref().stack;

    let secret = view.secrets().named(&variables_secret(stack));
    let labels = secret.iter().flat_map(|secret| &secret.spec.labels);
    let of_others = labels.filter(|(_, setter)| key.is_none_or(|key| key.name != **setter));
    Ok(Variables {
        values: stored(&view, stack)?.into_iter().collect(),
        unaccepted: of_others.map(|(name, _)| name.clone()).collect(),
    })
}

/// Stores a change. `key` is the deploy key that asks for it, if one does.
pub(super) async fn set(
    manager: &Manager,
    request: &Request<SetVariablesRequest>,
    key: Option<&DeployKey>,
) -> Result<SetVariablesReply, Status> {
    let id = request_id(request)?;
    let request = request.get_ref();

    check_name("stack", &request.stack)?;
    let mut names: Vec<&str> = request
        .set
        .keys()
        .chain(&request.unset)
        .map(String::as_str)
        .collect();
    names.sort_unstable();
    let action = match names.len() {
        0 => "variables accepted".to_owned(),
        1..=MAX_NAMED => format!("{} changed", names.join(", ")),
        count => format!("{count} variables changed"),
    };

    let change = |view: &View| changes(view, request, key);
    actor::doing(action, manager.change(&id, change)).await?;
    Ok(SetVariablesReply {})
}

/// Refuses a deployment if the variable of a deploy key may give it rights which that key
/// lacks. With `${DATA}:/data` in a file, the key would otherwise choose a path of the host.
pub(super) fn check_accepted(view: &View, spec: &StackSpec) -> Result<(), Status> {
    let stack = &spec.name;
    let Some(secret) = view.secrets().named(&variables_secret(stack)) else {
        return Ok(());
    };

    let mut by_key: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (variable, key) in &secret.spec.labels {
        by_key.entry(key).or_default().push(variable);
    }
    for (name, variables) in by_key {
        let key = view.deploy_keys().iter().find(|key| key.name == name);
        let gained = orchestrator::keys::gained_rights(view, key, spec);
        if !gained.is_empty() {
            return Err(Status::failed_precondition(format!(
                "nothing was changed: this deployment gives {stack} rights that deploy key {name} lacks ({}), and that key has set {}\nIf an administrator intends these rights, they run `minictl env -p {stack} --accept`. Then deploy again.",
                gained.join(", "),
                variables.join(", ")
            )));
        }
    }
    Ok(())
}

fn changes(
    view: &View,
    request: &SetVariablesRequest,
    key: Option<&DeployKey>,
) -> Result<Vec<Change>, Status> {
    let old = stored(view, &request.stack)?;
    let mut values = old.clone();
    values.retain(|name, _| !request.unset.contains(name));
    values.extend(request.set.clone());

    let known = view.secrets().named(&variables_secret(&request.stack));
    let old_labels = known
        .map(|known| known.spec.labels.clone())
        .unwrap_or_default();
    let mut labels = old_labels.clone();
    labels.retain(|name, _| {
        !request.accept && !request.set.contains_key(name) && !request.unset.contains(name)
    });
    if let Some(key) = key {
        // Without a variable, the files use its default, so removing one is a choice too.
        let chosen = request.set.keys().chain(&request.unset);
        labels.extend(chosen.map(|name| (name.clone(), key.name.clone())));
    }
    if values == old && labels == old_labels {
        return Ok(Vec::new());
    }

    let data = serde_json::to_vec(&values).expect("texts can be serialized");
    let size = data.len() + labels.keys().map(String::len).sum::<usize>();
    if size > SecretSpec::MAX_BYTES {
        return Err(Status::invalid_argument(format!(
            "the variables of {} would have {} bytes, and the maximum is {}; make a secret of a large one",
            request.stack,
            size,
            SecretSpec::MAX_BYTES
        )));
    }

    let spec = SecretSpec {
        name: variables_secret(&request.stack),
        data: data.into(),
        labels,
    };
    Ok(vec![match known {
        Some(known) if values.is_empty() && spec.labels.is_empty() => Change::remove(&**known),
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
    let name = variables_secret(stack);
    let Some(secret) = view.secrets().named(&name) else {
        return Ok(BTreeMap::new());
    };
    serde_json::from_slice(&secret.spec.data).map_err(|_| {
        Status::data_loss(format!(
            "secret `{name}` has the name that is kept for the variables of {stack}; remove it with `minictl secret rm {name}`"
        ))
    })
}
