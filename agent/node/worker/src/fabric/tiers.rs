//! Decides which tasks of a service are near. The kernel and the HTTP proxy both go by this.

use std::collections::BTreeMap;
use std::time::Duration;

use model::{EndpointState, ServiceEndpoints};

use super::AssignedState;

/// Nodes share a tier if their round trips differ by at most this, plus an eighth of the shorter
/// one. So all nodes of a LAN do, and those of a city.
const NEAR: Duration = Duration::from_millis(15);

/// The tier of each node that has a ready task of a service, by node ID. The nearest have 0.
pub(super) struct Tiers<'a>(BTreeMap<&'a str, u8>);

impl Tiers<'_> {
    /// Returns the tier of the tasks on a node.
    pub(super) fn of(&self, node_id: &str) -> u8 {
        self.0.get(node_id).copied().unwrap_or(0)
    }
}

impl AssignedState {
    /// Sorts the nodes of a service into tiers. A node whose round trip is unknown counts as near.
    pub(super) fn tiers<'a>(&self, service: &'a ServiceEndpoints, own_id: &str) -> Tiers<'a> {
        let round_trip = |node_id: &str| match self.hints.round_trips.get(node_id) {
            Some(round_trip) if !service.balance_evenly => *round_trip,
            _ => Duration::ZERO,
        };
        let tasks = service.endpoints.iter();
        let mut nodes: Vec<&str> = tasks
            .filter(|task| task.state() == EndpointState::Ready)
            .map(|task| task.node_id.as_str())
            .collect();
        nodes.sort_by_key(|node_id| round_trip(node_id));

        let mut tiers = BTreeMap::new();
        let mut tier = u8::from(service.prefer_local);
        let mut nearest_of_tier = nodes
            .first()
            .map_or(Duration::ZERO, |first| round_trip(first));
        for node_id in nodes {
            if round_trip(node_id) > nearest_of_tier + NEAR + nearest_of_tier / 8 {
                tier = tier.saturating_add(1);
                nearest_of_tier = round_trip(node_id);
            }
            let is_preferred = service.prefer_local && node_id == own_id;
            tiers.insert(node_id, if is_preferred { 0 } else { tier });
        }
        Tiers(tiers)
    }
}

#[cfg(test)]
mod tests {
    use model::Endpoint;

    use super::*;

    /// The first node is this one if its round trip is 0.
    fn check(round_trips_ms: &[u64], change: fn(&mut ServiceEndpoints), expected: &[u8]) {
        let mut assigned = AssignedState::default();
        let mut service = ServiceEndpoints::default();
        for (index, ms) in round_trips_ms.iter().enumerate() {
            let node_id = format!("n{index}");
            let round_trips = &mut assigned.hints.round_trips;
            round_trips.insert(node_id.clone(), Duration::from_millis(*ms));
            service.endpoints.push(Endpoint {
                node_id,
                state: EndpointState::Ready.into(),
                ..Endpoint::default()
            });
        }
        change(&mut service);
        let tiers = assigned.tiers(&service, "n0");
        let nodes = service.endpoints.iter().map(|task| tiers.of(&task.node_id));
        assert_eq!(nodes.collect::<Vec<_>>(), expected, "{round_trips_ms:?}");
    }

    #[test]
    fn nodes_are_grouped_by_their_distance() {
        check(&[0, 0, 9], |_| {}, &[0, 0, 0]);
        check(&[0, 220, 100, 2], |_| {}, &[0, 2, 1, 0]);
        check(&[160, 220, 180], |_| {}, &[0, 1, 0]);
        check(
            &[0, 220, 100],
            |service| service.balance_evenly = true,
            &[0, 0, 0],
        );
        check(
            &[0, 0, 100],
            |service| service.prefer_local = true,
            &[0, 1, 2],
        );
    }
}
