//! Registries that respond late, wrongly, or not at all.

use super::*;
use crate::digest::Digest;
use crate::error::ErrorKind::{
    self, DigestMismatch, Invalid, NotFound, RateLimited, Unauthorized, Unreachable,
};
use crate::registry::tests::{Cut, respond};

/// Pulls while `fault` changes the response to the `nth` request for `what` (`None`: to each).
fn check(
    what: &str,
    nth: Option<usize>,
    fault: impl Fn(&Request, Response) -> Response + Send + Sync + 'static,
    expected: Result<(), (ErrorKind, &str)>,
) {
    let content = random_bytes(200_000);
    let sample = SampleImage::new(&[&content, b"second"]);
    let part = match what {
        "manifest" => "/manifests/".to_owned(),
        "config" => {
            let manifest: serde_json::Value = serde_json::from_slice(&sample.manifest).unwrap();
            manifest["config"]["digest"].as_str().unwrap().to_owned()
        }
        _ => sample.layers[0].to_string(),
    };
    let registry = faulty_registry(&sample, {
        let sample = sample.clone();
        move |request| {
            let hit = request.path.contains(&part) && nth.is_none_or(|nth| nth == request.before);
            hit.then(|| fault(request, sample.serve(request)))
        }
    });
    let test = TestStore::new();
    match (test.pull(&registry), expected) {
        (Ok(image), Ok(())) => test.assert_content(&image, &[&content, b"second"]),
        (Err(error), Err((kind, text))) => {
            let error_chain = error_chain(&error);
            assert!(
                error.kind() == kind && error_chain.contains(text),
                "{what}: {kind:?} with {text:?} expected: {error:?}: {error_chain}"
            );
            assert!(
                error_chain.contains(&registry.address),
                "{what}: {error_chain}"
            );
            assert!(test.store.list().unwrap().is_empty());
        }
        (Ok(_), Err(expected)) => panic!("{what}: {expected:?} expected"),
        (Err(error), Ok(())) => panic!("{what}: {}", error_chain(&error)),
    }
}

fn status(status: u16) -> impl Fn(&Request, Response) -> Response {
    move |_, _| respond(status, "")
}

#[test]
fn temporary_errors_are_retried() {
    for what in ["manifest", "config", "layer"] {
        for code in [500, 502, 503, 504, 429, 408] {
            check(what, Some(0), status(code), Ok(()));
        }
        check(
            what,
            Some(0),
            |_, _| respond(429, "").header("Retry-After", 0),
            Ok(()),
        );
        check(
            what,
            Some(0),
            |_, _| respond(503, "").header("Retry-After", "Sun, 06 Nov 1994 08:49:37 GMT"),
            Ok(()),
        );
        check(
            what,
            Some(0),
            |_, _| Response {
                raw: Some(Vec::new()),
                ..respond(0, "")
            },
            Ok(()),
        );
        check(what, Some(0), |_, good| good.cut(10, Cut::Closed), Ok(()));
        check(
            what,
            Some(0),
            |_, good| good.cut(10, Cut::Idle(Duration::from_secs(1))),
            Ok(()),
        );
    }
}

#[test]
fn permanent_errors_are_reported() {
    for what in ["manifest", "config", "layer"] {
        check(what, None, status(500), Err((Invalid, "500")));
        check(what, None, status(429), Err((RateLimited, "429")));
        check(
            what,
            Some(0),
            |_, _| respond(429, "").header("Retry-After", 3600),
            Err((RateLimited, "3600 s")),
        );
        check(what, None, status(403), Err((Unauthorized, "403")));
        check(what, None, status(404), Err((NotFound, "404")));
        check(what, None, status(410), Err((Invalid, "410")));
        check(
            what,
            None,
            |_, _| Response {
                raw: Some(b"\0nonsense\r\n\r\n".to_vec()),
                ..respond(0, "")
            },
            Err((Unreachable, "HTTP")),
        );
        check(
            what,
            None,
            |_, good| good.cut(10, Cut::Closed),
            Err((Unreachable, "broke")),
        );
    }
}

#[test]
fn resumed_downloads_are_checked() {
    let first_cut = |fault: fn(&Request, Response) -> Response| {
        move |request: &Request, good: Response| {
            if request.before == 0 {
                good.cut(90_000, Cut::Closed)
            } else {
                fault(request, good)
            }
        }
    };
    for fault in [
        // The right rest.
        (|_, good| good) as fn(&Request, Response) -> Response,
        // A wrong range, and the right answer to a request for the whole.
        |request, good| {
            if request.headers.contains_key("range") {
                Response {
                    headers: Vec::new(),
                    ..good
                }
                .header("Content-Range", "bytes 0-99/100")
            } else {
                good
            }
        },
        |request, good| {
            if request.headers.contains_key("range") {
                respond(416, "")
            } else {
                good
            }
        },
    ] {
        check("layer", None, first_cut(fault), Ok(()));
    }
    // The whole, in answer to a request for the rest.
    let sample = SampleImage::new(&[&random_bytes(200_000), b"second"]);
    let whole = sample.blobs[&sample.layers[0].to_string()].clone();
    check(
        "layer",
        Some(1),
        |_, _| panic!("no second request without a fault in the first"),
        Ok(()),
    );
    check(
        "layer",
        None,
        move |request, good| {
            if request.before == 0 {
                good.cut(90_000, Cut::Closed)
            } else {
                respond(200, whole.clone())
            }
        },
        Ok(()),
    );
    // A rest that does not fit, under a right name.
    check(
        "layer",
        None,
        |request, good| match request.before {
            0 => good.cut(90_000, Cut::Closed),
            _ => Response {
                body: vec![1; good.body.len()],
                ..good
            },
        },
        Err((DigestMismatch, "sha256:")),
    );
    // A part, where the whole was asked for.
    check(
        "layer",
        None,
        |_, good| {
            Response {
                status: 206,
                ..good
            }
            .header("Content-Range", "bytes 0-9/10")
        },
        Err((Invalid, "206")),
    );
}

#[test]
fn wrong_content_is_refused() {
    let flip = |_: &Request, mut good: Response| {
        let middle = good.body.len() / 2;
        good.body[middle] ^= 0x20;
        good
    };
    check(
        "manifest",
        None,
        flip,
        Err((DigestMismatch, "expected digest")),
    );
    check("config", None, flip, Err((DigestMismatch, "configuration")));
    check("layer", None, flip, Err((DigestMismatch, "layer sha256:")));
    let longer = |_: &Request, mut good: Response| {
        good.body.extend([0; 1000]);
        good
    };
    check("config", None, longer, Err((Invalid, "more than")));
    check(
        "layer",
        None,
        longer,
        Err((DigestMismatch, "layer sha256:")),
    );
    check(
        "manifest",
        None,
        |_, _| respond(200, vec![b' '; 5 << 20]),
        Err((Invalid, "more than")),
    );
    check(
        "manifest",
        None,
        |_, _| respond(200, "<html>").header("Content-Type", "text/html; charset=utf-8"),
        Err((Invalid, "text/html")),
    );
    check(
        "manifest",
        None,
        |_, _| respond(200, r#"{"schemaVersion":1}"#),
        Err((Invalid, "schema 1")),
    );
    check(
        "manifest",
        None,
        |_, _| {
            respond(
                404,
                r#"{"errors":[{"code":"NAME_UNKNOWN","message":"repository name not known"}]}"#,
            )
        },
        Err((NotFound, "repository name not known")),
    );
}

#[test]
fn a_layer_that_is_not_an_archive_is_reported() {
    let mut sample = SampleImage::new(&[b"x"]);
    let junk = random_bytes(100_000);
    let text = String::from_utf8(sample.manifest.clone()).unwrap();
    let old = sample.layers[0].to_string();
    let text = text.replace(&old, &Digest::of(&junk).to_string());
    let text = text.replace(
        &format!("\"size\":{}", sample.blobs[&old].len()),
        &format!("\"size\":{}", junk.len()),
    );
    sample.blobs.insert(Digest::of(&junk).to_string(), junk);
    sample.top = text.into_bytes();
    let registry = faulty_registry(&sample, |_| None);
    let error = TestStore::new().pull(&registry).unwrap_err();
    assert!(
        matches!(error, Error::Layer { .. }) && error.kind() == Invalid,
        "{}",
        error_chain(&error)
    );
}

#[test]
fn an_unreachable_registry_is_reported() {
    let test = TestStore::new();
    // Nothing listens on the first port of all.
    let error = test.pull_name("127.0.0.1:1/app:1").unwrap_err();
    let text = error_chain(&error);
    assert_eq!(error.kind(), Unreachable, "{text}");
    assert!(
        text.contains("127.0.0.1:1")
            && text.contains("connection refused")
            && text.contains("running"),
        "{text}"
    );
    let error = test
        .pull_name("no-such-host.invalid:5000/app:1")
        .unwrap_err();
    assert_eq!(error.kind(), Unreachable, "{}", error_chain(&error));
}

#[test]
fn only_safe_redirects_are_followed() {
    let content = random_bytes(100_000);
    let sample = SampleImage::new(&[&content]);
    let layer = sample.layers[0].to_string();
    let cdn = faulty_registry(&sample, |_| None);
    for (location, expected) in [
        (
            format!("http://{}/v2/app/blobs/{layer}", cdn.address),
            Ok(()),
        ),
        ("/loop".to_owned(), Err("more than 10 redirects")),
        ("ftp://x/".to_owned(), Err("not an http or https address")),
        ("http://198.51.100.1/x".to_owned(), Err("plain HTTP")),
    ] {
        let registry = faulty_registry(&sample, {
            let layer = layer.clone();
            move |request| {
                (request.path.ends_with(&layer) || request.path == "/loop")
                    .then(|| respond(307, "").header("Location", &location))
            }
        });
        let test = TestStore::new();
        match (test.pull(&registry), expected) {
            (Ok(image), Ok(())) => test.assert_content(&image, &[&content]),
            (Err(error), Err(text)) => assert!(
                error_chain(&error).contains(text),
                "{}",
                error_chain(&error)
            ),
            (result, _) => panic!("{expected:?}: {:?}", result.map(drop)),
        }
    }
}
