//! The two sides of a release behind one virtual address.

use super::*;
use crate::{Caller, Standby};

const WEB: &str = "10.20.0.9:80";

impl Cluster {
    fn enter(&mut self, host: u32, container: &str, revision: &str, address: &str) {
        let caller = Caller {
            revision: revision.to_owned(),
            addresses: [address.parse().unwrap()].into(),
        };
        self.on(host, |plane, _| plane.enter(container, caller).unwrap());
    }

    /// Gives `web` a standby side for the tasks of one revision.
    fn stand_by(&mut self, revision: &str, backends: &[(&str, u32, &str)]) {
        let backends = backends.iter().map(|(name, host, address)| {
            let backend = samples::backend(*host, true, &[("front", address)]);
            ((*name).to_owned(), backend)
        });
        self.fabric.services.get_mut("web").unwrap().standby = Standby {
            callers: [revision.to_owned()].into(),
            backends: backends.collect(),
            starting: BTreeMap::new(),
        };
        self.program();
    }
}

#[test]
fn a_task_calls_its_own_side_and_everybody_else_the_current_one() {
    let Some(mut cluster) = Cluster::new() else {
        return;
    };
    let (old, old_address) = cluster.endpoint(1, "old", "front");
    let (new, new_address) = cluster.endpoint(2, "new", "front");
    let (old_caller, old_caller_address) = cluster.endpoint(2, "old-caller", "front");
    let (new_caller, new_caller_address) = cluster.endpoint(1, "new-caller", "front");
    let (other, _) = cluster.endpoint(1, "other", "front");
    let _echos = [Echo::start(&old, "old", 80), Echo::start(&new, "new", 80)];
    cluster.enter(2, "old-caller", "shop.1", &old_caller_address);
    cluster.web(&[("old", 1, &old_address, true)]);

    // The new side has no backend yet, and doesn't fall back to the old one.
    cluster.stand_by("shop.2", &[]);
    cluster.enter(1, "new-caller", "shop.2", &new_caller_address);
    let error = dial(&new_caller, WEB, Duration::from_millis(300)).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::TimedOut);

    cluster.stand_by("shop.2", &[("new", 2, &new_address)]);
    assert_eq!(ask_names(&new_caller, WEB), ["new"]);
    assert_eq!(ask_names(&old_caller, WEB), ["old"]);
    assert_eq!(ask_names(&other, WEB), ["old"]);
    assert_eq!(ask_names(&cluster.client, "192.0.2.3:8080"), ["old"]);

    cluster.web(&[("new", 2, &new_address, true)]);
    cluster.stand_by("shop.1", &[("old", 1, &old_address)]);
    assert_eq!(ask_names(&new_caller, WEB), ["new"]);
    assert_eq!(ask_names(&old_caller, WEB), ["old"]);
    assert_eq!(ask_names(&other, WEB), ["new"]);
    assert_eq!(ask_names(&cluster.client, "192.0.2.3:8080"), ["new"]);

    // The next task with this address must not inherit the side.
    cluster.on(2, |plane, _| plane.leave("old-caller").unwrap());
    assert_eq!(ask_names(&old_caller, WEB), ["new"]);
    cluster.enter(2, "ended", "shop.1", &old_caller_address);
    cluster.enter(2, "heir", "blog.1", &old_caller_address);
    assert_eq!(ask_names(&old_caller, WEB), ["new"]);

    cluster.end(&["old", "new", "old-caller", "new-caller", "other"]);
}
