//! A further process in a running container.

use std::ffi::CString;
use std::fs::File;
use std::io::Write;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use nix::sys::memfd::{MFdFlags, memfd_create};
use oci_spec::runtime::Process;
use spec::environment;
use sys::process::inherit;

use crate::base::Base;
use crate::container::lifecycle::create;
use crate::container::lifecycle::stop::not_running;
use crate::error::{Error, Result};
use crate::events::{self, Event};
use crate::host::Host;
use crate::isolation::{apparmor, userns};
use crate::networking::attachment::hostname_of;
use crate::oci::{self, capabilities};
use crate::record::request::ExecSpec;
use crate::record::{Record, Status, records, running};
use crate::rootfs;
use crate::rootfs::users::Identity;
use crate::state::lock::Lock;

/// A command that starts a process in a container, and always waits for its exit. With `detach`,
/// the process has no streams.
#[derive(Debug)]
pub struct TrackedExec {
    /// It exits with the code of the process, and passes signals on to it.
    pub command: Command,
    /// Appears as soon as the process runs, and contains its ID. The caller removes it.
    pub pid_file: PathBuf,
}

pub(crate) fn command(base: &Base, name: &str, requested: &ExecSpec) -> Result<Command> {
    let record = records::find(&base.layout, name)?;
    let mut command = without_container(base, &record, requested)?;
    if requested.detach {
        command.arg("--detach");
    }
    command.arg(&record.id);
    for action in ["exec_create", "exec_start"] {
        events::record(base, Event::exec(action, &record, &requested.command));
    }
    Ok(command)
}

pub(crate) fn tracked(
    base: &Base,
    record: &Record,
    requested: &ExecSpec,
    id: &str,
) -> Result<TrackedExec> {
    let mut command = without_container(base, record, requested)?;
    let pid_file = base.layout.exec_pid(&record.id, id);
    command.arg("--pid-file").arg(&pid_file).arg(&record.id);
    events::record(
        base,
        Event::exec("exec_start", record, &requested.command).with("execID", id),
    );
    Ok(TrackedExec { command, pid_file })
}

/// `minirun exec` with its options. The container's ID is still to be added.
fn without_container(base: &Base, record: &Record, requested: &ExecSpec) -> Result<Command> {
    if requested.command.is_empty() {
        return Err(Error::Invalid(format!(
            "no command given; add one after the container {}",
            record.name
        )));
    }
    let read_status = || running::status(&base.runtime, &record.id);
    let mut status = read_status();
    if status
        .as_ref()
        .is_some_and(|status| status.status == Status::Paused)
    {
        // A snapshot or a commit pauses it only for a moment, and holds this lock meanwhile.
        let _lock = Lock::wait(&base.layout.container(&record.id))?;
        status = read_status();
    }

    let status = status.ok_or_else(|| not_running("execute in", record))?;
    if status.status == Status::Paused {
        return Err(Error::State {
            operation: "execute in",
            object: format!("container {}", record.name),
            why: format!(
                "it is paused; resume it with `minictl unpause {}`",
                record.name
            ),
        });
    }
    let root = rootfs::of_process(status.pid)?;
    let user = requested.user.as_deref().unwrap_or(&record.process.user);
    let further: &[String] = if requested.user.is_some() {
        &[]
    } else {
        &record.spec.container.group_add
    };
    let identity = rootfs::identity(&root, user, further)?;
    userns::check_identity(record, &identity)?;
    let env = create::environment(&requested.env_files, &requested.env)?;
    let process = process(record, requested, &identity, env, base.host()?)?;
    // The process gets the container's AppArmor profile. Load it again if it was unloaded.
    apparmor::profile(&base.layout, &record.spec)?;
    let descriptor = write(&process)?;

    sys::debug_log::child_process(&base.config.minirun, ["exec", record.id.as_str()]);
    let mut command = Command::new(base.minirun());
    command
        .arg0(&base.config.minirun)
        .arg("--root")
        .arg(base.layout.runtime())
        // The next snapshot may begin before the process does.
        .args(["exec", "--ignore-paused", "--reset-inherited", "--process"])
        .arg(format!("/proc/self/fd/{}", descriptor.as_raw_fd()));
    command.args(match (requested.detach, requested.tty) {
        (true, _) => &["--null-stdio"][..],
        (false, true) => &["--tty", "--pipe-stdio"],
        // Never pass on the caller's streams: a container could truncate a file of the host that it
        // gets as a stream.
        (false, false) => &["--pipe-stdio"],
    });
    if !requested.stdin {
        command.stdin(Stdio::null());
    }
    inherit(&mut command, vec![descriptor]);
    Ok(command)
}

/// The process for the OCI runtime. Environment, directory and privileges default to those of the
/// container.
fn process(
    record: &Record,
    requested: &ExecSpec,
    identity: &Identity,
    env: Vec<String>,
    host: &Host,
) -> Result<Process> {
    let mut config = record.process.clone();
    // A detached command has no client that holds its terminal, and would get SIGHUP.
    config.tty = requested.tty && !requested.detach;
    for entry in env {
        environment::set(&mut config.env, entry);
    }
    let hostname = hostname_of(record);
    if let Some(workdir) = requested.workdir.as_deref() {
        if !workdir.starts_with('/') {
            return Err(Error::Invalid(format!(
                "invalid working directory \"{workdir}\": it must be an absolute path, such as /srv/app"
            )));
        }
        config.workdir = workdir.into();
    }
    let capabilities = if requested.privileged {
        host.capabilities.clone()
    } else {
        capabilities::effective(&record.spec, &host.capabilities)
    };
    let mut process = Process::default();
    process.set_terminal(Some(config.tty));
    process.set_user(oci::user(identity, record.spec.container.umask));
    process.set_args(Some(requested.command.clone()));
    process.set_env(Some(oci::env(&config, &hostname, &identity.home)));
    process.set_cwd(config.workdir);
    process.set_capabilities(Some(oci::capability_sets(&capabilities)));
    process.set_rlimits(Some(oci::rlimits(record, host)?));
    process.set_oom_score_adj(record.spec.container.oom_score_adj);
    process.set_no_new_privileges(Some(oci::no_new_privileges(
        &record.spec.container.security_opt,
    )));
    Ok(process)
}

/// Writes the process to a memfd, which needs no cleanup.
fn write(process: &Process) -> Result<OwnedFd> {
    let name = CString::new("process").unwrap_or_default();
    let descriptor = memfd_create(name.as_c_str(), MFdFlags::MFD_CLOEXEC)
        .map_err(Error::errno("make", "a file in memory"))?;
    let mut file = File::from(descriptor);
    serde_json::to_vec(process)
        .map_err(std::io::Error::from)
        .and_then(|json| file.write_all(&json))
        .map_err(Error::io("write", "a file in memory"))?;
    Ok(file.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn host() -> Host {
        Host {
            cpus: 2,
            capabilities: crate::host::capabilities::of_set(&caps::all()),
            open_files: 1024,
            read_only_trees: true,
            masked: Vec::new(),
            in_user_namespace: false,
        }
    }

    fn identity() -> Identity {
        Identity {
            uid: 33,
            gid: 33,
            groups: vec![33],
            home: "/srv".to_owned(),
        }
    }

    #[test]
    fn a_process_inherits_from_its_container() {
        let mut record = oci::test_record();
        record.process.env = vec!["A=1".to_owned()];
        record.process.workdir = "/app".into();
        let mut requested = ExecSpec {
            command: vec!["sh".to_owned()],
            ..ExecSpec::default()
        };
        let plain = process(
            &record,
            &requested,
            &identity(),
            vec!["B=2".to_owned()],
            &host(),
        )
        .unwrap();
        let env = plain.env().clone().unwrap();
        assert!(
            env.contains(&"A=1".to_owned())
                && env.contains(&"B=2".to_owned())
                && env.contains(&"HOME=/srv".to_owned())
        );
        assert!(!env.iter().any(|entry| entry.starts_with("TERM=")));
        assert_eq!(plain.cwd(), std::path::Path::new("/app"));
        assert_eq!(
            plain
                .capabilities()
                .as_ref()
                .unwrap()
                .bounding()
                .as_ref()
                .unwrap()
                .len(),
            14
        );

        requested.tty = true;
        requested.privileged = true;
        requested.workdir = Some("/".to_owned());
        let special = process(&record, &requested, &identity(), Vec::new(), &host()).unwrap();
        assert!(
            special
                .env()
                .clone()
                .unwrap()
                .contains(&"TERM=xterm".to_owned())
        );
        assert_eq!(special.cwd(), std::path::Path::new("/"));
        assert_eq!(
            special
                .capabilities()
                .as_ref()
                .unwrap()
                .bounding()
                .as_ref()
                .unwrap()
                .len(),
            41
        );

        requested.workdir = Some("relative".to_owned());
        assert!(process(&record, &requested, &identity(), Vec::new(), &host()).is_err());
    }
}
