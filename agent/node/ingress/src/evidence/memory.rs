//! Remembers which kinds of requests have worked, and for whom.
//!
//! Requests are of one *kind* if they have the same method, path and names of parameters. All parts
//! with a digit count as equal, because they are usually IDs.
//!
//! A visitor chooses the IDs, values and headers, and can choose some that every version fails. So
//! its failure only weighs more than that of a stranger if the very same request has worked for it
//! several times. Once is not enough, because a link in a mail may fail when it is used again.
//!
//! All services share one table of hashes with a fixed size, so visitors can't make it grow. A new
//! entry may replace an old one. That only makes a failure doubtful, and then a probe decides.

use std::hash::{BuildHasher, Hash, Hasher, RandomState};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use connections::Client;
use foldhash::quality::FixedState;
use http::{Method, Request};
use hyper::body::Body;

use super::visitors::Reputation;

const SLOTS: usize = 1 << 17;
/// Each slot has the upper half of a fact's hash, and a value in its lower half.
static TABLE: [AtomicU64; SLOTS] = [const { AtomicU64::new(0) }; SLOTS];
const VALUE_BITS: u64 = 0xffff_ffff;

/// The value of [`Fact::UsedBy`] if there was more than one visitor.
const SEVERAL: u64 = 0;
const MINUTE_MS: u64 = 60_000;
/// The most requests of one kind that are remembered for one visitor. Two that get the same place
/// replace each other, so this is far more than the pages that a person goes back to.
const PLACES: u32 = 256;

/// How often a request must have worked before it is expected to work again.
const REPETITIONS: u64 = 3;
/// The lower bits of the value of [`Fact::WorkedFor`], which count up to [`REPETITIONS`].
const COUNT_BITS: u64 = 0b11;

/// What matters of a request here.
#[derive(Debug)]
pub(crate) struct Visit<'a> {
    pub(crate) method: &'a Method,
    pub(crate) path: &'a str,
    pub(crate) query: Option<&'a str>,
    pub(crate) visitor: Client,
    pub(crate) fingerprint: Option<Fingerprint>,
}

/// A hash of all that a visitor has sent in a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Fingerprint(u32);

impl Fingerprint {
    /// Returns `None` if the request has a body, which is not known yet.
    pub(crate) fn of(request: &Request<impl Body>, is_secure: bool) -> Option<Fingerprint> {
        static HASHER: LazyLock<FixedState> = LazyLock::new(secret_hasher);
        if !request.body().is_end_stream() {
            return None;
        }

        let mut hasher = HASHER.build_hasher();
        let uri = request.uri();
        let authority = uri.authority().map(|authority| authority.as_str());
        (
            is_secure,
            request.version(),
            authority,
            uri.path(),
            uri.query(),
        )
            .hash(&mut hasher);
        for (name, value) in request.headers() {
            (name.as_str(), value.as_bytes()).hash(&mut hasher);
        }
        Some(Fingerprint(hasher.finish() as u32))
    }

    fn fact(self, visitor: u64) -> Fact {
        Fact::WorkedFor {
            visitor,
            place: self.0 % PLACES,
        }
    }

    /// The place tells the bits that are left out here.
    fn value(self) -> u64 {
        u64::from(self.0) & !COUNT_BITS
    }
}

/// Tells one task from all others of this process. The default is a new one.
#[derive(Clone, Copy, Debug, Hash)]
pub(super) struct TaskNumber(u64);

impl Default for TaskNumber {
    fn default() -> TaskNumber {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        TaskNumber(NEXT.fetch_add(1, Relaxed))
    }
}

fn secret_hasher() -> FixedState {
    FixedState::with_seed(RandomState::new().hash_one(()))
}

/// Something that can be known about a kind of request.
#[derive(Clone, Copy, Hash)]
enum Fact {
    Worked,
    WasSlow,
    /// The value is the fingerprint of a request that has worked for the visitor with this hash,
    /// and in its [`COUNT_BITS`] how often.
    WorkedFor {
        visitor: u64,
        place: u32,
    },
    WorkedAt(TaskNumber),
    /// The value is the hash of the only visitor for whom it has worked in this minute.
    UsedBy {
        minute: u64,
    },
}

/// One service's view of the table.
#[derive(Debug)]
pub(super) struct Memory {
    hasher: FixedState,
}

impl Default for Memory {
    fn default() -> Memory {
        Memory {
            hasher: secret_hasher(),
        }
    }
}

impl Memory {
    /// Notes a request that has worked at a task. `now` is a time of [`crate::clock`].
    pub(super) fn remember(&self, visit: &Visit<'_>, task: TaskNumber, was_slow: bool, now: u64) {
        let kind = self.kind_of(visit);
        let visitor = self.visitor_of(visit);
        self.set(kind, Fact::Worked, 0);
        self.set(kind, Fact::WorkedAt(task), 0);
        if let Some(fingerprint) = visit.fingerprint {
            let count = REPETITIONS.min(self.successes(kind, visitor, fingerprint) + 1);
            self.set(kind, fingerprint.fact(visitor), fingerprint.value() | count);
        }
        if was_slow {
            self.set(kind, Fact::WasSlow, 0);
        }

        let used_by = Fact::UsedBy {
            minute: now / MINUTE_MS,
        };
        match self.get(kind, used_by) {
            None => self.set(kind, used_by, visitor),
            Some(other) if other != visitor => self.set(kind, used_by, SEVERAL),
            Some(_) => {}
        }
    }

    /// Returns how much it would mean if this request failed at a task.
    pub(super) fn reputation(&self, visit: &Visit<'_>, task: TaskNumber, now: u64) -> Reputation {
        let kind = self.kind_of(visit);
        let visitor = self.visitor_of(visit);
        let is_repeated = visit
            .fingerprint
            .is_some_and(|fingerprint| self.successes(kind, visitor, fingerprint) == REPETITIONS);
        let had_others = |minute| {
            let user = self.get(kind, Fact::UsedBy { minute });
            user.is_some_and(|user| user != visitor)
        };
        let minute = now / MINUTE_MS;
        // A task that has served it before may now refuse only this visitor, as a rate limit does.
        let has_worked_here = self.get(kind, Fact::WorkedAt(task)).is_some();

        if self.get(kind, Fact::Worked).is_none() {
            Reputation::UnknownRequest
        } else if !is_repeated {
            Reputation::Newcomer
        } else if has_worked_here || had_others(minute) || had_others(minute.saturating_sub(1)) {
            Reputation::Regular
        } else {
            Reputation::OnlyUser
        }
    }

    /// Whether a request of this kind has worked before.
    pub(super) fn has_worked(&self, visit: &Visit<'_>) -> bool {
        self.get(self.kind_of(visit), Fact::Worked).is_some()
    }

    /// Whether a good answer to a request of this kind has been slow.
    pub(super) fn was_slow(&self, visit: &Visit<'_>) -> bool {
        self.get(self.kind_of(visit), Fact::WasSlow).is_some()
    }

    /// Returns how often this very request has worked for a visitor, up to [`REPETITIONS`].
    fn successes(&self, kind: u64, visitor: u64, fingerprint: Fingerprint) -> u64 {
        self.get(kind, fingerprint.fact(visitor))
            .filter(|value| value & !COUNT_BITS == fingerprint.value())
            .map_or(0, |value| value & COUNT_BITS)
    }

    fn kind_of(&self, visit: &Visit<'_>) -> u64 {
        let mut hasher = self.hasher.build_hasher();
        visit.method.hash(&mut hasher);

        let mut add = |part: &[u8]| {
            let is_id = part.iter().any(u8::is_ascii_digit);
            (!is_id).then_some(part).hash(&mut hasher);
        };
        for segment in visit.path.as_bytes().split(|byte| *byte == b'/') {
            add(segment);
        }
        if let Some(query) = visit.query {
            for parameter in query.split('&') {
                let name = parameter.split('=').next().unwrap_or(parameter);
                add(name.as_bytes());
            }
        }
        hasher.finish()
    }

    fn visitor_of(&self, visit: &Visit<'_>) -> u64 {
        (self.hasher.hash_one(visit.visitor) & VALUE_BITS).max(SEVERAL + 1)
    }

    fn get(&self, kind: u64, fact: Fact) -> Option<u64> {
        let (slot, tag) = self.slot(kind, fact);
        let entry = slot.load(Relaxed);
        (entry & !VALUE_BITS == tag).then_some(entry & VALUE_BITS)
    }

    fn set(&self, kind: u64, fact: Fact, value: u64) {
        let (slot, tag) = self.slot(kind, fact);
        // Most facts are known already, and a write would take the slot from other threads' caches.
        if slot.load(Relaxed) != tag | value {
            slot.store(tag | value, Relaxed);
        }
    }

    fn slot(&self, kind: u64, fact: Fact) -> (&'static AtomicU64, u64) {
        let hash = self.hasher.hash_one((kind, fact));
        (&TABLE[hash as usize % SLOTS], hash & !VALUE_BITS)
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use super::*;

    fn visit<'a>(method: &'a Method, target: &'a str, visitor: u8) -> Visit<'a> {
        let mut parts = target.split('?');
        let request = Request::get(target).body(String::new()).unwrap();
        Visit {
            method,
            path: parts.next().unwrap(),
            query: parts.next(),
            visitor: IpAddr::from([192, 0, 2, visitor]).into(),
            fingerprint: Fingerprint::of(&request, false),
        }
    }

    #[test]
    fn a_request_is_like_those_that_differ_only_in_ids_and_values() {
        use Reputation::{Newcomer, OnlyUser, Regular, UnknownRequest};
        let memory = Memory {
            hasher: FixedState::with_seed(1),
        };
        let [old, new] = [0, 1].map(TaskNumber);
        for (target, visitor, times) in [
            ("/orders/17?tab=open", 1, 3),
            ("/confirm?token=a", 1, 2),
            ("/", 1, 9),
            ("/", 2, 1),
        ] {
            for _ in 0..times {
                memory.remember(&visit(&Method::GET, target, visitor), old, false, 0);
            }
        }

        for (method, target, visitor, minutes, expected) in [
            (Method::GET, "/orders/17?tab=open", 1, 0, OnlyUser),
            (Method::GET, "/orders/17?tab=paid", 1, 0, Newcomer),
            (Method::GET, "/orders/a81f?tab=open", 1, 0, Newcomer),
            (Method::GET, "/orders/17?tab=open", 2, 0, Newcomer),
            (Method::PUT, "/orders/17?tab=open", 1, 0, UnknownRequest),
            (Method::GET, "/orders/all?tab=open", 1, 0, UnknownRequest),
            (Method::GET, "/confirm?token=a", 1, 0, Newcomer),
            (Method::GET, "/?debug", 1, 0, UnknownRequest),
            (Method::GET, "/", 1, 1, Regular),
            (Method::GET, "/", 1, 2, OnlyUser),
        ] {
            let found =
                memory.reputation(&visit(&method, target, visitor), new, minutes * MINUTE_MS);
            assert_eq!(found, expected, "{method} {target}");
        }

        let repeated = visit(&Method::GET, "/orders/17?tab=open", 1);
        assert_eq!(memory.reputation(&repeated, old, 0), Regular);
    }
}
