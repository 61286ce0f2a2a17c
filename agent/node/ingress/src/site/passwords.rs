//! Basic authentication (RFC 7617).

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use http::HeaderValue;
use ring::digest::{Digest, SHA256, digest};

use crate::backend::lock;

#[derive(Debug)]
pub(crate) struct Passwords {
    /// The bcrypt hash of each user.
    pub(crate) users: BTreeMap<String, String>,
    /// A salted digest of each user's last correct password, because bcrypt is slow on purpose.
    accepted: Mutex<HashMap<String, Digest>>,
    /// One password is checked at a time, so guessing takes at most one processor.
    turn: Arc<tokio::sync::Mutex<()>>,
}

impl Passwords {
    pub(super) fn new(users: BTreeMap<String, String>) -> Self {
        Passwords {
            users,
            accepted: Mutex::default(),
            turn: Arc::default(),
        }
    }

    /// The user, if an `Authorization` header has the right password.
    pub(crate) async fn check(&self, header: Option<&HeaderValue>) -> Option<String> {
        let (_, encoded) = header?
            .to_str()
            .ok()?
            .split_once(' ')
            .filter(|it| it.0.eq_ignore_ascii_case("basic"))?;
        let text = String::from_utf8(BASE64_STANDARD.decode(encoded.trim()).ok()?).ok()?;
        let (user, password) = text
            .split_once(':')
            .map(|(user, password)| (user.to_owned(), password.to_owned()))?;
        // An unknown user takes as long as a known one.
        let hash = self
            .users
            .get(&user)
            .or(self.users.values().next())?
            .clone();
        let given = digest(&SHA256, format!("{hash}{password}").as_bytes());
        let is_known = || {
            lock(&self.accepted)
                .get(&user)
                .is_some_and(|it| it.as_ref() == given.as_ref())
        };
        if is_known() {
            return Some(user);
        }
        let turn = self.turn.clone().lock_owned().await;
        if is_known() {
            return Some(user);
        }
        let (verdict, _turn) =
            tokio::task::spawn_blocking(move || (bcrypt::verify(password, &hash), turn))
                .await
                .ok()?;
        (verdict.ok()? && self.users.contains_key(&user)).then(|| {
            lock(&self.accepted).insert(user.clone(), given);
            user
        })
    }
}
