//! The files of a project whose command was typed on another machine.

use std::path::{Path, PathBuf};

use compose::Project;
use remote::Caller;
use remote::binds::{binds, is_relative};

use crate::failure::Failure;

const INSTEAD: &str = "only a stack gets a copy of it, so deploy one, or use a volume or an absolute path of that host";

/// Has secrets, configs and seccomp filters written from their content, which the caller has sent.
///
/// # Errors
/// The project mounts a path of the caller. On this host, that would be missing, or be other data.
pub(super) fn prepare(project: &mut Project, caller: &Caller) -> Result<(), Failure> {
    if !caller.sends_files() {
        return Ok(());
    }
    refuse_mounts(project, caller)?;

    let secrets = project.secrets.iter_mut().map(|secret| &mut secret.labels);
    let configs = project.configs.iter_mut().map(|config| &mut config.labels);
    for labels in secrets.chain(configs) {
        if let Some(path) = labels.remove(Project::FILE_LABEL)
            && caller.files().is_directory(Path::new(&path))
        {
            let what = format!("the directory {path} as a secret or config");
            caller.require_same_machine(&what, "name each of its files")?;
        }
    }

    for service in &mut project.services {
        caller.inline_seccomp(&mut service.spec.task.container.security_opt)?;
    }
    Ok(())
}

fn refuse_mounts(project: &Project, caller: &Caller) -> Result<(), Failure> {
    let services = project.services.iter();
    let mounts = binds(services.flat_map(|service| service.with_hooks()));
    let volumes = project.volumes.iter();
    let devices = volumes.filter_map(|volume| volume.spec.options.host_directory());

    for source in mounts.map(|mount| mount.source.as_str()).chain(devices) {
        let written = project.bind_sources.get(source);
        let written = written.map_or(source, String::as_str);
        if is_relative(project, source) {
            caller.require_same_machine(&format!("a project's mount of {written}"), INSTEAD)?;
        }
        refuse_ambiguous(&project.directory, written, caller)?;
    }
    Ok(())
}

/// Refuses a source such as `~/data` or `${PWD}/data`, which was probably meant on the caller's
/// machine.
fn refuse_ambiguous(project: &Path, written: &str, caller: &Caller) -> Result<(), Failure> {
    let path = Path::new(written);
    let home = caller.variable("HOME").map(PathBuf::from);
    let is_below_callers = home
        .as_deref()
        .into_iter()
        .chain([project])
        .any(|root| root.parent().is_some() && path.starts_with(root));

    if written.starts_with('~') || (is_below_callers && !path.try_exists()?) {
        return Err(Failure::new(format!(
            "the bind mount {written} could mean your machine or the server; use an absolute path that exists on the server"
        )));
    }
    Ok(())
}
