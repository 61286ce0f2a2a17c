//! Keeps the automatic certificates of sites in the replicated store.

use std::io;
use std::time::Duration;

use api::refusal;
use model::http::Site;
use model::site::Issuer;
use model::{Cluster, SiteCertificate};
use store::{Change, View};
use tokio::time::{Instant, sleep};
use tonic::Status;

use crate::dispatcher::covered;
use crate::manager::Manager;

/// A node that takes longer has a problem of its own.
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

pub(super) async fn maintain(manager: Manager) {
    acme::maintain(&Replicated(manager)).await;
}

pub(crate) fn state(view: &View) -> acme::State {
    let mut state = acme::State {
        issuer: view
            .cluster()
            .and_then(|cluster| cluster.issuer.as_deref())
            .cloned()
            .unwrap_or_default(),
        certificates: view
            .certificates()
            .iter()
            .map(|certificate| (certificate.id.clone(), certificate.clone()))
            .collect(),
        ..acme::State::default()
    };
    for service in view.services().iter().filter(|service| !service.removing) {
        for site in Site::served(&service.spec) {
            state.want(&service.spec.name, &site.rules);
        }
    }
    state
}

/// Returns a copy of the cluster's object.
pub(crate) fn cluster(view: &View) -> Result<Cluster, Status> {
    let cluster = view.cluster().map(|cluster| Cluster::clone(cluster));
    cluster.ok_or_else(|| refusal::not_yet("this manager has not caught up yet"))
}

/// Waits until the nodes serve a version of the store.
pub(crate) async fn published(manager: &Manager, version: u64) {
    let deadline = Instant::now() + PUBLISH_TIMEOUT;
    let served = |view: View| covered(manager, &view).of_reachable(&view);
    while served(manager.replica().view()) < version && Instant::now() < deadline {
        sleep(POLL_INTERVAL).await;
    }
}

struct Replicated(Manager);

impl Replicated {
    async fn change(&self, build: impl Fn(&View, Cluster) -> Option<Change>) -> io::Result<()> {
        let changed = self
            .0
            .change("", |view| Ok(Vec::from_iter(build(view, cluster(view)?))))
            .await;
        changed
            .map(drop)
            .map_err(|status| io::Error::other(status.message().to_owned()))
    }
}

impl acme::Store for Replicated {
    fn state(&self) -> io::Result<acme::State> {
        Ok(state(&self.0.replica().view()))
    }

    async fn edit_issuer(&self, edit: impl Fn(&mut Issuer) + Send + Sync) -> io::Result<()> {
        self.change(|_, mut cluster| {
            edit(cluster.issuer.get_or_insert_default());
            Some(Change::update(cluster))
        })
        .await
    }

    async fn edit(
        &self,
        name: &str,
        edit: impl Fn(&mut SiteCertificate) + Send + Sync,
    ) -> io::Result<()> {
        self.change(|view, _| {
            let known = view.certificates().get(name).map(AsRef::as_ref);
            let mut edited = SiteCertificate {
                id: name.to_owned(),
                ..known.cloned().unwrap_or_default()
            };
            edit(&mut edited);
            Some(if known.is_some() {
                Change::update(edited)
            } else {
                Change::create(edited)
            })
        })
        .await
    }

    async fn remove(&self, name: &str) -> io::Result<()> {
        self.change(|view, _| Some(Change::remove(&**view.certificates().get(name)?)))
            .await
    }

    async fn published(&self) {
        published(&self.0, self.0.replica().view().version()).await;
    }
}
