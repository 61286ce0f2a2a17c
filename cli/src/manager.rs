//! Optional requests to the cluster, for commands that work without it. They don't wait for long.

use std::time::Duration;

use client::Client;
use model::NodeRole;
use tonic::Code;

use crate::failure::Failure;
use crate::invocation::Invocation;

/// A daemon that answers does so well within this.
const TIMEOUT: Duration = Duration::from_secs(3);
/// For another host, the time includes the login through ssh.
const REMOTE_TIMEOUT: Duration = Duration::from_secs(30);

impl Invocation {
    /// Returns a client for this host's manager, if there is one. The daemon of another host is not
    /// optional: if it is no manager or can't be reached, requests fail and say so.
    pub(crate) fn manager(&self) -> Result<Option<Client>, Failure> {
        if self.is_local() {
            Ok(self.own_manager())
        } else {
            self.client().map(Some)
        }
    }

    fn own_manager(&self) -> Option<Client> {
        if !self.own_socket().exists() {
            return None;
        }
        let client = self.client().ok()?.with_time_limit(Some(TIMEOUT));
        let host = client.host().ok()?;
        // Only a manager counts the nodes.
        (host.role() == NodeRole::Manager && host.nodes > 0).then(|| client.with_time_limit(None))
    }

    /// Sends requests without repeating them. Returns `None` if there is no manager, or if it
    /// doesn't know the object.
    pub(crate) fn ask_manager<A>(
        &self,
        ask: impl FnOnce(&Client) -> Result<A, client::Error>,
    ) -> Option<Result<A, Failure>> {
        let client = match self.manager() {
            Ok(client) => client?,
            Err(failure) => return Some(Err(failure)),
        };
        let limit = if self.is_local() {
            TIMEOUT
        } else {
            REMOTE_TIMEOUT
        };
        match ask(&client.with_time_limit(Some(limit))) {
            Err(error) if error.is(Code::NotFound) => None,
            answer => Some(answer.map_err(Failure::from)),
        }
    }

    /// Sends requests for a better message, only to the daemon of this host. Returns `None` if
    /// there is no answer.
    pub(crate) fn ask_for_hint<A>(
        &self,
        ask: impl FnOnce(&Client) -> Result<A, client::Error>,
    ) -> Option<A> {
        if self.is_local() {
            self.ask_manager(ask)?.ok()
        } else {
            None
        }
    }
}

/// Returns the error for a name that the cluster of another host doesn't know. That host itself
/// may know it.
pub(crate) fn not_in_cluster(noun: &str, name: &str) -> Failure {
    Failure::new(format!(
        "no such {noun} in the cluster: {name}; if it belongs to one host, run this command there"
    ))
}
