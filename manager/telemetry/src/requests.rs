//! Single requests: their filters, their sums, and the lists of several nodes in one.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use crate::frame::Traffic;
use crate::query::{Names, Selection, means_site};

/// The time for which a host keeps requests at most.
pub const RETENTION: SignedDuration = SignedDuration::from_hours(7 * 24);

/// The most requests that a node lists in one answer.
pub const MAX_LISTED: usize = 10_000;

/// What stands in place of a path that is not logged, or not shown to the reader.
pub const HIDDEN_PATH: &str = "-";

/// The most groups in an answer. Requests that have failed or were slow may add as many again.
const MAX_GROUPS: usize = 2000;
/// With so many names of items below one path, that is taken for a catalogue, and not for an API.
const MIN_SLUGS: usize = 6;
const SLOW: Duration = Duration::from_millis(500);

/// One request. The fields are those of a line in the access log of the ingress.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Request {
    /// The time at which the response ended.
    pub time: Timestamp,
    /// The address of the client, unless its site leaves that out.
    pub client: Option<String>,
    /// The HTTP method.
    pub method: String,
    /// The host that the client has asked for.
    pub host: Option<String>,
    /// The path, without the query string and without parameters; or [`HIDDEN_PATH`].
    pub path: String,
    /// The status of the response. 499 means that the client left before there was one.
    pub status: u16,
    /// Whether the status is 500 or above outside maintenance, the task broke the response off, or
    /// the client gave up waiting for a task.
    #[serde(default)]
    pub failed: bool,
    /// The size of the response's body.
    pub bytes: u64,
    /// The milliseconds until the head of the response.
    pub head_ms: f64,
    /// The milliseconds until the end of the response.
    pub ms: f64,
    /// The name of the site, if one has matched.
    pub site: Option<String>,
    /// The name of that site's service.
    pub service: Option<String>,
    /// The ID of the task or container that has answered.
    pub task: Option<String>,
    /// The name of that task or container.
    pub task_name: Option<String>,
    /// The version that it ran.
    pub version: Option<String>,
}

/// Asks for the newest requests that match, or for the sums of all that match.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RequestQuery {
    /// The earliest time.
    pub since: Option<Timestamp>,
    /// The time before which they have ended.
    pub until: Option<Timestamp>,
    /// The statuses; empty for all.
    pub statuses: Vec<Statuses>,
    /// A path and all below it. `*` stands for one segment.
    pub path: Option<String>,
    /// The least latency.
    pub slower_than: Option<Duration>,
    /// The most requests to list; no more than [`MAX_LISTED`] are.
    pub limit: usize,
    /// The property by which all matching requests are summed up.
    pub group_by: Option<GroupBy>,
    /// To follow the log: the position that each node has returned last, by the node's ID.
    pub after: BTreeMap<String, LogPosition>,
}

/// One status such as `404`, or a class such as `5xx`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Statuses(pub RangeInclusive<u16>);

/// Text that is neither a status nor a class.
#[derive(Debug, thiserror::Error)]
#[error("invalid status {0:?}: use a status such as 404, or a class such as 5xx")]
pub struct InvalidStatus(String);

/// A property by which requests are summed up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum GroupBy {
    /// The path, with `*` in place of segments that look like IDs.
    Path,
    /// The status of the response.
    Status,
}

/// A place in the access log of a node. The default is before its first line.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogPosition {
    /// The checksum of the file's beginning, which stays the same when the log is rotated.
    pub file: Option<u32>,
    /// The bytes before the place.
    pub offset: u64,
}

/// The requests of one site that have the same path or status.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Group {
    /// The site; `None` for requests that have matched none.
    pub site: Option<String>,
    /// The path or the status.
    pub value: String,
}

/// The answer of one node to a [`RequestQuery`].
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RequestPage {
    /// The matching requests, the newest first.
    pub listed: Vec<Request>,
    /// Whether more requests match than are listed.
    pub has_more: bool,
    /// The sum of each group.
    pub groups: BTreeMap<Group, Traffic>,
    /// The end of the access log.
    pub position: LogPosition,
    /// The reason why requests may be missing, as a sentence.
    pub warning: Option<String>,
}

impl Request {
    /// Returns the time until the head of the response.
    pub fn latency(&self) -> Duration {
        Duration::try_from_secs_f64(self.head_ms / 1000.0).unwrap_or_default()
    }

    fn is_in(&self, selection: &Selection) -> bool {
        let is_for_host = match (&selection.names, &self.host) {
            (Names::All, _) => true,
            (Names::Typed(names), Some(host)) => names.iter().any(|name| means_site(name, host)),
            _ => false,
        };
        match &self.service {
            Some(service) if is_for_host => selection.permits(service, self.time),
            Some(service) => selection.has(service, self.site.as_deref(), self.time),
            None => is_for_host && selection.permitted.is_none(),
        }
    }
}

impl RequestQuery {
    /// Returns whether requests with this status are wanted.
    pub fn wants_status(&self, status: u16) -> bool {
        self.statuses.is_empty() || self.statuses.iter().any(|range| range.0.contains(&status))
    }

    fn matches(&self, request: &Request) -> bool {
        self.since.is_none_or(|since| since <= request.time)
            && self.until.is_none_or(|until| request.time < until)
            && self.wants_status(request.status)
            && self
                .slower_than
                .is_none_or(|least| request.latency() >= least)
            && self
                .path
                .as_ref()
                .is_none_or(|path| is_below(&request.path, path))
    }
}

impl RequestPage {
    /// Adds a request if it matches. Requests must be offered from the newest to the oldest.
    pub fn offer(&mut self, request: Request, query: &RequestQuery, selection: &Selection) {
        if !query.matches(&request) || !request.is_in(selection) {
            return;
        }
        if let Some(property) = query.group_by {
            self.sum_up(&request, property);
        }
        if self.listed.len() < query.limit.min(MAX_LISTED) {
            self.listed.push(request);
        } else {
            self.has_more = true;
        }
    }

    /// Returns whether older requests can't change the page any more.
    pub fn is_complete(&self, query: &RequestQuery) -> bool {
        self.has_more && query.group_by.is_none()
    }

    fn sum_up(&mut self, request: &Request, property: GroupBy) {
        let mut group = Group {
            site: request.site.clone(),
            value: match property {
                GroupBy::Path => without_ids(&request.path),
                GroupBy::Status => request.status.to_string(),
            },
        };
        let is_notable = request.failed || request.latency() >= SLOW;
        let room = if is_notable {
            2 * MAX_GROUPS
        } else {
            MAX_GROUPS
        };
        if self.groups.len() >= room && !self.groups.contains_key(&group) {
            "(others)".clone_into(&mut group.value);
        }
        self.groups
            .entry(group)
            .or_default()
            .count(request.latency(), request.failed);
    }
}

/// Adds up the groups of several nodes. Those with the most failures come first, then the slowest.
pub(crate) fn merge_groups<'a>(
    pages: impl Iterator<Item = &'a RequestPage>,
) -> Vec<(Group, Traffic)> {
    let groups: Vec<_> = pages.flat_map(|page| &page.groups).collect();
    let mut slugs = BTreeMap::<_, BTreeSet<&str>>::new();
    for (group, _) in &groups {
        if let Some((parent, slug, _)) = split_at_slug(&group.value) {
            slugs.entry((&group.site, parent)).or_default().insert(slug);
        }
    }

    let mut sums = BTreeMap::<Group, Traffic>::new();
    for (group, traffic) in groups {
        let mut merged = group.clone();
        if let Some((parent, _, rest)) = split_at_slug(&group.value)
            && slugs[&(&group.site, parent)].len() >= MIN_SLUGS
        {
            merged.value = format!("{parent}*{rest}");
        }
        sums.entry(merged).or_default().include(traffic);
    }
    let mut sums: Vec<_> = sums.into_iter().collect();
    sums.sort_by_cached_key(|(_, traffic)| Reverse((traffic.failed, traffic.p99())));
    sums
}

/// Finds the last segment of a path that may be the name of an item, such as `red-shoes`. Returns
/// it with the text before and after it. The first segment is never one, because `*` in its place
/// would stand for the whole site.
fn split_at_slug(path: &str) -> Option<(&str, &str, &str)> {
    let is_slug = |segment: &&str| {
        let has_mark =
            segment.contains(|letter: char| "-_%".contains(letter) || letter.is_ascii_digit());
        has_mark && !segment.contains('.')
    };
    let slug = path.rsplit('/').find(is_slug)?;
    let (parent, rest) = path.rsplit_once(slug)?;
    (parent != "/").then_some((parent, slug, rest))
}

impl FromStr for Statuses {
    type Err = InvalidStatus;

    fn from_str(text: &str) -> Result<Statuses, InvalidStatus> {
        match (
            text.to_lowercase()
                .strip_suffix("xx")
                .map(str::parse::<u16>),
            text.parse(),
        ) {
            (Some(Ok(class @ 1..=5)), _) => Ok(Statuses(class * 100..=class * 100 + 99)),
            (None, Ok(status @ 100..=999)) => Ok(Statuses(status..=status)),
            _ => Err(InvalidStatus(text.to_owned())),
        }
    }
}

fn is_below(path: &str, pattern: &str) -> bool {
    let mut segments = path.split('/');
    let mut wanted = pattern.trim_end_matches('/').split('/');
    wanted.all(|wanted| {
        segments
            .next()
            .is_some_and(|segment| wanted == "*" || wanted == segment)
    })
}

/// Replaces numbers, hashes and UUIDs, so that `/orders/17` and `/orders/18` are one group.
fn without_ids(path: &str) -> String {
    let is_id = |segment: &str| {
        let is_number = !segment.is_empty() && segment.bytes().all(|byte| byte.is_ascii_digit());
        let is_hex = segment
            .bytes()
            .all(|byte| byte.is_ascii_hexdigit() || byte == b'-');
        is_number || (is_hex && segment.len() >= 16)
    };
    let segments = path
        .split('/')
        .map(|segment| if is_id(segment) { "*" } else { segment });
    segments.collect::<Vec<_>>().join("/")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_slugs_below_one_path_are_one_group() {
        let products = (0..MIN_SLUGS).map(|number| format!("/product/shoe-{number}/"));
        let others = ["/product/new", "/api/sign-in", "/api/sign-out"].map(str::to_owned);
        let mut page = RequestPage::default();
        for value in products.chain(others) {
            page.groups
                .insert(Group { site: None, value }, Traffic::default());
        }

        let merged = merge_groups(std::iter::once(&page));
        let paths: Vec<&str> = merged.iter().map(|(group, _)| &*group.value).collect();
        assert_eq!(
            paths,
            [
                "/api/sign-in",
                "/api/sign-out",
                "/product/*/",
                "/product/new"
            ]
        );
    }

    #[test]
    fn the_name_of_a_group_selects_its_requests() {
        let path = "/v2/orders/17/0f8fad5b-d9cb-469f-a165-70867728950e/feed";
        assert_eq!(without_ids(path), "/v2/orders/*/*/feed");
        for pattern in ["/", "/v2/", "/v2/orders/*/*/feed"] {
            assert!(is_below(path, pattern), "{pattern}");
        }
        assert!(!is_below(path, "/v2/order"));
    }

    #[test]
    fn a_scan_of_many_paths_hides_no_failing_one() {
        let query = RequestQuery {
            group_by: Some(GroupBy::Path),
            ..RequestQuery::default()
        };
        let mut page = RequestPage::default();
        for number in 0..=5000 {
            let request = Request {
                path: format!("/p{number}"),
                failed: number == 5000,
                ..Request::default()
            };
            page.offer(request, &query, &Selection::default());
        }
        let groups = merge_groups([&page, &page].into_iter());
        assert_eq!(groups.len(), MAX_GROUPS + 2);
        assert_eq!(
            (groups[0].0.value.as_str(), groups[0].1.failed),
            ("/p5000", 2)
        );
        let total: u64 = groups.iter().map(|(_, traffic)| traffic.requests()).sum();
        assert_eq!(total, 10_002);
    }

    #[test]
    fn a_deploy_key_gets_no_foreign_requests_by_their_host() {
        let selection = Selection {
            names: Names::Typed(vec!["blog.test".to_owned()]),
            permitted: Some([("shop/web".to_owned(), Timestamp::UNIX_EPOCH)].into()),
        };
        for (service, is_seen) in [
            (None, false),
            (Some("blog/web"), false),
            (Some("shop/web"), true),
        ] {
            let request = Request {
                host: Some("blog.test".to_owned()),
                service: service.map(str::to_owned),
                ..Request::default()
            };
            assert_eq!(request.is_in(&selection), is_seen);
        }
    }
}
