//! `minictl compose exec` and `minictl compose run` for a stack.

use std::path::Path;

use api::v1::{ExecSpec, RunOptions};
use compose::Request;
use model::{CommandLine, Service, SuspensionKind};
use spec::mount::{MountSource, MountSpec};
use spec::port::{PortSpec, PublishMode, PublishedPorts};
use spec::security::CapabilityName;

use super::deployed::Stack;
use super::start::start_dependencies;
use super::up::create_for_run;
use crate::arguments::compose::containers::{ExecArgs, ProcessArgs, RunArgs};
use crate::arguments::compose::project::ImageArgs;
use crate::commands::compose::source::ProjectSource;
use crate::commands::service::exec::{run_session, window};
use crate::commands::stack::build_or_pull::Builds;
use crate::commands::stack::source::{DeployOptions, load};
use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;
use crate::output::pairs;
use crate::registry::{RegistryArgs, Resolve};

pub(super) fn exec(
    args: ExecArgs,
    stack: &Stack,
    source: &ProjectSource,
    invocation: &Invocation,
) -> Outcome {
    let ExecArgs {
        mut process,
        index,
        privileged,
        mut service_and_command,
    } = args;
    source.fill_in(&mut process.env)?;
    let command = service_and_command.split_off(1);
    let first = stack.running(&service_and_command[0], index)?.remove(0);
    if first.task.paused {
        let name = &service_and_command[0];
        return Err(Failure::new(format!(
            "service {name} is paused; use `minictl compose unpause {name}`"
        )));
    }

    let spec = ExecSpec {
        privileged,
        detach: process.detach,
        ..describe(process, first.task.id, command)
    };
    run_session(&stack.client, spec, None, &invocation.caller)
}

pub(super) fn run(
    mut args: RunArgs,
    stack: &Stack,
    source: &ProjectSource,
    invocation: &Invocation,
) -> Outcome {
    args.read_variables(source)?;
    let RunArgs {
        process,
        name,
        entrypoint,
        labels,
        volumes,
        cap_add,
        cap_drop,
        publish,
        service_ports,
        use_aliases,
        remove_orphans,
        images:
            ImageArgs {
                build,
                pull,
                no_build: _,
                quiet_pull: _,
                quiet_build: _,
            },
        mut service_and_command,
        no_deps,
        // The task is always removed, and shows no progress.
        remove: _,
        quiet: _,
        // They are part of `process` now.
        env_from_file: _,
        detach_keys,
    } = args;
    stack.refuse(&[
        (pull == "never", "--pull never", "set `pull_policy`"),
        (service_ports, "--service-ports", "use --publish"),
        (use_aliases, "--use-aliases", "the command gets no requests"),
        (
            remove_orphans,
            "--remove-orphans",
            "use it with `minictl up`",
        ),
        (
            detach_keys != Default::default(),
            "--detach-keys",
            "start the command with --detach",
        ),
    ])?;

    let entrypoint = entrypoint.as_deref().map(spec::shell_words::split);
    let entrypoint = entrypoint.transpose().map_err(String::from)?;
    let short_name = &service_and_command[0];

    let with_service;
    let stack = if needs_deployment(short_name, stack, source)? {
        match create_for_run(short_name, no_deps, stack, source, invocation)? {
            0 => with_service = stack.reloaded(invocation)?,
            code => return Ok(code),
        }
        &with_service
    } else {
        stack
    };
    let service = stack.service(short_name).map_err(|failure| {
        if stack.view.is_none() && invocation.is_local() {
            failure.with_advice("for a project of this host, add --local")
        } else {
            failure
        }
    })?;

    let options = RunOptions {
        entrypoint: entrypoint.map(|words| CommandLine { words }),
        detach: process.detach,
        name,
        labels: pairs(&labels).into_iter().collect(),
        mounts: mounts(&volumes, short_name, source)?,
        cap_add: cap_add.iter().map(capability).collect(),
        cap_drop: cap_drop.iter().map(capability).collect(),
        ports: ports(&publish)?,
        image: newer_image(
            short_name,
            build,
            pull == "always",
            stack,
            source,
            invocation,
        )?,
    };

    if !no_deps {
        start_dependencies(stack, &[service])?;
    }
    let command = service_and_command.split_off(1);
    let spec = describe(process, service.id.clone(), command);
    run_session(&stack.client, spec, Some(options), &invocation.caller)
}

/// Whether the files have a service that has never run in its stack, such as a tool in a profile.
/// No `up` keeps that one up to date.
fn needs_deployment(name: &String, stack: &Stack, source: &ProjectSource) -> Result<bool, Failure> {
    let has_run = |service: &Service| service.suspended() != Some(SuspensionKind::Created);
    // A mistake in the files is reported in any case.
    let selection = source.selection(std::slice::from_ref(name))?;
    let Some(files) = &selection.files else {
        return Ok(false);
    };
    project::select(files, &selection.names, false)?;

    Ok(stack.is_deployed() && !stack.service(name).is_ok_and(has_run))
}

/// Reads the values of `--volume`. A name can be the key of a volume in the files.
fn mounts(
    texts: &[String],
    service: &String,
    source: &ProjectSource,
) -> Result<Vec<model::MountSpec>, Failure> {
    if texts.is_empty() {
        return Ok(Vec::new());
    }
    let files = source.selection(std::slice::from_ref(service))?.files;
    let declared = files.map(|files| files.volumes).unwrap_or_default();

    let mut mounts = Vec::new();
    for text in texts {
        let parse = |here| MountSpec::parse_volume(text, Path::new(here)).map_err(String::from);
        let mut mount = parse("/")?;
        if mount != parse("/elsewhere/below")? {
            return Err(Failure::new(format!(
                "--volume {text}: the command may run on any node, so name a volume or an absolute path of that node"
            )));
        }
        if let MountSource::Volume {
            name: Some(name), ..
        } = &mut mount.source
            && let Some(volume) = declared.iter().find(|volume| volume.key == *name)
        {
            name.clone_from(&volume.name);
        }
        mounts.push(mount.into());
    }
    Ok(mounts)
}

fn capability(name: &CapabilityName) -> String {
    match name {
        CapabilityName::All => "ALL".to_owned(),
        CapabilityName::One(capability) => String::from(*capability),
    }
}

/// Converts the values of `--publish` to ports of the node that runs the command.
fn ports(requested: &[PortSpec]) -> Result<Vec<model::PortSpec>, Failure> {
    let mut ports = Vec::new();
    for port in requested {
        let published = PublishedPorts {
            name: String::new(),
            mode: PublishMode::Host,
            host_ip: port.host_ip,
            host_ports: port.host_ports,
            container_ports: port.container_ports,
            protocol: port.protocol,
        };
        ports.extend(model::PortSpec::all_of(&published).map_err(|error| Failure::of(&error))?);
    }
    Ok(ports)
}

/// Returns the image that `--build` or `--pull always` asks for; `None` for the deployed one.
fn newer_image(
    service: &String,
    build: bool,
    pull: bool,
    stack: &Stack,
    source: &ProjectSource,
    invocation: &Invocation,
) -> Result<Option<String>, Failure> {
    if !build && !pull {
        return Ok(None);
    }
    let request = Request {
        stack: stack.name.clone(),
        ..source.request(std::slice::from_ref(service))?
    };
    let loaded = load(&request)?;

    // Each option leaves alone the kind of image that the other one is for.
    let own = loaded
        .sources
        .services
        .iter()
        .find(|one| one.name == *service);
    let builds = match own.and_then(|own| own.host.build.as_ref()) {
        Some(_) if build => Builds::Always,
        Some(source) if source.is_only_source => return Ok(None),
        _ if pull => Builds::IfNotPulled,
        _ => return Ok(None),
    };

    let options = DeployOptions {
        prune: false,
        resolve_image: Some(Resolve::Always),
        registry: RegistryArgs {
            with_registry_auth: false,
        },
        allow_dip: false,
    };
    let image = options.provide_image(loaded, service, builds, invocation)?;
    Ok(Some(image))
}

/// Describes a command for the task or service with this ID.
fn describe(process: ProcessArgs, id: String, command: Vec<String>) -> ExecSpec {
    let tty = process.has_tty();
    let stdin = process.has_stdin();
    ExecSpec {
        task: id,
        command,
        tty,
        stdin,
        env: process.env,
        user: process.user.unwrap_or_default(),
        workdir: process.workdir.unwrap_or_default(),
        privileged: false,
        size: window().filter(|_| tty),
        debug_image: String::new(),
        detach: false,
    }
}
