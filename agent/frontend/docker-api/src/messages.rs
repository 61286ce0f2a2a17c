//! Responses that report the progress of long work, as one JSON object on each line.

use engine::Engine;
use http::StatusCode;
use serde_json::{Value, json};
use tokio::sync::mpsc;

use crate::error::{ApiError, Result};
use crate::http::{Call, Response, response};

/// How many messages may wait for a slow client.
const BACKLOG: usize = 256;

/// Sends messages from a thread that may block. Work goes on if the client has gone, unless it asks
/// [`Messages::is_abandoned`].
#[derive(Debug)]
pub(crate) struct Messages(mpsc::Sender<Value>);

impl Messages {
    /// Sends a message, and waits while the client is slow. Must not be called from async code.
    pub(crate) fn send(&self, message: Value) {
        let _ = self.0.blocking_send(message);
    }

    /// Sends a message without waiting. It is dropped if the client is far behind.
    pub(crate) fn offer(&self, message: Value) {
        let _ = self.0.try_send(message);
    }

    /// Sends text that clients print as it is.
    pub(crate) fn print(&self, text: &str) {
        self.send(json!({ "stream": text }));
    }

    /// Whether the client has gone.
    pub(crate) fn is_abandoned(&self) -> bool {
        self.0.is_closed()
    }
}

/// Runs `work`, and streams its messages. As in Docker, an error before the first message is the
/// status of the response, and a later one is the last message.
pub(crate) async fn stream(
    call: Call,
    work: impl FnOnce(&Engine, &Messages) -> Result<()> + Send + 'static,
) -> Result<Response> {
    let (sender, mut messages) = mpsc::channel(BACKLOG);
    let work = tokio::spawn(call.blocking(move |engine, _| work(engine, &Messages(sender))));
    let outcome = async { work.await.map_err(ApiError::internal)? };
    let Some(first) = messages.recv().await else {
        return outcome.await.map(|()| response::empty(StatusCode::OK));
    };
    Ok(response::stream(response::JSON, |client| async move {
        client.json(&first).await?;
        while let Some(message) = messages.recv().await {
            client.json(&message).await?;
        }
        if let Err(error) = outcome.await {
            let message = error.message;
            let failure = json!({ "errorDetail": { "message": message }, "error": message });
            client.json(&failure).await?;
        }
        Ok(())
    }))
}
