//! What a pull downloads, and what it does not.

use super::*;
use crate::error::ErrorKind;
use crate::registry::tests::{Cut, respond};

#[test]
fn nothing_is_downloaded_twice() {
    let contents: [&[u8]; 3] = [b"one", b"two", &random_bytes(300_000)];
    let sample = SampleImage::new(&contents).in_index("linux/riscv64");
    let sample = SampleImage {
        top: sample.top.clone(),
        ..sample
    };
    let own = SampleImage::new(&contents);
    let registry = faulty_registry(&own, |_| None);
    let test = TestStore::new();
    let image = test.pull(&registry).unwrap();
    test.assert_content(&image, &contents);
    assert_eq!(image.manifest, own.digest());
    assert_eq!(
        registry.requests().len(),
        1 + 1 + 3,
        "{:#?}",
        registry.requests()
    );
    test.pull(&registry).unwrap();
    let later = &registry.requests()[5..];
    assert!(
        matches!(later, [head] if head.method == "HEAD"),
        "{later:#?}"
    );
    let by_digest = format!("{}/app@{}", registry.address, own.digest());
    assert_eq!(test.pull_name(&by_digest).unwrap().id, image.id);
    assert_eq!(
        registry.requests().len(),
        6,
        "a digest that is here needs no question"
    );
    // Another repository, whose index leads to what is here: it only has to send its documents.
    let options = PullOptions {
        platform: "linux/riscv64".parse().unwrap(),
        ..test.options.clone()
    };
    let registry = faulty_registry(&sample, |_| None);
    let name: Reference = format!("{}/app:1", registry.address).parse().unwrap();
    pull(&test.store, &name, &options, &RecordedEvents::default()).unwrap();
    assert_eq!(registry.requests().len(), 3, "{:#?}", registry.requests());
}

#[test]
fn a_digest_gives_no_image_of_another_repository() {
    let private = SampleImage::new(&[b"private"]);
    let test = TestStore::new();
    test.pull(&faulty_registry(&private, |_| None)).unwrap();

    let other = faulty_registry(&SampleImage::new(&[b"other"]), |_| None);
    test.pull(&other).unwrap();
    let name = format!("{}/app@{}", other.address, private.digest());
    assert!(test.pull_name(&name).is_err());
}

#[test]
fn looking_up_an_image_does_not_pull_it() {
    let own = SampleImage::new(&[b"one"]);
    let many = own.clone().in_index("linux/riscv64");
    let test = TestStore::new();
    for (sample, platforms) in [(own, vec![]), (many, vec!["linux/riscv64"])] {
        let registry = faulty_registry(&sample, |_| None);
        let name = format!("{}/app:1", registry.address).parse().unwrap();
        let found = look_up(&name, &test.options).unwrap();
        assert_eq!(found.digest, Digest::of(&sample.top));
        let found_platforms: Vec<String> =
            found.platforms.iter().map(ToString::to_string).collect();
        assert_eq!(found_platforms, platforms);
        assert_eq!(registry.requests().len(), 1, "{:#?}", registry.requests());
        let absent = format!("{}/app:2", registry.address).parse().unwrap();
        let refused = look_up(&absent, &test.options).unwrap_err();
        assert_eq!(refused.kind(), ErrorKind::NotFound);
    }
}

#[test]
fn pull_policies_decide_when_the_registry_is_asked() {
    let sample = SampleImage::new(&[b"x"]);
    let registry = faulty_registry(&sample, |_| None);
    let mut test = TestStore::new();
    test.options.policy = Policy::Never;
    assert_eq!(
        test.pull(&registry).unwrap_err().kind(),
        ErrorKind::NotFound
    );
    assert!(registry.requests().is_empty());
    test.options.policy = Policy::Missing;
    test.pull(&registry).unwrap();
    let count = registry.requests().len();
    test.pull(&registry).unwrap();
    test.options.policy = Policy::Never;
    test.pull(&registry).unwrap();
    assert_eq!(registry.requests().len(), count);
}

#[test]
fn a_broken_pull_is_resumed() {
    let content = random_bytes(400_000);
    let sample = SampleImage::new(&[&content]);
    let layer = sample.layers[0].to_string();
    let registry = faulty_registry(&sample, {
        let sample = sample.clone();
        let layer = layer.clone();
        move |request| {
            (request.path.ends_with(&layer) && request.before == 0)
                .then(|| sample.serve(request).cut(150_000, Cut::Closed))
        }
    });
    let mut test = TestStore::new();
    test.options.attempts = 1;
    let error = test.pull(&registry).unwrap_err();
    assert_eq!(
        error.kind(),
        ErrorKind::Unreachable,
        "{}",
        error_chain(&error)
    );
    assert!(test.store.list().unwrap().is_empty());
    let image = test.pull(&registry).unwrap();
    test.assert_content(&image, &[&content]);
    let ranges: Vec<_> = registry
        .requests_for(&layer)
        .iter()
        .map(|request| request.headers.get("range").cloned())
        .collect();
    assert_eq!(ranges, [None, Some("bytes=150000-".to_owned())]);
}

#[test]
fn a_damaged_partial_download_starts_again() {
    let content = random_bytes(200_000);
    let sample = SampleImage::new(&[&content]);
    let registry = faulty_registry(&sample, |_| None);
    let test = TestStore::new();
    let partial = test
        .store
        .root()
        .join("ingest")
        .join(sample.layers[0].hex());
    std::fs::create_dir_all(&partial).unwrap();
    std::fs::write(partial.join("data"), vec![7; 5000]).unwrap();
    let image = test.pull(&registry).unwrap();
    test.assert_content(&image, &[&content]);
    assert!(!partial.exists());
}

#[test]
fn concurrent_pulls_share_downloads() {
    let content = random_bytes(600_000);
    let sample = SampleImage::new(&[&content, b"small"]);
    let layer = sample.layers[0].to_string();
    let registry = faulty_registry(&sample, {
        let layer = layer.clone();
        move |request| {
            if request.path.ends_with(&layer) {
                thread::sleep(Duration::from_millis(200));
            }
            None
        }
    });
    let test = TestStore::new();
    thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(|| test.pull(&registry).unwrap());
        }
    });
    assert_eq!(registry.requests_for(&layer).len(), 1);
    assert_eq!(test.store.list().unwrap().len(), 1);
}

#[test]
fn the_index_entry_for_the_platform_is_pulled() {
    let own = Platform::host().to_string();
    let other = if own.ends_with("s390x") {
        "riscv64"
    } else {
        "s390x"
    };
    let sample = || SampleImage::new(&[b"x"]);
    for (sample, expected) in [
        (sample().in_index(&own), Ok(())),
        (sample().in_index(&own).in_index(""), Ok(())),
        (sample().in_index(""), Ok(())),
        (
            sample().in_index("").in_index("").in_index(""),
            Err(ErrorKind::Invalid),
        ),
        (
            sample().in_index(&format!("linux/{other}")),
            Err(ErrorKind::NoPlatform),
        ),
        (SampleImage::of(&[b"x"], other), Err(ErrorKind::NoPlatform)),
        (
            SampleImage::of(&[b"x"], other).in_index(""),
            Err(ErrorKind::NoPlatform),
        ),
    ] {
        let registry = faulty_registry(&sample, |_| None);
        let result = TestStore::new().pull(&registry);
        if let Err(error) = &result
            && error.kind() == ErrorKind::NoPlatform
        {
            let text = error.to_string();
            assert!(text.contains(other) && text.contains(&own), "{text}");
        }
        assert_eq!(result.map(drop).map_err(|error| error.kind()), expected);
    }
}

#[test]
fn mirrors_are_tried_first_and_may_fail() {
    let contents: [&[u8]; 2] = [b"one", b"two"];
    let sample = SampleImage::new(&contents);
    let origin = faulty_registry(&sample, |_| None);
    let layer = sample.layers[0].to_string();
    for (name, mirror) in [
        ("good", faulty_registry(&sample, |_| None)),
        (
            "empty",
            faulty_registry(&sample, |_| Some(respond(404, ""))),
        ),
        (
            "failing",
            faulty_registry(&sample, |_| Some(respond(500, ""))),
        ),
        (
            "asking who is there",
            faulty_registry(&sample, |_| {
                Some(respond(401, "").header("WWW-Authenticate", "Basic realm=\"x\""))
            }),
        ),
        (
            "without a layer",
            faulty_registry(&sample, move |request| {
                request.path.ends_with(&layer).then(|| respond(404, ""))
            }),
        ),
        (
            "with a wrong layer",
            faulty_registry(&sample, {
                let layer = sample.layers[1].to_string();
                let length = sample.blobs[&layer].len();
                move |request| {
                    request
                        .path
                        .ends_with(&layer)
                        .then(|| respond(200, vec![0; length]))
                }
            }),
        ),
        (
            "with a wrong manifest",
            faulty_registry(&sample, |request| {
                request
                    .path
                    .contains("manifests")
                    .then(|| respond(200, "[]").header("Docker-Content-Digest", Digest::of(b"x")))
            }),
        ),
    ] {
        let mut test = TestStore::new();
        test.options.mirrors.insert(
            origin.address.clone(),
            vec![format!("http://{}", mirror.address)],
        );
        let count = origin.requests().len();
        let image = test
            .pull(&origin)
            .unwrap_or_else(|error| panic!("{name}: {}", error_chain(&error)));
        test.assert_content(&image, &contents);
        assert!(!mirror.requests().is_empty(), "{name}");
        assert_eq!(origin.requests().len() > count, name != "good", "{name}");
    }
}

use crate::digest::Digest;

#[test]
fn events_report_each_layer_until_its_end() {
    let content = random_bytes(300_000);
    let sample = SampleImage::new(&[&content, b"x"]);
    let registry = faulty_registry(&sample, |_| None);
    let test = TestStore::new();
    let name: Reference = format!("{}/app:1", registry.address).parse().unwrap();
    for fetched in [true, false] {
        let events = RecordedEvents::default();
        pull(&test.store, &name, &test.options, &events).unwrap();
        let events = events.0.into_inner().unwrap();
        assert!(
            matches!(events.first(), Some(PullEvent::Resolving { .. })),
            "{events:#?}"
        );
        assert!(
            matches!(events.last(), Some(PullEvent::Done { fetched: f, .. }) if *f == fetched),
            "{events:#?}"
        );
        for layer in &sample.layers {
            let end = if fetched {
                LayerState::Done
            } else {
                LayerState::Exists
            };
            let last = events.iter().rev().find_map(|event| match event {
                PullEvent::Layer { digest, state } if digest == layer => Some(state),
                _ => None,
            });
            assert_eq!(last, Some(&end));
        }
    }
    drop(test.directory);
}
