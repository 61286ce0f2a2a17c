//! The identity in a certificate.

use std::fmt;
use std::str::FromStr;

use jiff::Timestamp;
use x509_parser::prelude::{FromDer, X509Certificate, X509Name};

use crate::error::IdentityError;

/// The role of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// The node runs tasks.
    Worker,
    /// Run tasks and manage the cluster.
    Manager,
}

impl Role {
    /// The name in certificates: the organizational unit, and the server name that clients expect.
    pub fn name(self) -> &'static str {
        match self {
            Role::Worker => "mini-worker",
            Role::Manager => "mini-manager",
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Role::Worker => "worker",
            Role::Manager => "manager",
        })
    }
}

impl FromStr for Role {
    type Err = IdentityError;

    fn from_str(name: &str) -> Result<Self, IdentityError> {
        [Role::Worker, Role::Manager]
            .into_iter()
            .find(|role| role.name() == name)
            .ok_or_else(|| IdentityError::NotANode(format!("its role is `{name}`")))
    }
}

/// The node in a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    /// Id of the node.
    pub node_id: String,
    /// The role of the node.
    pub role: Role,
    /// Id of its cluster.
    pub cluster_id: String,
    /// The serial number of the certificate, in hexadecimal.
    pub serial: String,
    /// Start of the certificate's validity.
    pub not_before: Timestamp,
    /// End of the certificate's validity.
    pub not_after: Timestamp,
}

impl Peer {
    /// Returns whether the certificate is valid at a time.
    pub fn is_valid_at(&self, time: Timestamp) -> bool {
        (self.not_before..=self.not_after).contains(&time)
    }
}

/// Reads the node in a certificate (DER). TLS has to verify the certificate.
pub fn peer(certificate: &[u8]) -> Result<Peer, IdentityError> {
    let unreadable = IdentityError::unreadable("the certificate");
    let (_, certificate) =
        X509Certificate::from_der(certificate).map_err(|error| unreadable(&error))?;
    let subject = certificate.subject();
    let only = |what: &str, mut values: Vec<String>| match values.len() {
        1 => Ok(values.remove(0)),
        count => Err(IdentityError::NotANode(format!("it has {count} {what}"))),
    };
    let time = |seconds: i64| Timestamp::from_second(seconds).map_err(|error| unreadable(&error));
    Ok(Peer {
        node_id: only("common names", values(subject, X509Name::iter_common_name))?,
        role: only(
            "organisational units",
            values(subject, X509Name::iter_organizational_unit),
        )?
        .parse()?,
        cluster_id: only(
            "organisations",
            values(subject, X509Name::iter_organization),
        )?,
        serial: certificate
            .raw_serial()
            .iter()
            .map(|byte| format!("{byte:02x}"))
            .collect(),
        not_before: time(certificate.validity().not_before.timestamp())?,
        not_after: time(certificate.validity().not_after.timestamp())?,
    })
}

pub(crate) fn values<'a, I>(
    name: &'a X509Name<'a>,
    of: impl Fn(&'a X509Name<'a>) -> I,
) -> Vec<String>
where
    I: Iterator<Item = &'a x509_parser::x509::AttributeTypeAndValue<'a>>,
{
    of(name)
        .filter_map(|value| value.as_str().ok())
        .map(str::to_owned)
        .collect()
}
