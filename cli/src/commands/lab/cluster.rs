//! The calls that make a lab's daemons one cluster.

use std::path::Path;

use client::{Client, Endpoint};
use lab::{Cluster, ClusterResult, Tokens};
use model::{Availability, ClusterSpec};

use crate::commands::cluster::{AddressArgs, create_cluster, join_cluster};
use crate::failure::Failure;

/// Real daemons, over their sockets, and the settings of their cluster.
pub(super) struct Daemons(pub(super) ClusterSpec);

fn place(advertise: &str) -> AddressArgs {
    AddressArgs {
        advertise_addr: advertise.to_owned(),
        listen_addr: String::new(),
        availability: Availability::Active,
    }
}

fn boxed(failure: Failure) -> Box<dyn std::error::Error + Send + Sync> {
    failure.into_message().into()
}

impl Cluster for Daemons {
    fn init(&self, socket: &Path, advertise: &str) -> ClusterResult<Tokens> {
        let client = Client::to(Endpoint::Unix(socket.to_owned()))?;
        let made =
            create_cluster(&client, &place(advertise), self.0.clone(), false).map_err(boxed)?;
        Ok(Tokens {
            manager: made.manager_token,
            worker: made.worker_token,
        })
    }

    fn join(
        &self,
        socket: &Path,
        advertise: &str,
        token: &str,
        managers: &[String],
    ) -> ClusterResult<()> {
        let client = Client::to(Endpoint::Unix(socket.to_owned()))?;
        join_cluster(
            &client,
            &place(advertise),
            token.to_owned(),
            managers.to_vec(),
            false,
        )
        .map(|_| ())
        .map_err(boxed)
    }
}
