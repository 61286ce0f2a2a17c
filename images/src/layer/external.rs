//! Expands xz and bzip2 with the programs of the host. Layers never use them, but archives that
//! people make do.

use std::io::{self, Cursor, Read};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::thread;

use sys::debug_log::Logged;

/// The first bytes of each compression, and its program.
const PROGRAMS: [(&[u8], &str); 2] = [(b"\xfd7zXZ\0", "xz"), (b"BZh", "bzip2")];

/// Expands `reader` if it is compressed with xz or bzip2, and passes it on as it is otherwise.
///
/// # Errors
/// An error of `reader`, or the program is not installed.
pub fn expand_xz_or_bzip2(
    mut reader: impl Read + Send + 'static,
) -> io::Result<Box<dyn Read + Send>> {
    let mut magic = Vec::new();
    (&mut reader).take(6).read_to_end(&mut magic)?;
    let program = PROGRAMS.iter().find(|(start, _)| magic.starts_with(start));
    let content = Cursor::new(magic).chain(reader);
    match program {
        None => Ok(Box::new(content)),
        Some((_, program)) => match Expanded::start(program, content) {
            Ok(expanded) => Ok(Box::new(expanded)),
            Err(error) => Err(io::Error::other(format!(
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
            .logged()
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
