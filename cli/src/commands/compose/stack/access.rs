//! Asks the node of a task for something from its container.

use std::fs::File;
use std::io::{self, Cursor, Read};

use api::v1::task_access::What;
use api::v1::{ExecInput, ExecOutput, TaskAccess};
use client::Client;
use model::Task;
use tonic::Streaming;

use crate::failure::Failure;

/// The bytes of a file that one message carries.
const PIECE: u64 = 64 << 10;

/// What a node sends back. Reading fails unless the node has said that this is all.
pub(super) struct TaskOutput<'a> {
    client: &'a Client,
    messages: Streaming<ExecOutput>,
    piece: Cursor<Vec<u8>>,
    is_complete: bool,
}

impl<'a> TaskOutput<'a> {
    /// Sends a request, which is followed by the content of `input`.
    pub(super) fn of(
        client: &'a Client,
        task: &Task,
        what: What,
        input: Option<File>,
    ) -> Result<Self, Failure> {
        let first = ExecInput {
            access: Some(TaskAccess {
                task: task.id.clone(),
                what: Some(what),
            }),
            ..ExecInput::default()
        };
        // If the file can't be read, the node finds it cut off.
        let pieces = std::iter::from_fn(move || {
            let mut data = Vec::new();
            input.as_ref()?.take(PIECE).read_to_end(&mut data).ok()?;
            (!data.is_empty()).then(|| ExecInput {
                stdin: data.into(),
                ..ExecInput::default()
            })
        });
        let requests = tokio_stream::iter(std::iter::once(first).chain(pieces));
        let messages = client.run(client.connection().access_task(requests));
        Ok(TaskOutput {
            client,
            messages: messages.map_err(|status| client.error(&status))?,
            piece: Cursor::default(),
            is_complete: false,
        })
    }
}

impl Read for TaskOutput<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let length = self.piece.read(buffer)?;
            if length > 0 || buffer.is_empty() || self.is_complete {
                return Ok(length);
            }
            let message = self.client.run(self.messages.message());
            let message = message
                .map_err(|status| io::Error::other(self.client.error(&status).to_string()))?
                .ok_or_else(|| io::Error::other("the connection to the node was lost"))?;
            self.is_complete = message.exit_code.is_some();
            self.piece = Cursor::new(message.stdout.into());
        }
    }
}
