//! Finds programs, and collects what they print.

use std::env;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::process::{Child, Output};

use crate::root::read_at_most;

/// The most that [`finish`] accepts on standard output, and keeps of standard error, in bytes.
const MAX_OUTPUT_BYTES: u64 = 16 << 20;
const ERROR_BYTES: usize = 64 << 10;

/// The program `name` in the directory of the running one, else in `PATH`.
pub fn find(name: &str) -> Option<PathBuf> {
    let own = env::current_exe().unwrap_or_default();
    let path = env::var_os("PATH").unwrap_or_default();
    own.parent()
        .map(Path::to_owned)
        .into_iter()
        .chain(env::split_paths(&path))
        .map(|directory| directory.join(name))
        .find(|program| program.is_file())
}

/// Waits like [`Child::wait_with_output`], for a program that prints what another party sends: a
/// command in a container, `git` or `ssh`. Of its standard error, only the end is kept.
///
/// # Errors
/// Its standard output has more than 16 MiB. It is killed then.
pub fn finish(mut child: Child) -> io::Result<Output> {
    drop(child.stdin.take());
    let errors = child.stderr.take();
    let errors = std::thread::Builder::new().spawn(|| errors.map_or(Ok(Vec::new()), read_end))?;
    let output = child.stdout.take();
    let stdout = output.map_or(Ok(Vec::new()), |pipe| read_at_most(pipe, MAX_OUTPUT_BYTES));
    if stdout.is_err() {
        child.kill()?;
    }
    Ok(Output {
        status: child.wait()?,
        stdout: stdout?,
        stderr: errors.join().expect("reading doesn't panic")?,
    })
}

fn read_end(mut source: impl Read) -> io::Result<Vec<u8>> {
    let mut end = Vec::new();
    while source
        .by_ref()
        .take(ERROR_BYTES as u64)
        .read_to_end(&mut end)?
        > 0
    {
        end.drain(..end.len().saturating_sub(ERROR_BYTES));
    }
    Ok(end)
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn the_output_of_a_program_is_bounded() {
        let run = |script| {
            let mut command = Command::new("sh");
            command
                .args(["-c", script])
                .stdout(Stdio::piped())
                .stderr(Stdio::piped());
            finish(command.spawn().unwrap())
        };
        let output = run("echo out; seq 100000 >&2").unwrap();
        assert_eq!(output.stdout, b"out\n");
        assert_eq!(output.stderr.len(), ERROR_BYTES);
        assert!(output.stderr.ends_with(b"\n100000\n"));
        assert_eq!(
            run("exec yes").unwrap_err().kind(),
            io::ErrorKind::FileTooLarge
        );
    }
}
