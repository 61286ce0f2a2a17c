//! One service.

use model::{ComposeNaming, Placement, Platform, PublishMode, ServiceSpec, StackSpec, TaskSpec};

use super::depends::{self, ServiceDependency};
use super::links::{self, ServiceNames};

use super::tables::Tables;
use super::{
    container, deploy, extensions, hooks, host, networks, ports, resources, restart, shares,
    unsupported,
};
use crate::error::{Fault, Result};
use crate::host::{HostOptions, built_image};
use crate::request::Dialect;
use crate::tree::{Key, Map, Node};
use crate::view::{Fields, View};

/// A converted service, before its dependencies are checked.
pub(super) struct Service {
    pub(super) short: String,
    pub(super) spec: ServiceSpec,
    pub(super) host: HostOptions,
    pub(super) dependencies: Vec<ServiceDependency>,
    pub(super) names: ServiceNames,
    /// Whether the file has a restart condition.
    pub(super) has_restart_condition: bool,
}

/// The name of a service is a label of DNS.
const MAX_NAME_LENGTH: usize = 63;

pub(super) fn service(key: &Key, view: &View<'_>, tables: &mut Tables<'_>) -> Result<Service> {
    if view.node.is_null() {
        return Err(Fault::new(
            key.at,
            &view.path,
            "must name an `image`, but is empty",
        ));
    }
    let stack = tables.stack;
    let name = model::full_name(stack, &key.text);
    if name.len() > MAX_NAME_LENGTH && !view.on_host() {
        let why = format!(
            "`{name}` is too long for a service name: the maximum is {MAX_NAME_LENGTH} characters"
        );
        return Err(Fault::new(key.at, &view.path, why));
    }
    let fields = view.fields()?;
    let empty = Node::map(Map::default(), view.at());
    let deploy = fields.get("deploy");
    let deploy = deploy.unwrap_or_else(|| View::new(&empty, view.path.key("deploy"), view.notes));
    let deploy = deploy.fields()?;

    let image = fields.get("image");
    let build = fields.get("build");
    let mode = deploy::mode(&fields, &deploy)?;
    let (restart, has_restart_condition) = restart::policy(&fields, &deploy)?;
    let resources = resources::resources(&fields, &deploy)?;
    let placement = placement(&fields, &deploy)?;
    let attachments = networks::attachments(&fields, &key.text, tables)?;
    let mut ports = if view.on_host() {
        ports::by_http(&fields)?
    } else {
        ports::ports(&fields, attachments.are_predefined())?
    };
    let mut labels = super::https::labels(&fields, &deploy, &mut ports, tables)?;
    if let Some(mode) = fields.get("network_mode")
        && mode.text()? != "bridge"
        && ports.iter().any(|port| port.mode() == PublishMode::Http)
    {
        return Err(
            mode.fault("the HTTP ingress only reaches services with a network of their own")
        );
    }
    let endpoint = deploy::endpoint(&deploy, ports, attachments.addresses, &fields)?;
    let mut container = container::container(&fields, tables)?;
    fields.maybe("x-snapshot", |view| {
        super::protection::snapshot(view, &mut container)
    })?;
    if !view.on_host() && view.notes.dialect == Dialect::Compose {
        ports::expose_targets(&endpoint.ports, &mut container.options.expose);
    }
    let volumes = tables.volumes.policies(&container.mounts);
    let gate = extensions::gate(&fields, &deploy, &mode)?;
    if let Some(group) = extensions::group(&fields, &deploy, &mode)? {
        labels.insert(model::GROUP_LABEL.to_owned(), group);
    }
    let autoscale = extensions::autoscale(&fields, &deploy, &mode)?;
    let schedule = extensions::schedule(&fields, &deploy, &mode)?;
    let canary = extensions::canary(&fields, &deploy, &mode)?;
    let update = deploy::update(&deploy)?;
    let rollback = deploy::rollback(&deploy)?;
    let is_rule = |name: &String| name.starts_with(model::http::PREFIX);
    if let (Some(view), true) = (fields.get("labels"), container.labels.keys().any(is_rule)) {
        view.warn("HTTP rules are read from `deploy.labels` and have no effect here");
    }
    let mut dependencies = depends::read(&fields)?;
    let shares = shares::read(&fields, stack, &mut dependencies)?;
    fields.get("profiles");
    fields.get("pre_start");
    let names = links::names(&fields)?;
    let mut host = HostOptions::default();
    if view.on_host() {
        host = host::options(&fields, tables)?;
    } else if image.is_none() || view.notes.dialect == Dialect::Compose {
        host.build = host::build_of(&fields, tables)?;
    } else {
        host.is_built_elsewhere = build.is_some();
    }
    host.is_detached = fields.maybe("attach", View::boolean)? == Some(false);
    names.imply_dependencies(&mut dependencies, view.on_host());
    unsupported::service(&fields)?;

    container.memory_swap_bytes = resources.swap;
    container.devices.extend(resources.gpus);
    container.labels.extend(StackSpec::labels(stack));
    labels.extend(StackSpec::labels(stack));
    let mut spec = ServiceSpec {
        name,
        labels,
        task: TaskSpec {
            container,
            resources: resources.spec,
            restart,
            placement,
            networks: attachments.networks,
            node_networks: attachments.node_networks,
            shares,
            post_start: fields.or_default("post_start", hooks::list)?,
            pre_stop: fields.or_default("pre_stop", hooks::list)?,
            naming: naming(&fields)?,
            force: 0,
            one_off: None,
            pre_start: None,
        },
        mode: Some(mode),
        update,
        rollback,
        endpoint,
        depends_on: Vec::new(),
        gate,
        autoscale,
        schedule,
        triggers: None,
        canary,
        spelling: String::new(),
        base_image: None,
        volumes,
    };
    if view.on_host() {
        host::adapt(
            &mut host,
            &mut spec,
            &fields,
            &deploy,
            has_restart_condition,
        )?;
    }
    deploy.finish()?;
    fields.finish()?;
    spec.task.container.image = match (&image, &host.build) {
        (None, Some(_)) if view.on_host() => built_image(stack, &key.text),
        (None, Some(_)) => format!("cluster.local/{}", built_image(stack, &key.text)),
        (Some(_), Some(_)) => self::image(image.as_ref(), None, key, view)?,
        _ => self::image(image.as_ref(), build.as_ref(), key, view)?,
    };
    Ok(Service {
        host,
        short: key.text.clone(),
        spec,
        dependencies,
        names,
        has_restart_condition,
    })
}

fn image(
    image: Option<&View<'_>>,
    build: Option<&View<'_>>,
    key: &Key,
    service: &View<'_>,
) -> Result<String> {
    let Some(image) = image else {
        return Err(Fault::new(key.at, &service.path, "must name an `image`"));
    };
    let text = image.text()?;
    if text.is_empty() || text.contains(char::is_whitespace) || text.ends_with([':', '/', '@']) {
        return Err(image.fault(format!("`{text}` is not a valid image name")));
    }
    // The first part may be a registry. A tag or a digest follows the name.
    let path = match text.split_once('/') {
        Some((host, path)) if host.contains(['.', ':']) || host == "localhost" => path,
        _ => text,
    };
    let path = path.split(['@', ':']).next().unwrap_or_default();
    if path.chars().any(char::is_uppercase) {
        return Err(image.fault(format!(
            "`{text}` is not a valid image name: it has capital letters"
        )));
    }
    if let Some(build) = build.filter(|build| !build.on_host()) {
        build.warn("is ignored: the image must be in a registry that the nodes can reach");
    }
    Ok(text.to_owned())
}

/// The files that a stack comes from are added when all of its services are converted.
fn naming(fields: &Fields<'_>) -> Result<Option<ComposeNaming>> {
    let notes = fields.view.notes;
    let naming = ComposeNaming {
        container_name: fields.maybe("container_name", View::string)?,
        underscores: notes.underscores,
        ..ComposeNaming::default()
    };
    Ok((notes.dialect == Dialect::Compose).then_some(naming))
}

fn placement(fields: &Fields<'_>, deploy: &Fields<'_>) -> Result<Placement> {
    let mut placement = deploy::placement(fields, deploy)?;
    if let Some(platform) = fields.get("platform") {
        placement.platforms.push(platform_of(&platform)?);
    }
    Ok(placement)
}

fn platform_of(view: &View<'_>) -> Result<Platform> {
    let text = view.text()?;
    let parts: Vec<&str> = text.split('/').collect();
    let (os, architecture) = match *parts.as_slice() {
        ["linux"] => ("linux", ""),
        [architecture] => ("linux", architecture),
        [os, architecture] => (os, architecture),
        [os, architecture, variant] => {
            if (architecture, variant) != ("arm64", "v8") && !view.on_host() {
                view.warn(format!(
                    "nodes are chosen by {os}/{architecture}; the variant {variant} is ignored"
                ));
            }
            (os, architecture)
        }
        _ => {
            return Err(view.fault(format!(
                "`{text}` is not a valid platform: use one such as linux/amd64"
            )));
        }
    };
    let architecture = match architecture {
        "x86_64" | "x86-64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    };
    Ok(Platform {
        os: os.to_owned(),
        architecture: architecture.to_owned(),
    })
}
