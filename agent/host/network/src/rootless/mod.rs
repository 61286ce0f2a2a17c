//! The networks of an ordinary user, who may not change the host's.
//!
//! Bridges, nftables and the resolver are in a private network namespace of that user. The calling
//! process stays in the host's: each operation that changes the kernel's state runs on a thread
//! that enters the private one. A background process, the [uplink], connects the two while there
//! are endpoints.

mod relay;
mod slirp;
mod uplink;

use std::ffi::OsString;
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::sync::Arc;

use nix::sys::socket::{setsockopt, sockopt};

use crate::error::{Error, Result};
use crate::model::{Attachment, EndpointSpec};
use crate::netns::Netns;
use crate::networks::Networks;
use crate::protocol::Protocol;

pub(crate) use slirp::NAME_SERVER;
pub use slirp::uplink_problem;

/// The private network namespace, and the networks in it.
#[derive(Debug)]
pub(crate) struct Rootless {
    /// The networks in the namespace. Only threads that have entered it may use them.
    networks: Networks,
    netns: PathBuf,
    uplink: Vec<OsString>,
}

impl Networks {
    /// Keeps all networks in the network namespace that is mounted at `netns`. `uplink` is the
    /// command that calls [`serve_uplink`](Self::serve_uplink) in the background.
    pub fn rootless(mut self, netns: PathBuf, uplink: Vec<OsString>) -> Networks {
        let networks = self.clone();
        self.rootless = Some(Arc::new(Rootless {
            networks,
            netns,
            uplink,
        }));
        self
    }

    /// Connects the private network namespace to the host until the last endpoint is gone. It is to
    /// be started [in the background](sys::background).
    ///
    /// # Errors
    /// If these are not the networks of an ordinary user, or slirp4netns can't be started.
    pub fn serve_uplink(&self) -> Result<()> {
        let rootless = self
            .rootless
            .as_ref()
            .ok_or_else(|| Error::Rootless("the networks of root need no uplink".to_owned()))?;
        uplink::serve(&self.state, &rootless.netns)
    }
}

impl Rootless {
    /// Runs `work` in the private namespace, then lets the uplink follow what it has changed.
    pub(crate) fn inside<T: Send>(
        &self,
        work: impl FnOnce(&Networks) -> Result<T> + Send,
    ) -> Result<T> {
        let done = self.enter(work);
        // A broken uplink must not prevent a cleanup. `connect` and `problems` report it.
        let _ = self.update_uplink();
        done
    }

    /// [`Networks::connect`], which also fails if the endpoint has no way out, or its ports can't
    /// be published.
    pub(crate) fn connect(&self, spec: &EndpointSpec<'_>) -> Result<Attachment> {
        let attachment = self.enter(|networks| networks.connect(spec))?;
        let updated = self.update_uplink().and_then(|problems| {
            match problems.into_iter().find(|(id, _)| id == spec.id) {
                Some((_, problem)) => Err(Error::Rootless(problem)),
                None => Ok(()),
            }
        });
        if updated.is_err() {
            let endpoint = std::slice::from_ref(&attachment.endpoint);
            // Report the first error.
            let _ = self.inside(|networks| networks.take_down(endpoint));
        }
        updated.map(|()| attachment)
    }

    /// [`Networks::problems`], and those of the uplink.
    pub(crate) fn problems(&self) -> Result<Vec<String>> {
        let mut problems = self.enter(Networks::problems)?;
        let of_ports = self.update_uplink()?;
        problems.extend(of_ports.into_iter().map(|(_, problem)| problem));
        Ok(problems)
    }

    fn enter<T: Send>(&self, work: impl FnOnce(&Networks) -> Result<T> + Send) -> Result<T> {
        Netns::enter(uplink::open(&self.netns)?, || work(&self.networks))
    }

    fn update_uplink(&self) -> Result<relay::Problems> {
        uplink::update(&self.networks.state, &self.uplink)
    }
}

/// Lets the uplink bind a port that these sockets reserve, and returns those that may stay open. A
/// UDP socket would take a share of the datagrams, so it is closed.
pub(crate) fn share_with_uplink(sockets: Vec<OwnedFd>, protocol: Protocol) -> Result<Vec<OwnedFd>> {
    if protocol == Protocol::Udp {
        return Ok(Vec::new());
    }
    for socket in &sockets {
        setsockopt(socket, sockopt::ReusePort, &true)
            .map_err(Error::system("share", "a reserved port"))?;
    }
    Ok(sockets)
}
