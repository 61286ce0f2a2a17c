//! Answers a query from the files of this host.

use engine::Engine;
use jiff::Timestamp;
use model::http::{self, Site};
use telemetry::{NodeResponse, Query, QueryResponse, Reply, SiteInfo};

use crate::error::Error;
use crate::frames::FrameStore;
use crate::requests::RequestStore;
use crate::status::Status;

/// The ID of the only node in the replies of [`ask_host`].
pub const HOST_ID: &str = "host";

/// Answers a query as the node with this ID. It blocks, for some seconds at most.
///
/// # Errors
/// The history or the containers can't be read.
pub fn answer(engine: &Engine, node: &str, query: &Query) -> Result<QueryResponse, Error> {
    let now = Timestamp::now();
    let config = engine.config();
    let frames = FrameStore::under(&config.data_root);
    let mut answer = frames.read(query, now)?;
    let start = query.windows.first().map(|window| window.time().start);
    answer.begins_late = start.is_some_and(|start| answer.began.is_none_or(|began| began > start));
    answer.failure = Status::read(config)?.and_then(|status| status.error);
    if let Some(wanted) = &query.requests {
        let requests = RequestStore::new(frames.directory(), config.ingress_socket());
        answer.requests = requests.search(wanted, &query.selection, node, now)?;
    }
    if query.lists_sites {
        answer.sites = sites_of_projects(engine)?;
        answer
            .sites
            .retain(|site| site.is_in(&query.selection, now));
    }
    Ok(answer)
}

/// Answers a query for this host alone, in the form in which a leader answers for its cluster.
///
/// # Errors
/// As for [`answer`].
pub fn ask_host(engine: &Engine, query: &Query) -> Result<Reply, Error> {
    let host = NodeResponse {
        id: HOST_ID.to_owned(),
        name: engine::system::name(),
        answer: answer(engine, HOST_ID, query)?,
    };
    Ok(Reply {
        nodes: vec![host],
        ..Reply::default()
    })
}

fn sites_of_projects(engine: &Engine) -> Result<Vec<SiteInfo>, Error> {
    let mut all = Vec::new();
    for container in engine.containers().list(true)? {
        let Some(served) = container.record.spec.http else {
            continue;
        };
        let ports = served.ports.iter().map(|(published, _)| *published);
        // A service with invalid labels is not served, and is in the list of problems.
        let rules = http::rules(&served.labels).unwrap_or_default();
        let sites = Site::on_ports(rules, &ports.collect());
        let page = engine.sites().maintenance_page(&served.service)?;
        for site in &sites {
            let mut info = SiteInfo::of(&served.service, site);
            info.is_in_maintenance |= page.is_some();
            all.push(info);
        }
    }
    all.sort();
    all.dedup_by(|one, other| one.key == other.key);
    Ok(all)
}
