//! What has happened to some services, in order: what we did to them, and what their visitors saw.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use jiff::{SignedDuration, Timestamp};

use crate::frame::{Change, ChangeKind, Frame, Release, Traffic};
use crate::query::Names;
use crate::reply::{NodeResponse, Reply};
use crate::text;
use crate::window::Window;

/// The new containers within this time after a deployment has begun are taken for a part of it,
/// unless it is known to have ended.
const ROLLOUT_TIME: SignedDuration = SignedDuration::from_mins(2);
/// A shorter gap in the records of a node is a restart of its daemon, which stops no task.
const MIN_ABSENCE: SignedDuration = SignedDuration::from_secs(30);
/// The longest time between the end of a service on one node and its start on another.
const MOVE_TIME: SignedDuration = SignedDuration::from_mins(1);

/// One line of a timeline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// When it has begun.
    pub time: Timestamp,
    /// What has happened, such as `shop/db was moved from node1 to node2`.
    pub text: String,
}

/// A deployment, as the history of its stack has it.
#[derive(Clone, Debug, Default)]
pub struct Deployment {
    /// The name of the stack.
    pub application: String,
    /// The number of the deployment.
    pub number: u64,
    /// When it has begun.
    pub time: Timestamp,
    /// A time after which it has started no more containers, if one is known.
    pub ended: Option<Timestamp>,
    /// The command, such as `up` or `rollback to 3`.
    pub reason: String,
    /// The git commit of its files, if they have one.
    pub commit: Option<String>,
    /// A line for each service that it has changed, such as `web: image`.
    pub changes: Vec<String>,
    /// How it has ended if it has not succeeded, such as `failed: web has exited`.
    pub failure: Option<String>,
}

impl Deployment {
    /// Numbers begin again after `down`, so the time counts too.
    fn has(&self, release: &Release) -> bool {
        let own_name = release.service.strip_prefix(&self.application);

        own_name.is_some_and(|name| name.starts_with('/'))
            && release.version == format!("deployment {}", self.number)
            && release.time >= self.time - SignedDuration::from_secs(1)
    }

    fn entry(&self) -> Entry {
        let mut facts = vec![self.reason.clone()];
        facts.extend(self.commit.iter().map(|commit| format!("commit {commit}")));
        facts.extend(self.changes.iter().cloned());
        let mut text = format!(
            "deployment {} of {} began ({})",
            self.number,
            self.application,
            facts.join("; ")
        );
        text.extend(self.failure.iter().map(|how| format!("; result: {how}")));

        Entry {
            time: self.time,
            text,
        }
    }
}

/// Returns the entries for the services with these `names`, the oldest first. `reply` has the
/// frames of `window`, with the usage of all those services. `deployments` are those that their
/// applications still know.
pub fn entries(
    reply: &Reply,
    window: &Window,
    names: &Names,
    deployments: &[Deployment],
) -> Vec<Entry> {
    let releases = reply.releases();
    let mut entries: Vec<Entry> = deployments.iter().map(Deployment::entry).collect();

    for release in &releases {
        let is_known = deployments.iter().any(|known| known.has(release));
        if !is_known && names.has(&release.service, None) {
            entries.push(Entry {
                time: release.time,
                text: format!(
                    "{} began to get new containers ({})",
                    release.service, release.version
                ),
            });
        }
    }

    for node in &reply.nodes {
        for frame in &node.answer.frames {
            entries.extend(oom_kills(frame));
            for change in &frame.changes {
                let text = describe(change, node, reply, window, deployments);
                entries.extend(text.map(|text| Entry {
                    time: change.time,
                    text,
                }));
            }
        }
    }
    entries.extend(maintenance(reply));
    entries.extend(absences(reply));

    entries.retain(|entry| entry.time >= window.time().start);
    let failed = failures(reply, window, &entries);
    entries.extend(failed);
    entries.sort_by_key(|entry| entry.time);
    entries
}

fn oom_kills(frame: &Frame) -> impl Iterator<Item = Entry> {
    let services = frame.services.iter();
    let killed = services.filter(|(_, usage)| usage.oom_kills > 0);

    killed.map(|(service, _)| match frame.kills.get(service) {
        Some(kill) => Entry {
            time: kill.time,
            text: format!(
                "{} ran out of memory{}",
                kill.container,
                text::memory_before(kill)
            ),
        },
        None => Entry {
            time: frame.start,
            text: format!("{} ran out of memory", service.trim_start_matches('/')),
        },
    })
}

/// Describes a change of containers, unless another entry explains it.
fn describe(
    change: &Change,
    node: &NodeResponse,
    reply: &Reply,
    window: &Window,
    deployments: &[Deployment],
) -> Option<String> {
    let service = change.service.trim_start_matches('/');
    let is_in_cluster = reply.nodes.len() + reply.absent.len() > 1;
    let place = if is_in_cluster {
        format!(" on {}", node.name)
    } else {
        String::new()
    };

    let mut deployed = reply.releases().into_iter().filter(|release| {
        let rollout = release.time..release.time + ROLLOUT_TIME;
        release.service == change.service && rollout.contains(&change.time)
    });
    let latest = deployed.next_back();
    let under_way = latest.as_ref().filter(|release| {
        let deployment = deployments.iter().find(|known| known.has(release));
        let ended = deployment.and_then(|known| known.ended);
        ended.is_none_or(|ended| change.time <= ended)
    });
    let others = running_elsewhere(change, node, reply, window);

    let what = match &change.kind {
        ChangeKind::Started(_) | ChangeKind::Restarted
            if let [former] = others[..]
                && is_move(change, former, node, window) =>
        {
            return Some(format!(
                "{service} was moved from {} to {}",
                former.name, node.name
            ));
        }
        ChangeKind::Started(None) if under_way.is_some() => return None,
        ChangeKind::Started(None) => "got a new container",
        ChangeKind::Started(Some(version)) => {
            if under_way.is_some_and(|release| release.version == *version) {
                return None;
            }
            return Some(format!("{service} got a new container{place} ({version})"));
        }
        // A rolling update has replaced it.
        ChangeKind::Stopped if latest.is_some() && !others.is_empty() => return None,
        ChangeKind::Restarted => "was restarted",
        // Each run of a job ends like this.
        ChangeKind::Exited(0) => return None,
        ChangeKind::Exited(code) => &format!("exited with code {code}"),
        ChangeKind::Killed => "was killed",
        ChangeKind::Stopped => "was stopped",
        ChangeKind::Paused => "was paused",
        ChangeKind::Unpaused => "was unpaused",
        ChangeKind::Unhealthy => "became unhealthy",
        ChangeKind::MaintenanceOn | ChangeKind::MaintenanceOff => return None,
    };
    Some(format!("{service} {what}{place}"))
}

/// Returns the other nodes on which a service has run at about the time of a change.
fn running_elsewhere<'a>(
    change: &Change,
    node: &NodeResponse,
    reply: &'a Reply,
    window: &Window,
) -> Vec<&'a NodeResponse> {
    let near = window.floor(change.time - MOVE_TIME)..=change.time + MOVE_TIME;
    let has_run = |other: &&NodeResponse| {
        let mut frames = other.answer.frames.iter();
        frames.any(|frame| near.contains(&frame.start) && runs(frame, &change.service))
    };

    let others = reply.nodes.iter().filter(|other| other.id != node.id);
    others.filter(has_run).collect()
}

/// Whether a service has begun to run on one node at about the time at which it has ended on
/// another. Nothing says which replica a container is, so only a whole service counts as moved.
fn is_move(start: &Change, from: &NodeResponse, to: &NodeResponse, window: &Window) -> bool {
    let service = &start.service;
    let earliest = window.floor(start.time - MOVE_TIME);

    let before = earliest..window.floor(start.time);
    let mut frames = to.answer.frames.iter();
    let was_there = frames.any(|frame| before.contains(&frame.start) && runs(frame, service));

    let near = earliest..=start.time + MOVE_TIME;
    let has_ended = from.answer.frames.array_windows().any(|[last, next]| {
        near.contains(&last.start) && runs(last, service) && !runs(next, service)
    });
    has_ended && !was_there
}

fn runs(frame: &Frame, service: &str) -> bool {
    let usage = frame.services.get(service);
    usage.is_some_and(|usage| usage.measured_ms > 0)
}

/// Returns an entry for each time in which a node of a cluster was probably down.
fn absences(reply: &Reply) -> Vec<Entry> {
    if reply.nodes.len() + reply.absent.len() < 2 {
        return Vec::new();
    }

    let mut entries = Vec::new();
    for gap in reply.gaps() {
        let length = gap.time.end.duration_since(gap.time.start);
        if length >= MIN_ABSENCE {
            let length = spec::duration::rough(length.unsigned_abs());
            entries.push(Entry {
                time: gap.time.start,
                text: format!("{} was down or didn't record, for up to {length}", gap.node),
            });
        }
    }
    entries
}

/// Returns one entry for each switch of a maintenance page, although every node has recorded it.
fn maintenance(reply: &Reply) -> Vec<Entry> {
    let changes: BTreeSet<&Change> = reply.frames().flat_map(|frame| &frame.changes).collect();

    let mut last_of_service = BTreeMap::new();
    let mut entries = Vec::new();
    for change in changes {
        let state = match change.kind {
            ChangeKind::MaintenanceOn => "on",
            ChangeKind::MaintenanceOff => "off",
            _ => continue,
        };
        if last_of_service.insert(&change.service, state) != Some(state) {
            entries.push(Entry {
                time: change.time,
                text: format!(
                    "the maintenance page of {} was switched {state}",
                    change.service
                ),
            });
        }
    }
    entries
}

/// Returns an entry for each series of steps in which requests to a site have failed. It is not
/// known when in its first step a series began, so it stands after the first of the `others` in
/// that step, which may be its cause.
fn failures(reply: &Reply, window: &Window, others: &[Entry]) -> Vec<Entry> {
    struct Series {
        first_step: Range<Timestamp>,
        end: Timestamp,
        traffic: Traffic,
    }

    let mut by_site = BTreeMap::<&str, Vec<Series>>::new();
    for step in reply.steps(window) {
        let mut sums = BTreeMap::<&str, Traffic>::new();
        for (key, traffic) in step.frames.iter().flat_map(|frame| &frame.sites) {
            sums.entry(&key.site).or_default().include(traffic);
        }

        for (site, traffic) in sums.into_iter().filter(|(_, sum)| sum.failed > 0) {
            let all = by_site.entry(site).or_default();
            match all.last_mut() {
                Some(series) if series.end == step.time.start => {
                    series.end = step.time.end;
                    series.traffic.include(&traffic);
                }
                _ => all.push(Series {
                    first_step: step.time.clone(),
                    end: step.time.end,
                    traffic,
                }),
            }
        }
    }

    let mut entries = Vec::new();
    for (site, all) in by_site {
        for series in all {
            let start = series.first_step.start;
            let times = others.iter().map(|other| other.time);
            let cause = times.filter(|time| series.first_step.contains(time)).min();

            entries.push(Entry {
                time: cause.unwrap_or(start),
                text: format!(
                    "{} of {} requests to {site} failed within {}",
                    series.traffic.failed,
                    series.traffic.requests(),
                    spec::duration::rough(series.end.duration_since(start).unsigned_abs())
                ),
            });
        }
    }
    entries
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::{OomKill, QueryResponse, SiteKey};

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(1_800_000_000 + second).unwrap()
    }

    /// Returns a node on which `shop/db` runs in these seconds of ten minutes.
    fn node(name: &str, runs: Range<i64>) -> NodeResponse {
        let frame = |second| {
            let mut frame = Frame::starting_at(at(second));
            if runs.contains(&second) {
                let usage = frame.services.entry("shop/db".to_owned()).or_default();
                usage.measured_ms = 10_000;
            }
            if second == runs.start {
                frame.note(at(second + 1), "shop/db", ChangeKind::Started(None));
                frame.releases.insert(Release {
                    time: at(0),
                    version: "deployment 3".to_owned(),
                    service: "shop/db".to_owned(),
                });
            }
            frame
        };

        NodeResponse {
            id: name.to_owned(),
            name: name.to_owned(),
            answer: QueryResponse {
                frames: (0..600).step_by(10).map(frame).collect(),
                ..QueryResponse::default()
            },
        }
    }

    fn fail_a_request(frame: &mut Frame) {
        let key = SiteKey {
            site: "shop.test".to_owned(),
            service: "shop/web".to_owned(),
        };
        let traffic = frame.sites.entry(key).or_default();
        traffic.count(Duration::ZERO, true);
        traffic.count(Duration::ZERO, false);
    }

    fn texts(nodes: Vec<NodeResponse>, deployments: &[Deployment]) -> Vec<String> {
        let reply = Reply {
            nodes,
            ..Reply::default()
        };
        let window = Window::plotted(at(0)..at(600), at(600), 360);
        let found = entries(&reply, &window, &Names::All, deployments);
        found.into_iter().map(|entry| entry.text).collect()
    }

    #[test]
    fn failed_requests_stand_beside_the_move_of_the_database() {
        let mut nodes = vec![node("node1", 0..300), node("node2", 310..600)];
        for frame in &mut nodes[0].answer.frames[30..32] {
            fail_a_request(frame);
        }

        let expected = [
            "shop/db began to get new containers (deployment 3)",
            "2 of 4 requests to shop.test failed within 20s",
            "shop/db was moved from node1 to node2",
        ];
        assert_eq!(texts(nodes, &[]), expected);
    }

    #[test]
    fn a_service_that_runs_on_a_third_node_has_not_moved() {
        let nodes = vec![
            node("node1", 0..300),
            node("node2", 310..600),
            node("node3", 0..600),
        ];
        assert_eq!(
            texts(nodes, &[])[1..],
            ["shop/db got a new container on node2"]
        );
    }

    #[test]
    fn a_return_to_an_older_version_is_not_part_of_the_deployment() {
        let mut node = node("node1", 0..600);
        let started = |version: &str| ChangeKind::Started(Some(version.to_owned()));
        node.answer.frames[1].note(at(10), "shop/db", started("deployment 3"));
        node.answer.frames[2].note(at(20), "shop/db", started("deployment 2"));

        let expected = ["shop/db got a new container (deployment 2)"];
        assert_eq!(texts(vec![node], &[])[1..], expected);
    }

    #[test]
    fn a_replica_that_is_added_just_after_a_deployment_is_not_part_of_it() {
        let mut node = node("node1", 0..600);
        let started = ChangeKind::Started(Some("deployment 3".to_owned()));
        node.answer.frames[1].note(at(10), "shop/db", started.clone());
        node.answer.frames[2].note(at(20), "shop/db", started);

        let deployment = Deployment {
            application: "shop".to_owned(),
            number: 3,
            time: at(0),
            ended: Some(at(15)),
            reason: "up".to_owned(),
            ..Deployment::default()
        };
        let expected = [
            "deployment 3 of shop began (up)",
            "shop/db got a new container (deployment 3)",
        ];
        assert_eq!(texts(vec![node], &[deployment]), expected);
    }

    #[test]
    fn a_deployment_stands_before_what_it_has_caused_in_the_same_step() {
        let mut node = node("node1", 0..600);
        let frame = &mut node.answer.frames[0];
        fail_a_request(frame);
        frame.services.get_mut("shop/db").unwrap().oom_kills = 1;
        let kill = OomKill {
            time: at(4),
            container: "shop/db.1".to_owned(),
            limit_kib: Some(200 << 10),
            growth: None,
        };
        frame.kills.insert("shop/db".to_owned(), kill);

        let deployment = Deployment {
            application: "shop".to_owned(),
            number: 3,
            time: at(0),
            ended: None,
            reason: "up".to_owned(),
            commit: Some("1a2b3c4".to_owned()),
            changes: vec!["db: image".to_owned()],
            failure: Some("failed: db has exited".to_owned()),
        };
        let expected = [
            "deployment 3 of shop began (up; commit 1a2b3c4; db: image); result: failed: db has exited",
            "1 of 2 requests to shop.test failed within 10s",
            "shop/db.1 ran out of memory; its limit was 200MiB",
        ];
        assert_eq!(texts(vec![node], &[deployment]), expected);
    }

    #[test]
    fn a_maintenance_page_is_switched_once_for_all_nodes() {
        let mut nodes = vec![node("node1", 0..600), node("node2", 0..600)];
        for (delay, node) in (0..).zip(&mut nodes) {
            let frame = &mut node.answer.frames[9];
            frame.note(at(90 + delay), "shop/web", ChangeKind::MaintenanceOn);
            frame.note(at(95 + delay), "shop/web", ChangeKind::MaintenanceOff);
        }

        let expected = [
            "the maintenance page of shop/web was switched on",
            "the maintenance page of shop/web was switched off",
        ];
        assert_eq!(texts(nodes, &[])[1..], expected);
    }
}
