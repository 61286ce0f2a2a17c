//! `minictl internal inherit`: `minid` runs it when it has created a cluster.

use api::v1::{CertificatesRequest, HostCertificates};
use client::Client;
use console::warn;
use engine::Engine;
use model::site::Issuer;

use crate::commands::alert;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;

/// Give the cluster the certificates and the alerts of this host
#[derive(Debug, clap::Args)]
pub(crate) struct Args {}

pub(crate) fn inherit(invocation: &Invocation) -> Outcome {
    let client = invocation.client()?;
    let host = invocation.on_this_host();
    if alert::copy_to_cluster(invocation)? {
        print("Alerts of the cluster are on, with the settings of this host.\n")?;
    }
    if copy_certificates(&client, &host.engine_without_heal()?)? {
        print(
            "The cluster has the certificates of this host, and their authorities. Its projects keep running: `minictl compose adopt` makes a stack of one.\n",
        )?;
    }
    Ok(0)
}

/// Gives the cluster those certificates and authorities of this host that it lacks. Returns whether
/// the host has any.
pub(crate) fn copy_certificates(client: &Client, engine: &Engine) -> Result<bool, Failure> {
    let exported = sites::Certificates(engine).export();
    let (issuer, certificates) = exported.map_err(|error| Failure::of(&error))?;
    if issuer == Issuer::default() {
        return Ok(false);
    }
    let own_root = issuer.root.clone().map(|root| root.certificate_pem);
    let reply = client.certificates(CertificatesRequest {
        inherit: Some(HostCertificates {
            issuer: Some(issuer),
            certificates,
        }),
        ..CertificatesRequest::default()
    })?;
    if own_root.is_some_and(|own| own != reply.root_pem) {
        warn(
            "the cluster has another internal authority than this host; clients of internal names need `minictl certificate root` again",
        );
    }
    Ok(true)
}
