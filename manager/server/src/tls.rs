//! The TLS configuration of this node. It changes when certificates are renewed.

use std::sync::Arc;

use arc_swap::ArcSwap;
use identity::{
    Credential, IdentityError, Peer, TrustBundle, client_config, raft_config, server_config,
};
use rustls::{ClientConfig, ServerConfig};

/// A node's credential as TLS configuration. Clones share it.
#[derive(Clone)]
pub struct Tls {
    now: Arc<ArcSwap<Ready>>,
}

struct Ready {
    credential: Credential,
    peer: Peer,
    server: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
    raft_client: Arc<ClientConfig>,
}

impl Ready {
    fn of(credential: Credential) -> Result<Self, IdentityError> {
        let client = client_config(&credential)?;
        Ok(Ready {
            peer: credential.peer()?,
            server: server_config(&credential)?,
            raft_client: raft_config(&client),
            client,
            credential,
        })
    }
}

impl Tls {
    /// Shows this credential.
    pub fn new(credential: Credential) -> Result<Self, IdentityError> {
        Ok(Tls {
            now: Arc::new(ArcSwap::from_pointee(Ready::of(credential)?)),
        })
    }

    /// Replaces the credential for new connections.
    pub fn replace(&self, credential: Credential) -> Result<(), IdentityError> {
        self.now.store(Arc::new(Ready::of(credential)?));
        Ok(())
    }

    /// The credential.
    pub fn credential(&self) -> Credential {
        self.now.load().credential.clone()
    }

    /// The node that it identifies.
    pub fn peer(&self) -> Peer {
        self.now.load().peer.clone()
    }

    /// The roots that it trusts.
    pub fn bundle(&self) -> TrustBundle {
        self.now.load().credential.bundle.clone()
    }

    /// Returns the current TLS configuration for a server.
    pub fn server(&self) -> Arc<ServerConfig> {
        self.now.load().server.clone()
    }

    /// Returns the current TLS configuration for a client.
    pub fn client(&self) -> Arc<ClientConfig> {
        self.now.load().client.clone()
    }

    /// Returns the current TLS configuration for a client that sends Raft messages.
    pub(crate) fn raft_client(&self) -> Arc<ClientConfig> {
        self.now.load().raft_client.clone()
    }
}
