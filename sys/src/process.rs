//! Starting processes, and watching them.

use std::ffi::CString;
use std::fs;
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use rustix::io::{Errno, FdFlags, fcntl_setfd};
use rustix::process::{Pid, PidfdFlags, pidfd_open};

/// A descriptor of a process (pidfd_open(2)): it polls readable when the process has ended.
///
/// # Errors
/// `ESRCH` if there is no such process. The kernel may give other errors if the number belongs to a
/// thread, or lives on as that of a session or process group.
pub fn pidfd(pid: i32) -> io::Result<OwnedFd> {
    let pid = Pid::from_raw(pid.max(0)).ok_or(Errno::INVAL)?;
    match pidfd_open(pid, PidfdFlags::empty()) {
        Err(Errno::INVAL | Errno::NOENT) => Err(Errno::SRCH.into()),
        opened => Ok(opened?),
    }
}

/// The descriptors that were open when this program was executed, besides the standard streams. To
/// be called once.
pub fn inherited() -> io::Result<Vec<OwnedFd>> {
    let mut numbers = Vec::new();
    for entry in fs::read_dir("/proc/self/fd")? {
        numbers.extend(
            entry?
                .file_name()
                .to_str()
                .and_then(|name| name.parse::<RawFd>().ok()),
        );
    }
    // Whatever this program opened itself is closed when it executes another.
    let is_inherited = |number: &RawFd| {
        // SAFETY: F_GETFD of any number touches no memory.
        let flags = unsafe { libc::fcntl(*number, libc::F_GETFD) };
        *number > 2 && flags >= 0 && flags & libc::FD_CLOEXEC == 0
    };
    numbers.retain(is_inherited);
    // SAFETY: they are open, and nothing in this program opened them, so they have no other owner.
    Ok(numbers
        .into_iter()
        .map(|number| unsafe { OwnedFd::from_raw_fd(number) })
        .collect())
}

/// Lets `command` inherit descriptors under their own numbers. FD_CLOEXEC is cleared only in the
/// child, so no other child of this process ever sees them. The command keeps them open until it is
/// dropped.
pub fn inherit(command: &mut Command, descriptors: Vec<OwnedFd>) {
    let work = move || -> io::Result<()> {
        for descriptor in &descriptors {
            fcntl_setfd(descriptor, FdFlags::empty())?;
        }
        Ok(())
    };
    // SAFETY: between fork and exec, the closure only calls fcntl(2), which is async-signal-safe,
    // and allocates nothing.
    unsafe { command.pre_exec(work) };
}

/// Executes `program` with the words of `command`, as a process that outlives this one: its
/// directory is `/`, its streams are `/dev/null`, and its environment is only what `command` sets.
/// It inherits `descriptors` under their own numbers. Returns its pid, to be waited for.
///
/// It uses posix_spawn(3), which copies no page tables: for a process as large as the daemon, that
/// takes longer than the program's own start.
pub fn spawn_detached(
    program: &Path,
    command: &Command,
    descriptors: &[OwnedFd],
) -> io::Result<i32> {
    let program = c_string(program)?;
    let mut words = vec![c_string(Path::new(command.get_program()))?];
    for argument in command.get_args() {
        words.push(c_string(Path::new(argument))?);
    }
    let mut variables = Vec::new();
    for (name, value) in command.get_envs() {
        let line = [name.as_bytes(), value.unwrap_or_default().as_bytes()].join(&b'=');
        variables.push(CString::new(line).map_err(io::Error::other)?);
    }
    let mut actions = MaybeUninit::uninit();
    let mut attributes = MaybeUninit::uninit();
    let mut signals = MaybeUninit::uninit();
    let mut pid = 0;
    let pointers = |strings: &[CString]| -> Vec<*mut libc::c_char> {
        let strings = strings.iter().map(|string| string.as_ptr().cast_mut());
        strings.chain([std::ptr::null_mut()]).collect()
    };
    let words = (pointers(&words), words);
    let variables = (pointers(&variables), variables);
    // SAFETY: the three objects are initialised by the first calls and destroyed by the last ones,
    // whatever comes in between. All strings end in NUL and live until the end of the block, as do
    // the two lists, which end in a null pointer and which posix_spawn(3) doesn't write to.
    let errno = unsafe {
        libc::posix_spawn_file_actions_init(actions.as_mut_ptr());
        libc::posix_spawnattr_init(attributes.as_mut_ptr());
        let actions = actions.as_mut_ptr();
        let attributes = attributes.as_mut_ptr();
        let mut done = libc::posix_spawn_file_actions_addchdir_np(actions, c"/".as_ptr());
        for stream in 0..3 {
            let null = c"/dev/null".as_ptr();
            let added =
                libc::posix_spawn_file_actions_addopen(actions, stream, null, libc::O_RDWR, 0);
            done = first(done, added);
        }
        for descriptor in descriptors {
            // dup2 to the same number clears FD_CLOEXEC only in the child, so that no other child
            // ever sees it.
            let number = descriptor.as_raw_fd();
            let added = libc::posix_spawn_file_actions_adddup2(actions, number, number);
            done = first(done, added);
        }
        libc::sigemptyset(signals.as_mut_ptr());
        done = first(
            done,
            libc::posix_spawnattr_setsigmask(attributes, signals.as_ptr()),
        );
        // Rust ignores it.
        libc::sigaddset(signals.as_mut_ptr(), libc::SIGPIPE);
        done = first(
            done,
            libc::posix_spawnattr_setsigdefault(attributes, signals.as_ptr()),
        );
        let flags = libc::POSIX_SPAWN_SETSIGMASK | libc::POSIX_SPAWN_SETSIGDEF;
        done = first(
            done,
            libc::posix_spawnattr_setflags(attributes, flags as libc::c_short),
        );
        if done == 0 {
            done = libc::posix_spawnp(
                &raw mut pid,
                program.as_ptr(),
                actions,
                attributes,
                words.0.as_ptr(),
                variables.0.as_ptr(),
            );
        }
        libc::posix_spawn_file_actions_destroy(actions);
        libc::posix_spawnattr_destroy(attributes);
        done
    };
    match errno {
        0 => Ok(pid),
        _ => Err(io::Error::from_raw_os_error(errno)),
    }
}

fn first(before: libc::c_int, now: libc::c_int) -> libc::c_int {
    if before == 0 { now } else { before }
}

fn c_string(path: &Path) -> io::Result<CString> {
    CString::new(path.as_os_str().as_bytes()).map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::process::{WaitOptions, waitpid};

    #[test]
    fn a_descriptor_is_inherited_under_its_number() {
        let (reader, writer) = io::pipe().unwrap();
        let mut command = Command::new("sh");
        command
            .arg("-c")
            .arg(format!("echo seen >&{}", writer.as_raw_fd()));
        inherit(&mut command, vec![writer.into()]);
        assert!(command.status().unwrap().success());
        drop(command);
        assert_eq!(io::read_to_string(reader).unwrap(), "seen\n");
    }

    #[test]
    fn a_detached_process_has_only_what_it_is_given() {
        let (reader, writer) = io::pipe().unwrap();
        let (_other, hidden) = io::pipe().unwrap();
        let script = format!(
            "exec >&{}; pwd; env | grep -v ^_ | grep -v PWD; readlink /proc/self/fd/0 /proc/self/fd/{}; echo $1",
            writer.as_raw_fd(),
            hidden.as_raw_fd(),
        );
        let mut command = Command::new("sh");
        command.args(["-c", &script, "sh", "last word"]);
        command.env_clear().env("PATH", "/usr/bin:/bin");
        let descriptors: [OwnedFd; 2] = [writer.try_clone().unwrap().into(), writer.into()];
        let pid = spawn_detached(Path::new("sh"), &command, &descriptors).unwrap();
        drop(descriptors);
        let said = io::read_to_string(reader).unwrap();
        assert_eq!(said, "/\nPATH=/usr/bin:/bin\n/dev/null\nlast word\n");
        let ended = waitpid(Pid::from_raw(pid), WaitOptions::empty()).unwrap();
        assert_eq!(ended.and_then(|(_, status)| status.exit_status()), Some(0));
        let missing = spawn_detached(Path::new("/no/such/program"), &command, &[]);
        assert_eq!(missing.unwrap_err().kind(), io::ErrorKind::NotFound);
    }

    #[test]
    fn an_ended_process_is_seen() {
        use rustix::event::{PollFd, PollFlags, Timespec, poll};
        let mut child = Command::new("true").spawn().unwrap();
        let process = pidfd(child.id().cast_signed()).unwrap();
        let max_wait = Timespec {
            tv_sec: 5,
            tv_nsec: 0,
        };
        let mut fds = [PollFd::new(&process, PollFlags::IN)];
        assert_eq!(poll(&mut fds, Some(&max_wait)).unwrap(), 1);
        child.wait().unwrap();
    }
}
