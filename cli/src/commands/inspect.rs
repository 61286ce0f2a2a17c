//! `minictl inspect`: whatever has the name, on this host or in the cluster.

use client::Client;
use engine::{Engine, ErrorKind};
use serde_json::Value;

use crate::arguments::standalone::InspectArgs;
use crate::commands::container::suggest::with_similar_name;
use crate::commands::{config, container, image, network, node, secret, service, task, volume};
use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;
use crate::manager::not_in_cluster;
use crate::output;

type FindHere = fn(&Engine, &str) -> Result<Value, engine::Error>;
type FindInCluster = fn(&Client, &str) -> Result<Value, Failure>;

/// What this host has, in the order in which it is searched.
const HERE: [(&str, FindHere); 4] = [
    ("container", container::inspect::object_of),
    ("image", image::inspect::object_of),
    ("network", network::inspect::object_of),
    ("volume", volume::inspect::object_of),
];

/// What the cluster has, searched after that.
const IN_CLUSTER: [(&str, FindInCluster); 5] = [
    ("service", service::inspect::object_of),
    ("task", task::inspect::object_of),
    ("node", node::inspect::object_of),
    ("secret", secret::inspect::object_of),
    ("config", config::inspect::object_of),
];

/// Prints those that exist; 1 when one doesn't.
pub(crate) fn inspect(args: InspectArgs, invocation: &Invocation) -> Outcome {
    let noun = args.noun.as_deref();
    let format = args.format.as_deref();
    if let Some((_, find)) = IN_CLUSTER.iter().find(|(known, _)| Some(*known) == noun) {
        let client = invocation.client()?;
        return output::inspect::several(&args.names, format, |name| find(&client, name));
    }
    let in_cluster = |name: &str| match noun {
        None => find_in_cluster(invocation, name),
        Some("network") => network::cluster::find(invocation, name).transpose(),
        Some(_) => Ok(None),
    };
    let what = noun.unwrap_or("object");
    if !invocation.is_local() && matches!(noun, None | Some("network")) {
        return output::inspect::several(&args.names, format, |name| {
            in_cluster(name)?.ok_or_else(|| not_in_cluster(what, name))
        });
    }
    let engine = invocation.engine()?;
    output::inspect::several(&args.names, format, |name| {
        if let Some((kind, mut found)) = find_here(&engine, noun, name)? {
            if args.size && kind == "container" {
                container::inspect::add_size(&engine, &mut found)?;
            }
            if kind == "network" {
                found = network::inspect::completed(invocation, found);
            }
            return Ok(found);
        }
        in_cluster(name)?.ok_or_else(|| {
            let failure = Failure::new(format!("no such {what}: {name}"));
            match noun {
                None | Some("container") => with_similar_name(failure, name, invocation),
                Some(_) => failure,
            }
        })
    })
}

/// The type of the object, and the object.
fn find_here(
    engine: &Engine,
    noun: Option<&str>,
    name: &str,
) -> Result<Option<(&'static str, Value)>, Failure> {
    let searched = HERE
        .iter()
        .filter(|(known, _)| noun.is_none_or(|noun| noun == *known));
    for (kind, find) in searched {
        match find(engine, name) {
            Ok(object) => return Ok(Some((kind, object))),
            Err(error @ engine::Error::Ambiguous { .. }) => return Err(error.into()),
            // A name that is well-formed for one noun may be malformed for the next one.
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) if error.kind() == ErrorKind::Invalid && noun.is_none() => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(None)
}

/// Nothing, too, where there is no manager to ask.
fn find_in_cluster(invocation: &Invocation, name: &str) -> Result<Option<Value>, Failure> {
    let Some(client) = invocation.manager()? else {
        return Ok(None);
    };
    for (_, find) in IN_CLUSTER {
        match find(&client, name) {
            Ok(object) => return Ok(Some(object)),
            Err(failure) if failure.is_not_found() => {}
            Err(failure) => return Err(failure),
        }
    }
    network::cluster::find(invocation, name).transpose()
}
