//! What has happened to some services, in order: what we did to them, and what their visitors saw.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};

use crate::frame::{Start, Traffic};
use crate::query::Names;
use crate::reply::{NodeResponse, Reply};
use crate::window::Window;

/// The starts within this time after a deployment are taken for a part of it.
const ROLLOUT_TIME: SignedDuration = SignedDuration::from_mins(2);
/// The longest time between the end of a service on one node and its start on another.
const MOVE_TIME: SignedDuration = SignedDuration::from_mins(1);

/// One line of a timeline.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Entry {
    /// When it has begun.
    pub time: Timestamp,
    /// What has happened, such as `shop_db was moved from node1 to node2`.
    pub text: String,
}

/// Returns the entries for the services with these `names`, the oldest first. `reply` has the
/// frames of `window`, with the usage of all those services.
pub fn entries(reply: &Reply, window: &Window, names: &Names) -> Vec<Entry> {
    let mut entries = failures(reply, window);

    for release in reply.releases() {
        if names.has(&release.service, None) && release.time >= window.time().start {
            entries.push(Entry {
                time: release.time,
                text: format!("{} was deployed ({})", release.service, release.version),
            });
        }
    }

    for node in &reply.nodes {
        for frame in &node.answer.frames {
            let starts = frame.starts.iter();
            entries.extend(starts.filter_map(|start| of_start(start, node, reply, window)));

            let killed = frame.services.iter();
            for (service, _) in killed.filter(|(_, usage)| usage.oom_kills > 0) {
                let kill = frame.kills.get(service);
                let name = kill.map_or(service, |kill| &kill.container);
                entries.push(Entry {
                    time: frame.start,
                    text: format!("{name} ran out of memory"),
                });
            }
        }
    }

    entries.sort();
    entries
}

/// Describes a start, unless a deployment explains it.
fn of_start(start: &Start, node: &NodeResponse, reply: &Reply, window: &Window) -> Option<Entry> {
    let service = start.service.trim_start_matches('/');
    let is_in_cluster = reply.nodes.len() + reply.absent.len() > 1;
    let place = if is_in_cluster {
        format!(" on {}", node.name)
    } else {
        String::new()
    };

    let mut others = reply.nodes.iter().filter(|other| other.id != node.id);
    let former = others.find(|other| has_ended_on(other, start, window));
    let is_deployed = reply.releases().iter().any(|release| {
        let rollout = release.time..release.time + ROLLOUT_TIME;
        release.service == start.service && rollout.contains(&start.time)
    });

    let text = match former {
        Some(former) => format!("{service} was moved from {} to {}", former.name, node.name),
        None if start.is_restart => format!("{service} was restarted{place}"),
        None if is_deployed => return None,
        None => format!("{service} got a new container{place}"),
    };
    Some(Entry {
        time: start.time,
        text,
    })
}

/// Whether a service has stopped running on a node at about the time of a start elsewhere.
fn has_ended_on(node: &NodeResponse, start: &Start, window: &Window) -> bool {
    let near = window.floor(start.time - MOVE_TIME)..=window.floor(start.time + MOVE_TIME);
    node.answer.frames.array_windows().any(|[before, after]| {
        let [ran, runs] = [before, after].map(|frame| {
            let usage = frame.services.get(&start.service);
            usage.is_some_and(|usage| usage.measured_ms > 0)
        });
        ran && !runs && near.contains(&before.start)
    })
}

/// Returns an entry for each series of steps in which requests to a site have failed.
fn failures(reply: &Reply, window: &Window) -> Vec<Entry> {
    struct Series {
        start: Timestamp,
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
                    start: step.time.start,
                    end: step.time.end,
                    traffic,
                }),
            }
        }
    }

    let mut entries = Vec::new();
    for (site, all) in by_site {
        entries.extend(all.into_iter().map(|series| Entry {
            time: series.start,
            text: format!(
                "{} of {} requests to {site} failed within {}",
                series.traffic.failed,
                series.traffic.requests(),
                spec::duration::rough(series.end.duration_since(series.start).unsigned_abs())
            ),
        }));
    }
    entries
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::{Frame, QueryResponse, Release, SiteKey};

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(1_800_000_000 + second).unwrap()
    }

    /// Returns a node on which `shop_db` runs in these seconds of ten minutes.
    fn node(name: &str, runs: std::ops::Range<i64>) -> NodeResponse {
        let frame = |second| {
            let mut frame = Frame::starting_at(at(second));
            if runs.contains(&second) {
                let usage = frame.services.entry("shop_db".to_owned()).or_default();
                usage.measured_ms = 10_000;
            }
            if second == runs.start {
                frame.starts.insert(Start {
                    time: at(second + 1),
                    service: "shop_db".to_owned(),
                    is_restart: false,
                });
                frame.releases.insert(Release {
                    time: at(0),
                    version: "deployment 3".to_owned(),
                    service: "shop_db".to_owned(),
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

    #[test]
    fn failed_requests_stand_beside_the_move_of_the_database() {
        let mut reply = Reply {
            nodes: vec![node("node1", 0..300), node("node2", 310..600)],
            ..Reply::default()
        };
        for frame in &mut reply.nodes[0].answer.frames[30..32] {
            let key = SiteKey {
                site: "shop.test".to_owned(),
                service: "shop_web".to_owned(),
            };
            let traffic = frame.sites.entry(key).or_default();
            traffic.count(Duration::ZERO, true);
            traffic.count(Duration::ZERO, false);
        }

        let window = Window::plotted(at(0)..at(600), at(600), 360);
        let found = entries(&reply, &window, &Names::All);
        let texts: Vec<&str> = found.iter().map(|entry| entry.text.as_str()).collect();
        let expected = [
            "shop_db was deployed (deployment 3)",
            "2 of 4 requests to shop.test failed within 20s",
            "shop_db was moved from node1 to node2",
        ];
        assert_eq!(texts, expected);
    }
}
