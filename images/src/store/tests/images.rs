use super::*;

#[test]
fn an_image_is_found_listed_and_removed() {
    let test = TestStore::new();
    let image = fixture(&[&[("a", "1")], &[("b", "22")]]);
    let pulled = image.pull(&test.store, Some("redis:7")).unwrap();
    assert_eq!(
        (pulled.layers.len(), pulled.size, &pulled.manifest),
        (2, 3, &image.digest())
    );
    assert_eq!(pulled.id, Digest::of(&image.config));
    assert_no_leftovers(&test);

    let found = |name: &str| {
        test.store
            .find(&reference(name))
            .unwrap()
            .map(|image| image.id)
    };
    assert_eq!(found("redis:7"), Some(pulled.id.clone()));
    assert_eq!(found("docker.io/library/redis:7"), Some(pulled.id.clone()));
    assert_eq!(
        found(&format!("redis@{}", image.digest())),
        Some(pulled.id.clone())
    );
    assert_eq!(found(&format!("other@{}", image.digest())), None);
    assert_eq!(found("redis:8"), None);

    let by_id = |prefix: &str| test.store.find_by_id(prefix).unwrap().map(|image| image.id);
    assert_eq!(by_id(&pulled.id.to_string()), Some(pulled.id.clone()));
    assert_eq!(by_id(&pulled.id.hex()[..6]), Some(pulled.id.clone()));
    assert_eq!(by_id("redis"), None);
    assert_eq!(by_id(""), None);

    test.store.tag(&pulled, &reference("mine:1")).unwrap();
    let list = test.store.list().unwrap();
    assert_eq!(list.len(), 1);
    let names: Vec<String> = list[0]
        .references
        .iter()
        .map(Reference::canonical)
        .collect();
    assert_eq!(
        names,
        ["docker.io/library/mine:1", "docker.io/library/redis:7"]
    );
    assert_eq!(list[0].created.as_deref(), Some("2026-01-02T03:04:05Z"));

    let removed = test.store.untag(&reference("redis:7"), false).unwrap();
    assert_eq!(removed, [Removed::Untagged("redis:7".to_owned())]);
    let removed = test.store.untag(&reference("mine:1"), false).unwrap();
    assert_eq!(removed.len(), 4, "{removed:?}");
    for part in ["refs", "layers", "blobs/sha256"] {
        assert_eq!(test.names(part), [""; 0], "{part}");
    }
    assert_no_leftovers(&test);
    assert!(matches!(
        test.store.untag(&reference("mine:1"), false),
        Err(StoreError::Missing { .. })
    ));
}

#[test]
fn shared_layers_are_kept_until_their_last_image_is_removed() {
    let test = TestStore::new();
    let one = fixture(&[&[("base", "1")], &[("one", "1")]]);
    let other = fixture(&[&[("base", "1")], &[("other", "1")]]);
    one.pull(&test.store, Some("one")).unwrap();
    let pulled = other.pull(&test.store, Some("other")).unwrap();
    assert_eq!(test.names("layers").len(), 3);
    test.store.untag(&reference("one"), false).unwrap();
    assert_eq!(test.names("layers").len(), 2);
    assert!(
        pulled
            .layers
            .iter()
            .all(|layer| test.store.has_layer(layer))
    );
}

#[test]
fn an_image_that_loses_its_name_is_kept_untagged() {
    let test = TestStore::new();
    let old = fixture(&[&[("a", "old")]]);
    let new = fixture(&[&[("a", "new")]]);
    let old_image = old.pull(&test.store, Some("web")).unwrap();
    let new_image = new.pull(&test.store, Some("web")).unwrap();
    let list = test.store.list().unwrap();
    let names = |id: &Digest| {
        list.iter()
            .find(|image| image.id == *id)
            .unwrap()
            .references
            .len()
    };
    assert_eq!((names(&old_image.id), names(&new_image.id)), (0, 1));
    // A name takes the place of having none.
    old.pull(&test.store, Some("old")).unwrap();
    assert_eq!(test.names("refs").len(), 2);
    test.store.remove(&old_image.id).unwrap();
    assert_eq!(test.store.list().unwrap().len(), 1);
}

#[test]
fn layers_that_do_not_match_the_configuration_are_refused() {
    let test = TestStore::new();
    let image = fixture(&[&[("a", "1")]]);
    // The configuration promises another layer.
    let wrong = fixture(&[&[("a", "2")]]);
    let manifest = String::from_utf8(image.manifest.clone()).unwrap();
    let config_digest = Digest::of(&wrong.config).to_string();
    let manifest = manifest.replace(&Digest::of(&image.config).to_string(), &config_digest);
    let mixed = Fixture {
        layers: image.layers,
        config: wrong.config,
        manifest: manifest.into_bytes(),
    };
    let error = mixed.pull(&test.store, Some("web")).unwrap_err();
    assert!(matches!(error, StoreError::Mismatch { .. }), "{error}");
    assert_eq!(test.names("refs"), [""; 0]);
    assert_eq!(test.names("layers"), [""; 0]);
    assert_no_leftovers(&test);

    let error = test
        .store
        .put_blob(&Digest::of(b"right"), b"wrong")
        .unwrap_err();
    assert!(matches!(error, StoreError::Mismatch { .. }), "{error}");
    assert_no_leftovers(&test);
}

#[test]
fn the_store_is_an_oci_layout() {
    let test = TestStore::new();
    let image = fixture(&[&[("a", "1")]]);
    image.pull(&test.store, Some("redis:7")).unwrap();
    let index: serde_json::Value =
        serde_json::from_slice(&fs::read(test.path("index.json")).unwrap()).unwrap();
    assert_eq!(
        index["manifests"],
        serde_json::json!([{
            "mediaType": "application/vnd.oci.image.manifest.v1+json",
            "digest": image.digest().to_string(),
            "size": image.manifest.len(),
            "annotations": {"org.opencontainers.image.ref.name": "docker.io/library/redis:7"},
        }])
    );
    let layout = fs::read_to_string(test.path("oci-layout")).unwrap();
    assert_eq!(layout, "{\"imageLayoutVersion\":\"1.0.0\"}\n");
}

#[test]
fn concurrent_pulls_of_an_image_store_it_once() {
    let test = TestStore::new();
    let image = fixture(&[&[("a", "1")], &[("b", "1")], &[("c", "1")]]);
    std::thread::scope(|scope| {
        for number in 0..8 {
            let image = &image;
            let test = &test;
            scope.spawn(move || {
                let store = test.reopen();
                image.pull(&store, Some(&format!("web:{number}"))).unwrap();
            });
        }
    });
    assert_eq!(test.names("layers").len(), 3);
    assert_eq!(test.store.list().unwrap()[0].references.len(), 8);
    assert_no_leftovers(&test);
}

#[test]
fn a_manifest_without_optional_fields_is_accepted() {
    let test = TestStore::new();
    let mut image = fixture(&[]);
    let config = Digest::of(&image.config);
    let size = image.config.len();
    let manifest = format!(r#"{{"config":{{"digest":"{config}","size":{size}}},"layers":null}}"#);
    image.manifest = manifest.into_bytes();
    let pulled = image.pull(&test.store, Some("empty:1")).unwrap();
    assert_eq!((pulled.id, pulled.layers), (config, vec![]));
}
