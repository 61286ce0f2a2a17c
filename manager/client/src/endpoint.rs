//! Where a daemon is.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use identity::{Credential, TrustBundle, client_config, server_name};
use tonic::transport::Channel;

use crate::error::Error;
use crate::saved::SavedContext;
use crate::{dial, key, ssh};

/// The address of a daemon.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Endpoint {
    /// Behind a socket of this host.
    Unix(PathBuf),
    /// On another host, through ssh.
    Ssh(String),
    /// A manager's port, with a manager's certificate.
    Tcp {
        /// `HOST:PORT`.
        address: String,
        /// The credentials.
        tls: TlsFiles,
    },
    /// The ports of managers, separated by commas, with the deploy key of the environment.
    Key(String),
}

/// Files in PEM.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct TlsFiles {
    /// The root certificates of the cluster.
    pub ca: PathBuf,
    /// The certificate chain of a manager.
    pub cert: PathBuf,
    /// The private key of that certificate.
    pub key: PathBuf,
}

impl Endpoint {
    /// Parses `unix://PATH`, a path, `ssh://[USER@]HOST[:PORT]`, `USER@HOST[:PORT]` or
    /// `tcp://HOST:PORT`.
    pub fn parse(text: &str, tls: Option<&TlsFiles>) -> Result<Self, Error> {
        if let Some(path) = text.strip_prefix("unix://") {
            return Ok(Endpoint::Unix(path.into()));
        }
        if text.starts_with('/') {
            return Ok(Endpoint::Unix(text.into()));
        }
        // A bare name could be a misspelled context, or be meant for `tcp://`.
        let has_user = text.contains('@') && !text.contains("://");
        if let Some(host) = text.strip_prefix("ssh://").or(has_user.then_some(text))
            && ssh::is_destination(host)
        {
            return Ok(Endpoint::Ssh(host.trim_end_matches('/').to_owned()));
        }
        if let Some(address) = text
            .strip_prefix("tcp://")
            .filter(|address| !address.is_empty())
        {
            let Some(tls) = tls else {
                // This may be a list of managers, which is not a URL.
                if key::is_set() {
                    return Ok(Endpoint::Key(address.to_owned()));
                }
                return Err(Error::setting(format!(
                    "{text} needs a certificate: create a context for it with `minictl context create NAME --endpoint {text} --tls-ca FILE --tls-cert FILE --tls-key FILE`"
                )));
            };
            if let Ok(url) = url::Url::parse(text)
                && let Some(host) = url.host_str()
            {
                let port = url.port().unwrap_or(api::CLUSTER_PORT);
                return Ok(Endpoint::Tcp {
                    address: format!("{host}:{port}"),
                    tls: tls.clone(),
                });
            }
        }
        Err(Error::setting(format!(
            "`{text}` is not a valid host: use USER@HOST, ssh://HOST, unix:///PATH or tcp://HOST:PORT"
        )))
    }

    /// The endpoint of a context.
    pub fn from_saved(saved: &SavedContext) -> Result<Self, Error> {
        Endpoint::parse(&saved.host, saved.tls.as_ref())
    }

    pub(crate) fn channel(&self) -> Result<Channel, Error> {
        match self {
            Endpoint::Unix(path) => Ok(api::connect::unix(path)),
            Endpoint::Ssh(host) => Ok(dial::channel(host)),
            Endpoint::Key(addresses) => key::channel(addresses),
            Endpoint::Tcp { address, tls } => {
                let read = |path: &Path| {
                    std::fs::read_to_string(path).map_err(|error| {
                        Error::setting(format!("read {}: {error}", path.display()))
                    })
                };
                let bundle =
                    TrustBundle::from_pem(&read(&tls.ca)?).map_err(|error| Error::of(&error))?;
                let credential = Credential {
                    key_pem: read(&tls.key)?,
                    chain_pem: read(&tls.cert)?,
                    bundle,
                };
                let config = client_config(&credential).map_err(|error| Error::of(&error))?;
                Ok(api::connect::tls(
                    address,
                    move || Arc::clone(&config),
                    server_name(),
                ))
            }
        }
    }

    /// Explains a connection error, and what to do.
    pub fn explain(&self, kind: io::ErrorKind) -> String {
        match (self, kind) {
            (Endpoint::Unix(path), io::ErrorKind::PermissionDenied) => format!(
                "permission denied on {}: run as root, or join the group `mini` (`usermod -aG mini $USER`, then log in again)",
                path.display()
            ),
            (Endpoint::Unix(path), _) => {
                format!(
                    "minid isn't running: nothing listens on {}; start it with `systemctl start minid`, or run `minid` in another terminal",
                    path.display()
                )
            }
            (Endpoint::Ssh(host), io::ErrorKind::ConnectionRefused) => {
                format!("can't reach minid on {host} through ssh, for the reason above")
            }
            (Endpoint::Ssh(host), _) => {
                format!("can't reach minid on {host} through ssh: {kind}")
            }
            (Endpoint::Tcp { address, .. } | Endpoint::Key(address), _) => {
                format!("can't reach a manager at {address}: {kind}")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Endpoint, TlsFiles};

    #[test]
    fn hosts_are_read_as_they_are_written() {
        let tls = TlsFiles::default();
        let tcp = |address: &str| Endpoint::Tcp {
            address: address.to_owned(),
            tls: tls.clone(),
        };
        let table = [
            ("unix:///run/x.sock", Endpoint::Unix("/run/x.sock".into())),
            ("/run/x.sock", Endpoint::Unix("/run/x.sock".into())),
            ("ssh://root@node1/", Endpoint::Ssh("root@node1".to_owned())),
            ("root@node1:22", Endpoint::Ssh("root@node1:22".to_owned())),
            ("me@a?sudo=no", Endpoint::Ssh("me@a?sudo=no".to_owned())),
            ("tcp://node1", tcp("node1:2377")),
            ("tcp://node1:7", tcp("node1:7")),
        ];
        for (text, expected) in table {
            assert_eq!(
                Endpoint::parse(text, Some(&tls)).ok(),
                Some(expected),
                "{text}"
            );
        }
        for wrong in [
            "node1",
            "http://x",
            "ssh://",
            "ssh://-oProxyCommand=x",
            "-oProxyCommand=x@y",
            "root@",
            "me@a?sudo=yes",
            "tcp://",
        ] {
            assert!(Endpoint::parse(wrong, Some(&tls)).is_err(), "{wrong}");
        }
        assert!(
            Endpoint::parse("tcp://node1", None).is_err(),
            "no certificate"
        );
    }
}
