//! `minictl ui --web`: serves the page, and opens it on the machine where the command was typed.

use std::net::SocketAddr;

use console::signals::Signals;
use dashboard::web::{Listener, TokenKey};
use dashboard::{Access, Dashboard};
use nix::sys::signal::Signal;
use remote::Caller;
use spec::Timestamp;
use tokio::sync::watch;

use crate::failure::{Failure, Outcome};

/// Serves until it is interrupted. The token is valid for as long: its key is never stored.
pub(super) async fn serve(
    dashboard: Dashboard,
    access: Access,
    address: SocketAddr,
    caller: &Caller,
) -> Outcome {
    let listener = Listener::bind(caller.page_address(address), None)
        .await
        .map_err(|error| Failure::of(&error))?;
    if !address.ip().is_loopback() {
        console::warn(
            "the token crosses the network unencrypted; use an ssh tunnel, or `minid --ui` with a certificate",
        );
    }
    let key = TokenKey::random()?;
    let signals = Signals::watch()?;
    let mut signals = signals.stream()?;
    let _page = caller.show_page(listener.address()?, &key.sign(Timestamp::MAX))?;
    let (_keys, key) = watch::channel(key);
    tokio::spawn(listener.serve(dashboard, access, key));
    while matches!(signals.next().await?, Signal::SIGWINCH | Signal::SIGCONT) {}
    Ok(0)
}
