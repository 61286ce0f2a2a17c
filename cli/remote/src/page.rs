//! Shows a command's web page in a browser of the machine where the command was typed.
//!
//! A forwarded command serves it on the server's loopback address. The client then listens in its
//! place, and passes each connection on through ssh.

use std::ffi::OsString;
use std::io::{self, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::thread;

use client::ssh;
use console::{print_stderr, warn};
use sys::debug_log::Logged;
use tempfile::NamedTempFile;

use crate::wire::CallerRequest;
use crate::{Caller, Error, accept_own_user};

/// A page that has been shown. Keep it while the page is served, because a browser may still be
/// reading the file that leads there.
#[derive(Debug)]
pub struct ShownPage {
    _redirect: Option<NamedTempFile>,
}

impl Caller {
    /// Returns where a command must listen, for a page that the user wants at this address.
    pub fn page_address(&self, wanted: SocketAddr) -> SocketAddr {
        match self.link() {
            Some(_) => (Ipv4Addr::LOCALHOST, 0).into(),
            None => wanted,
        }
    }

    /// Prints a link to the page that the command serves at an address, and opens it in a browser.
    pub fn show_page(&self, address: SocketAddr, token: &str) -> io::Result<ShownPage> {
        let Some(link) = self.link() else {
            return show(address, token);
        };
        link.ask::<()>(&CallerRequest::ShowPage {
            port: address.port(),
            token: token.to_owned(),
        })?;
        Ok(ShownPage { _redirect: None })
    }
}

/// The client's permission for one page of a server.
#[derive(Debug)]
pub(crate) struct PageOffer {
    /// The destination of ssh.
    pub(crate) host: String,
    /// Where the client listens.
    pub(crate) address: SocketAddr,
}

impl PageOffer {
    /// Begins to pass connections on to a port of the server, and shows the page.
    pub(crate) fn accept(self, port: u16, token: &str) -> Result<ShownPage, Error> {
        // The token comes from the server, and goes into a file of HTML.
        let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "._-".contains(letter);
        if !token.chars().all(is_plain) {
            return Err(Error::refused("the other host has sent an invalid token"));
        }
        let PageOffer { host, address } = self;
        let listener = TcpListener::bind(address)
            .map_err(|error| format!("listen on {address} for the dashboard: {error}"))?;
        let address = listener.local_addr()?;
        thread::spawn(move || {
            loop {
                let connection = accept_own_user(&listener);
                if let Err(error) = connection.and_then(|browser| pass_on(browser, &host, port)) {
                    warn(&format!("pass a connection on to {host}: {error}"));
                }
            }
        });
        Ok(show(address, token)?)
    }
}

/// Uses a program of the server, because its sshd may forbid the forwarding of ports.
fn pass_on(browser: TcpStream, host: &str, port: u16) -> io::Result<()> {
    let port = port.to_string();
    let words = ["minictl", "internal", "dial-stdio", "--port", &port];
    let mut child = ssh::command(host, &words)
        .stdin(OwnedFd::from(browser.try_clone()?))
        .stdout(OwnedFd::from(browser))
        .stderr(Stdio::null())
        .spawn()?;
    thread::spawn(move || child.wait());
    Ok(())
}

fn show(address: SocketAddr, token: &str) -> io::Result<ShownPage> {
    let link = if address.ip().is_unspecified() {
        let name = nix::unistd::gethostname()?;
        format!(
            "http://{}:{}/#token={token}",
            name.display(),
            address.port()
        )
    } else {
        format!("http://{address}/#token={token}")
    };
    let mut output = io::stdout();
    writeln!(output, "{link}")?;
    output.flush()?;
    print_stderr("Open this link in a browser, and keep it secret. Press Ctrl-C to stop.\n");
    // The link is printed, so it doesn't matter if there is no browser.
    let redirect = open_browser(&link).ok();
    Ok(ShownPage {
        _redirect: redirect,
    })
}

/// Opens a private file that leads to the link. On the browser's command line, all users of this
/// machine could read the token.
fn open_browser(link: &str) -> io::Result<NamedTempFile> {
    let mut command = Command::new(browser().ok_or(io::ErrorKind::NotFound)?);
    let mut file = NamedTempFile::with_suffix(".html")?;
    writeln!(
        file,
        r#"<!doctype html><title>mini</title><meta http-equiv="refresh" content="0; url={link}">"#
    )?;
    #[cfg(target_os = "linux")]
    sys::user_namespace::start_as_ordinary_user(&mut command);
    let mut child = command
        .arg(file.path())
        .process_group(0)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .logged()
        .spawn()?;
    thread::spawn(move || child.wait());
    Ok(file)
}

/// The program that opens a file in the user's browser, if there is a desktop.
fn browser() -> Option<OsString> {
    let is_set = |name: &str| std::env::var_os(name).is_some();
    let default = if cfg!(target_os = "macos") {
        Some("open")
    } else {
        (is_set("DISPLAY") || is_set("WAYLAND_DISPLAY")).then_some("xdg-open")
    };
    std::env::var_os("BROWSER").or(default.map(OsString::from))
}
