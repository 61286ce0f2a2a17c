//! The two formats of a container's output. Pure.

use engine::LogStream;

use super::api_version::ApiVersion;

/// The content type of a terminal's output. Before version 1.42, frames have it too.
pub(crate) const RAW_STREAM: &str = "application/vnd.docker.raw-stream";
const MULTIPLEXED_STREAM: &str = "application/vnd.docker.multiplexed-stream";

/// How output is sent to a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Framing {
    /// A terminal has one stream, which is sent as it is. Otherwise each piece has a header with
    /// its stream and its length.
    pub(crate) tty: bool,
    /// Whether the client wants standard output.
    pub(crate) stdout: bool,
    /// Whether the client wants standard error.
    pub(crate) stderr: bool,
}

impl Framing {
    pub(crate) fn content_type(self, version: ApiVersion) -> &'static str {
        if self.tty || version < ApiVersion(42) {
            RAW_STREAM
        } else {
            MULTIPLEXED_STREAM
        }
    }

    /// Appends `parts` to `output` as one piece, if the client wants this stream.
    pub(crate) fn append(self, output: &mut Vec<u8>, stream: LogStream, parts: &[&[u8]]) {
        let (number, is_wanted) = match stream {
            LogStream::Stdout => (1, self.stdout),
            LogStream::Stderr => (2, self.stderr),
        };
        if !is_wanted {
            return;
        }
        if !self.tty {
            let length: usize = parts.iter().map(|part| part.len()).sum();
            output.extend([number, 0, 0, 0]);
            output.extend((length as u32).to_be_bytes());
        }
        for part in parts {
            output.extend_from_slice(part);
        }
    }
}
