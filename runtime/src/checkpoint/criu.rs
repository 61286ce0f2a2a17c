//! Requests to CRIU: a child process `criu swrk`, and Protocol Buffers on a socket
//! (`images/rpc.proto` of CRIU; criu.org/RPC).

use std::fs::{self, DirBuilder, File};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::DirBuilderExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use nix::sys::stat::{Mode, umask};
use nix::unistd::dup;
use prost::Message;

use crate::error::{Error, ErrorKind, Result};
use crate::options::CheckpointOptions;
use crate::process::sync::Channel;
use crate::sys::process;

/// The type of a request to CRIU (`criu_req_type`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Dump = 1,
    Restore = 2,
    PreDump = 4,
}

const NOTIFY: i32 = 6;
/// `criu_cg_mode`: cgroups that exist are used as they are, with the limits that we have set.
const SOFT: i32 = 3;
/// The log level for errors and warnings.
const WARNINGS: i32 = 2;

/// The fields of `criu_opts` that we use.
#[derive(Clone, Message)]
pub(super) struct Options {
    #[prost(int32, required, tag = "1")]
    images_dir_fd: i32,
    #[prost(int32, tag = "2")]
    pub(super) pid: i32,
    #[prost(bool, tag = "3")]
    leave_running: bool,
    #[prost(bool, tag = "4")]
    ext_unix_sk: bool,
    #[prost(bool, tag = "5")]
    tcp_established: bool,
    #[prost(bool, tag = "6")]
    evasive_devices: bool,
    #[prost(bool, tag = "7")]
    shell_job: bool,
    #[prost(bool, tag = "8")]
    file_locks: bool,
    #[prost(int32, tag = "9")]
    log_level: i32,
    #[prost(string, tag = "10")]
    log_file: String,
    #[prost(bool, tag = "12")]
    notify_scripts: bool,
    #[prost(string, tag = "13")]
    pub(super) root: String,
    #[prost(string, tag = "14")]
    parent_img: String,
    #[prost(bool, tag = "15")]
    track_mem: bool,
    #[prost(int32, optional, tag = "17")]
    work_dir_fd: Option<i32>,
    #[prost(message, repeated, tag = "23")]
    pub(super) ext_mnt: Vec<Pair>,
    #[prost(message, repeated, tag = "25")]
    pub(super) cg_root: Vec<CgroupRoot>,
    #[prost(bool, tag = "26")]
    pub(super) rst_sibling: bool,
    #[prost(message, repeated, tag = "27")]
    pub(super) inherit_fd: Vec<InheritedFd>,
    #[prost(int32, tag = "34")]
    manage_cgroups_mode: i32,
    #[prost(string, repeated, tag = "37")]
    pub(super) external: Vec<String>,
    #[prost(uint32, tag = "38")]
    empty_ns: u32,
    #[prost(message, repeated, tag = "39")]
    pub(super) join_ns: Vec<Pair>,
    #[prost(string, tag = "44")]
    pub(super) freeze_cgroup: String,
    #[prost(bool, tag = "50")]
    orphan_pts_master: bool,
}

/// A key and a value, as in CRIU's messages `ext_mount_map` and `join_namespace`.
#[derive(Clone, Message)]
pub(super) struct Pair {
    #[prost(string, required, tag = "1")]
    pub(super) key: String,
    #[prost(string, required, tag = "2")]
    pub(super) value: String,
}

/// `cgroup_root`, for all controllers.
#[derive(Clone, Message)]
pub(super) struct CgroupRoot {
    #[prost(string, required, tag = "2")]
    pub(super) path: String,
}

/// `inherit_fd`: a descriptor of CRIU's process that takes the place of an external file.
#[derive(Clone, Message)]
pub(super) struct InheritedFd {
    #[prost(string, required, tag = "1")]
    pub(super) key: String,
    #[prost(int32, required, tag = "2")]
    pub(super) fd: i32,
}

#[derive(Message)]
struct Request {
    #[prost(int32, required, tag = "1")]
    kind: i32,
    #[prost(message, optional, tag = "2")]
    options: Option<Options>,
    #[prost(bool, tag = "3")]
    notify_success: bool,
}

#[derive(Message)]
struct Response {
    #[prost(int32, tag = "1")]
    kind: i32,
    #[prost(bool, tag = "2")]
    success: bool,
    #[prost(message, optional, tag = "5")]
    notify: Option<Notification>,
}

/// `criu_notify`: CRIU has reached the point of one of its action scripts, and waits.
#[derive(Message)]
pub(super) struct Notification {
    #[prost(string, tag = "1")]
    pub(super) script: String,
    #[prost(int32, tag = "2")]
    pub(super) pid: i32,
}

/// Lets CRIU carry out an action. `options` describe the container; those of the caller are added
/// from `asked`. `notified` gets each notification, with the descriptor that came with it. If it
/// fails, so does the action.
pub(super) fn run(
    action: Action,
    asked: &CheckpointOptions,
    options: Options,
    notified: &mut dyn FnMut(Notification, Option<OwnedFd>) -> Result<()>,
) -> Result<()> {
    let work_path = asked.work_path.as_ref().unwrap_or(&asked.image_path);
    let images = directory(&asked.image_path)?;
    let work = directory(work_path)?;
    let log = match action {
        Action::Restore => "restore.log",
        Action::Dump | Action::PreDump => "dump.log",
    };
    // That of an earlier run would be taken for this one's.
    let log_path = work_path.join(log);
    File::create(&log_path).map_err(Error::sys("create", log_path.display()))?;
    let options = Options {
        images_dir_fd: images.as_raw_fd(),
        work_dir_fd: Some(work.as_raw_fd()),
        log_file: log.to_owned(),
        log_level: WARNINGS,
        leave_running: asked.leave_running,
        ext_unix_sk: asked.external_unix_sockets,
        tcp_established: asked.tcp_established,
        shell_job: asked.shell_job,
        file_locks: asked.file_locks,
        parent_img: asked.parent_path.clone().unwrap_or_default(),
        track_mem: asked.parent_path.is_some(),
        // As with `create`, the network is the caller's business.
        empty_ns: libc::CLONE_NEWNET.cast_unsigned(),
        manage_cgroups_mode: SOFT,
        evasive_devices: true,
        notify_scripts: true,
        orphan_pts_master: true,
        ..options
    };
    let request = Request {
        kind: action as i32,
        options: Some(options),
        notify_success: false,
    };

    let (channel, theirs) = Channel::pair()?;
    let inherited = dup(&theirs).map_err(Error::sys("copy", "a socket"))?;
    let mut criu = Command::new("criu");
    criu.arg("swrk").arg(inherited.as_raw_fd().to_string());
    // SAFETY: each branch makes one system call, and allocates nothing.
    unsafe {
        criu.pre_exec(move || match action {
            // It must not create anything after the container has been deleted. A dump has to clean
            // up inside the processes.
            Action::Restore => Ok(process::die_with_parent(true)?),
            // The files have the container's memory.
            Action::Dump | Action::PreDump => {
                umask(Mode::S_IRWXG | Mode::S_IRWXO);
                Ok(())
            }
        })
    };
    let mut criu = criu.spawn().map_err(|error| {
        Error::caused(ErrorKind::Unsupported, "run criu (is it installed?)", error)
    })?;
    drop((theirs, inherited));
    let succeeded = converse(channel, request, notified);
    criu.wait().map_err(Error::sys("wait for", "criu"))?;
    if succeeded? {
        Ok(())
    } else {
        Err(failure(&log_path))
    }
}

/// Returns whether CRIU has succeeded. It gives up and cleans up when the channel is closed.
fn converse(
    channel: Channel,
    mut request: Request,
    notified: &mut dyn FnMut(Notification, Option<OwnedFd>) -> Result<()>,
) -> Result<bool> {
    let mut packet = vec![0; 64 << 10];
    loop {
        channel.send(&request.encode_to_vec(), None)?;
        let (length, descriptor) = channel.receive(&mut packet)?;
        let response = Response::decode(&packet[..length])
            .map_err(|error| Error::caused(ErrorKind::Io, "read the response of criu", error))?;
        match response.notify {
            Some(notification) if response.kind == NOTIFY => notified(notification, descriptor)?,
            _ => return Ok(response.success),
        }
        request = Request {
            kind: NOTIFY,
            options: None,
            notify_success: true,
        };
    }
}

/// Opens a directory. A missing one is created with mode 0700, because a checkpoint contains the
/// container's memory.
pub(super) fn directory(path: &Path) -> Result<File> {
    let created = DirBuilder::new().recursive(true).mode(0o700).create(path);
    created
        .and_then(|()| File::open(path))
        .map_err(Error::sys("create", path.display()))
}

/// An error with the first errors of CRIU's log. The later ones follow from them.
fn failure(log: &Path) -> Error {
    let text = fs::read(log).unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    let errors = text.lines().filter_map(|line| line.split_once("Error ("));
    let errors = errors.filter_map(|(_, error)| Some(error.split_once("): ")?.1));
    // It goes on if it can't raise its own limit.
    let errors = errors.filter(|error| !error.starts_with("rlimit:"));
    let first: String = errors.take(2).map(|error| format!(": {error}")).collect();
    let message = format!("criu has failed{first}; see {}", log.display());
    Error::new(ErrorKind::Io, message)
}
