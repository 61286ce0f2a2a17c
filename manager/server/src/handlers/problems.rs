//! What nodes report about themselves, and what only the leader knows of them and of the services'
//! volumes and certificates. It goes into the list of problems (see `diagnose`), and tells
//! deployments whether the nodes can serve them.

use std::collections::BTreeMap;
use std::sync::PoisonError;
use std::time::{Duration, Instant};

use api::v1::ImageDownload;
use diagnosis::{Advice, Kind, Object, Problem, Subject};
use model::{Availability, Node, NodeState, Service};
use orchestrator::status::{self, ServiceStatus};
use orchestrator::{allocator, data, images, volumes};
use spec::Timestamp;
use spec::units::progress;
use store::View;

use super::certificates;
use super::clones;
use super::nodes::unfinished;
use super::paths;
use super::subject::{node_subject, service_subject};
use crate::clock::now;
use crate::dispatcher::{ACK_DEADLINE, covered};
use crate::manager::Manager;

/// When clients should look again while nodes have yet to report on a change.
const REPORT_DELAY: Duration = Duration::from_millis(60);

/// The problems of all nodes. Only the leader knows them, because nodes report them again in every
/// session.
#[derive(Default)]
pub(super) struct Problems {
    of_nodes: Vec<OfNode>,
    /// The problems of containers that are no tasks. Each affects its node.
    of_containers: Vec<Problem>,
    /// The problems of each service's certificate and volumes, by service ID.
    of_services: BTreeMap<String, Vec<Problem>>,
    /// The version up to which all nodes that answer have reported their problems.
    reported_up_to: u64,
    /// The images that are travelling, each with the name of the node that receives it. They are no
    /// problems, but the reason why a service waits.
    downloads: Vec<(String, ImageDownload)>,
}

#[derive(PartialEq)]
struct OfNode {
    node_id: String,
    entry: Problem,
    /// The IDs or names of the services, networks or nodes that it is about; empty for everything.
    about: Vec<String>,
    /// The names of the services among these, and of those on these networks.
    services: Vec<String>,
}

impl Problems {
    /// Collects the current problems.
    pub(super) fn of(view: &View, manager: &Manager) -> Problems {
        // This comes first, because a node reports its problems before its version.
        let reported_up_to = covered(manager, view).of_reachable(view);
        let policies = volumes::Policies::of(view);
        let mut of_nodes = of_ready_nodes(view, manager);
        let mut refused = manager.sessions().refused();
        let all_clones = manager.sessions().clones(std::time::Instant::now());
        let measured = manager.dispatcher().measurements();
        let mut downloads = Vec::new();
        for node in view.nodes().iter() {
            let problem = |kind, cause| Problem::new(node_subject(node), kind, cause);
            let mut entries = Vec::new();
            entries.extend(paths::problems(view, &measured, node));
            if paths::takes_part(node) {
                let of_node = measured.downloads(&node.id).iter().cloned();
                downloads
                    .extend(of_node.map(|download| (node.description.hostname.clone(), download)));
            }
            entries.extend(unfinished(node));
            entries.extend(awaited_approval(node));
            entries.extend(
                refused
                    .remove(&node.id)
                    .map(|cause| problem(Kind::Membership, cause)),
            );
            let own_clones = all_clones.iter().filter(|(id, _)| *id == node.id);
            entries.extend(own_clones.map(|(_, address)| clones::problem(node, address)));
            let of_data = data::kept_by_drain(view, node)
                .into_iter()
                .chain(volumes::node_problems(view, &policies, node, now()));
            entries.extend(of_data.map(|cause| problem(Kind::Volume, cause)));
            of_nodes.extend(entries.into_iter().map(|entry| OfNode::own(node, entry)));
        }
        drop(measured);
        let without_tunnel = paths::without_tunnel(view).into_iter();
        of_nodes.extend(without_tunnel.map(|(node, entry)| OfNode::own(node, entry)));

        let mut certificates = certificates::summaries(view);
        certificates.retain(|certificate| !certificate.problem.is_empty());
        let of_services = view.services().iter().filter_map(|service| {
            let problem = |kind, cause: &str| Problem::new(service_subject(service), kind, cause);
            let mut found: Vec<Problem> = certificates
                .iter()
                .filter(|certificate| certificate.services.contains(&service.spec.name))
                .map(|certificate| problem(Kind::Certificate, &certificate.problem))
                .collect();
            let of_volumes = volumes::service_problems(view, &policies, service, now());
            found.extend(of_volumes.iter().map(|cause| problem(Kind::Volume, cause)));
            (!found.is_empty()).then(|| (service.id.clone(), found))
        });
        Problems {
            of_nodes,
            of_containers: of_containers(view, manager),
            of_services: of_services.collect(),
            reported_up_to,
            downloads,
        }
    }

    /// Whether both name the same problems.
    pub(super) fn is_same(&self, other: &Problems) -> bool {
        self.of_nodes == other.of_nodes
            && self.of_containers == other.of_containers
            && self.of_services == other.of_services
            && self.downloads == other.downloads
    }

    /// Returns the problems of a service's certificate and volumes.
    pub(super) fn entries_of_service(&self, service: &Service) -> Vec<Problem> {
        let entries = self.of_services.get(&service.id);
        entries.cloned().unwrap_or_default()
    }

    /// Returns the problems of a node, each with the services that it affects, and those of its
    /// containers that are no tasks.
    pub(super) fn entries_of_node(&self, view: &View, node_id: &str) -> Vec<Problem> {
        let entry = |known: &OfNode| {
            let services = view.services().iter();
            let affected = services.filter(|service| known.affects(view, service));
            known
                .entry
                .clone()
                .affecting(affected.map(|service| service.id.clone()))
        };
        let of_containers = self
            .of_containers
            .iter()
            .filter(|problem| problem.concerns(node_id));
        self.reports_of(node_id)
            .map(entry)
            .chain(of_containers.cloned())
            .collect()
    }

    /// Whether the nodes have tried to publish the ports of a service as it is now.
    pub(super) fn are_current(&self, service: &Service) -> bool {
        !allocator::publishes(&service.spec) || service.meta.version <= self.reported_up_to
    }

    /// Returns the problems of a node as `node ls` shows them.
    pub(super) fn of_node(&self, node_id: &str) -> Vec<api::v1::Problem> {
        let show = |known: &OfNode| api::v1::Problem {
            about: known.about.clone(),
            text: known.entry.to_string(),
            services: known.services.clone(),
            of_ingress: known.entry.kind == Kind::Site,
            ..api::v1::Problem::default()
        };
        self.reports_of(node_id).map(show).collect()
    }

    /// The problems that affect a service, one line each; none if it is being removed.
    pub(super) fn of_service(&self, view: &View, service: &Service) -> Vec<String> {
        let mut nodes = BTreeMap::<String, Vec<String>>::new();
        for known in &self.of_nodes {
            if known.affects(view, service) {
                let name = known.entry.subject.to_string();
                nodes.entry(known.entry.to_string()).or_default().push(name);
            }
        }
        nodes
            .into_iter()
            .map(|(text, nodes)| format!("{}: {text}", nodes.join(", ")))
            .collect()
    }

    /// Describes the downloads of a service's image.
    fn downloads_of(&self, view: &View, service: &Service) -> Vec<String> {
        let image = &service.spec.task.container.image;
        let is_meant = |download: &ImageDownload| {
            download.image == *image
                || images::find(view, image).is_some_and(|found| found.id == download.image)
        };
        let name = image.split('@').next().unwrap_or(image);
        let own = self
            .downloads
            .iter()
            .filter(|(_, download)| is_meant(download));
        own.map(|(node, download)| {
            let progress = progress(
                download.bytes,
                download.total_bytes,
                download.bytes_per_second,
            );
            format!("{node} is receiving {name}: {progress}")
        })
        .collect()
    }

    fn reports_of(&self, node_id: &str) -> impl Iterator<Item = &OfNode> {
        self.of_nodes
            .iter()
            .filter(move |known| known.node_id == node_id)
    }
}

impl OfNode {
    /// Wraps a problem that concerns only the node itself.
    fn own(node: &Node, entry: Problem) -> OfNode {
        OfNode {
            node_id: node.id.clone(),
            entry,
            about: vec![node.id.clone()],
            services: Vec::new(),
        }
    }

    fn affects(&self, view: &View, service: &Service) -> bool {
        let is_general = self.about.is_empty();
        if service.removing || !(is_general || self.services.contains(&service.spec.name)) {
            return false;
        }
        let node = view.nodes().get(&self.node_id);
        let is_drained = node.is_some_and(|node| node.spec.availability() == Availability::Drain);
        let mut tasks = view.tasks_on(&self.node_id);
        (!is_drained && (!is_general || allocator::publishes(&service.spec)))
            || tasks.any(|task| task.service_id == service.id && task.is_wanted())
    }
}

/// Returns what the nodes have reported of their hosts, and of containers that are no tasks.
fn of_containers(view: &View, manager: &Manager) -> Vec<Problem> {
    let mut found = Vec::new();
    for (node_id, report) in manager.sessions().problems() {
        let node = view.nodes().get(&node_id);
        let Some(node) =
            node.filter(|node| node.status.state() == NodeState::Ready && !node.pending)
        else {
            continue;
        };

        if let Some(kind) =
            Kind::named(&report.kind_of_host).filter(|kind| kind.is_only_seen_by_host())
        {
            found.push(Problem::new(node_subject(node), kind, report.text));
        } else if !report.container.is_empty() {
            // With its own ID in front, a node can't pose as the subject of another problem.
            let id = format!("{node_id}/{}", report.container);
            let subject = Subject::Container(Object::new(&id, &report.container));
            let cause = format!("on {}: {}", node.description.hostname, report.text);
            found.push(Problem::new(subject, Kind::Failing, cause).affecting([node_id]));
        }
    }
    found
}

/// Returns the problems that only matter while a node is there.
fn of_ready_nodes(view: &View, manager: &Manager) -> Vec<OfNode> {
    let ready = |id: &str| {
        view.nodes()
            .get(id)
            .filter(|node| node.status.state() == NodeState::Ready)
    };
    let own = |node: &Node, kind, cause: String, advice: &str| {
        let entry = Problem::new(node_subject(node), kind, cause);
        OfNode::own(node, entry.with_advice(Advice::text(advice)))
    };
    let mut found = Vec::new();
    let reported = manager.sessions().problems();
    for (node_id, report) in reported {
        let Some(node) = ready(&node_id).filter(|node| !node.pending) else {
            continue;
        };
        if !report.container.is_empty() || !report.kind_of_host.is_empty() {
            continue;
        }
        let kind = if report.of_ingress {
            Kind::Site
        } else {
            Kind::Network
        };
        found.push(OfNode {
            entry: Problem::new(node_subject(node), kind, report.text),
            services: affected(view, &report.about),
            about: report.about,
            node_id,
        });
    }
    for node in manager
        .sessions()
        .lagging_nodes()
        .overdue(Instant::now())
        .filter_map(|id| ready(id))
    {
        let cause = format!(
            "has not applied changes to services for over {} s, so updates no longer wait for it, and requests through it may fail",
            ACK_DEADLINE.as_secs()
        );
        found.push(own(node, Kind::Daemon, cause, "see the log of its minid"));
    }
    for node in view.nodes().iter() {
        if let Some(fault) = node
            .disk_fault()
            .filter(|_| node.status.state() == NodeState::Ready)
        {
            let cause = format!("its disk is {fault}, so it gets no new tasks");
            found.push(own(node, Kind::Disk, cause, "run `minictl doctor` there"));
        }
    }
    let topology = manager.dispatcher().topology().read();
    let topology = topology.unwrap_or_else(PoisonError::into_inner);
    for (node, other) in topology.address_owners().displaced() {
        if let (Some(node), Some(other)) = (ready(node), view.nodes().get(other)) {
            let cause = format!(
                "node {} ({}) has the same address, {}, and is reached there instead",
                other.description.hostname, other.id, node.status.address
            );
            let advice = "give each node its own address, with --advertise-addr when it joins";
            found.push(own(node, Kind::Network, cause, advice));
        }
    }
    found
}

/// The names of the services that a problem with services or networks affects.
fn affected(view: &View, about: &[String]) -> Vec<String> {
    let is_concerned = |service: &Service| {
        about.iter().any(|about| match view.networks().get(about) {
            Some(network) => {
                let names = [about.as_str(), network.spec.name.as_str()];
                allocator::attached_networks(&service.spec.task).any(|name| names.contains(&name))
            }
            None => service.id == *about || service.spec.name == *about,
        })
    };
    let services = view.services().iter();
    let services = services.filter(|service| is_concerned(service));
    services.map(|service| service.spec.name.clone()).collect()
}

/// How far a service has come, including the problems that nodes report for it.
pub(super) fn status_of(
    view: &View,
    service: &Service,
    now: Timestamp,
    problems: &Problems,
) -> ServiceStatus {
    let mut status = status::of(view, service, now);
    if service.suspension.is_some() {
        return status;
    }
    if !status.converged {
        let downloads = problems.downloads_of(view, service).into_iter();
        status
            .reasons
            .extend(downloads.map(|text| model::ReasonKind::Transfer.with(text)));
    }
    let are_current = problems.are_current(service);
    if !are_current {
        status.unproven = status.unproven.max(REPORT_DELAY);
    }
    let problems = problems.of_service(view, service);
    if !problems.is_empty() {
        // Nothing else is missing, so a person has to repair the node.
        status.failed |= status.converged && are_current;
        status.converged = false;
        status.reasons.extend(
            problems
                .iter()
                .map(|problem| model::ReasonKind::Node.with(problem)),
        );
    }
    status
}

/// Returns a function that tells the status of a service, as clients are shown it.
pub(crate) fn status_reader<'a>(
    manager: &Manager,
    view: &'a View,
    now: Timestamp,
) -> impl Fn(&Service) -> ServiceStatus + use<'a> {
    let problems = Problems::of(view, manager);
    move |service| status_of(view, service, now, &problems)
}

/// Returns the problem of a node that waits for approval.
fn awaited_approval(node: &Node) -> Option<Problem> {
    node.pending.then(|| {
        let id = &node.id;
        let sentence =
            format!("approve it with {{}}, or remove it with `minictl node rm --force {id}`");
        let cause = "it is waiting for approval and gets no tasks";
        Problem::new(node_subject(node), Kind::Membership, cause)
            .with_advice(Advice::run(&sentence, format!("minictl node approve {id}")))
    })
}
