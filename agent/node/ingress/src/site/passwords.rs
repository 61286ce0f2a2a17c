//! Basic authentication (RFC 7617).
//!
//! bcrypt is slow on purpose, so correct passwords are remembered. That must not make guessing
//! faster: a visitor gets no answer, not even from memory, while one of its attempts is still being
//! checked. Attempts are checked one at a time, and visitors take turns.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use connections::Client;
use http::HeaderValue;
use ring::digest::{SHA256, digest};
use tokio::time::timeout;

use crate::mutex::lock;

/// How long an attempt waits for the earlier ones of its visitor, and then for those of others.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(5);
/// When so many logins are remembered, all are forgotten.
const MOST_LOGINS: usize = 10_000;

type CheckQueue = tokio::sync::Mutex<()>;

#[derive(Debug)]
pub(crate) struct Passwords {
    /// The bcrypt hash of each user.
    pub(crate) users: BTreeMap<String, String>,
    accepted: Arc<Mutex<HashSet<Login>>>,
    /// The queue of each visitor that has attempts under way.
    queues: Mutex<HashMap<Client, Weak<CheckQueue>>>,
    /// The turn to check a password. One is checked at a time, so guessing takes at most one
    /// processor.
    queue: Arc<CheckQueue>,
}

/// A visitor, and a salted digest of the name and the password that it has sent.
type Login = (Client, Vec<u8>);

/// Why a request is not let in.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// The credentials are missing or wrong.
    Wrong,
    /// The credentials could not be checked in time.
    Busy,
}

impl Passwords {
    pub(super) fn new(users: BTreeMap<String, String>) -> Self {
        Passwords {
            users,
            accepted: Arc::default(),
            queues: Mutex::default(),
            queue: Arc::default(),
        }
    }

    /// Returns the user, if an `Authorization` header has the right password.
    pub(crate) async fn check(
        &self,
        visitor: IpAddr,
        header: Option<&HeaderValue>,
    ) -> Result<String, Refusal> {
        let (user, password) = header.and_then(credentials).ok_or(Refusal::Wrong)?;
        let is_user = self.users.contains_key(&user);
        // An unknown user takes as long as a known one.
        let hash = self.users.get(&user).or(self.users.values().next());
        let hash = hash.ok_or(Refusal::Wrong)?.clone();
        let salted = digest(&SHA256, format!("{hash}{user}:{password}").as_bytes());
        let login = (Client::from(visitor), salted.as_ref().to_vec());

        let own_turn = timeout(QUEUE_TIMEOUT, self.queue_of(login.0).lock_owned());
        let own_turn = own_turn.await.map_err(|_| Refusal::Busy)?;
        if lock(&self.accepted).contains(&login) {
            return Ok(user);
        }
        let queue = self.queue.clone();
        let accepted = self.accepted.clone();
        // In a task of its own, so that a visitor who hangs up still pays for the attempt.
        let checking = tokio::spawn(async move {
            let _own_turn = own_turn;
            let _guard = timeout(QUEUE_TIMEOUT, queue.lock())
                .await
                .map_err(|_| Refusal::Busy)?;
            let verdict = tokio::task::spawn_blocking(move || bcrypt::verify(password, &hash));
            if !matches!(verdict.await, Ok(Ok(true))) || !is_user {
                return Err(Refusal::Wrong);
            }
            let mut accepted = lock(&accepted);
            if accepted.len() >= MOST_LOGINS {
                accepted.clear();
            }
            accepted.insert(login);
            Ok(user)
        });
        checking.await.unwrap_or(Err(Refusal::Busy))
    }

    fn queue_of(&self, client: Client) -> Arc<CheckQueue> {
        let mut queues = lock(&self.queues);
        let known = queues.entry(client).or_default();
        known.upgrade().unwrap_or_else(|| {
            let queue = Arc::default();
            *known = Arc::downgrade(&queue);
            queue
        })
    }

    /// Forgets the visitors that have no attempts under way. Call it every second.
    pub(crate) fn tick(&self) {
        lock(&self.queues).retain(|_, queue| queue.strong_count() > 0);
    }
}

/// Returns the user and the password in an `Authorization` header.
fn credentials(header: &HeaderValue) -> Option<(String, String)> {
    let (scheme, encoded) = header.to_str().ok()?.split_once(' ')?;
    if !scheme.eq_ignore_ascii_case("basic") {
        return None;
    }
    let text = String::from_utf8(BASE64_STANDARD.decode(encoded.trim()).ok()?).ok()?;
    let (user, password) = text.split_once(':')?;
    Some((user.to_owned(), password.to_owned()))
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Waker};

    use super::*;

    #[tokio::test]
    async fn a_known_password_is_no_shortcut_for_a_visitor_who_guesses() {
        let hash = bcrypt::hash("right", 4).unwrap();
        let passwords = Passwords::new([("me".to_owned(), hash)].into());
        let attempt = async |visitor: u8, password: &str| {
            let header = format!("Basic {}", BASE64_STANDARD.encode(format!("me:{password}")));
            let header = header.parse().unwrap();
            passwords
                .check([192, 0, 2, visitor].into(), Some(&header))
                .await
        };
        let is_answered_at_once = |visitor: u8, password: &str| {
            let context = &mut Context::from_waker(Waker::noop());
            pin!(attempt(visitor, password)).poll(context).is_ready()
        };
        for visitor in [1, 2] {
            assert_eq!(attempt(visitor, "right").await.as_deref(), Ok("me"));
        }
        assert!(is_answered_at_once(1, "right"));
        assert!(!is_answered_at_once(3, "right"));

        // The visitor hangs up without waiting for the verdict.
        assert!(!is_answered_at_once(1, "wrong"));
        assert!(!is_answered_at_once(1, "right"));
        assert!(is_answered_at_once(2, "right"));
        assert_eq!(attempt(1, "wrong").await, Err(Refusal::Wrong));
    }
}
