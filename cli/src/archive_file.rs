//! Where a verb reads or writes a tar archive: a file, or standard input or output, but never a terminal.

use std::fs::{self, File};
use std::io::{self, Cursor, IsTerminal, Read, Write};
use std::os::fd::AsFd;
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::thread;

use sys::files::{Draft, Durable};

use crate::failure::Failure;

/// Compressions that a program of the host expands, by their first bytes. The image store reads gzip and zstd itself.
const PROGRAMS: [(&[u8], &str); 2] = [(b"\xfd7zXZ\0", "xz"), (b"BZh", "bzip2")];

/// Lets `write` write an archive to `path`, or to standard output without one or with `-`. A regular file is replaced only when the
/// archive is complete, and only its owner may read it.
pub(crate) fn write(
    path: Option<&Path>,
    write: impl FnOnce(&mut dyn Write) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let Some(path) = path.filter(|path| *path != Path::new("-")) else {
        return write_through(io::stdout().as_fd().try_clone_to_owned()?.into(), write);
    };
    let failed = |error: io::Error| Failure::new(format!("write {}: {error}", path.display()));
    if fs::symlink_metadata(path).is_ok_and(|metadata| !metadata.is_file()) {
        return write_through(File::create(path).map_err(failed)?, write);
    }
    let mut draft = Draft::new(path).map_err(failed)?;
    write(&mut *draft)?;
    draft.publish(Durable::Content).map_err(failed)
}

fn write_through(
    mut file: File,
    write: impl FnOnce(&mut dyn Write) -> Result<(), Failure>,
) -> Result<(), Failure> {
    if file.is_terminal() {
        return Err(Failure::new(
            "refusing to write an archive to a terminal; use --output FILE, or redirect the output",
        ));
    }
    write(&mut file)
}

/// Opens the archive at `path`, or standard input without one or with `-`. One that is compressed with xz or bzip2 is expanded.
pub(crate) fn open(path: Option<&Path>) -> Result<Box<dyn Read + Send>, Failure> {
    let path = path.filter(|path| *path != Path::new("-"));
    let name = path.unwrap_or(Path::new("standard input"));
    let failed = |error: io::Error| Failure::new(format!("read {}: {error}", name.display()));
    let mut file = match path {
        Some(path) => File::open(path).map_err(failed)?,
        None => io::stdin().as_fd().try_clone_to_owned()?.into(),
    };
    if file.is_terminal() {
        return Err(Failure::new(
            "refusing to read an archive from a terminal; name a file, or redirect the input",
        ));
    }
    let mut magic = Vec::new();
    (&mut file)
        .take(6)
        .read_to_end(&mut magic)
        .map_err(failed)?;
    let program = PROGRAMS.iter().find(|(start, _)| magic.starts_with(start));
    let content = Cursor::new(magic).chain(file);
    match program {
        None => Ok(Box::new(content)),
        Some((_, program)) => match Expanded::start(program, content) {
            Ok(expanded) => Ok(Box::new(expanded)),
            Err(error) => Err(Failure::new(format!(
                "the archive is compressed with {program}, which can't be started ({error}); is it installed?"
            ))),
        },
    }
}

/// The output of a program that expands its input.
struct Expanded {
    program: &'static str,
    child: Child,
    output: ChildStdout,
}

impl Expanded {
    fn start(
        program: &'static str,
        mut content: impl Read + Send + 'static,
    ) -> io::Result<Expanded> {
        let mut child = Command::new(program)
            .arg("-dc")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let (mut input, output) = child
            .stdin
            .take()
            .zip(child.stdout.take())
            .ok_or(io::ErrorKind::BrokenPipe)?;
        // If this fails, the program's input ends early, and it reports that.
        thread::spawn(move || io::copy(&mut content, &mut input));
        Ok(Expanded {
            program,
            child,
            output,
        })
    }
}

impl Read for Expanded {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self.output.read(buffer)? {
            0 if !buffer.is_empty() && !self.child.wait()?.success() => Err(io::Error::other(
                format!("{} can't expand it", self.program),
            )),
            length => Ok(length),
        }
    }
}

impl Drop for Expanded {
    fn drop(&mut self) {
        // It has ended already, unless the archive was refused before its end.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
