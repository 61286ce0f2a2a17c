//! From the bodies of `create` and `update` to the engine's requests. An option is carried out,
//! refused by its name, or named in a warning. Pure.

mod limits;
mod mounts;
mod networks;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use engine::{DockerOptions, RunSpec};
use serde_json::json;
use spec::ContainerConfig;
use spec::device::{DeviceSpec, Gpus};
use spec::health::HealthCheck;
use spec::log::LogConfig;
use spec::mode::PullPolicy;
use spec::resources::Resources;
use spec::restart::RestartPolicy;
use spec::security::{SecurityOption, Sysctl};
use spec::size::ByteSize;

use crate::error::{ApiError, Result};
use crate::fields::Fields;

/// The fields of `HostConfig` that `inspect` repeats: see [`DockerOptions::as_given`].
const AS_GIVEN: [&str; 9] = [
    "MaskedPaths",
    "ReadonlyPaths",
    "Binds",
    "Mounts",
    "Tmpfs",
    "CapAdd",
    "CapDrop",
    "SecurityOpt",
    "ExtraHosts",
];

/// The container that `body` asks for, and warnings. `network_name` finds the name of a network,
/// which may be given by its ID.
pub(crate) fn create(
    mut body: Fields,
    network_name: &dyn Fn(&str) -> String,
) -> Result<(RunSpec, Vec<String>)> {
    let mut warnings = Vec::new();
    let mut host = body.object("HostConfig")?;
    let mut spec = RunSpec {
        docker: Some(client_options(&mut body, &mut host)?),
        container: process(&mut body)?,
        // Clients pull after a 404, with their own credentials.
        pull: PullPolicy::Never,
        remove: host.get("AutoRemove")?,
        restart: restart_policy(&mut host)?.unwrap_or_default(),
        volumes_from: host.parsed_list("VolumesFrom")?,
        ..RunSpec::default()
    };
    spec.container.mounts = mounts::read(&mut body, &mut host)?;
    spec.container.resources = limits::read(&mut host)?;
    spec.container.ulimits = limits::ulimits(&mut host)?;
    networks::read(&mut body, &mut host, network_name, &mut spec, &mut warnings)?;
    isolation(&mut host, &mut spec)?;
    devices(&mut host, &mut spec)?;
    logging(&mut host, &mut spec, &mut warnings)?;

    let windows = [
        "CpuCount",
        "CpuPercent",
        "IOMaximumIOps",
        "IOMaximumBandwidth",
    ];
    host.refuse(&windows, "it is for Windows containers")?;
    host.only("Isolation", &["default"], "it is for Windows containers")?;
    host.refuse(
        &["StorageOpt"],
        "the writable layer has no size limit; use ReadonlyRootfs and Tmpfs",
    )?;
    // The client writes this file itself.
    host.skip(&["ContainerIDFile"]);
    // `inspect` shows these, and tools create a container from what it shows.
    host.skip(&["CgroupPath", "IDMappings"]);
    // The first three are for builds. dockerode repeats the parameters of the request here.
    body.skip(&["OnBuild", "Shell", "ArgsEscaped", "name", "platform"]);
    host.finish(&mut warnings);
    body.finish(&mut warnings);
    Ok((spec, warnings))
}

/// The limits and the restart policy that `body` changes.
pub(crate) fn update(mut body: Fields) -> Result<(Resources, Option<RestartPolicy>)> {
    let changes = (limits::changeable(&mut body)?, restart_policy(&mut body)?);
    body.refuse(
        &limits::FIXED,
        "it can't be changed; create the container again",
    )?;
    Ok(changes)
}

fn client_options(body: &mut Fields, host: &mut Fields) -> Result<DockerOptions> {
    let as_given = AS_GIVEN.map(|name| (name.to_owned(), json!(host.peek(name))));
    let synonyms = [("IpcMode", "shareable"), ("Isolation", "default")]
        .map(|(name, value)| (name.to_owned(), json!(value)));
    let synonyms: Vec<_> = synonyms
        .into_iter()
        .filter(|(name, value)| host.peek(name) == Some(value))
        .collect();
    Ok(DockerOptions {
        attach_stdin: body.get("AttachStdin")?,
        attach_stdout: body.get("AttachStdout")?,
        attach_stderr: body.get("AttachStderr")?,
        stdin_once: body.get("StdinOnce")?,
        console_size: host.get("ConsoleSize")?,
        as_given: as_given.into_iter().chain(synonyms).collect(),
    })
}

fn process(body: &mut Fields) -> Result<ContainerConfig> {
    // A name without a value removes the image's variable. It must not get the value of this
    // process.
    let env: Vec<String> = body.get("Env")?;
    let (env, unset_env) = env.into_iter().partition(|entry| entry.contains('='));
    let entrypoint = body.words("Entrypoint")?;
    Ok(ContainerConfig {
        image: body.get("Image")?,
        command: body.words("Cmd")?.unwrap_or_default(),
        // `[""]` clears the image's.
        entrypoint: entrypoint.map(|words| if words == [""] { Vec::new() } else { words }),
        env,
        unset_env,
        labels: body.get("Labels")?,
        user: body.nonzero("User")?,
        workdir: body.nonzero("WorkingDir")?,
        hostname: body.nonzero("Hostname")?,
        domainname: body.nonzero("Domainname")?,
        tty: body.get("Tty")?,
        stdin: body.get("OpenStdin")?,
        stop_signal: body.nonzero("StopSignal")?,
        stop_timeout: body.get("StopTimeout")?,
        health: health(body.object("Healthcheck")?)?,
        ..ContainerConfig::default()
    })
}

fn health(mut fields: Fields) -> Result<Option<HealthCheck>> {
    let test = fields.get("Test")?;
    let retries = fields.nonzero("Retries")?;
    let mut duration = |name| Result::<_>::Ok(fields.nonzero(name)?.map(Duration::from_nanos));
    let check = HealthCheck {
        test,
        retries,
        interval: duration("Interval")?,
        timeout: duration("Timeout")?,
        start_period: duration("StartPeriod")?,
        start_interval: duration("StartInterval")?,
    };
    Ok(Some(check).filter(|check| *check != HealthCheck::default()))
}

fn restart_policy(host: &mut Fields) -> Result<Option<RestartPolicy>> {
    let mut fields = host.object("RestartPolicy")?;
    let Some(name) = fields.nonzero::<String>("Name")? else {
        return Ok(None);
    };
    let text = match fields.nonzero::<u32>("MaximumRetryCount")? {
        Some(retries) => format!("{name}:{retries}"),
        None => name,
    };
    host.parse("RestartPolicy", &text).map(Some)
}

fn isolation(host: &mut Fields, spec: &mut RunSpec) -> Result<()> {
    let container = &mut spec.container;
    container.init = host.get("Init")?;
    container.privileged = host.get("Privileged")?;
    container.read_only = host.get("ReadonlyRootfs")?;
    container.group_add = host.get("GroupAdd")?;
    container.cap_add = host.parsed_list("CapAdd")?;
    container.cap_drop = host.parsed_list("CapDrop")?;
    container.security_opt = security_options(host)?;
    container.oom_score_adj = host.nonzero("OomScoreAdj")?;
    container.shm_size = host.nonzero("ShmSize")?.map(ByteSize);
    container.cgroup_parent = host.nonzero("CgroupParent")?;
    container.ipc = host.parsed("IpcMode")?.unwrap_or_default();
    container.pid = host.parsed("PidMode")?.unwrap_or_default();
    for (name, value) in host.get::<BTreeMap<String, String>>("Sysctls")? {
        container.sysctls.push(Sysctl::new(&name, &value)?);
    }
    spec.uts = host.parsed("UTSMode")?.unwrap_or_default();
    spec.cgroupns = host.parsed("CgroupnsMode")?.unwrap_or_default();
    spec.userns = host.parsed("UsernsMode")?.unwrap_or_default();
    spec.runtime = host
        .nonzero("Runtime")?
        .filter(|name: &String| name != "minirun");
    if let Some(path) = spec.runtime.as_ref().filter(|name| name.contains('/')) {
        return Err(ApiError::invalid(format!(
            "HostConfig.Runtime {path:?} is a path: give the name of an installed runtime"
        )));
    }
    for (name, value) in host.get::<BTreeMap<String, String>>("Annotations")? {
        spec.annotations.push(format!("{name}={value}"));
    }
    Ok(())
}

fn security_options(host: &mut Fields) -> Result<Vec<SecurityOption>> {
    let mut options = host.parsed_list("SecurityOpt")?;
    options.retain(|option| *option != SecurityOption::SeccompFile("builtin".into()));
    // The docker command turns `systempaths=unconfined` into two empty lists.
    let lists = ["MaskedPaths", "ReadonlyPaths"];
    if lists.iter().all(|name| host.peek(name) == Some(&json!([]))) {
        options.push(SecurityOption::SystemPathsUnconfined);
    }
    host.refuse(
        &lists,
        "either the default paths are protected, or none if both lists are empty",
    )?;
    Ok(options)
}

fn devices(host: &mut Fields, spec: &mut RunSpec) -> Result<()> {
    let devices = &mut spec.container.devices;
    for mut device in host.objects("Devices")? {
        let mut parts = Vec::new();
        for name in ["PathOnHost", "PathInContainer", "CgroupPermissions"] {
            parts.extend(device.nonzero::<String>(name)?);
        }
        // Compose sends the name of a CDI device as both paths.
        if parts.first().is_some_and(|name| !name.starts_with('/')) {
            parts.truncate(1);
        }
        devices.push(host.parse("Devices", &parts.join(":"))?);
    }
    for mut request in host.objects("DeviceRequests")? {
        if request.peek("Driver") == Some(&json!("cdi")) {
            let names = request.parsed_list("DeviceIDs")?;
            devices.extend(names.into_iter().map(DeviceSpec::Cdi));
            continue;
        }
        request.only("Driver", &["nvidia"], "use the driver cdi")?;
        request.refuse(&["Options"], "devices are described by CDI files")?;
        let gpus = match request.nonzero::<Vec<String>>("DeviceIDs")? {
            Some(ids) => format!("device={}", ids.join(",")),
            None => request.get::<i64>("Count")?.to_string(),
        };
        let Gpus(gpus) = host.parse("DeviceRequests", &gpus)?;
        devices.extend(gpus.into_iter().map(DeviceSpec::Cdi));
    }
    spec.device_cgroup_rules = host.get("DeviceCgroupRules")?;
    Ok(())
}

fn logging(host: &mut Fields, spec: &mut RunSpec, warnings: &mut Vec<String>) -> Result<()> {
    let mut fields = host.object("LogConfig")?;
    let log = LogConfig {
        driver: fields.parsed("Type")?.unwrap_or_default(),
        options: fields.get("Config")?,
    };
    for name in spec.container.set_log(log)? {
        warnings.push(format!("the log option {name} has no effect here"));
    }
    Ok(())
}
