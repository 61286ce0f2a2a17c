//! The steps in the life of a preview that its deploy key has no right to.

use std::collections::{BTreeMap, BTreeSet};
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime};

use api::v1::{GetVariablesRequest, ListServicesRequest, SetVariablesRequest, VolumeSummary};
use client::Client;
use follow::Store;
use model::following::DeployAttempt;

use model::http::Site;
use model::{MountKind, OperationKind, STACK_LABEL, VolumeRequest, short_name};

use super::deploy::revoke_key;
use crate::cluster_volumes::{self, request};
use crate::commands::compose::remove_everywhere;
use crate::commands::stack::{self, up::WaitArgs};
use crate::failure::{Failure, Outcome};

/// The beginning of the error of a preview that can't be removed.
pub(super) const REMOVAL: &str = "remove the preview";

/// How long the nodes may take to report the volumes that they have created.
const REPORT_TIME: Duration = Duration::from_mins(1);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Fails if another application serves one of these host names, or is meant to. The name of a
/// branch could otherwise give a preview some paths of a site in the same domain.
pub(super) fn refuse_hosts_of_others(
    store: &Store,
    name: &str,
    hosts: &[String],
) -> Result<(), Failure> {
    let mut taken = BTreeSet::new();
    let services = store
        .client()
        .list_services(ListServicesRequest::default())?
        .services;
    for service in services.into_iter().filter_map(|view| view.service) {
        if service
            .spec
            .labels
            .get(STACK_LABEL)
            .is_none_or(|stack| stack != name)
        {
            for site in Site::served(&service.spec) {
                taken.extend(site.rules.names().cloned());
            }
        }
    }
    for follower in store.load()?.followers.values() {
        let allowances = follower
            .spec
            .allowances
            .iter()
            .filter(|_| follower.spec.previews.is_none());
        taken.extend(
            allowances.filter_map(|allowance| Some(allowance.strip_prefix("host=")?.to_owned())),
        );
    }

    match hosts.iter().find(|host| taken.contains(*host)) {
        Some(host) => Err(Failure::new(format!(
            "{host} belongs to another application; rename the branch"
        ))),
        None => Ok(()),
    }
}

/// Fills the volumes of a new preview. Each gets a copy of the one that the other application
/// mounts at the same path of the same service.
pub(super) fn copy_data(store: &Store, name: &str) -> Result<(), Failure> {
    let client = store.client();
    let preview = store.follower(name)?.preview;
    let Some(other) = preview.and_then(|preview| preview.awaits_data_of) else {
        return Ok(());
    };

    let known = cluster_volumes::list(client)?;
    let of_other = mounted_volumes(client, &other)?;
    let mut sources = BTreeMap::new();
    for (place, volume) in mounted_volumes(client, name)? {
        // An external volume is no part of either application.
        if let Some(source) = of_other.get(&place)
            && volume.starts_with(&format!("{name}_"))
            && known.iter().any(|known| is_own(known, source, &other))
        {
            sources.insert(volume, source);
        }
    }
    if sources.is_empty() {
        return Err(Failure::new(format!(
            "no service of this preview mounts a volume where the same service of {other} does, so there is no data to copy; type `minictl follow add` again without --data-from"
        )));
    }

    for (volume, source) in sources {
        wait_for_volume(client, &volume, name)?;
        let restore = VolumeRequest {
            source: source.clone(),
            only: true,
            ..request(OperationKind::Restore, &volume, None)
        };
        cluster_volumes::run(client, &restore)
            .map_err(|failure| format!("copy volume {source}: {failure}"))?;
    }

    Ok(store.update_follower(name, |follower| {
        if let Some(preview) = &mut follower.preview {
            preview.awaits_data_of = None;
        }
    })?)
}

fn is_own(volume: &VolumeSummary, name: &str, stack: &str) -> bool {
    volume.name == name && (volume.stack == stack || volume.project == stack)
}

/// Returns the named volumes of a stack, by the short name of a service and the path in there.
fn mounted_volumes(
    client: &Client,
    stack: &str,
) -> Result<BTreeMap<(String, String), String>, Failure> {
    let view = client.find_stack(stack)?;
    let view = view.ok_or_else(|| {
        format!("can't copy the data of stack {stack}, which doesn't exist; deploy it")
    })?;

    let mut volumes = BTreeMap::new();
    for service in view.services.into_iter().filter_map(|view| view.service) {
        let name = short_name(stack, &service.spec.name).to_owned();
        for mount in service.spec.task.container.mounts {
            if mount.kind() == MountKind::Volume && !mount.source.is_empty() {
                volumes.insert((name.clone(), mount.target), mount.source);
            }
        }
    }
    Ok(volumes)
}

fn wait_for_volume(client: &Client, volume: &str, stack: &str) -> Result<(), Failure> {
    let began = Instant::now();
    while !cluster_volumes::list(client)?
        .iter()
        .any(|known| is_own(known, volume, stack))
    {
        if began.elapsed() > REPORT_TIME {
            return Err(Failure::new(format!(
                "no node has created volume {volume}; see `minictl why {stack}`"
            )));
        }
        sleep(POLL_INTERVAL);
    }
    Ok(())
}

/// Removes a preview with its data, and at last its follower. A failure is stored as its problem.
pub(super) fn remove(store: &Store, name: &str) -> Outcome {
    let Err(failure) = remove_application(store.client(), name) else {
        store.remove_follower(name)?;
        return Ok(0);
    };

    let error = follow::one_line(&format!("{REMOVAL}: {failure}"));
    store.update_follower(name, |follower| {
        let attempt = follower.attempt.get_or_insert_with(DeployAttempt::default);
        attempt.ended_at.get_or_insert(SystemTime::now().into());
        attempt.error = Some(error.clone());
    })?;
    Err(failure)
}

fn remove_application(client: &Client, name: &str) -> Result<(), Failure> {
    revoke_key(client, name)?;
    let wait = WaitArgs {
        detach: false,
        wait_timeout: None,
        quiet: true,
    };
    if client.find_stack(name)?.is_some()
        && stack::down::remove(client, &[name.to_owned()], wait)? != 0
    {
        return Err(Failure::new("its stack is still there"));
    }

    for volume in cluster_volumes::list(client)? {
        if volume.stack == name {
            remove_with_snapshots(client, &volume)?;
        }
    }

    let stack = name.to_owned();
    let variables = client.get_variables(GetVariablesRequest {
        stack: stack.clone(),
    })?;
    client.set_variables(SetVariablesRequest {
        stack,
        unset: variables.values.into_keys().collect(),
        ..SetVariablesRequest::default()
    })?;
    Ok(())
}

fn remove_with_snapshots(client: &Client, volume: &VolumeSummary) -> Result<(), Failure> {
    for snapshot in &volume.snapshots {
        let removal = VolumeRequest {
            snapshot: snapshot.name.clone(),
            ..request(
                OperationKind::RemoveSnapshot,
                &volume.name,
                Some(&snapshot.node),
            )
        };
        cluster_volumes::run(client, &removal)?;
    }

    if volume.is_on_node {
        remove_everywhere(client, volume)?;
    }
    Ok(())
}
