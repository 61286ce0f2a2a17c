//! Connects a WebSocket to a session, for as long as its token is valid.

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::{SinkExt, StreamExt};
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, Role, WebSocketConfig};

use super::keys;
use super::tokens::TokenKey;
use crate::access::Access;
use crate::feed::Dashboard;
use crate::now;
use crate::session::Session;

type Socket = WebSocketStream<TokioIo<Upgraded>>;

/// The maximum size of a request, in bytes.
const MAX_REQUEST_BYTES: usize = 16 << 10;
/// A viewer who takes nothing for this long is disconnected.
const SEND_TIMEOUT: Duration = Duration::from_secs(60);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// How often a token is checked again, at least. Timers don't follow the clock when it is set, or
/// while the host is suspended.
const CHECK_INTERVAL: Duration = Duration::from_mins(1);

/// The codes of a close frame (RFC 6455, section 7.4). After the first one, the page asks for a
/// token instead of connecting again.
const LOGIN_REFUSED: u16 = 4001;
const TRY_AGAIN_LATER: u16 = 1013;
const POLICY_VIOLATION: u16 = 1008;

/// The code and the reason with which a socket is closed.
type CloseReason = (u16, &'static str);

/// Waits for the first message, which is the token.
pub(super) async fn receive_token(connection: Upgraded) -> Option<(Socket, String)> {
    let config = WebSocketConfig::default()
        .read_buffer_size(1024)
        .write_buffer_size(0)
        .max_write_buffer_size(4 << 20)
        .max_message_size(Some(MAX_REQUEST_BYTES))
        .max_frame_size(Some(MAX_REQUEST_BYTES));
    let mut socket =
        Socket::from_raw_socket(TokioIo::new(connection), Role::Server, Some(config)).await;
    let token = socket.next().await?.ok()?.into_text().ok()?;
    Some((socket, token.as_str().to_owned()))
}

/// A client that has sent a token or a deploy key.
pub(super) struct Viewer<'a> {
    pub(super) dashboard: &'a Dashboard,
    pub(super) access: Access,
    pub(super) key: watch::Receiver<TokenKey>,
    pub(super) peer: SocketAddr,
    /// Whether there is room for one more.
    pub(super) has_seat: bool,
}

impl Viewer<'_> {
    pub(super) async fn serve(mut self, mut socket: Socket, token: &str) {
        let login = self.key.borrow_and_update().verify(token, now());
        let is_key = keys::is_key(token);
        let goodbye = match login {
            Err(reason) if !is_key => Some((LOGIN_REFUSED, reason)),
            _ if !self.has_seat => Some((TRY_AGAIN_LATER, "the dashboard has too many viewers")),
            Err(_) => self.serve_key(&mut socket, token).await,
            Ok(_) => {
                tracing::info!(from = %self.peer, "a viewer has logged in to the dashboard");
                tokio::select! {
                    biased;
                    reason = invalidated(&mut self.key, token) => Some((LOGIN_REFUSED, reason)),
                    goodbye = relay(&mut socket, self.dashboard, self.access) => goodbye,
                }
            }
        };
        let frame = goodbye.map(|(code, reason)| CloseFrame {
            code: code.into(),
            reason: reason.into(),
        });
        let close = async {
            socket.close(frame).await.ok()?;
            // Unread requests would make the kernel reset the connection, and the reason could be
            // lost.
            while socket.next().await?.is_ok() {}
            Some(())
        };
        let _ = timeout(CLOSE_TIMEOUT, close).await;
    }

    async fn serve_key(&self, socket: &mut Socket, text: &str) -> Option<CloseReason> {
        let dashboard = match keys::open(self.dashboard, text).await {
            Ok(dashboard) => dashboard,
            Err(reason) => return Some((LOGIN_REFUSED, reason)),
        };
        let key = dashboard.key().map(|key| key.name.as_str());
        tracing::info!(from = %self.peer, key, "a viewer has logged in to the dashboard");

        tokio::select! {
            reason = keys::invalidated(&dashboard) => Some((LOGIN_REFUSED, reason)),
            goodbye = relay(socket, &dashboard, self.access) => goodbye,
            () = dashboard.follow() => None,
        }
    }
}

/// Waits until a token has expired or was revoked, and says which.
async fn invalidated(key: &mut watch::Receiver<TokenKey>, token: &str) -> &'static str {
    loop {
        let left = match key.borrow_and_update().verify(token, now()) {
            Ok(expires_at) => (expires_at - now()).clamp(Duration::from_millis(1), CHECK_INTERVAL),
            Err(reason) => return reason,
        };
        tokio::select! {
            Ok(()) = key.changed() => {}
            () = sleep(left) => {}
        }
    }
}

/// Returns when the viewer has left, or must leave.
async fn relay(socket: &mut Socket, dashboard: &Dashboard, access: Access) -> Option<CloseReason> {
    let (mut session, mut replies) = Session::open(dashboard, access);
    loop {
        tokio::select! {
            message = socket.next() => match message?.ok()? {
                Message::Text(text) => match serde_json::from_str(&text) {
                    Ok(request) => session.handle(request),
                    Err(_) => return Some((POLICY_VIOLATION, "the request is not valid; reload the page")),
                },
                Message::Close(_) => return None,
                _ => {}
            },
            reply = replies.recv() => {
                let message = Message::text(serde_json::to_string(&reply?).ok()?);
                timeout(SEND_TIMEOUT, socket.send(message)).await.ok()?.ok()?;
            }
        }
    }
}
