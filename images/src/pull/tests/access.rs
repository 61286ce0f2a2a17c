//! Registries that ask for credentials.

use std::sync::{Arc, Mutex};

use super::*;
use crate::auth::Credentials;
use crate::error::ErrorKind::{self, Unauthorized};
use crate::registry::tests::{Cut, respond};

/// The `Authorization` header for the credentials `user:secret`.
const BASIC: &str = "Basic dXNlcjpzZWNyZXQ=";

fn user(password: &str) -> CredentialSource {
    CredentialSource::Given(Credentials::Basic {
        username: "user".to_owned(),
        password: password.to_owned(),
    })
}

fn unauthorized(challenge: &str) -> Response {
    respond(
        401,
        r#"{"errors":[{"code":"UNAUTHORIZED","message":"authentication required"}]}"#,
    )
    .header("WWW-Authenticate", challenge)
}

fn authorization(request: &Request) -> Option<&str> {
    request.headers.get("authorization").map(String::as_str)
}

fn kind(result: Result<Image>) -> Option<ErrorKind> {
    result.err().map(|error| error.kind())
}

#[test]
fn basic_credentials_are_sent_when_asked_for() {
    let sample = SampleImage::new(&[b"one", b"two"]);
    let registry = faulty_registry(&sample, |request| {
        (authorization(request) != Some(BASIC)).then(|| unauthorized("Basic realm=\"here\""))
    });
    for (credentials, expected) in [
        (CredentialSource::Anonymous, Some(Unauthorized)),
        (user("wrong"), Some(Unauthorized)),
        (user("secret"), None),
    ] {
        let mut test = TestStore::new();
        test.options.credentials = credentials;
        let result = test.pull(&registry);
        if let Err(error) = &result {
            let text = error_chain(error);
            assert!(
                text.contains("minictl login")
                    && text.contains(&registry.address)
                    && !text.contains("wrong"),
                "{text}"
            );
        }
        assert_eq!(kind(result), expected);
    }
}

/// A registry with its own token server. A token is valid for `life` requests, and `may` decides
/// which requests get one.
fn registry_with_tokens(
    sample: &SampleImage,
    life: usize,
    may: fn(&Request) -> bool,
    field: &'static str,
) -> FakeRegistry {
    let sample = sample.clone();
    // The number of the valid token, and how often it was used.
    let tokens = Arc::new(Mutex::new((0, 0)));
    FakeRegistry::start_with(move |address| {
        let challenge = format!(
            "Bearer realm=\"http://{address}/token\",service=\"s\",scope=\"repository:app:pull\""
        );
        move |request| {
            if request.path.starts_with("/token") {
                if !may(request) {
                    return respond(401, r#"{"details":"incorrect username or password"}"#);
                }
                let mut tokens = tokens.lock().unwrap();
                let number = tokens.0 + 1;
                *tokens = (number, 0);
                return respond(
                    200,
                    format!("{{\"{field}\":\"t{number}\",\"expires_in\":300}}"),
                );
            }
            let is_good = {
                let (number, uses) = &mut *tokens.lock().unwrap();
                let is_shown = authorization(request) == Some(&format!("Bearer t{number}"));
                *uses += usize::from(is_shown);
                is_shown && *uses <= life
            };
            if is_good {
                sample.serve(request)
            } else {
                unauthorized(&challenge)
            }
        }
    })
}

#[test]
fn one_token_serves_all_requests() {
    let contents: [&[u8]; 4] = [b"one", b"two", b"three", b"four"];
    let sample = SampleImage::new(&contents);
    for field in ["token", "access_token"] {
        let registry = registry_with_tokens(&sample, usize::MAX, |_| true, field);
        TestStore::new().pull(&registry).unwrap();
        let token_requests = registry.requests_for("/token");
        assert_eq!(
            token_requests.len(),
            1,
            "one token for one pull: {token_requests:#?}"
        );
        assert!(
            token_requests[0].path.contains("service=s")
                && token_requests[0]
                    .path
                    .contains("scope=repository%3Aapp%3Apull"),
            "{token_requests:#?}"
        );
    }
    // Tokens that expire during the pull.
    let registry = registry_with_tokens(&sample, 2, |_| true, "token");
    let test = TestStore::new();
    let image = test.pull(&registry).unwrap();
    test.assert_content(&image, &contents);
    assert!(registry.requests_for("/token").len() >= 3);
    // Tokens that are never accepted.
    let registry = registry_with_tokens(&sample, 0, |_| true, "token");
    assert_eq!(kind(TestStore::new().pull(&registry)), Some(Unauthorized));
    assert_eq!(registry.requests_for("/token").len(), 1);
}

#[test]
fn a_token_server_gets_the_password() {
    let sample = SampleImage::new(&[b"one", b"two"]);
    for (credentials, expected) in [
        (CredentialSource::Anonymous, Some(Unauthorized)),
        (user("wrong"), Some(Unauthorized)),
        (user("secret"), None),
    ] {
        let registry = registry_with_tokens(
            &sample,
            usize::MAX,
            |request| authorization(request) == Some(BASIC),
            "token",
        );
        let mut test = TestStore::new();
        test.options.credentials = credentials;
        assert_eq!(kind(test.pull(&registry)), expected);
        let leaked = registry.requests_for("/v2/").into_iter().find(|request| {
            authorization(request).is_some_and(|authorization| authorization.starts_with("Basic"))
        });
        assert!(leaked.is_none(), "{leaked:?}");
    }
}

#[test]
fn identity_and_registry_tokens_are_accepted() {
    let sample = SampleImage::new(&[b"one"]);
    let mut test = TestStore::new();
    test.options.credentials =
        CredentialSource::Given(Credentials::IdentityToken("refresh&me".to_owned()));
    let registry = registry_with_tokens(
        &sample,
        usize::MAX,
        |request| request.method == "POST" && request.body.contains("refresh_token=refresh%26me"),
        "access_token",
    );
    test.pull(&registry).unwrap();
    let registry = faulty_registry(&sample, |request| {
        (authorization(request) != Some("Bearer given"))
            .then(|| unauthorized("Bearer realm=\"http://127.0.0.1:1/\""))
    });
    test.options.credentials =
        CredentialSource::Given(Credentials::RegistryToken("given".to_owned()));
    test.pull(&registry).unwrap();
    test.options.credentials =
        CredentialSource::Given(Credentials::RegistryToken("stale".to_owned()));
    let test = TestStore {
        options: PullOptions {
            policy: Policy::Always,
            ..test.options.clone()
        },
        ..TestStore::new()
    };
    assert_eq!(kind(test.pull(&registry)), Some(Unauthorized));
}

#[test]
fn other_servers_get_no_credentials() {
    let sample = SampleImage::new(&[b"one"]);
    let other_server = FakeRegistry::start(|_| respond(200, r#"{"token":"t"}"#));
    let port = other_server.address.rsplit_once(':').unwrap().1.to_owned();
    let registry = faulty_registry(&sample, move |request| {
        (authorization(request) != Some("Bearer t"))
            .then(|| unauthorized(&format!("Bearer realm=\"http://localhost:{port}/token\"")))
    });
    let mut test = TestStore::new();
    test.options.credentials = user("secret");
    test.pull(&registry).unwrap();
    let requests = other_server.requests();
    assert!(
        !requests.is_empty()
            && requests
                .iter()
                .all(|request| authorization(request).is_none() && !request.path.contains("user")),
        "{requests:#?}"
    );
    // Redirects get no token.
    let cdn = faulty_registry(&sample, |_| None);
    let location = format!("http://{}/v2/app/blobs/{}", cdn.address, sample.layers[0]);
    let layer = sample.layers[0].to_string();
    let registry = faulty_registry(&sample, move |request| match authorization(request) {
        None => Some(unauthorized("Basic realm=\"x\"")),
        Some(_) if request.path.ends_with(&layer) => {
            Some(respond(307, "").header("Location", &location))
        }
        Some(_) => None,
    });
    let mut test = TestStore::new();
    test.options.credentials = user("secret");
    test.pull(&registry).unwrap();
    assert!(
        cdn.requests()
            .iter()
            .all(|request| authorization(request).is_none()),
        "{:#?}",
        cdn.requests()
    );
    // Another server that asks for a password gets none.
    let other_server = FakeRegistry::start(|_| unauthorized("Basic realm=\"tell me\""));
    let location = format!("http://{}/x", other_server.address);
    let registry = faulty_registry(&sample, move |request| match authorization(request) {
        None => Some(unauthorized("Basic realm=\"x\"")),
        Some(_) => request
            .path
            .contains("/blobs/")
            .then(|| respond(302, "").header("Location", &location)),
    });
    let mut test = TestStore::new();
    test.options.credentials = user("secret");
    assert_eq!(kind(test.pull(&registry)), Some(Unauthorized));
    assert!(
        other_server
            .requests()
            .iter()
            .all(|request| authorization(request).is_none()),
        "{:#?}",
        other_server.requests()
    );
}

#[test]
fn errors_of_token_servers_are_retried_or_reported() {
    let sample = SampleImage::new(&[b"one"]);
    for (first, expected) in [
        (respond(500, ""), None),
        (respond(429, "").header("Retry-After", 0), None),
        (respond(200, "{}").cut(1, Cut::Closed), None),
        (respond(200, "<html>"), Some(ErrorKind::Invalid)),
        (respond(200, "{}"), Some(ErrorKind::Invalid)),
        (respond(403, ""), Some(Unauthorized)),
    ] {
        let sample = sample.clone();
        let registry = FakeRegistry::start_with(|address| {
            let challenge = format!("Bearer realm=\"http://{address}/token\"");
            move |request| match (authorization(request), request.path.starts_with("/token")) {
                (_, true) if request.before == 0 => first.clone(),
                (_, true) => respond(200, r#"{"token":"t"}"#),
                (Some("Bearer t"), _) => sample.serve(request),
                _ => unauthorized(&challenge),
            }
        });
        assert_eq!(kind(TestStore::new().pull(&registry)), expected);
    }
    for challenge in [
        "Bearer realm=\"nowhere\"",
        "Bearer realm=\"http://198.51.100.1/token\"",
        "Negotiate",
        "",
    ] {
        let challenge = challenge.to_owned();
        let registry = faulty_registry(&sample, move |_| Some(unauthorized(&challenge)));
        assert!(TestStore::new().pull(&registry).is_err());
    }
}
