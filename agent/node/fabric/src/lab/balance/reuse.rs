//! Addresses that a host gives to a new task right after their last user has ended.

use super::*;

#[test]
fn a_task_is_reached_at_the_address_of_one_that_has_just_ended() {
    let Some(mut cluster) = Cluster::new() else {
        return;
    };
    let (one, address) = cluster.endpoint(1, "one", "front");
    let (near, _) = cluster.endpoint(1, "near", "front");
    let (far, _) = cluster.endpoint(2, "far", "front");
    let _echo = Echo::start(&one, "heir", 80);

    for (ended, is_starting) in [("first", true), ("second", false)] {
        cluster.fabric.services.remove("api");
        cluster.web(&[(ended, 1, &address, true)]);
        cluster.on(1, |plane, _| plane.withdraw(ended).unwrap());
        cluster.web(&[]);

        let heir = samples::backend(1, true, &[("front", &address)]);
        let mut api = samples::service(&[("front", "10.20.0.10")], &[], "front", &[("heir", heir)]);
        if is_starting {
            api.starting = std::mem::take(&mut api.backends);
        }
        cluster.fabric.services.insert("api".to_owned(), api);
        cluster.program();

        for caller in [&near, &far] {
            assert_eq!(ask_names(caller, "10.20.0.10:80"), ["heir"], "{ended}");
            assert_eq!(
                ask_names(caller, &format!("{address}:80")),
                ["heir"],
                "{ended}"
            );

            // The callers of the service that has ended must not reach the new one.
            let error = dial(caller, "10.20.0.9:80", wait::timeout()).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::ConnectionRefused, "{ended}");
        }
    }
    cluster.end(&["one", "near", "far"]);
}
