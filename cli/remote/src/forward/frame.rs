//! The messages between the client and the relay: a byte for the kind, then a block.

use std::io::{self, Read, Write};
use std::sync::{Arc, Mutex, PoisonError};

use serde::{Deserialize, Serialize};

use crate::wire::{CHUNK, read_block, write_block};

/// Both ends begin with this. The number changes if they would no longer understand each other.
pub(super) const GREETING: &[u8] = b"minictl relay 1\n";

/// The numbers of streams. The first three are file descriptors.
pub(super) const INPUT: u8 = 0;
pub(super) const OUTPUT: u8 = 1;
pub(super) const ERRORS: u8 = 2;
pub(super) const REQUESTS: u8 = 3;
/// The kind of a [`Frame::Control`].
const CONTROL: u8 = 4;

#[derive(Debug)]
pub(super) enum Frame {
    /// Bytes of a stream. None mean its end.
    Data(u8, Vec<u8>),
    Control(Control),
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Control {
    /// The client's first frame.
    Start(Start),
    /// A signal for the command, by name, because the numbers differ between systems.
    Signal(String),
    /// The rows and columns of the client's terminal.
    Resize(u16, u16),
    /// The command has taken a frame of [`INPUT`], so the client may send another one.
    InputTaken,
    /// The relay's last frame.
    Exit(i32),
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Start {
    /// Which of the client's standard streams are terminals.
    pub(super) terminals: [bool; 3],
    /// Variables that say how output is shown.
    pub(super) display: Vec<(String, String)>,
    /// The signal that the command gets if the client disappears.
    pub(super) hangup: Option<String>,
}

impl Frame {
    pub(super) fn read(input: &mut impl Read) -> io::Result<Frame> {
        let mut kind = [0];
        input.read_exact(&mut kind)?;
        let block = read_block(input)?;
        Ok(match kind {
            [CONTROL] => Frame::Control(serde_json::from_slice(&block)?),
            [stream] => Frame::Data(stream, block),
        })
    }
}

/// The sending half of a connection, for several threads. If it is broken, frames are dropped: the
/// receiving half reports that.
#[derive(Clone)]
pub(super) struct Sender(Arc<Mutex<dyn Write + Send>>);

impl Sender {
    /// Sends the greeting.
    pub(super) fn new(mut output: impl Write + Send + 'static) -> Sender {
        let _ = output.write_all(GREETING).and_then(|()| output.flush());
        Sender(Arc::new(Mutex::new(output)))
    }

    pub(super) fn control(&self, control: &Control) {
        self.send(CONTROL, serde_json::json!(control).to_string().as_bytes());
    }

    /// Sends a stream up to its end. `wait` is called before each read.
    pub(super) fn stream(
        &self,
        stream: u8,
        mut input: impl Read,
        mut wait: impl FnMut(),
    ) -> io::Result<()> {
        let mut buffer = vec![0; CHUNK];
        loop {
            wait();
            let length = input.read(&mut buffer)?;
            self.send(stream, &buffer[..length]);
            if length == 0 {
                return Ok(());
            }
        }
    }

    fn send(&self, kind: u8, block: &[u8]) {
        let mut output = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let mut frame = vec![kind];
        let _ = write_block(&mut frame, block)
            .and_then(|()| output.write_all(&frame))
            .and_then(|()| output.flush());
    }
}

/// Whether the other end speaks this version.
pub(super) fn is_greeted(input: &mut impl Read) -> io::Result<bool> {
    let mut greeting = [0; GREETING.len()];
    input.read_exact(&mut greeting)?;
    Ok(greeting == GREETING)
}
