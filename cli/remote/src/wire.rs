//! What a forwarded command and its caller say to each other.
//!
//! A block is a length of four bytes and that many bytes. A message is a block of JSON, and a
//! stream is a series of blocks that ends with an empty one. The caller sends an [`Recording`],
//! and then answers each [`CallerRequest`] with a `Result<_, String>`.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::{self, BufWriter, Read, Write};
use std::path::PathBuf;

use compose::PathKind;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// The usual bytes in a block of a stream.
pub(crate) const CHUNK: usize = 64 << 10;
/// Enough for the listing of a million files.
const MAX_BLOCK: u32 = 256 << 20;

/// A command line, and what it has read on the caller's machine.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Recording {
    pub(crate) words: Vec<OsString>,
    pub(crate) directory: PathBuf,
    pub(crate) variables: BTreeMap<String, String>,
    /// The content of each file, or its [`error_number`].
    pub(crate) files: BTreeMap<PathBuf, Result<Vec<u8>, i32>>,
    /// The plain text of those that are encrypted, or why it is not known.
    pub(crate) decrypted: BTreeMap<PathBuf, Result<Vec<u8>, String>>,
    pub(crate) kinds: BTreeMap<PathBuf, PathKind>,
    /// The git commit of the project that the command deploys.
    pub(crate) commit: Option<String>,
    /// The application in the working directory, or why its files can't be read.
    pub(crate) application: Option<Result<ApplicationNames, String>>,
    /// Whether the server stands in for the host that was named.
    pub(crate) is_for_stand_in: bool,
    /// The Dockerfiles and ignore files among the `files`. They can't use the caller's variables.
    #[serde(skip)]
    pub(crate) build_files: Vec<PathBuf>,
}

/// The names in the compose files of a directory.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ApplicationNames {
    /// The name of the project or the stack.
    pub name: String,
    /// The names of its services, in all profiles.
    pub services: Vec<String>,
}

/// A request of the command. Its paths must be those that the caller has offered.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum CallerRequest {
    /// Begin to send standard input, from a terminal in raw mode or not.
    Input { raw: bool },
    /// The credentials for a registry.
    Credentials(String),
    /// The listing of a tree; if there are `names`, only the entries above and below these paths.
    List { root: PathBuf, names: Vec<String> },
    /// The parts of a commit that its reader has read or listed.
    Inputs,
    /// The fingerprint of a tree.
    Fingerprint {
        root: PathBuf,
        compared: crate::tree::CompareBy,
    },
    /// A stream for each of these files of a listing. The answer follows them.
    Read { root: PathBuf, files: Vec<PathBuf> },
    /// Store the stream that follows.
    Write(PathBuf),
    /// Show the page that the command serves on this port of the server's loopback address.
    ShowPage { port: u16, token: String },
    /// The answer of an SSH agent to a message, on the connection with this number. Without a
    /// message, the connection is closed.
    Agent {
        id: String,
        connection: u64,
        message: Option<Vec<u8>>,
    },
}

/// The credentials for a registry, for serde.
#[derive(Serialize, Deserialize)]
pub(crate) struct Login(#[serde(with = "Credentials")] pub(crate) registries::auth::Credentials);

#[derive(Serialize, Deserialize)]
#[serde(remote = "registries::auth::Credentials")]
enum Credentials {
    Anonymous,
    Basic { username: String, password: String },
    IdentityToken(String),
    RegistryToken(String),
}

/// The number that Linux has for an error of reading a file.
pub(crate) fn error_number(error: &io::Error) -> i32 {
    match error.raw_os_error() {
        Some(libc::ENAMETOOLONG) => 36,
        Some(libc::ELOOP) => 40,
        // Only these are the same on macOS.
        Some(number @ (1..=10 | 12..=34)) => number,
        None if error.kind() == io::ErrorKind::FileTooLarge => libc::EFBIG,
        _ => libc::EIO,
    }
}

pub(crate) fn write_block(output: &mut impl Write, block: &[u8]) -> io::Result<()> {
    let length = u32::try_from(block.len()).map_err(io::Error::other)?;
    output.write_all(&[&length.to_be_bytes(), block].concat())
}

pub(crate) fn read_block(input: &mut impl Read) -> io::Result<Vec<u8>> {
    let broken = |_| io::Error::other("the transfer was interrupted");
    let mut length = [0; 4];
    input.read_exact(&mut length).map_err(broken)?;
    let mut block = match u32::from_be_bytes(length) {
        length @ ..=MAX_BLOCK => vec![0; length as usize],
        _ => return Err(io::Error::other("a message is too large")),
    };
    input.read_exact(&mut block).map_err(broken)?;
    Ok(block)
}

pub(crate) fn send(output: &mut impl Write, message: &impl Serialize) -> io::Result<()> {
    write_block(output, &serde_json::to_vec(message)?)
}

pub(crate) fn receive<T: DeserializeOwned>(input: &mut impl Read) -> io::Result<T> {
    Ok(serde_json::from_slice(&read_block(input)?)?)
}

/// Sends what `write` writes as a stream. If that fails, the stream gets no end.
pub(crate) fn send_stream<E: From<io::Error>>(
    output: &mut impl Write,
    write: impl FnOnce(&mut dyn Write) -> Result<(), E>,
) -> Result<(), E> {
    struct Blocks<W>(W);
    impl<W: Write> Write for Blocks<W> {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            bytes
                .chunks(CHUNK)
                .try_for_each(|block| write_block(&mut self.0, block))?;
            Ok(bytes.len())
        }
        fn flush(&mut self) -> io::Result<()> {
            self.0.flush()
        }
    }
    let mut blocks = BufWriter::with_capacity(CHUNK, Blocks(output));
    write(&mut blocks)?;
    blocks.flush()?;
    Ok(write_block(&mut blocks.get_mut().0, &[])?)
}

/// Reads one stream. It fails if the connection ends first.
pub(crate) struct StreamReader<R> {
    input: Option<R>,
    block: io::Cursor<Vec<u8>>,
}

impl<R: Read> StreamReader<R> {
    pub(crate) fn new(input: R) -> Self {
        StreamReader {
            input: Some(input),
            block: io::Cursor::default(),
        }
    }

    /// Skips the rest, so that the next message can be read.
    pub(crate) fn finish(mut self) -> io::Result<()> {
        io::copy(&mut self, &mut io::sink()).map(drop)
    }
}

impl<R: Read> Read for StreamReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if let Some(input) = &mut self.input
            && self.block.position() == self.block.get_ref().len() as u64
        {
            self.block = io::Cursor::new(read_block(input)?);
            self.input.take_if(|_| self.block.get_ref().is_empty());
        }
        self.block.read(buffer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stream_that_is_cut_anywhere_is_an_error() {
        let mut sent = Vec::new();
        send_stream(&mut sent, |out| out.write_all(b"rows")).unwrap();
        let read = |length| io::read_to_string(StreamReader::new(&sent[..length]));
        assert_eq!(read(sent.len()).unwrap(), "rows");
        assert!((0..sent.len()).all(|length| read(length).is_err()));
    }
}
