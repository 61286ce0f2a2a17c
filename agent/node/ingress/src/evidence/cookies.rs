//! The cookies of probes.

use std::collections::BTreeMap;

use http::HeaderMap;
use http::header::SET_COOKIE;

const MAX_COOKIES: usize = 32;

/// The cookies that one task has set, by name. Without them, some applications would store a new
/// session for each probe.
#[derive(Clone, Debug, Default)]
pub(super) struct Cookies(BTreeMap<String, String>);

impl Cookies {
    pub(super) fn remember(&mut self, headers: &HeaderMap) {
        let pairs = headers.get_all(SET_COOKIE).iter().filter_map(|header| {
            let pair = header.to_str().ok()?.split(';').next()?;
            pair.trim().split_once('=')
        });
        for (name, value) in pairs {
            if self.0.len() < MAX_COOKIES || self.0.contains_key(name) {
                self.0.insert(name.to_owned(), value.to_owned());
            }
        }
    }

    pub(super) fn header(&self) -> Option<String> {
        let pairs: Vec<String> = self
            .0
            .iter()
            .map(|(name, value)| format!("{name}={value}"))
            .collect();
        (!pairs.is_empty()).then(|| pairs.join("; "))
    }
}
