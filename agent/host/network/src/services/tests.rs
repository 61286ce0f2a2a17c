use std::collections::BTreeSet;

use jiff::Timestamp;

use super::service::{self, Replica, Role};
use crate::model::Endpoint;
use crate::resolver::sample_endpoint;

/// Plays steps of the form (second, endpoints, routes). An endpoint is the last byte of its
/// address, the name of its replica, and its state. A route is an address, its targets, and `!` if
/// connections wait.
#[track_caller]
fn check(steps: &[(i64, &str, &str)]) {
    let mut services = Vec::new();
    for (second, present, expected) in steps {
        let words: Vec<&str> = present.split_whitespace().chain(["9z:stranger"]).collect();
        let endpoint =
            |word: &&str| sample_endpoint(word, "blue", &format!("10.1.0.{}", &word[..1]), &[]);
        let endpoints: Vec<_> = words.iter().map(endpoint).collect();
        let replicas = endpoints.iter().filter_map(|endpoint| {
            let state = &endpoint.id[3..];
            Some(Replica {
                endpoint,
                service: "app".to_owned(),
                name: endpoint.id[1..2].to_owned(),
                aliases: Vec::new(),
                role: match state {
                    "stranger" => return None,
                    "standby" => Role::Standby,
                    "leaving" => Role::Leaving,
                    _ => Role::Serving,
                },
                is_healthy: state != "unhealthy",
            })
        });
        let replicas: Vec<_> = replicas.collect();
        let ports_of = |endpoint: &Endpoint| {
            let mut ports = BTreeSet::from([80, 40_000 + u16::from(endpoint.ip.octets()[3])]);
            ports.retain(|_| !endpoint.id.ends_with("closed"));
            ports
        };
        let now = Timestamp::from_second(*second).unwrap();
        service::update(&mut services, &endpoints, &replicas, &ports_of, now);

        let mut routes = Vec::new();
        for ip in services[0].addresses.keys() {
            let route = services[0].route(*ip);
            let targets: String = route
                .targets
                .iter()
                .map(|ip| ip.octets()[3].to_string())
                .collect();
            let held = if route.held.is_empty() { "" } else { "!" };
            routes.push(format!("{}>{targets}{held}", ip.octets()[3]));
        }
        assert_eq!(routes.join(" "), *expected, "{present} at {second}");
    }
    service::update(
        &mut services,
        &[],
        &[],
        &|_| BTreeSet::new(),
        Timestamp::MAX,
    );
    assert_eq!(services, [], "an empty network remembers nothing");
}

#[test]
fn an_address_follows_its_replica_through_a_trial_and_an_update() {
    check(&[
        (0, "2a:up 3b:up", "2>2 3>3"),
        (1, "2a:up 3b:up 4a:standby", "2>2 3>3 4>2"),
        (2, "2a:leaving 3b:up 4a:up", "2>4 3>3 4>4"),
        (3, "2a:up 3b:up 4a:standby", "2>2 3>3 4>2"),
        (4, "3b:up 4a:up", "2>4 3>3 4>4"),
        (5, "2z:stranger 4a:up", "3>4 4>4"),
    ]);
}

#[test]
fn a_replica_gets_connections_when_no_other_is_more_ready() {
    check(&[
        (0, "2a:up 3b:up 4c:closed", "2>2 3>3 4>23"),
        (1, "2a:up 3b:up 4c:unhealthy", "2>2 3>3 4>23"),
        (2, "4c:unhealthy 5d:closed", "2>4 3>4 4>4 5>4"),
        (3, "4c:up 5d:up", "2>45 3>45 4>4 5>5"),
    ]);
}

#[test]
fn connections_wait_during_a_restart_but_not_for_ever() {
    check(&[
        (0, "2a:up", "2>2"),
        (1, "2a:leaving", "2>!"),
        (2, "", "2>!"),
        (7, "", "2>"),
        (8, "2a:closed", "2>2!"),
        (60, "2a:closed", "2>2"),
    ]);
}
