//! Checks responses of registries from `tests/fuzz`.

use reqwest::{StatusCode, Url};

use super::challenge::{Challenge, choose, may_see_credentials};
use super::failure::describe;
use super::range::{RangeResponse, classify};
use super::redirect::follow;

/// Parses a text as an error, an authentication challenge, a redirect and a range, all from
/// registry.example.org. Returns whether it is one of them, without redirects within the registry,
/// since any text is one.
///
/// # Panics
/// If credentials would be sent to a server of another owner or without TLS, or if an error message
/// contains control characters.
pub fn answer(data: &[u8]) -> bool {
    let words = describe(StatusCode::NOT_FOUND, data);
    assert!(!words.contains(char::is_control) && words.chars().count() < 300);
    let Ok(text) = std::str::from_utf8(data) else {
        return false;
    };
    let registry = Url::parse("https://registry.example.org/v2/").expect("an address");
    let challenge = choose([text].into_iter());
    if let Some(Challenge::Bearer(bearer)) = &challenge
        && let Ok(realm) = Url::parse(&bearer.realm)
        && may_see_credentials(&registry, &realm)
    {
        let host = realm.host_str().unwrap_or_default().trim_end_matches('.');
        let is_own = host == "example.org" || host.ends_with(".example.org");
        assert!(is_own && realm.scheme() == "https", "{realm}");
    }
    let mut is_answer = challenge.is_some() || words.contains(": ");
    if let Ok(next) = follow(&registry, Some(text), 0) {
        let says_who = !next.url.username().is_empty() || next.url.password().is_some();
        assert!(!says_who && next.url.scheme() == "https", "{next:?}");
        assert!(!next.same_server || next.url.host_str() == registry.host_str());
        is_answer |= !next.same_server;
    }
    is_answer || classify(206, Some(text), 40, 100) == RangeResponse::Rest
}

#[cfg(test)]
mod tests {
    #[test]
    fn seeds_are_responses() {
        let seeds = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/fuzz/seeds/registry");
        for seed in std::fs::read_dir(seeds).expect("seeds") {
            let path = seed.expect("a seed").path();
            let data = std::fs::read(&path).expect("a seed");
            assert!(super::answer(&data), "{}", path.display());
        }
    }
}
