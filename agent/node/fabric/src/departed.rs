//! Backends that are gone, and whose connections are kept for a while: some still deliver data, and
//! a host that was taken for dead may not be.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, TcpStream};
use std::time::{Duration, Instant};

use crate::model::Host;

/// How long the last bytes of a drained backend may be on their way.
const LAST_BYTES: Duration = Duration::from_secs(5);
/// How long a backend may deliver to slow clients what it had written before its end: a little
/// longer than its network stays for that.
const DELIVERY: Duration = Duration::from_secs(35);
/// How long the connections of a lost backend are kept at least. Clients send again after 0.2, 0.6,
/// 1.4 and 3 s.
const LOST: Duration = Duration::from_secs(2);
/// How long a host may take to answer.
pub(crate) const ANSWER: Duration = Duration::from_millis(250);
/// How long a host counts as silent: a new leader takes its time before it marks a node as down.
const SILENT: Duration = Duration::from_secs(30);
/// The gossip port, which is open between nodes. A host that refuses the connection is alive, too.
const GOSSIP_PORT: u16 = 7946;

/// The backends that have departed, by their addresses.
#[derive(Debug, Default)]
pub(crate) struct DepartedBackends {
    departures: BTreeMap<IpAddr, Departure>,
    /// Suspected hosts by number, with the time of the last suspicion.
    silent_hosts: BTreeMap<u32, Instant>,
    /// The backends that were draining while their host was silent, with its address. The last
    /// backend of a service stays like this for as long as its host is lost.
    stranded: BTreeMap<IpAddr, Ipv4Addr>,
}

#[derive(Debug, Clone, Copy)]
struct Departure {
    /// When its connections are ended.
    until: Instant,
    /// Its host, which may still be alive and serve. None if that need not be checked.
    host: Option<Ipv4Addr>,
    /// Until when connections are kept that still deliver data.
    delivers: Option<Instant>,
}

/// Backends whose time is over.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Expired {
    /// The backends whose host is gone, so that nothing has told their clients.
    pub(crate) lost: BTreeSet<IpAddr>,
    /// The other backends of which no connection is kept.
    pub(crate) dead: BTreeSet<IpAddr>,
    /// Connections that still deliver data are kept.
    pub(crate) ended: BTreeSet<IpAddr>,
}

impl DepartedBackends {
    /// Notes that these hosts are silent: their backends, if they are removed soon, need not be
    /// dead.
    pub(crate) fn note_silent(&mut self, hosts: &BTreeSet<u32>, now: Instant) {
        self.silent_hosts
            .retain(|_, at| now.duration_since(*at) < SILENT);
        self.silent_hosts
            .extend(hosts.iter().map(|host| (*host, now)));
    }

    /// Notes all backends that are draining now, with their hosts.
    pub(crate) fn note_draining(&mut self, backends: &BTreeMap<IpAddr, &Host>) {
        self.stranded
            .retain(|address, _| backends.contains_key(address));
        for (address, host) in backends {
            if self.silent_hosts.contains_key(&host.number) {
                self.stranded.insert(*address, host.address);
            }
        }
    }

    /// Adds a backend that got no new connections any more. If it was stranded, it delivers
    /// nothing, and the pools of its clients must not hang after a failover.
    pub(crate) fn add_drained(&mut self, address: IpAddr, now: Instant) {
        let departure = match self.stranded.remove(&address) {
            Some(host) => Departure {
                until: now + LOST,
                host: Some(host),
                delivers: None,
            },
            None => Departure {
                until: now + LAST_BYTES,
                host: None,
                delivers: Some(now + DELIVERY),
            },
        };
        self.departures.insert(address, departure);
    }

    /// Adds a backend that served until now, on this host. If the host is not silent, only the
    /// backend has ended, and what it had written is still delivered.
    pub(crate) fn add_lost(&mut self, address: IpAddr, host: &Host, now: Instant) {
        let is_silent = self.silent_hosts.contains_key(&host.number);
        let departure = Departure {
            until: now + LOST,
            host: is_silent.then_some(host.address),
            delivers: (!is_silent).then_some(now + DELIVERY),
        };
        self.departures.insert(address, departure);
    }

    /// Takes out the backends whose time is over. Backends that are `back` keep their connections,
    /// and so do those on hosts that are alive.
    pub(crate) fn take_expired(
        &mut self,
        back: &BTreeSet<IpAddr>,
        now: Instant,
        find_alive: impl FnOnce(BTreeSet<Ipv4Addr>) -> BTreeSet<Ipv4Addr>,
    ) -> Expired {
        self.departures.retain(|address, _| !back.contains(address));
        let is_over = |departure: &Departure| departure.until <= now;
        let hosts: BTreeSet<Ipv4Addr> = self
            .departures
            .values()
            .filter(|departure| is_over(departure))
            .filter_map(|departure| departure.host)
            .collect();
        let alive = if hosts.is_empty() {
            hosts
        } else {
            find_alive(hosts)
        };
        let is_expired = |departure: &Departure| {
            is_over(departure) && !departure.host.is_some_and(|host| alive.contains(&host))
        };
        let expired = self.departures.iter();
        let expired = expired.filter(|(_, departure)| is_expired(departure));
        let (ended, dead): (BTreeMap<_, _>, BTreeMap<_, _>) = expired
            .map(|(address, departure)| (*address, *departure))
            .partition(|(_, departure)| departure.delivers.is_some_and(|until| until > now));
        self.departures
            .retain(|address, _| !dead.contains_key(address));
        for (address, departure) in &ended {
            let until = departure.delivers.unwrap_or(now);
            let departure = Departure {
                until,
                delivers: None,
                ..*departure
            };
            self.departures.insert(*address, departure);
        }
        let (lost, dead): (BTreeMap<_, _>, BTreeMap<_, _>) = dead
            .into_iter()
            .partition(|(_, departure)| departure.host.is_some());
        Expired {
            lost: lost.into_keys().collect(),
            dead: dead.into_keys().collect(),
            ended: ended.into_keys().collect(),
        }
    }
}

/// The hosts that are alive, whatever their daemons do: the kernel answers.
pub(crate) fn find_alive(hosts: BTreeSet<Ipv4Addr>, timeout: Duration) -> BTreeSet<Ipv4Addr> {
    let is_alive = |host: Ipv4Addr| {
        let connected = TcpStream::connect_timeout(&(host, GOSSIP_PORT).into(), timeout);
        connected.map_or_else(|e| e.kind() == ErrorKind::ConnectionRefused, |_| true)
    };
    std::thread::scope(|scope| {
        let threads: Vec<_> = hosts
            .into_iter()
            .map(|host| (host, scope.spawn(move || is_alive(host))))
            .collect();
        let alive = threads
            .into_iter()
            .filter_map(|(host, thread)| thread.join().unwrap_or(false).then_some(host));
        alive.collect()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::samples;

    #[test]
    fn connections_are_kept_while_they_may_be_alive() {
        let address = |last: u8| Ipv4Addr::new(10, 20, 1, last);
        let silent = samples::host(2);
        let other = samples::host(3);
        let check = |ms: u64, back: &[u8], is_alive: bool, dead: &[u8], ended: &[u8]| {
            let start = Instant::now();
            let mut departed = DepartedBackends::default();
            departed.add_drained(address(1).into(), start);
            departed.note_silent(&[silent.number].into(), start);
            departed.add_lost(address(2).into(), &other, start);
            departed.add_lost(address(3).into(), &silent, start);
            let back = back.iter().map(|last| address(*last).into()).collect();
            let now = start + Duration::from_millis(ms);
            let find_alive = |hosts: BTreeSet<Ipv4Addr>| {
                assert_eq!(hosts, [silent.address].into());
                if is_alive { hosts } else { BTreeSet::new() }
            };
            let expired = departed.take_expired(&back, now, find_alive);
            let set = |lasts: &[u8]| lasts.iter().map(|last| address(*last).into()).collect();
            let (lost, dead): (Vec<u8>, Vec<u8>) = dead.iter().partition(|last| **last == 3);
            let expected = Expired {
                lost: set(&lost),
                dead: set(&dead),
                ended: set(ended),
            };
            assert_eq!(expired, expected, "{ms} {back:?} {is_alive}");
            let again = departed.take_expired(&back, now, find_alive);
            assert_eq!(again, Expired::default());
        };
        check(1999, &[], false, &[], &[]);
        check(2000, &[], false, &[3], &[2]);
        check(2000, &[], true, &[], &[2]);
        check(2000, &[2, 3], false, &[], &[]);
        check(5000, &[], true, &[], &[1, 2]);
        check(5000, &[], false, &[3], &[1, 2]);
        check(35_000, &[], false, &[1, 2, 3], &[]);
    }
}
