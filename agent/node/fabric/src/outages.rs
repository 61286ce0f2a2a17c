//! Services that lost their last backend a moment ago: it has died, or gives way to others. New
//! connections to them are not refused: their packets are dropped, so clients try again, and the
//! next backend answers. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::time::{Duration, Instant};

use crate::model::{Backend, Fabric};

/// How long no connection is refused. Clients try again after 1 and 3 s, and it takes no longer to
/// start a task whose image is there.
const GRACE_PERIOD: Duration = Duration::from_secs(4);

/// The services that lost their last backend a moment ago.
#[derive(Debug, Default)]
pub(crate) struct Outages {
    by_service: BTreeMap<String, Outage>,
}

#[derive(Debug)]
struct Outage {
    last_backends: BTreeMap<String, Backend>,
    until: Instant,
}

impl Outages {
    /// Adds the services that a change leaves without backends, and removes those that have some
    /// again.
    pub(crate) fn update(&mut self, before: &Fabric, after: &Fabric, now: Instant) {
        self.by_service.retain(|id, outage| {
            let service = after.services.get(id);
            now < outage.until && service.is_some_and(|service| service.backends.is_empty())
        });
        for (id, service) in &after.services {
            let backends = before.services.get(id).map(|before| &before.backends);
            if service.backends.is_empty()
                && let Some(last) = backends.filter(|backends| !backends.is_empty())
            {
                let outage = Outage {
                    last_backends: last.clone(),
                    until: now + GRACE_PERIOD,
                };
                self.by_service.insert(id.clone(), outage);
            }
        }
    }

    /// Gives those services their last backends back, unless another backend has got one of their
    /// addresses. Returns the addresses of these: packets to them are to be dropped.
    pub(crate) fn restore_backends(
        &self,
        fabric: &mut Fabric,
        in_use: &BTreeSet<IpAddr>,
        now: Instant,
    ) -> BTreeSet<Ipv4Addr> {
        let is_reused = |address: &Ipv4Addr| in_use.contains(&IpAddr::V4(*address));

        let mut addresses = BTreeSet::new();
        for (id, outage) in self
            .by_service
            .iter()
            .filter(|(_, outage)| now < outage.until)
        {
            let service = fabric.services.get_mut(id);
            if let Some(service) = service.filter(|service| service.backends.is_empty()) {
                service.backends.clone_from(&outage.last_backends);
                service
                    .backends
                    .retain(|_, backend| !backend.addresses.values().any(is_reused));

                let last = service.backends.values();
                addresses.extend(last.flat_map(|backend| backend.addresses.values()));
            }
        }
        addresses
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::samples;

    /// The sample without some backends.
    fn without(gone: &[&str]) -> Fabric {
        let mut fabric = samples::three_hosts();
        for service in fabric.services.values_mut() {
            let backends = &mut service.backends;
            backends.retain(|name, _| !gone.contains(&name.as_str()));
        }
        fabric
    }

    #[test]
    fn a_service_without_backends_keeps_the_last_ones_for_a_while() {
        fn check(changes: &[&[&str]], after: u64, expected: &[&str]) {
            let mut outages = Outages::default();
            let start = Instant::now();
            let mut before = without(&[]);
            for gone in changes {
                let next = without(gone);
                outages.update(&before, &next, start);
                before = next;
            }
            let now = start + Duration::from_secs(after);
            let found = outages.restore_backends(&mut before, &BTreeSet::new(), now);
            let found: Vec<String> = found.iter().map(ToString::to_string).collect();
            assert_eq!(found, expected, "{changes:?} {after}");
            let addresses = before.services.values().flat_map(|s| s.backends.values());
            let addresses: BTreeSet<String> = addresses
                .flat_map(|backend| backend.addresses.values().map(ToString::to_string))
                .collect();
            assert!(found.iter().all(|address| addresses.contains(address)));
        }
        let all: &[&str] = &["web1", "web2", "web3"];
        check(&[], 0, &[]);
        check(&[&["web1"]], 0, &[]);
        check(&[all], 0, &["10.20.1.2", "10.20.1.3", "10.20.2.2"]);
        check(&[&["web1"], all], 0, &["10.20.1.3", "10.20.2.2"]);
        // The second fabric without backends changes nothing.
        check(&[&["web1", "web2"], all, all], 3, &["10.20.1.3"]);
        check(&[all], 4, &[]);
        check(&[all, &["web1", "web2"]], 0, &[]);
    }
}
