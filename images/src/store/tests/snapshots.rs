use std::os::fd::AsRawFd;

use super::*;

#[test]
fn a_snapshot_is_made_found_and_deleted() {
    let test = TestStore::new();
    let image = fixture(&[&[("a", "1")], &[("b", "1")]])
        .pull(&test.store, Some("web"))
        .unwrap();
    let snapshot = test.store.prepare("c1", &image).unwrap();
    let layer = |number: usize| test.store.layer_path(&image.layers[number]).join("fs");
    assert_eq!(snapshot.lower, [layer(1), layer(0)]);
    assert!(snapshot.upper.is_dir() && snapshot.work.is_dir());
    assert_eq!(test.reopen().snapshot("c1").unwrap(), Some(snapshot));
    assert_eq!(test.store.snapshot("c2").unwrap(), None);
    assert_eq!(test.store.snapshot("../layers").unwrap(), None);
    assert!(test.store.prepare("c1", &image).is_err());
    assert!(test.store.prepare("../c1", &image).is_err());
    assert!(matches!(
        test.store.untag(&reference("web"), false),
        Err(StoreError::InUse { .. })
    ));
    test.store.remove_snapshot("c1").unwrap();
    test.store.remove_snapshot("c1").unwrap();
    assert_eq!(test.names("active"), [""; 0]);
    test.store.untag(&reference("web"), false).unwrap();
    assert_no_leftovers(&test);
}

#[test]
fn forced_untagging_keeps_what_a_container_needs() {
    let test = TestStore::new();
    let image = fixture(&[&[("a", "1")]])
        .pull(&test.store, Some("web"))
        .unwrap();
    test.store.prepare("c1", &image).unwrap();
    let removed = test.store.untag(&reference("web"), true).unwrap();
    assert_eq!(removed, [Removed::Untagged("web:latest".to_owned())]);
    assert!(
        test.store
            .find_by_id(&image.id.to_string())
            .unwrap()
            .is_some()
    );
    assert!(test.store.snapshot("c1").unwrap().is_some());
}

#[test]
fn an_image_without_layers_has_an_empty_root() {
    let test = TestStore::new();
    let image = fixture(&[]).pull(&test.store, Some("none")).unwrap();
    let snapshot = test.store.prepare("c1", &image).unwrap();
    assert_eq!(snapshot.lower, [test.path("empty")]);
}

#[test]
fn layers_below_an_opaque_root_are_not_mounted() {
    let test = TestStore::new();
    let image = fixture(&[
        &[("a", "1")],
        &[(".wh..wh..opq", ""), ("b", "1")],
        &[("c", "1")],
    ])
    .pull(&test.store, Some("web"))
    .unwrap();
    let snapshot = test.store.prepare("c1", &image).unwrap();
    assert_eq!(snapshot.lower.len(), 2);
}

#[test]
fn a_detached_mount_shows_the_merged_tree() {
    if !testkit::has(testkit::Need::Privileges) {
        return;
    }
    let test = TestStore::new();
    let image = fixture(&[
        &[("d/", ""), ("d/a", "1"), ("d/b", "1")],
        &[("d/.wh.a", ""), ("d/c", "3")],
    ])
    .pull(&test.store, Some("web"))
    .unwrap();
    let snapshot = test.store.prepare("c1", &image).unwrap();
    let inside = |mount: &std::os::fd::OwnedFd, path: &str| {
        PathBuf::from(format!("/proc/self/fd/{}/{path}", mount.as_raw_fd()))
    };
    {
        let mount = snapshot.mount_detached(false).unwrap();
        assert_eq!(names_in(&inside(&mount, "d")).unwrap(), ["b", "c"]);
        fs::write(inside(&mount, "d/new"), "n").unwrap();
        fs::remove_file(inside(&mount, "d/b")).unwrap();
    }
    // As on kernels of any age.
    for one_by_one in [true, false] {
        let mount = match snapshot.mount(crate::snapshot::Access::Read, one_by_one) {
            Err(error) if one_by_one && error.raw_os_error() == Some(libc::EINVAL) => continue,
            other => other.unwrap(),
        };
        assert_eq!(names_in(&inside(&mount, "d")).unwrap(), ["c", "new"]);
        assert!(fs::write(inside(&mount, "d/new"), "x").is_err());
    }
    test.store.remove_snapshot("c1").unwrap();
    assert_no_leftovers(&test);
}
