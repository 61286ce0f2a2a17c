//! What a client types on a hijacked connection.

use spec::detach::{DetachKeys, Watcher};
use tokio::io::{AsyncRead, AsyncReadExt};

use crate::error::{ApiError, Result};

/// The most bytes that are read at once.
const READ_SIZE: usize = 16 << 10;

/// The input of a client, without the keys that detach from a terminal.
pub(crate) struct ClientInput {
    connection: Box<dyn AsyncRead + Send + Unpin>,
    detach: Option<Watcher>,
    has_ended: bool,
}

/// Parses `ctrl-x,a` and the like. The default is `ctrl-p,ctrl-q`.
pub(crate) fn detach_keys(text: Option<&str>) -> Result<DetachKeys> {
    let keys = text.map(str::parse).transpose();
    Ok(keys.map_err(ApiError::invalid)?.unwrap_or_default())
}

impl ClientInput {
    /// Wraps the input of a client. The detach `keys` are given only for a terminal.
    pub(crate) fn new(
        connection: Box<dyn AsyncRead + Send + Unpin>,
        keys: Option<DetachKeys>,
    ) -> Self {
        ClientInput {
            connection,
            detach: keys.map(Watcher::new),
            has_ended: false,
        }
    }

    /// Reads to the end. A connection that is closed with unread input is reset, which clients
    /// report as an error.
    pub(crate) async fn discard(&mut self) {
        while self.next().await.is_some() {}
    }

    /// The next bytes, never none; `None` after the end of the input, or after the detach keys.
    pub(crate) async fn next(&mut self) -> Option<Vec<u8>> {
        while !self.has_ended {
            let mut typed = Vec::with_capacity(READ_SIZE);
            self.has_ended = !matches!(self.connection.read_buf(&mut typed).await, Ok(1..));
            if let Some(watcher) = &mut self.detach {
                self.has_ended |= watcher.feed(&std::mem::take(&mut typed), &mut typed);
            }
            if !typed.is_empty() {
                return Some(typed);
            }
        }
        None
    }
}
