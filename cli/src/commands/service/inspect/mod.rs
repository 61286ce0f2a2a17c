//! `minictl service inspect`.

mod endpoints;
mod object;
mod pretty;
mod spec;

use api::v1::{ListConfigsRequest, ListNetworksRequest, ListSecretsRequest};
use client::Client;
use docker_objects::names::Names;
use serde_json::Value;

use super::requests::get_reply;
use crate::commands::service::suggest::suggest_container_command;
use crate::failure::{Failure, Outcome, for_each, or_warn, print};
use crate::invocation::Invocation;
use crate::output::inspect::several;

/// Show details of services
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl service inspect --pretty web
  minictl service inspect -f '{{.Spec.TaskTemplate.ContainerSpec.Image}}' web")]
pub(crate) struct Args {
    /// Format the output: json, or a template such as '{{.UpdateStatus.State}}'
    #[arg(short, long, value_name = "FORMAT")]
    format: Option<String>,
    /// Print the details in a readable form
    #[arg(long, conflicts_with = "format")]
    pretty: bool,
    /// Names or IDs
    #[arg(required = true, value_name = "SERVICE")]
    services: Vec<String>,
}

/// Prints those that are there; 1 when one is not.
pub(crate) fn inspect(args: &Args, invocation: &Invocation) -> Outcome {
    let client = invocation.client()?;
    if args.pretty {
        return for_each(&args.services, |name| {
            let get_reply = get_reply(&client, name).map_err(suggest_container_command(
                invocation,
                name,
                "inspect {}",
            ))?;
            let view = get_reply.service.unwrap_or_default();
            let service = view.service.clone().unwrap_or_default();
            let names = names(&client);
            let page = pretty::text(&service, &view, &names.networks);
            print(&(page + &endpoints::text(get_reply.endpoints.as_ref(), &names.networks)))
        });
    }
    several(&args.services, args.format.as_deref(), |name| {
        object_of(&client, name).map_err(suggest_container_command(invocation, name, "inspect {}"))
    })
}

/// The service of this name, as JSON.
pub(crate) fn object_of(client: &Client, name: &str) -> Result<Value, Failure> {
    let get_reply = get_reply(client, name)?;
    let view = get_reply.service.unwrap_or_default();
    let mut service = view.service.clone().unwrap_or_default();
    docker_objects::service::insert_defaults(&mut service.spec);
    let mut object = object::of(&service, &view, &names(client));
    object["Endpoint"]["Tasks"] = endpoints::object(get_reply.endpoints.as_ref());
    Ok(object)
}

/// The objects that services refer to.
pub(crate) fn names(client: &Client) -> Names {
    match list_names(client) {
        // A deploy key lists none of them, and sees their names in its services.
        Err(error) if error.is(tonic::Code::PermissionDenied) => Names::default(),
        result => or_warn("the details of networks, secrets and configs", result),
    }
}

fn list_names(client: &Client) -> Result<Names, client::Error> {
    let networks = client.list_networks(ListNetworksRequest {})?;
    let secrets = client.list_secrets(ListSecretsRequest {});
    let configs = client.list_configs(ListConfigsRequest {});
    Ok(Names::new(
        networks.networks,
        secrets?.secrets,
        configs?.configs,
    ))
}
