//! Sessions of nodes. Only the leader has them, in memory. A new leader starts without any, and
//! gives nodes more time at first.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use api::v1::Problem;

use crate::dispatcher::{LaggingNodes, SessionStreams};

/// How many heartbeats may be missed.
const MAX_MISSED_HEARTBEATS: u32 = 3;
/// The approximate number of heartbeats that the leader receives per second. With many nodes, each
/// sends them less often, because gossip notices failures sooner anyway.
const MAX_HEARTBEATS_PER_SECOND: u64 = 500;
/// After a change of the leader, nodes get this much more time to find the new one.
const ELECTION_GRACE: Duration = Duration::from_secs(10);
/// A clone that has not tried to register for this long is no longer reported.
const CLONE_TIMEOUT: Duration = Duration::from_secs(20);

/// The sessions of all nodes with the leader.
#[derive(Default)]
pub(crate) struct Sessions {
    period: Duration,
    nodes: BTreeMap<String, Session>,
    /// Why nodes were refused that have not registered since.
    refused: BTreeMap<String, String>,
    /// When each clone was last refused, by the ID of the node and the address of the clone.
    clones: BTreeMap<(String, String), Instant>,
    /// Locks of the names and addresses that are being given to nodes.
    reservations: BTreeMap<String, Arc<tokio::sync::Mutex<()>>>,
    drawn: u64,
    lagging_nodes: LaggingNodes,
}

struct Session {
    /// `None` for a node that the previous leader knew and that has not registered yet.
    id: Option<String>,
    /// Where its host is, as the connection has it.
    from: String,
    deadline: Instant,
    /// Its streams, which end with it.
    streams: Arc<SessionStreams>,
}

impl Drop for Session {
    fn drop(&mut self) {
        self.streams.end();
    }
}

impl Session {
    fn awaited(deadline: Instant) -> Self {
        Session {
            id: None,
            from: String::new(),
            deadline,
            streams: Arc::default(),
        }
    }
}

/// A session that has begun.
pub(crate) struct Opened {
    pub(crate) id: String,
    /// What wakes its streams.
    pub(crate) streams: Arc<SessionStreams>,
}

impl Sessions {
    /// Starts again after a change of the leader, with the nodes that were up before.
    pub(crate) fn begin(
        &mut self,
        period: Duration,
        known: impl IntoIterator<Item = String>,
        now: Instant,
    ) {
        self.period = period;
        self.nodes = known
            .into_iter()
            .map(|node| (node, Session::awaited(now)))
            .collect();
        self.extend_all(now);
    }

    /// Sets the interval of heartbeats. It is longer if there are many nodes. A longer interval
    /// applies at once, a shorter one from each node's next heartbeat.
    pub(crate) fn set_period(&mut self, period: Duration) {
        let before = self.grace();
        self.period = period;
        if self.grace() > before {
            self.add_time(self.grace() - before);
        }
    }

    /// How often nodes speak.
    pub(crate) fn period(&self) -> Duration {
        self.period.max(self.round())
    }

    /// The actual interval, depending on the number of nodes.
    pub(crate) fn round(&self) -> Duration {
        Duration::from_secs(self.nodes.len() as u64 / MAX_HEARTBEATS_PER_SECOND)
    }

    /// How long a node may be silent.
    pub(crate) fn grace(&self) -> Duration {
        self.period() * MAX_MISSED_HEARTBEATS
    }

    /// A node registers from this address. Its previous session ends.
    pub(crate) fn open(&mut self, node: &str, from: &str, term: u64, now: Instant) -> Opened {
        self.drawn += 1;
        let id = format!("{term}-{}", self.drawn);
        let streams = Arc::<SessionStreams>::default();
        let session = Session {
            id: Some(id.clone()),
            from: from.to_owned(),
            deadline: now + self.grace(),
            streams: streams.clone(),
        };
        self.nodes.insert(node.to_owned(), session);
        self.refused.remove(node);
        Opened { id, streams }
    }

    /// A node was refused. The reason is shown until it registers. Returns whether the reason is
    /// new.
    pub(crate) fn refuse(&mut self, node: &str, reason: &str) -> bool {
        let known = self.refused.insert(node.to_owned(), reason.to_owned());
        known.as_deref() != Some(reason)
    }

    /// Why nodes were refused.
    pub(crate) fn refused(&self) -> BTreeMap<String, String> {
        self.refused.clone()
    }

    /// Notes that the clone of a node was refused. Returns whether that is news.
    pub(crate) fn note_clone(&mut self, node: &str, from: &str, now: Instant) -> bool {
        self.expire_clones(now);
        let key = (node.to_owned(), from.to_owned());
        self.clones.insert(key, now).is_none()
    }

    /// Stops reporting a clone that has left.
    pub(crate) fn forget_clone(&mut self, node: &str, from: &str) {
        self.clones.remove(&(node.to_owned(), from.to_owned()));
    }

    /// Returns the node's ID and the address for each clone that keeps trying to register.
    pub(crate) fn clones(&mut self, now: Instant) -> Vec<(String, String)> {
        self.expire_clones(now);
        self.clones.keys().cloned().collect()
    }

    fn expire_clones(&mut self, now: Instant) {
        self.clones
            .retain(|_, tried_at| *tried_at + CLONE_TIMEOUT > now);
    }

    /// The lock for a name or address, to hold while it is checked and given to a node.
    pub(crate) fn reservation(&mut self, what: String) -> Arc<tokio::sync::Mutex<()>> {
        self.reservations
            .retain(|_, lock| Arc::strong_count(lock) > 1);
        self.reservations.entry(what).or_default().clone()
    }

    /// The address of the node's session, if it differs from this one and the session is still
    /// active.
    pub(crate) fn other_address(&self, node: &str, from: &str, now: Instant) -> Option<String> {
        let session = self.nodes.get(node)?;
        let goes_on = session.id.is_some() && session.deadline > now;
        (goes_on && session.from != from).then(|| session.from.clone())
    }

    /// Handles a heartbeat from this address. Only the node's own host knows the session ID, so
    /// this is its current address. Returns false if the session has ended, and the node has to
    /// register again.
    pub(crate) fn heartbeat(&mut self, node: &str, id: &str, from: &str, now: Instant) -> bool {
        let deadline = now + self.grace();
        match self.nodes.get_mut(node) {
            Some(session) if session.id.as_deref() == Some(id) => {
                session.deadline = deadline;
                from.clone_into(&mut session.from);
                session.streams.set_heartbeat_requested(false);
                true
            }
            _ => false,
        }
    }

    /// Whether a session is still the one of its node.
    pub(crate) fn holds(&self, node: &str, id: &str) -> bool {
        self.nodes
            .get(node)
            .is_some_and(|session| session.id.as_deref() == Some(id))
    }

    /// The streams of a node's session, if it has one.
    pub(crate) fn streams(&self, node: &str) -> Option<Arc<SessionStreams>> {
        let session = self.nodes.get(node)?;
        session.id.as_ref().map(|_| session.streams.clone())
    }

    /// Returns whether a node is expected to register, and still has time for that.
    pub(crate) fn awaits(&self, node: &str) -> bool {
        self.nodes
            .get(node)
            .is_some_and(|session| session.id.is_none())
    }

    /// The streams of all sessions.
    pub(crate) fn all_streams(&self) -> Vec<Arc<SessionStreams>> {
        let there = self.nodes.values().filter(|session| session.id.is_some());
        there.map(|session| session.streams.clone()).collect()
    }

    /// How many nodes have a session, or are awaited.
    pub(crate) fn expected(&self) -> usize {
        self.nodes.len()
    }

    /// How many nodes have a session.
    pub(crate) fn len(&self) -> usize {
        let there = self.nodes.values().filter(|session| session.id.is_some());
        there.count()
    }

    /// This manager leads no more: all sessions are over.
    pub(crate) fn end(&mut self) {
        self.nodes.clear();
        self.refused.clear();
        self.lagging_nodes = LaggingNodes::default();
    }

    /// Takes out the nodes that were silent too long.
    pub(crate) fn expire(&mut self, now: Instant) -> Vec<String> {
        let gone: Vec<String> = self
            .nodes
            .iter()
            .filter(|(_, session)| session.deadline <= now)
            .map(|(node, _)| node.clone())
            .collect();
        for node in &gone {
            self.nodes.remove(node);
        }
        gone
    }

    /// This manager could not be reached, so all nodes get the same time as after a change of the
    /// leader.
    pub(crate) fn extend_all(&mut self, now: Instant) {
        let deadline = now + self.grace() + ELECTION_GRACE;
        for session in self.nodes.values_mut() {
            session.deadline = deadline;
        }
    }

    /// This manager was held up for this long, and could not receive heartbeats.
    pub(crate) fn add_time(&mut self, late: Duration) {
        for session in self.nodes.values_mut() {
            session.deadline += late;
        }
    }

    /// A node was let in, and is to come.
    pub(crate) fn expect(&mut self, node: &str, now: Instant) {
        let deadline = now + self.grace() + ELECTION_GRACE;
        self.nodes
            .entry(node.to_owned())
            .or_insert(Session::awaited(deadline));
    }

    /// A node that could not be marked as down. It expires again at once, unless it has registered
    /// in the meantime.
    pub(crate) fn suspect(&mut self, node: String, now: Instant) {
        self.nodes.entry(node).or_insert(Session::awaited(now));
    }

    /// Requests a heartbeat from a node that others can't reach. Returns false if that was already
    /// done.
    pub(crate) fn request_heartbeat(&mut self, node: &str) -> bool {
        let Some(session) = self.nodes.get_mut(node) else {
            return false;
        };
        !session.streams.set_heartbeat_requested(true)
    }

    /// Whether a node has not answered such a request yet.
    pub(crate) fn awaits_heartbeat(&self, node: &str) -> bool {
        let session = self.nodes.get(node);
        session.is_some_and(|session| session.streams.is_heartbeat_requested())
    }

    /// Expires a node at once if it has not answered such a request.
    pub(crate) fn expire_now(&mut self, node: &str, now: Instant) {
        if self.awaits_heartbeat(node)
            && let Some(session) = self.nodes.get_mut(node)
        {
            session.deadline = session.deadline.min(now);
        }
    }

    /// Returns for each node the version up to which it has nothing left to program.
    pub(crate) fn covered(&self, looked: u64) -> BTreeMap<String, u64> {
        self.nodes
            .iter()
            .map(|(node, session)| (node.clone(), session.streams.programmed().covered(looked)))
            .collect()
    }

    pub(crate) fn lagging_nodes(&mut self) -> &mut LaggingNodes {
        &mut self.lagging_nodes
    }

    /// The reported problems, with the ID of each node.
    pub(crate) fn problems(&self) -> Vec<(String, Problem)> {
        let of_node = |(node, session): (&String, &Session)| {
            let problems = session.streams.problems().into_iter();
            let problems = problems.map(|problem| (node.clone(), problem));
            problems.collect::<Vec<_>>()
        };
        self.nodes.iter().flat_map(of_node).collect()
    }

    /// A node has left or was removed.
    pub(crate) fn close(&mut self, node: &str) {
        self.nodes.remove(node);
        self.refused.remove(node);
    }
}

#[cfg(test)]
mod tests {
    use super::{ELECTION_GRACE, MAX_MISSED_HEARTBEATS, Sessions};
    use std::time::{Duration, Instant};

    #[test]
    fn changing_the_interval_never_shortens_a_deadline() {
        let second = Duration::from_secs(1);
        let start = Instant::now();
        for (old, new) in [(1, 5), (5, 1)] {
            let mut sessions = Sessions::default();
            sessions.begin(second * old, [], start);
            sessions.open("node", "a", 7, start);
            sessions.set_period(second * new);
            assert!(sessions.expire(start + second * 14).is_empty());
            assert_eq!(sessions.expire(start + second * 15), ["node"]);
        }
    }

    #[test]
    fn a_silent_node_is_gone_after_three_heartbeats_and_a_new_leader_waits_longer() {
        let second = Duration::from_secs(1);
        let start = Instant::now();
        let mut sessions = Sessions::default();
        sessions.begin(second, ["old".to_owned()], start);
        let id = sessions.open("new", "a", 7, start).id;
        assert!(sessions.heartbeat("new", &id, "a", start + second));
        assert!(
            !sessions.heartbeat("old", &id, "a", start),
            "no session yet"
        );
        assert!(
            sessions
                .expire(start + second * (MAX_MISSED_HEARTBEATS + 1) - Duration::from_millis(1))
                .is_empty()
        );
        assert_eq!(
            sessions.expire(start + second * (MAX_MISSED_HEARTBEATS + 1)),
            ["new"]
        );
        assert!(
            !sessions.heartbeat("new", &id, "a", start),
            "it must come again"
        );
        assert_eq!(
            sessions.expire(start + second * MAX_MISSED_HEARTBEATS + ELECTION_GRACE),
            ["old"]
        );
        sessions.expect("young", start - second);
        sessions.extend_all(start);
        let due = start + second * MAX_MISSED_HEARTBEATS + ELECTION_GRACE;
        assert!(sessions.expire(due - Duration::from_millis(1)).is_empty());
        assert_eq!(sessions.expire(due), ["young"], "it never came");
        let late = sessions.open("late", "a", 7, start).id;
        sessions.add_time(second);
        assert!(
            sessions
                .expire(start + second * MAX_MISSED_HEARTBEATS)
                .is_empty()
        );
        assert_eq!(
            sessions.expire(start + second * (MAX_MISSED_HEARTBEATS + 1)),
            ["late"]
        );
        assert!(!sessions.holds("late", &late));
        let again = sessions.open("new", "a", 7, start).id;
        let second_time = sessions.open("new", "a", 7, start).id;
        assert!(
            again != id && sessions.holds("new", &second_time) && !sessions.holds("new", &again)
        );
    }

    #[test]
    fn many_nodes_speak_less_often() {
        let second = Duration::from_secs(1);
        let start = Instant::now();
        let mut sessions = Sessions::default();
        for (nodes, expected) in [(0, 5), (2_999, 5), (3_000, 6), (10_000, 20)] {
            let known = (0..nodes).map(|number| number.to_string());
            sessions.begin(second * 5, known, start);
            assert_eq!(sessions.period(), second * expected, "{nodes} nodes");
        }
        let id = sessions.open("0", "a", 1, start).id;
        assert!(sessions.heartbeat("0", &id, "a", start + second));
        assert!(sessions.expire(start + second * 60).is_empty());
        assert_eq!(sessions.expire(start + second * 61), ["0"]);
    }

    #[test]
    fn a_node_that_is_asked_has_to_speak_soon() {
        let second = Duration::from_secs(1);
        let start = Instant::now();
        let mut sessions = Sessions::default();
        sessions.begin(second * 5, ["awaited".to_owned()], start);
        let dead = sessions.open("dead", "a", 1, start);
        let alive = sessions.open("alive", "b", 1, start);
        for node in ["dead", "alive", "awaited"] {
            assert!(
                sessions.request_heartbeat(node) && !sessions.request_heartbeat(node),
                "{node} is asked once"
            );
        }
        assert!(!sessions.request_heartbeat("nobody") && !sessions.awaits_heartbeat("nobody"));
        assert!(dead.streams.is_heartbeat_requested() && alive.streams.is_heartbeat_requested());
        assert!(sessions.heartbeat("alive", &alive.id, "b", start + second / 2));
        assert!(!sessions.awaits_heartbeat("alive") && sessions.awaits_heartbeat("dead"));
        assert!(sessions.expire(start + second).is_empty());
        for node in ["dead", "alive", "nobody"] {
            sessions.expire_now(node, start + second);
        }
        assert_eq!(sessions.expire(start + second), ["dead"]);
        sessions.open("awaited", "c", 1, start + second);
        sessions.expire_now("awaited", start + second);
        assert!(sessions.expire(start + second * 10).is_empty());
    }

    #[test]
    fn a_node_that_is_on_two_hosts_is_noticed() {
        let second = Duration::from_secs(1);
        let start = Instant::now();
        let mut sessions = Sessions::default();
        sessions.begin(second, ["twin".to_owned()], start);
        let check = |sessions: &Sessions, from: &str, now: Instant, expected: Option<&str>| {
            let other = sessions.other_address("twin", from, now);
            assert_eq!(other.as_deref(), expected, "{from}");
        };
        check(&sessions, "a", start, None);
        let first = sessions.open("twin", "a", 1, start);
        check(&sessions, "a", start + second, None);
        check(&sessions, "b", start + second, Some("a"));
        check(&sessions, "b", start + second * MAX_MISSED_HEARTBEATS, None);
        // Its host has a new address, and continues the session from there.
        assert!(sessions.heartbeat("twin", &first.id, "c", start + second));
        check(&sessions, "c", start + second, None);
        check(&sessions, "a", start + second, Some("c"));
        let moved = sessions.open("twin", "b", 1, start + second * (MAX_MISSED_HEARTBEATS + 1));
        assert!(first.streams.is_over() && !moved.streams.is_over());
    }
}
