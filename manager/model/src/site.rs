//! The certificates that are obtained for sites.

use std::collections::BTreeMap;
use std::fmt;
use std::net::Ipv4Addr;

use spec::Timestamp;

use crate::{HttpRules, Meta};

/// The authority that issues a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Authority {
    /// The ACME server of the [`AcmeSettings`].
    Acme,
    /// The root of the [`Issuer`].
    Internal,
}

/// Whether no public authority may sign a name (RFC 1918, 6761, 6762 and 8375).
pub fn is_private_name(name: &str) -> bool {
    match name.parse::<Ipv4Addr>() {
        Ok(address) => address.is_private() || address.is_loopback() || address.is_link_local(),
        Err(_) => {
            !name.contains('.')
                || [".localhost", ".local", ".internal", ".home.arpa"]
                    .iter()
                    .any(|suffix| name.ends_with(suffix))
        }
    }
}

/// A certificate with its private key.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
#[prost(skip_debug)]
pub struct KeyPair {
    /// The chain, with the leaf first.
    #[prost(string, tag = "1")]
    pub certificate_pem: String,
    /// The key.
    #[prost(string, tag = "2")]
    pub key_pem: String,
}

/// How certificates are ordered. An empty text stands for the default. In an update, `None` keeps a
/// setting.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
#[prost(skip_debug)]
pub struct AcmeSettings {
    /// The URL of the ACME directory; by default that of Let's Encrypt.
    #[prost(string, optional, tag = "1")]
    pub directory: Option<String>,
    /// The only roots that are trusted for that URL; by default those of the host.
    #[prost(string, optional, tag = "2")]
    pub roots_pem: Option<String>,
    /// The contact of the account.
    #[prost(string, optional, tag = "3")]
    pub email: Option<String>,
    /// The certificate profile.
    #[prost(string, optional, tag = "4")]
    pub profile: Option<String>,
    /// `KEY_ID:KEY` for external account binding, with the key in base64url.
    #[prost(string, optional, tag = "5")]
    pub eab: Option<String>,
    /// `HOST[:PORT]` of the name server that accepts updates (RFC 2136).
    #[prost(string, optional, tag = "6")]
    pub dns_server: Option<String>,
    /// `ALGORITHM:NAME:SECRET` of its TSIG key, as for `nsupdate -y`.
    #[prost(string, optional, tag = "7")]
    pub dns_key: Option<String>,
    /// A program that sets DNS records instead.
    #[prost(string, optional, tag = "8")]
    pub dns_hook: Option<String>,
    /// How long a record needs to reach all name servers.
    #[prost(uint64, optional, tag = "9")]
    pub dns_delay_ms: Option<u64>,
    /// Whether a name must lead to this ingress before it is ordered; by default it must.
    #[prost(bool, optional, tag = "10")]
    pub precheck: Option<bool>,
}

/// What a cluster or a host needs to obtain certificates.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
#[prost(skip_debug)]
pub struct Issuer {
    /// What a person has set.
    #[prost(message, required, tag = "1")]
    pub settings: AcmeSettings,
    /// How often they have changed.
    #[prost(uint64, tag = "2")]
    pub generation: u64,
    /// The ACME account with its key, as JSON; empty before the first order.
    #[prost(string, tag = "3")]
    pub account: String,
    /// The thumbprint of that key (RFC 7638), with which every node can answer HTTP-01 challenges.
    #[prost(string, tag = "4")]
    pub thumbprint: String,
    /// The internal authority. It is not that of the nodes, so a site's key is of no use inside the
    /// cluster.
    #[prost(message, optional, tag = "5")]
    pub root: Option<KeyPair>,
}

/// An order in progress, which the next leader continues.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
#[prost(skip_debug)]
pub struct AcmeOrder {
    /// The URL of the order.
    #[prost(string, tag = "1")]
    pub url: String,
    /// The URL of its account.
    #[prost(string, tag = "2")]
    pub account: String,
    /// The key of the coming certificate.
    #[prost(string, tag = "3")]
    pub key_pem: String,
}

/// The TXT record of a DNS-01 challenge.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct DnsRecord {
    /// The name of the record, with the final dot.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The text of the record.
    #[prost(string, tag = "2")]
    pub value: String,
}

/// The certificate of one name, and how obtaining it has gone.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
#[prost(prost_path = "crate::wire")]
pub struct SiteCertificate {
    /// The name, such as `example.org` or `*.example.org`.
    #[prost(string, tag = "1")]
    pub id: String,
    /// The version of the object, and when it was created and last changed.
    #[prost(message, required, tag = "2")]
    pub meta: Meta,
    /// What is served; `None` before the first one is issued.
    #[prost(message, optional, tag = "3")]
    pub pair: Option<KeyPair>,
    /// The ACME directory that has issued it; empty for the internal authority.
    #[prost(string, tag = "4")]
    pub directory: String,
    /// When it was obtained.
    #[prost(message, required, tag = "5")]
    pub issued_at: Timestamp,
    /// The time when the certificate expires.
    #[prost(message, required, tag = "6")]
    pub ends_at: Timestamp,
    /// When it is renewed; `None` if a person has asked for that.
    #[prost(message, optional, tag = "7")]
    pub renew_at: Option<Timestamp>,
    /// When to ask the authority about that time (RFC 9773).
    #[prost(message, required, tag = "8")]
    pub advice_at: Timestamp,
    /// The order in progress.
    #[prost(message, optional, tag = "9")]
    pub order: Option<AcmeOrder>,
    /// A record that may exist, and has to be removed.
    #[prost(message, optional, tag = "10")]
    pub record: Option<DnsRecord>,
    /// Why the last attempt has failed; empty after a success.
    #[prost(string, tag = "11")]
    pub error: String,
    /// The attempts that have failed in a row.
    #[prost(uint32, tag = "12")]
    pub failures: u32,
    /// How many of these the authority has refused.
    #[prost(uint32, tag = "13")]
    pub rejections: u32,
    /// No attempt is made before this time, unless the settings change.
    #[prost(message, optional, tag = "14")]
    pub retry_at: Option<Timestamp>,
    /// The [`Issuer::generation`] of the last failure.
    #[prost(uint64, tag = "15")]
    pub generation: u64,
    /// The times of its recent orders.
    #[prost(message, repeated, tag = "16")]
    pub order_times: Vec<Timestamp>,
    /// The name of the authority that has issued it.
    #[prost(string, tag = "17")]
    pub issuer: String,
}

/// A certificate, as people see it.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message, serde::Serialize)]
#[prost(prost_path = "crate::wire")]
pub struct CertificateSummary {
    /// Unique in a list.
    #[prost(string, tag = "1")]
    pub id: String,
    /// The names that it is valid for.
    #[prost(string, repeated, tag = "2")]
    pub names: Vec<String>,
    /// The services that use it.
    #[prost(string, repeated, tag = "3")]
    pub services: Vec<String>,
    /// `acme`, `internal` or `secret`.
    #[prost(string, tag = "4")]
    pub source: String,
    /// The name of its authority; empty if there is no certificate yet.
    #[prost(string, tag = "5")]
    pub issuer: String,
    /// When it expires; `None` if there is none yet.
    #[prost(message, optional, tag = "6")]
    #[serde(rename = "end_ms")]
    pub ends_at: Option<Timestamp>,
    /// When the next attempt to obtain one is due; `None` for a secret.
    #[prost(message, optional, tag = "7")]
    #[serde(rename = "renew_ms")]
    pub renew_at: Option<Timestamp>,
    /// Whether a new one is needed now, and is likely to come soon.
    #[prost(bool, tag = "8")]
    pub is_pending: bool,
    /// Why it needs a person; empty if it doesn't.
    #[prost(string, tag = "9")]
    pub problem: String,
}

/// What the ingress needs for the automatic certificates of a service.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct SiteKeys {
    /// The certificates with their keys, by name.
    #[prost(btree_map = "string, message", tag = "1")]
    pub pairs: BTreeMap<String, KeyPair>,
    /// See [`Issuer::thumbprint`].
    #[prost(string, tag = "2")]
    pub thumbprint: String,
}

impl SiteKeys {
    /// Returns the keys for the sites of a service. `find` returns the certificate of a name.
    pub fn of(
        sites: &[HttpRules],
        issuer: &Issuer,
        find: impl Fn(&str) -> Option<KeyPair>,
    ) -> SiteKeys {
        let automatic = || sites.iter().flat_map(|site| &site.automatic);
        let is_challenged = automatic().any(|(_, by)| *by == Authority::Acme);
        SiteKeys {
            pairs: automatic()
                .filter_map(|(name, _)| Some((name.clone(), find(name)?)))
                .collect(),
            thumbprint: if is_challenged {
                issuer.thumbprint.clone()
            } else {
                String::new()
            },
        }
    }
}

/// Keys are never printed.
macro_rules! opaque {
    ($($name:ident),*) => {$(
        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.debug_struct(stringify!($name)).finish_non_exhaustive()
            }
        }
    )*};
}

opaque!(KeyPair, AcmeSettings, Issuer, AcmeOrder);
