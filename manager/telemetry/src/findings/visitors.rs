//! Keeps a single visitor from raising an alert with requests that are slow or fail.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::Duration;

use connections::Client;
use jiff::Timestamp;

use crate::query::{Names, Query, Selection};
use crate::reply::Reply;
use crate::requests::RequestQuery;

/// The number of requests that each node lists.
const SAMPLE: usize = 1000;

/// The slow or failed requests that make a finding a problem.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct BadRequests {
    pub(super) site: String,
    pub(super) since: Timestamp,
    /// `None` for requests that have failed.
    pub(super) slower_than: Option<Duration>,
    /// How many times more of them there are than a problem needs, rounded down.
    pub(super) excess: u64,
}

impl BadRequests {
    /// Returns the query for the newest of them. A request of any status may have failed.
    pub(super) fn query(&self) -> Query {
        Query {
            selection: Selection {
                names: Names::Site(self.site.clone()),
                permitted: None,
            },
            requests: Some(RequestQuery {
                since: Some(self.since),
                slower_than: self.slower_than,
                limit: SAMPLE,
                ..RequestQuery::default()
            }),
            ..Query::default()
        }
    }

    /// Returns whether less than half of what a problem needs is left without the busiest visitor.
    /// It is false if the reply has no addresses, so that a doubt hides no problem.
    pub(super) fn are_from_one_visitor(&self, reply: &Reply) -> bool {
        let mut requests = reply.requests();
        requests.retain(|(_, request)| request.failed || self.slower_than.is_some());

        let mut counts = HashMap::<Client, u64>::new();
        for (_, request) in &requests {
            if let Some(Ok(address)) = request.client.as_deref().map(str::parse::<IpAddr>) {
                *counts.entry(address.into()).or_default() += 1;
            }
        }

        let total = requests.len() as u64;
        let of_others = total - counts.into_values().max().unwrap_or(0);
        2 * of_others * self.excess.max(1) < total
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reply::{NodeResponse, QueryResponse};
    use crate::requests::Request;

    fn reply(clients: &[(Option<&str>, usize)]) -> Reply {
        let mut answer = QueryResponse::default();
        for (client, count) in clients {
            let request = Request {
                client: client.map(str::to_owned),
                failed: true,
                ..Request::default()
            };
            answer.requests.listed.extend(vec![request; *count]);
        }

        Reply {
            nodes: vec![NodeResponse {
                id: "n".to_owned(),
                name: "node1".to_owned(),
                answer,
            }],
            ..Reply::default()
        }
    }

    #[test]
    fn a_visitor_is_blamed_if_the_others_alone_would_be_no_problem() {
        let [first, second] = [Some("192.0.2.1"), Some("192.0.2.2")];
        let one_network = [(Some("2001:db8::1"), 50), (Some("2001:db8::2"), 50)];

        for (clients, excess, expected) in [
            (&[(first, 100)][..], 100, true),
            (&[(first, 90), (second, 10)], 2, true),
            (&[(first, 90), (second, 10)], 100, false),
            (&[(first, 50), (second, 50)], 1, false),
            (&one_network, 1, true),
            (&[(None, 100)], 1, false),
            (&[], 1, false),
        ] {
            let requests = BadRequests {
                site: "shop.test".to_owned(),
                since: Timestamp::UNIX_EPOCH,
                slower_than: None,
                excess,
            };
            let found = requests.are_from_one_visitor(&reply(clients));
            assert_eq!(found, expected, "{clients:?}, {excess}");
        }
    }
}
