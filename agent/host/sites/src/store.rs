//! The certificates of this host, in one file that only root can read.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::{fs, io};

use engine::{Container, Engine};
use model::site::Issuer;
use model::{AcmeSettings, CertificateSummary, SiteCertificate, http};
use prost::Message;
use sys::files::{self, Durable};
use sys::lock::Lock;

use crate::error::Error;
use crate::{now, services};

const DAMAGED: &str = "it is damaged; restore it from a backup, or remove it to begin with default settings and a new root";

/// The content of the store's file, where it follows its [`checksum`].
#[derive(Message)]
pub(crate) struct Content {
    #[prost(message, required, tag = "1")]
    pub(crate) issuer: Issuer,
    #[prost(btree_map = "string, message", tag = "2")]
    pub(crate) certificates: BTreeMap<String, SiteCertificate>,
}

/// The certificates of this host. Several processes may use them at once.
#[derive(Clone, Copy, Debug)]
pub struct Certificates<'a>(pub &'a Engine);

impl Certificates<'_> {
    /// Applies the settings that are given, and makes the renewal of some names due.
    ///
    /// # Errors
    /// One of them is invalid, or the disk fails. Nothing has changed then.
    pub fn change(self, settings: Option<AcmeSettings>, renew: &[String]) -> Result<(), Error> {
        if settings.is_none() && renew.is_empty() {
            return Ok(());
        }
        let containers = services::containers(self.0)?;
        let (_lock, mut content) = self.lock()?;
        for name in renew {
            content
                .certificates
                .insert(name.clone(), self.state(&containers)?.renewed(name)?);
        }
        acme::settings::update(&mut content.issuer, settings.unwrap_or_default())?;
        Ok(self.write(&content)?)
    }

    /// Returns the authorities and all certificates with their keys, for a cluster to take over.
    ///
    /// # Errors
    /// The file can't be read, or is damaged.
    pub fn export(self) -> Result<(Issuer, Vec<SiteCertificate>), Error> {
        let content = self.read()?;
        let named = |(id, certificate)| SiteCertificate { id, ..certificate };
        let certificates = content.certificates.into_iter().map(named);
        Ok((content.issuer, certificates.collect()))
    }

    /// The certificates that are served, the settings without keys, and the internal root in PEM
    /// format.
    pub fn show(self) -> Result<(Vec<CertificateSummary>, AcmeSettings, String), Error> {
        let containers = services::containers(self.0)?;
        let state = self.state(&containers)?;
        // The ingress has them after this.
        self.0.sites().problems()?;
        Ok((
            self.summaries(&state, &containers),
            acme::settings::shown(&state.issuer.settings),
            state.issuer.root.unwrap_or_default().certificate_pem,
        ))
    }

    pub(crate) fn summaries(
        self,
        state: &acme::State,
        containers: &[Container],
    ) -> Vec<CertificateSummary> {
        let mut all = state.summaries(now());
        // A failure of the disk can't be stored like others.
        if all.iter().any(|summary| summary.is_pending)
            && let Err(error) = self.edit(|_| {})
        {
            for summary in all.iter_mut().filter(|summary| summary.is_pending) {
                (summary.is_pending, summary.problem) = (
                    false,
                    format!(
                        "no certificate can be stored: {}",
                        sys::error::chain(&error)
                    ),
                );
            }
        }
        for service in services::sites(containers) {
            let rules = http::rules(&service.labels).unwrap_or_default();
            for (index, secret) in acme::certificate_secrets(&rules) {
                let Some(file) = service.secrets.get(secret) else {
                    continue;
                };
                let summary =
                    |content: &[u8]| acme::of_secret(&service.service, index, content, now());
                all.push(match fs::read(file) {
                    Ok(content) => summary(&content),
                    Err(error) => CertificateSummary {
                        problem: format!("can't read {}: {error}", file.display()),
                        ..summary(&[])
                    },
                });
            }
        }
        all
    }

    pub(crate) fn state(self, containers: &[Container]) -> io::Result<acme::State> {
        let Content {
            issuer,
            certificates,
        } = self.read()?;
        let certificates = certificates
            .into_iter()
            .map(|(name, certificate)| (name, certificate.into()))
            .collect();
        let mut state = acme::State {
            issuer,
            certificates,
            ..acme::State::default()
        };
        for service in services::sites(containers) {
            for site in services::parsed(service) {
                state.want(&service.service, &site.rules);
            }
        }
        Ok(state)
    }

    pub(crate) fn edit(self, edit: impl FnOnce(&mut Content)) -> io::Result<()> {
        let (_lock, mut content) = self.lock()?;
        edit(&mut content);
        self.write(&content)
    }

    fn path(self) -> PathBuf {
        self.0.config().certificates_file()
    }

    fn lock(self) -> io::Result<(Lock, Content)> {
        let directory = self.path().with_file_name("");
        files::create_private_directory(&directory)?;
        Ok((Lock::wait(fs::File::open(directory)?)?, self.read()?))
    }

    fn read(self) -> io::Result<Content> {
        let decode = |bytes: Vec<u8>| {
            let intact = bytes
                .split_first_chunk()
                .filter(|(sum, rest)| **sum == checksum(rest));
            intact
                .and_then(|(_, rest)| Content::decode(rest).ok())
                .ok_or_else(|| io::Error::other(DAMAGED))
        };
        let content = files::if_there(fs::read(self.path()).and_then(decode));
        content
            .map(Option::unwrap_or_default)
            .map_err(sys::error::at(&self.path()))
    }

    fn write(self, content: &Content) -> io::Result<()> {
        let bytes = content.encode_to_vec();
        files::replace(
            &self.path(),
            &[&checksum(&bytes)[..], &bytes].concat(),
            Durable::Yes,
        )
        .map_err(sys::error::at(&self.path()))
    }
}

fn checksum(bytes: &[u8]) -> [u8; 4] {
    crc32c::crc32c(bytes).to_le_bytes()
}
