//! Relays a WebSocket, and closes it between two messages when its task is withdrawn (RFC 6455).

use std::io;
use std::pin::pin;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, copy, sink, split};
use tokio::time::timeout;

/// A close frame with the code 1012, "Service Restart".
const SERVICE_RESTART: [u8; 4] = [0x88, 2, 0x03, 0xf4];
/// How long the task waits for the client's last messages and its close frame.
const TASK_TIMEOUT: Duration = Duration::from_millis(250);
/// How long the client's connection stays after that. A reset could overtake the close frame.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(2);

/// Passes bytes on until both sides have ended, or until `end`. Counts those to the client.
pub(super) async fn relay(
    mut client: impl AsyncRead + AsyncWrite + Unpin,
    task: impl AsyncRead + AsyncWrite,
    end: impl Future<Output = ()>,
    sent: &mut u64,
) -> io::Result<()> {
    {
        let (mut from_client, mut to_client) = split(&mut client);
        let (mut from_task, mut to_task) = split(task);
        let mut upward = pin!(async {
            copy(&mut from_client, &mut to_task).await?;
            to_task.shutdown().await
        });
        let has_task_ended = {
            let mut downward = pin!(pass_messages(&mut from_task, &mut to_client, end, sent));
            tokio::select! {
                result = &mut downward => result?,
                result = &mut upward => {
                    result?;
                    return downward.await.map(drop);
                }
            }
        };
        if has_task_ended {
            return upward.await;
        }

        // The task takes the client's reply for the beginning of an ordinary close.
        let mut nowhere = sink();
        tokio::select! {
            _ = upward => {}
            _ = timeout(TASK_TIMEOUT, copy(&mut from_task, &mut nowhere)) => {}
        }
    }
    // The client has been told, and may be gone.
    let _ = client.shutdown().await;
    let _ = timeout(CLIENT_TIMEOUT, copy(&mut client, &mut sink())).await;
    Ok(())
}

/// Returns true if the task has ended the stream, and false after a close frame of ours.
async fn pass_messages(
    task: &mut (impl AsyncRead + Unpin),
    client: &mut (impl AsyncWrite + Unpin),
    end: impl Future<Output = ()>,
    sent: &mut u64,
) -> io::Result<bool> {
    let mut end = pin!(end);
    let mut is_ending = false;
    let mut position = Position::default();
    let mut buffer = vec![0; 8 << 10];
    while !(is_ending && position.is_between_messages()) {
        let length = tokio::select! {
            read = task.read(&mut buffer) => read?,
            () = &mut end, if !is_ending => {
                is_ending = true;
                continue;
            }
        };
        if length == 0 {
            client.shutdown().await?;
            return Ok(true);
        }

        let mut passed = 0;
        while passed < length && !(is_ending && position.is_between_messages()) {
            passed += position.advance(&buffer[passed..length]);
        }
        client.write_all(&buffer[..passed]).await?;
        client.flush().await?;
        *sent += passed as u64;
    }
    client.write_all(&SERVICE_RESTART).await?;
    client.flush().await?;
    Ok(false)
}

/// A place in the frames of a server, which are never masked.
#[derive(Default)]
struct Position {
    /// The beginning of a frame's header.
    header: Vec<u8>,
    payload_left: u64,
    /// Whether the message has further frames.
    is_fragmented: bool,
}

impl Position {
    fn is_between_messages(&self) -> bool {
        self.header.is_empty() && self.payload_left == 0 && !self.is_fragmented
    }

    /// Reads at least one of `bytes`, but none of the next frame. Returns how many.
    fn advance(&mut self, bytes: &[u8]) -> usize {
        const FINAL: u8 = 0x80;
        const CONTROL: u8 = 0x08;
        if self.payload_left > 0 {
            let length = self.payload_left.min(bytes.len() as u64);
            self.payload_left -= length;
            return length as usize;
        }

        self.header.push(bytes[0]);
        if let Some(length) = payload_length(&self.header) {
            if self.header[0] & CONTROL == 0 {
                self.is_fragmented = self.header[0] & FINAL == 0;
            }
            self.payload_left = length;
            self.header.clear();
        }
        1
    }
}

/// Returns `None` if the header is incomplete.
fn payload_length(header: &[u8]) -> Option<u64> {
    let ([_, length], extended) = header.split_first_chunk()?;
    Some(match length & 0x7f {
        126 => u16::from_be_bytes(*extended.first_chunk()?).into(),
        127 => u64::from_be_bytes(*extended.first_chunk()?),
        short => short.into(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_ends_with_its_final_frame() {
        let short = b"\x81\x02hi".to_vec();
        let with_ping_inside = b"\x01\x01a\x89\x00\x80\x01b".to_vec();
        let medium = [&[0x82, 126, 1, 0][..], &[7; 256]].concat();
        let long = [vec![0x82, 127, 0, 0, 0, 0, 0, 1, 0, 0], vec![7; 65_536]].concat();
        for message in [short, with_ping_inside, medium, long] {
            let stream = message.repeat(2);
            let mut position = Position::default();
            let mut passed = position.advance(&stream);
            while !position.is_between_messages() {
                passed += position.advance(&stream[passed..]);
            }
            assert_eq!(passed, message.len());
        }
    }
}
