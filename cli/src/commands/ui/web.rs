//! `minictl ui --web`: serves the page on this machine, and opens it.

use std::io::{self, Write};
use std::net::{Ipv4Addr, SocketAddr};
use std::process::Stdio;

use console::signals::Signals;
use console::{print_stderr, warn};
use dashboard::web::{Listener, TokenKey};
use dashboard::{Access, Dashboard};
use nix::sys::signal::Signal;
use tempfile::NamedTempFile;
use tokio::sync::watch;

use crate::failure::{Failure, Outcome, print};

/// Serves until it is interrupted. The token is valid for as long: its key is never stored.
pub(super) async fn serve(
    dashboard: Dashboard,
    access: Access,
    address: Option<SocketAddr>,
) -> Outcome {
    let address = address.unwrap_or((Ipv4Addr::LOCALHOST, 0).into());
    let listener = Listener::bind(address, None)
        .await
        .map_err(|error| Failure::of(&error))?;
    if !address.ip().is_loopback() {
        warn(
            "the token crosses the network unencrypted; use an ssh tunnel, or `minid --ui` with a certificate",
        );
    }
    let key = TokenKey::random()?;
    let link = format!("{}#token={}", listener.url()?, key.sign(i64::MAX));
    let signals = Signals::watch()?;
    let mut signals = signals.stream()?;
    print(&format!("{link}\n"))?;
    print_stderr("Open this link in a browser, and keep it secret. Press Ctrl-C to stop.\n");
    // The link is printed, so it doesn't matter if there is no browser.
    let _redirect = open_browser(&link).ok();
    let (_keys, key) = watch::channel(key);
    tokio::spawn(listener.serve(dashboard, access, key));
    while matches!(signals.next().await?, Signal::SIGWINCH | Signal::SIGCONT) {}
    Ok(0)
}

/// Opens a private file that leads to the link. On the browser's command line, all users of this
/// machine could read the token.
fn open_browser(link: &str) -> io::Result<NamedTempFile> {
    let has_desktop = ["DISPLAY", "WAYLAND_DISPLAY"]
        .iter()
        .any(|name| std::env::var_os(name).is_some());
    let browser = std::env::var_os("BROWSER").or_else(|| has_desktop.then(|| "xdg-open".into()));
    let mut command = tokio::process::Command::new(browser.ok_or(io::ErrorKind::NotFound)?);
    let mut file = NamedTempFile::with_suffix(".html")?;
    writeln!(
        file,
        r#"<!doctype html><title>mini</title><meta http-equiv="refresh" content="0; url={link}">"#
    )?;
    sys::user_namespace::start_as_ordinary_user(command.as_std_mut());
    command.arg(file.path()).process_group(0);
    command
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()?;
    Ok(file)
}
