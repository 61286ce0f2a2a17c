//! Archives as different tools write them, and archives that lie.

use serde_json::{Value, json};
use tar::{Builder, EntryType, Header};
use tempfile::TempDir;

use super::*;
use crate::digest::Digest;
use crate::error::Result;
use crate::registry::tests::SampleImage;
use crate::store::{Store, names_in};

/// A name and its content. `-> NAME` as content is a symbolic link.
type Member = (String, Vec<u8>);

fn archive(members: &[Member]) -> Vec<u8> {
    let mut builder = Builder::new(Vec::new());
    for (name, content) in members {
        let mut header = Header::new_gnu();
        header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
        header.set_mode(0o644);
        let content = match content.strip_prefix(b"-> ") {
            Some(target) => {
                header.set_entry_type(EntryType::Symlink);
                header.set_link_name_literal(target).unwrap();
                &[]
            }
            None => &content[..],
        };
        header.set_size(content.len() as u64);
        header.set_cksum();
        builder.append(&header, content).unwrap();
    }
    builder.into_inner().unwrap()
}

fn member(name: &str, content: impl Into<Vec<u8>>) -> Member {
    (name.to_owned(), content.into())
}

/// An OCI archive whose index names the sample's top document.
fn oci(sample: &SampleImage, name: &str) -> Vec<Member> {
    let entry = json!({"digest": Digest::of(&sample.top), "size": sample.top.len(), "annotations": {format::CONTAINERD_NAME: name}});
    let index = json!({"schemaVersion": 2, "manifests": [entry]});
    let blobs = sample
        .blobs
        .iter()
        .map(|(digest, bytes)| member(&format!("blobs/sha256/{}", &digest[7..]), bytes.clone()));
    blobs
        .chain([member("./index.json", index.to_string())])
        .collect()
}

/// A Docker archive with the same plain layer twice, the second time as a link to `target`.
fn docker(target: &str) -> Vec<Member> {
    let layer = vec![0; 1024];
    let rootfs = json!({"type": "layers", "diff_ids": [Digest::of(&layer), Digest::of(&layer)]});
    let config = json!({"os": "linux", "architecture": "amd64", "rootfs": rootfs});
    let listed = json!([{"Config": "config", "RepoTags": ["web:1", "web:2"], "Layers": ["a/layer.tar", "b/layer.tar"]}]);
    vec![
        member("b/layer.tar", format!("-> {target}")),
        member("a/layer.tar", layer),
        member("config", config.to_string()),
        member("manifest.json", listed.to_string()),
    ]
}

fn new_store() -> (TempDir, Store) {
    let directory = tempfile::tempdir().unwrap();
    let store = Store::open(directory.path().join("store")).unwrap();
    (directory, store)
}

fn load_bytes(store: &Store, bytes: &[u8], platform: Option<&str>) -> Result<Vec<Loaded>> {
    let options = LoadOptions {
        platform: platform.map(|platform| platform.parse().unwrap()),
        ..LoadOptions::default()
    };
    let mut loaded = Vec::new();
    load(store, bytes, &options, &mut |image| loaded.push(image)).map(|()| loaded)
}

fn find(store: &Store, name: &str) -> crate::Image {
    store.find(&name.parse().unwrap()).unwrap().unwrap()
}

#[test]
fn a_saved_image_is_loaded_with_its_names_and_its_digest() {
    let (_first, first) = new_store();
    let (_second, second) = new_store();
    let sample = SampleImage::new(&[b"a", b"b"]);
    load_bytes(&first, &archive(&oci(&sample, "app:1")), None).unwrap();
    load_bytes(&first, &archive(&docker("../a/layer.tar")), None).unwrap();
    let images = ["app:1", "web:1", "web:2", "app:1"].map(|name| find(&first, name));
    let mut saved = Vec::new();
    let mut again = Vec::new();
    save(&first, &images, &mut saved).unwrap();
    assert_eq!(load_bytes(&second, &saved, None).unwrap().len(), 3);
    assert_eq!(find(&second, "app:1").manifest, sample.digest());
    save(
        &second,
        &["app:1", "web:1", "web:2"].map(|name| find(&second, name)),
        &mut again,
    )
    .unwrap();
    assert!(saved == again);
    let manifest: Value =
        serde_json::from_slice(&second.read_blob(&images[1].manifest).unwrap()).unwrap();
    assert_eq!(
        manifest["layers"][1]["mediaType"],
        crate::media_type::OCI_LAYER_GZIP
    );
    let replacing = load_bytes(&second, &archive(&oci(&sample, "web:1")), None).unwrap();
    assert_eq!(replacing[0].replaced.as_ref(), Some(&images[1].id));
}

#[test]
fn names_in_an_archive_can_be_ignored() {
    let (_directory, store) = new_store();
    let bytes = archive(&oci(&SampleImage::new(&[b"a"]), "app:1"));
    let options = LoadOptions {
        without_names: true,
        ..LoadOptions::default()
    };
    load(&store, &bytes[..], &options, &mut drop).unwrap();
    assert!(store.find(&"app:1".parse().unwrap()).unwrap().is_none());
}

#[test]
fn of_an_index_the_platform_that_is_there_is_loaded() {
    let mut sample = SampleImage::of(&[b"a"], "s390x").in_index("linux/s390x");
    let mut index: Value = serde_json::from_slice(&sample.top).unwrap();
    let absent = json!({"digest": Digest::of(b"absent"), "size": 1, "platform": {"os": "linux", "architecture": "amd64"}});
    index["manifests"].as_array_mut().unwrap().insert(0, absent);
    sample.top = index.to_string().into_bytes();
    sample
        .blobs
        .insert(Digest::of(&sample.top).to_string(), sample.top.clone());
    let (_directory, store) = new_store();
    let bytes = archive(&oci(&sample, "app:1"));
    let error = load_bytes(&store, &bytes, Some("linux/amd64")).unwrap_err();
    assert!(
        error.to_string().contains("available: linux/s390x"),
        "{error}"
    );
    load_bytes(&store, &bytes, None).unwrap();
    assert_eq!(find(&store, "app:1").manifest, sample.digest());
}

#[test]
fn a_hostile_archive_is_refused_and_leaves_nothing() {
    let sample = SampleImage::new(&[b"a"]);
    let with = |mut members: Vec<Member>, name: &str, content: &[u8]| {
        members.push(member(name, content));
        archive(&members)
    };
    let good = || docker("../a/layer.tar");
    let layer = format!("blobs/sha256/{}", sample.layers[0].hex());
    let outside = br#"[{"Config":"../../../../../../etc/passwd"}]"#;
    for (bytes, words) in [
        (Vec::new(), "lists no images"),
        (vec![b'x'; 4096], "must be a complete tar file"),
        (
            archive(&good())[..1500].to_vec(),
            "must be a complete tar file",
        ),
        (
            with(Vec::new(), "../../../../escaped", b"x"),
            "minictl import",
        ),
        (archive(&docker("/etc/passwd")), "no file \"b/layer.tar\""),
        (archive(&docker("layer.tar")), "no file \"b/layer.tar\""),
        (with(good(), "manifest.json", outside), "has no file"),
        (
            with(good(), "manifest.json", b"{"),
            "manifest.json is not valid",
        ),
        (
            with(good(), "manifest.json", br#"[{"Config":"config"}]"#),
            "lists 2 layers",
        ),
        (
            with(
                good(),
                "manifest.json",
                br#"[{"Config":"config","RepoTags":["../A"]}]"#,
            ),
            "invalid image name",
        ),
        (
            with(good(), "config", &vec![b' '; 9 << 20]),
            "larger than 8 MiB",
        ),
        (with(good(), "b/layer.tar", &[0; 2048]), "does not match"),
        (with(oci(&sample, "app:1"), &layer, b"other"), "is damaged"),
    ] {
        let (directory, store) = new_store();
        let error = sys::error::chain(&load_bytes(&store, &bytes, None).unwrap_err());
        assert!(error.contains(words), "{words}: {error}");
        for part in ["refs", "blobs/sha256", "layers", "staging", "leases"] {
            assert_eq!(
                names_in(&store.root().join(part)).unwrap(),
                [""; 0],
                "{words}: {part}"
            );
        }
        assert_eq!(names_in(directory.path()).unwrap(), ["store"]);
    }
}
