//! Where certificates are kept.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use model::site::{Authority, Issuer};
use model::{HttpRules, SiteCertificate, Timestamp};

/// What is stored, and what services ask for.
#[derive(Debug, Default)]
pub struct State {
    /// The settings and the keys of the authorities.
    pub issuer: Issuer,
    /// The certificates, by name.
    pub certificates: BTreeMap<String, Arc<SiteCertificate>>,
    /// The names that need a certificate, each with its services.
    pub wanted: BTreeMap<String, (Authority, Vec<String>)>,
}

impl State {
    /// Adds the names of a site of a service. If services disagree, the public authority signs.
    pub fn want(&mut self, service: &str, rules: &HttpRules) {
        for (name, by) in &rules.automatic {
            let (authority, services) =
                self.wanted.entry(name.clone()).or_insert((*by, Vec::new()));
            *authority = (*authority).min(*by);
            if !services.iter().any(|known| known == service) {
                services.push(service.to_owned());
            }
        }
    }

    /// What is known about a name, which may be nothing.
    pub(crate) fn certificate(&self, name: &str) -> Arc<SiteCertificate> {
        self.certificates.get(name).cloned().unwrap_or_default()
    }
}

/// Durable storage. An edit is atomic, and its function may be called more than once.
pub trait Store: Sync {
    /// The current state.
    fn state(&self) -> io::Result<State>;
    /// Edits the issuer.
    fn edit_issuer(
        &self,
        edit: impl Fn(&mut Issuer) + Send + Sync,
    ) -> impl Future<Output = io::Result<()>> + Send;
    /// Edits the certificate of a name, which is created if it is missing.
    fn edit(
        &self,
        name: &str,
        edit: impl Fn(&mut SiteCertificate) + Send + Sync,
    ) -> impl Future<Output = io::Result<()>> + Send;
    /// Removes the certificate with this name.
    fn remove(&self, name: &str) -> impl Future<Output = io::Result<()>> + Send;
    /// Waits until every ingress that can be reached serves what is stored.
    fn published(&self) -> impl Future<Output = ()> + Send;
}

pub(crate) fn now() -> Timestamp {
    jiff::Timestamp::now().into()
}
