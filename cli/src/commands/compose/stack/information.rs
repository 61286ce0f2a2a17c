//! `minictl compose port`, `images` and `events` for a stack.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr};

use engine::Reference;
use model::PublishMode;
use serde_json::{Value, json};

use super::deployed::{Replica, Stack};
use crate::arguments::compose::images::ImagesArgs;
use crate::arguments::compose::information::{EventsArgs, PortArgs};
use crate::commands::compose::source::ProjectSource;
use crate::commands::events::of_cluster;
use crate::commands::service::spec::port::word;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;
use crate::output::format::{Columns, listing};
use crate::output::short_id;

const IMAGE_COLUMNS: Columns = Columns {
    all: &[
        ("ContainerName", "CONTAINER"),
        ("Repository", "REPOSITORY"),
        ("Tag", "TAG"),
        ("ID", "DIGEST"),
        ("Node", "NODE"),
    ],
    shown: &["ContainerName", "Repository", "Tag", "ID", "Node"],
};

pub(super) fn port(args: PortArgs, stack: &Stack) -> Outcome {
    let PortArgs {
        index,
        protocol,
        service: name,
        port: target,
    } = args;
    let replica = stack.running(&name, index)?.remove(0);

    // A port of the ingress is shared by all sites, so it doesn't lead to this service by itself.
    let shared = stack.service(&name)?.allocation.ports.iter();
    let shared = shared.filter(|port| port.mode() == PublishMode::Ingress);
    let found = shared
        .chain(&replica.task.ports)
        .find(|port| port.target == u32::from(target) && word(port.protocol()) == protocol)
        .ok_or_else(|| format!("service {name} does not publish port {target}/{protocol}"))?;

    let address = found.host_ip.parse();
    let address = address.unwrap_or(Ipv4Addr::UNSPECIFIED.into());
    let number = u16::try_from(found.published).map_err(|error| Failure::of(&error))?;
    print(&format!("{}\n", SocketAddr::new(address, number)))?;
    Ok(0)
}

pub(super) fn images(args: ImagesArgs, stack: &Stack) -> Outcome {
    let ImagesArgs {
        quiet,
        format,
        services,
    } = args;
    let mut replicas = stack.replicas(&services)?;
    replicas.retain(Replica::is_current);

    if quiet {
        let digests: BTreeSet<&str> = replicas.iter().filter_map(digest).collect();
        let lines = digests.iter().map(|digest| format!("{digest}\n"));
        print(&lines.collect::<String>())?;
        return Ok(0);
    }
    let rows: Vec<Value> = replicas.iter().map(image_row).collect();
    print(&match format.as_deref() {
        // Docker Compose prints one list here, not one object for each line.
        Some("json") => format!("{}\n", Value::Array(rows)),
        format => listing(&rows, &IMAGE_COLUMNS, format)?,
    })?;
    Ok(0)
}

/// Returns the digest to which the image of a task is pinned, in hexadecimal.
fn digest(replica: &Replica) -> Option<&str> {
    let (_, digest) = replica.view.image.split_once("@sha256:")?;
    Some(digest)
}

fn image_row(replica: &Replica) -> Value {
    let name = replica.view.image.split('@').next();
    let name: Option<Reference> = name.and_then(|name| name.parse().ok());
    json!({
        "ContainerName": replica.view.name,
        "Repository": name.as_ref().map(Reference::familiar_name),
        "Tag": name.as_ref().and_then(Reference::tag).unwrap_or("<none>"),
        "ID": short_id(digest(replica).unwrap_or("<none>"), false),
        "Node": replica.view.node_name,
    })
}

/// Shows what happens to services and their tasks, as `minictl events` does.
pub(super) fn events(
    args: EventsArgs,
    stack: &Stack,
    source: &ProjectSource,
    invocation: &Invocation,
) -> Outcome {
    let EventsArgs {
        json,
        since,
        until,
        services,
    } = args;
    let selection = source.selection(&services)?;
    let deployed = stack.selected(&selection)?.into_iter();
    let mut shown: BTreeSet<String> = deployed.map(|one| one.spec.name.clone()).collect();
    // These may be deployed while the command runs.
    if let Some(files) = &selection.files {
        let described = project::select(files, &services, false)?.into_iter();
        shown.extend(described.map(|one| model::full_name(&stack.name, &one.name)));
    }

    let client = invocation.client()?;
    of_cluster(
        client,
        since.as_deref(),
        until.as_deref(),
        |event| match event.service().filter(|name| shown.contains(*name)) {
            Some(name) if json => {
                print(&format!("{}\n", event.for_compose(stack.short_name(name))))
            }
            Some(_) => print(&format!("{event}\n")),
            None => Ok(()),
        },
    )
}
