//! Layers and images that are created on this host, from real overlay mounts.

use std::os::fd::AsFd;
use std::os::unix::fs::{FileExt, symlink};
use std::os::unix::net::UnixListener;
use std::process::Command;

use serde_json::json;
use sys::files::beneath;

use super::*;
use crate::{ChangeKind, GcOptions, Layer, LayerDraft, LayerOptions, VerifyOptions};

/// A store with a base image, and the layers of that image; `None` if skipped.
fn with_base() -> Option<(TestStore, Vec<Layer>)> {
    if !testkit::has(testkit::Need::Privileges) {
        return None;
    }
    let test = TestStore::new();
    let files = [
        ("d/", ""),
        ("d/e/", ""),
        ("d/e/x", "1"),
        ("d/old", "1"),
        ("etc/", ""),
        ("gone", "1"),
        ("kept", "1"),
        ("socket", "1"),
    ];
    let image = fixture(&[&files]).pull(&test.store, Some("base")).unwrap();
    let layers = test.store.layers_of(&image).unwrap();
    Some((test, layers))
}

/// Makes every kind of change in a new writable layer.
fn changed(test: &TestStore, base: &[Layer], lease: &Lease) -> LayerDraft {
    let draft = test.store.draft_layer(base, lease).unwrap();
    let mount = draft.mount().unwrap();
    let at = |path: &str| beneath(&mount, path);
    fs::remove_file(at("gone")).unwrap();
    fs::remove_dir_all(at("d")).unwrap();
    fs::create_dir_all(at("d/e")).unwrap();
    fs::write(at("d/new"), "new").unwrap();
    fs::hard_link(at("d/new"), at("link")).unwrap();
    sys::attributes::set(&at("d/new"), c"user.note", b"a\nb").unwrap();
    fs::set_permissions(at("kept"), fs::Permissions::from_mode(0o4711)).unwrap();
    symlink("t".repeat(300), at(&"n".repeat(255))).unwrap();
    nix::unistd::mkfifo(&at("pipe"), nix::sys::stat::Mode::S_IRWXU).unwrap();
    fs::remove_file(at("socket")).unwrap();
    drop(UnixListener::bind(at("socket")).unwrap());
    fs::write(at("etc/hosts"), "").unwrap();
    fs::create_dir_all(at("run/secrets/key")).unwrap();
    draft
}

fn options() -> LayerOptions {
    LayerOptions {
        exclude: vec!["/etc/hosts".into(), "/run/secrets/key".into()],
        latest_time: Some(1_000_000),
    }
}

/// The names in a layer's blob, as GNU tar lists them.
fn listed(test: &TestStore, layer: &Layer) -> Vec<String> {
    let blob = test.store.blob_path(&layer.blob);
    let output = Command::new("tar").arg("-tzf").arg(blob).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let names = String::from_utf8(output.stdout).unwrap();
    names.lines().map(str::to_owned).collect()
}

fn assert_undamaged(test: &TestStore) {
    assert_eq!(test.store.verify(&VerifyOptions::default()).unwrap(), []);
}

#[test]
fn a_writable_layer_becomes_what_its_blob_unpacks_to() {
    let Some((test, base)) = with_base() else {
        return;
    };
    let lease = test.store.lease("test").unwrap();
    let layer = changed(&test, &base, &lease)
        .commit(&options(), &lease)
        .unwrap();
    let long = "n".repeat(255);
    let expected = [
        "d/",
        "d/.wh..wh..opq",
        "d/e/",
        "d/new",
        ".wh.gone",
        "kept",
        "link",
        &long,
        "pipe",
        ".wh.socket",
    ];
    assert_eq!(listed(&test, &layer), expected);
    assert_eq!(layer.size, 4);
    assert_undamaged(&test);

    // The same changes give the same layer, whether it is moved or copied.
    let again = changed(&test, &base, &lease);
    let store = &test.store;
    let copied = store.layer_from_snapshot(again.snapshot(), &base, &options(), &lease);
    assert_eq!(copied.unwrap(), layer);
    drop(again);

    let layers = [base, vec![layer]].concat();
    store.gc(&GcOptions::default()).unwrap();
    assert!(lease.keep(&layers).unwrap());
    let config = json!({"architecture": "amd64", "os": "linux"});
    let names = [reference("one"), reference("two")];
    let image = store.create_image(config, &layers, &names).unwrap();
    drop(lease);
    store.gc(&GcOptions::default()).unwrap();
    assert_eq!(store.find(&names[1]).unwrap().unwrap().id, image.id);
    assert_eq!(store.layers_of(&image).unwrap(), layers);
    let view = store.prepare("c1", &image).unwrap();
    let view = view.mount_detached(true).unwrap();
    assert_eq!(
        names_in(&beneath(&view, "")).unwrap(),
        ["d", "etc", "kept", "link", &long, "pipe"]
    );
    assert_eq!(names_in(&beneath(&view, "d/e")).unwrap(), [""; 0]);
    let link = fs::metadata(beneath(&view, "link")).unwrap();
    assert_eq!((link.nlink(), link.mtime()), (2, 1_000_000));
    assert_undamaged(&test);
    assert_no_leftovers(&test);
}

#[test]
fn changes_are_listed_like_docker_lists_them() {
    let Some((test, base)) = with_base() else {
        return;
    };
    let lease = test.store.lease("test").unwrap();
    let draft = changed(&test, &base, &lease);
    let changes = draft.snapshot().changes(&options().exclude).unwrap();
    let changes = changes.iter().map(|change| {
        let letter = match change.kind {
            ChangeKind::Added => 'A',
            ChangeKind::Changed => 'C',
            ChangeKind::Deleted => 'D',
        };
        format!("{letter} {:.7}", change.path.to_str().unwrap())
    });
    assert_eq!(
        changes.collect::<Vec<_>>().join(", "),
        "C /d, C /d/e, D /d/e/x, A /d/new, D /d/old, D /gone, C /kept, A /link, A /nnnnnn, A /pipe, C /socket"
    );
    assert_eq!(draft.snapshot().size().unwrap(), 4);
}

#[test]
fn a_layer_without_a_lease_or_image_is_collected() {
    let Some((test, base)) = with_base() else {
        return;
    };
    let lease = test.store.lease("test").unwrap();
    let draft = test.store.draft_layer(&base, &lease).unwrap();
    let empty = draft.commit(&LayerOptions::default(), &lease).unwrap();
    assert_eq!(empty.diff_id, Digest::of(&[0; 1024]));

    let draft = test.store.draft_layer(&[], &lease).unwrap();
    fs::write(draft.snapshot().upper.join(".wh.x"), "").unwrap();
    let error = draft.commit(&LayerOptions::default(), &lease).unwrap_err();
    assert!(error.to_string().contains("rename it"), "{error}");
    drop(lease);
    test.store.gc(&GcOptions::default()).unwrap();
    assert_no_leftovers(&test);
    assert!(!test.store.lease("test").unwrap().keep(&[empty]).unwrap());
}

#[test]
fn sparse_files_of_gnu_tar_are_imported_and_extracted() {
    let Some((test, _)) = with_base() else {
        return;
    };
    let source = tempfile::tempdir().unwrap();
    let disk = File::create(source.path().join("disk")).unwrap();
    disk.set_len(3 << 20).unwrap();
    disk.write_all_at(b"data", 1 << 20).unwrap();
    let content = fs::read(source.path().join("disk")).unwrap();
    for format in ["--format=gnu", "--format=pax"] {
        let mut tar = Command::new("tar");
        tar.args([format, "-cS", "disk"]).current_dir(&source);
        let archive = tar.output().unwrap().stdout;
        assert!(archive.len() < 1 << 20, "{format}");

        let lease = test.store.lease("test").unwrap();
        let layer = test.store.import_layer(&archive[..], &lease).unwrap();
        assert_eq!(listed(&test, &layer), ["disk"]);
        let files = test.store.layer_path(&layer.chain_id).join("fs");
        assert!(fs::read(files.join("disk")).unwrap() == content, "{format}");
        assert_undamaged(&test);

        let target = tempfile::tempdir().unwrap();
        let root = File::open(&target).unwrap();
        layer::Extractor::new(root.as_fd(), Path::new("/"), layer::Owner::Caller)
            .extract(&archive[..])
            .unwrap();
        assert!(fs::read(target.path().join("disk")).unwrap() == content);
    }
}
