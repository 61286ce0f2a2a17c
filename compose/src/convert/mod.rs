//! Converts a merged document to a stack spec, or to a project of one host.

mod api_socket;
mod build;
mod container;
mod depends;
mod deploy;
mod develop;
mod extensions;
mod files;
mod health;
mod hooks;
mod host;
mod https;
mod image_mounts;
mod jobs;
mod links;
mod mounts;
pub(crate) mod names;
mod needs_server;
mod networks;
mod options;
mod ports;
mod pre_start;
mod protection;
mod resources;
mod restart;
mod service;
mod shares;
mod tables;
mod unsupported;

use std::collections::BTreeMap;

use model::http::Site;
use model::{EndpointSpec, PublishMode, STACK_LABEL, StackSpec};

use crate::error::{Fault, Result};
use crate::host::{Project, Service};
use crate::location::{Notes, Path, TextRange};
use crate::tree::Node;
use crate::view::View;
use files::{Files, Kind};
use mounts::Volumes;
use networks::Networks;
use tables::Tables;

/// Everything of a document, named after the stack. The services are also returned with their
/// `build`.
pub(crate) fn convert(
    stack: &str,
    root: &Node,
    notes: &Notes,
) -> Result<(StackSpec, Vec<Service>)> {
    let (services, tables) = read(stack, root, notes)?;
    let spec = StackSpec {
        name: stack.to_owned(),
        services: services
            .iter()
            .map(|service| service.spec.clone())
            .collect(),
        networks: tables.networks.used(),
        secrets: tables.secrets.secrets(),
        configs: tables.configs.configs(),
        ..StackSpec::default()
    };
    Ok((spec, services))
}

/// Converts a document into a project for one host.
pub(crate) fn project(name: &str, root: &Node, notes: &Notes) -> Result<Project> {
    let (services, tables) = read(name, root, notes)?;
    let mut project = Project {
        name: name.to_owned(),
        services,
        networks: tables.networks.of_host(notes.all_resources),
        volumes: tables.volumes.of_host(),
        secrets: tables.secrets.secrets(),
        configs: tables.configs.configs(),
        ..Project::default()
    };

    // Tools would take objects with this label for those of a cluster.
    let labels = project.services.iter_mut().flat_map(|service| {
        let hooks = service.host.pre_start.iter_mut().map(|hook| &mut hook.spec);
        let specs = hooks.chain([&mut service.spec]);
        specs.map(|spec| &mut spec.task.container.labels)
    });
    let labels = labels
        .chain(
            project
                .networks
                .iter_mut()
                .map(|network| &mut network.labels),
        )
        .chain(
            project
                .volumes
                .iter_mut()
                .map(|volume| &mut volume.spec.labels),
        );
    for labels in labels {
        labels.remove(STACK_LABEL);
    }
    Ok(project)
}

fn read<'a>(stack: &'a str, root: &Node, notes: &Notes) -> Result<(Vec<Service>, Tables<'a>)> {
    let fields = View::new(root, Path::default(), notes).fields()?;
    fields.get("version");
    fields.get("name");
    let services = fields.get("services");
    let jobs = fields.get("jobs");
    let networks = fields.get("networks");
    let volumes = fields.get("volumes");
    let secrets = fields.get("secrets");
    let configs = fields.get("configs");
    fields.unsupported(&[("models", "models are not supported")]);
    fields.finish()?;

    let mut secrets = Files::read(Kind::Secret, secrets, stack)?;
    let mut tables = Tables {
        stack,
        networks: Networks::read(networks, stack)?,
        volumes: Volumes::read(volumes, stack, &mut secrets)?,
        secrets,
        configs: Files::read(Kind::Config, configs, stack)?,
    };

    let entries = match &services {
        Some(services) => services.entries()?,
        None => Vec::new(),
    };
    let job_entries = match &jobs {
        Some(jobs) => jobs.entries()?,
        None => Vec::new(),
    };
    // It is no mistake to stop a project whose services all have profiles that are not enabled.
    let may_be_empty = notes.only_outline && (services.is_some() || jobs.is_some());
    if entries.is_empty() && job_entries.is_empty() && !may_be_empty {
        let at = services.map_or(root.at, |view| view.at());
        return Err(Fault::new(
            at,
            &Path::of("services"),
            crate::canonical::NO_SERVICES,
        ));
    }

    let mut made = Vec::new();
    let mut published = BTreeMap::new();
    let first_job = entries.len();
    let entries: Vec<_> = entries.into_iter().chain(job_entries).collect();
    for (index, (key, view)) in entries.iter().enumerate() {
        let mut service = if index < first_job {
            service::service(key, view, &mut tables)?
        } else {
            jobs::job(key, view, &mut tables)?
        };
        let short = &key.text;
        claim_ports(short, &service.spec.endpoint, view, &mut published)?;

        let sites = Site::served(&service.spec);
        if let Some(why) = Site::obstacle(&sites) {
            return Err(view.fault(why));
        }
        let conflict = |other: &service::Service| {
            let conflict = Site::conflict(&sites, &Site::served(&other.spec))?;
            Some(format!("service `{}` {conflict}", other.short))
        };
        if let Some(warning) = made.iter().find_map(conflict) {
            view.warn(warning);
        }

        let jobs = pre_start::convert(&mut service, view, &mut tables)?;
        let is_taken = |name: &&String| entries.iter().any(|(key, _)| key.text == **name);
        if let Some(name) = jobs.iter().map(|job| &job.short).find(is_taken) {
            let why = format!("its `pre_start` hook runs as the job `{name}`: rename that service");
            return Err(view.fault(why));
        }

        made.push(service);
        made.extend(jobs);
    }

    links::connect(&mut made, notes)?;
    image_mounts::connect(stack, &mut made);
    if !notes.on_host {
        shares::declare_mounts(&mut made, &tables);
        protection::require_leases(made.iter_mut().map(|service| &mut service.spec).collect());
    }
    tables.volumes.warn_of_unused_policies(
        &made
            .iter()
            .flat_map(|service| &service.spec.volumes)
            .collect::<Vec<_>>(),
        notes,
    );
    Ok((depends::connect(stack, made, notes)?, tables))
}

/// Checks that no two services publish the same port. In mode http they may: hosts and paths
/// distinguish them.
fn claim_ports(
    name: &str,
    endpoint: &EndpointSpec,
    view: &View<'_>,
    published: &mut BTreeMap<(u32, i32), (String, TextRange, PublishMode)>,
) -> Result<()> {
    for (index, port) in endpoint.ports.iter().enumerate() {
        if port.published == 0 || port.mode() == PublishMode::Host {
            continue;
        }

        let claim = (name.to_owned(), view.at(), port.mode());
        let before = published.insert((port.published, port.protocol), claim);
        if let Some((other, _, mode)) = before {
            if (mode, port.mode()) == (PublishMode::Http, PublishMode::Http) && other != name {
                continue;
            }
            let of_number = |earlier: &&model::PortSpec| {
                (earlier.published, earlier.protocol) == (port.published, port.protocol)
            };
            let mut earlier = endpoint.ports[..index].iter().filter(of_number);
            if other == name && earlier.all(|earlier| port.fits_beside(earlier)) {
                continue;
            }
            let ports = view.map()?.get("ports").map_or(view.at(), |node| node.at);
            let why = if other == name {
                format!("port {} is published twice", port.published)
            } else {
                format!("port {} is already published by `{other}`", port.published)
            };
            return Err(Fault::new(ports, &view.path.key("ports"), why));
        }
    }
    Ok(())
}
