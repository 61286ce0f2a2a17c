use std::time::Duration;

use super::*;
use crate::gc::{GcKind, GcOptions, GcOutcome};
use crate::verify::{RepairAction, VerifyOptions};

fn count_kept(report: &crate::gc::GcReport, kind: GcKind) -> usize {
    report
        .items
        .iter()
        .filter(|item| item.kind == kind && item.outcome != GcOutcome::Removed)
        .count()
}

#[test]
fn only_unreachable_objects_are_collected() {
    type Arrange<'a> = &'a dyn Fn(&TestStore, &Image) -> Option<Lease>;
    let untag = |test: &TestStore| {
        let locked = test.store.lock().unwrap();
        for name in test.names("refs") {
            test.store.remove_ref(&locked, &name).unwrap();
        }
    };
    let all = GcOptions {
        unused: true,
        ..GcOptions::default()
    };
    let none = GcOptions::default();
    let orphans = GcOptions {
        container_exists: Some(&|_| false),
        unused: true,
        ..GcOptions::default()
    };
    // (case, what is done first, options, layers kept, blobs kept)
    let cases: &[(&str, Arrange<'_>, &GcOptions<'_>, usize, usize)] = &[
        ("a named image", &|_, _| None, &none, 2, 4),
        ("a named image that nobody uses", &|_, _| None, &all, 0, 0),
        (
            "an image used by a container",
            &|test, image| {
                test.store.prepare("c1", image).unwrap();
                None
            },
            &all,
            2,
            4,
        ),
        (
            "an image of a container that is no more",
            &|test, image| {
                test.store.prepare("c1", image).unwrap();
                None
            },
            &orphans,
            0,
            0,
        ),
        (
            "a container whose image lost its names",
            &|test, image| {
                test.store.prepare("c1", image).unwrap();
                untag(test);
                None
            },
            &all,
            2,
            4,
        ),
        (
            "a pull that goes on",
            &|test, image| {
                untag(test);
                let lease = test.store.lease("pull web").unwrap();
                lease.add([&image.layers[0], &image.manifest]).unwrap();
                Some(lease)
            },
            &all,
            1,
            2,
        ),
    ];
    for (case, arrange, options, layers, blobs) in cases {
        let test = TestStore::new();
        let image = fixture(&[&[("a", "1")], &[("b", "1")]])
            .pull(&test.store, Some("web"))
            .unwrap();
        let lease = arrange(&test, &image);
        let dry = test
            .store
            .gc(&GcOptions {
                dry_run: true,
                unused: options.unused,
                container_exists: options.container_exists,
                ..GcOptions::default()
            })
            .unwrap();
        assert_eq!(test.names("layers").len(), 2, "{case}");
        let report = test.store.gc(options).unwrap();
        assert_eq!(dry, report, "{case}");
        // A layer's chain id is the digest of the plain bottom layer's blob, too.
        assert_eq!(
            count_kept(&report, GcKind::Layer),
            *layers,
            "{case}: {report:#?}"
        );
        assert_eq!(test.names("layers").len(), *layers, "{case}");
        assert_eq!(
            count_kept(&report, GcKind::Blob),
            *blobs,
            "{case}: {report:#?}"
        );
        assert_eq!(test.names("blobs/sha256").len(), *blobs, "{case}");
        drop(lease);
        assert_no_leftovers(&test);
    }
}

#[test]
fn old_downloads_are_collected_when_asked() {
    let test = TestStore::new();
    let digest = Digest::of(b"never finished");
    match test.store.ingest(&digest, 100).unwrap() {
        BlobStatus::Writable(mut ingest) => ingest.write(b"never").unwrap(),
        other => panic!("{other:?}"),
    }
    test.store.gc(&GcOptions::default()).unwrap();
    assert_eq!(test.names("ingest").len(), 1);
    let options = GcOptions {
        downloads_older_than: Some(Duration::ZERO),
        ..GcOptions::default()
    };
    assert!(test.store.gc(&options).unwrap().freed() > 0);
    assert_no_leftovers(&test);
}

#[test]
fn damage_is_found_and_repaired() {
    type Damage<'a> = &'a dyn Fn(&TestStore, &Image);
    let file = |test: &TestStore, image: &Image, name: &str| {
        test.store
            .layer_path(&image.layers[1])
            .join("fs")
            .join(name)
    };
    let cases: &[(&str, Damage<'_>, &str, RepairAction)] = &[
        (
            "an emptied file",
            &|test, image| fs::write(file(test, image, "d/b"), "").unwrap(),
            "/d/b differs in size",
            RepairAction::Rebuilt,
        ),
        (
            "a missing file",
            &|test, image| fs::remove_file(file(test, image, "d/b")).unwrap(),
            "/d/b is missing",
            RepairAction::Rebuilt,
        ),
        (
            "an added file",
            &|test, image| fs::write(file(test, image, "d/c"), "").unwrap(),
            "unknown entry c",
            RepairAction::Rebuilt,
        ),
        (
            "an emptied record",
            &|test, image| {
                fs::write(test.store.layer_path(&image.layers[1]).join("meta"), "").unwrap();
            },
            "record is missing",
            RepairAction::Dropped,
        ),
    ];
    for (case, damage, finding, remedy) in cases {
        let test = TestStore::new();
        let fixture = fixture(&[&[("a", "1")], &[("d/", ""), ("d/b", "content")]]);
        let image = fixture.pull(&test.store, Some("web")).unwrap();
        assert_eq!(test.store.verify(&VerifyOptions::default()).unwrap(), []);
        damage(&test, &image);
        let reported = test.store.verify(&VerifyOptions::default()).unwrap();
        assert!(
            reported[0].finding.contains(finding),
            "{case}: {reported:?}"
        );
        assert_eq!(reported[0].remedy, RepairAction::Reported, "{case}");
        let options = VerifyOptions {
            repair: true,
            ..VerifyOptions::default()
        };
        let mended = test.store.verify(&options).unwrap();
        assert_eq!(mended[0].remedy, *remedy, "{case}");
        fixture.pull(&test.store, Some("web")).unwrap();
        assert_eq!(test.store.verify(&options).unwrap(), [], "{case}");
        assert_no_leftovers(&test);
    }
}

#[test]
fn a_damaged_blob_is_deleted_and_a_layer_in_use_is_not() {
    let test = TestStore::new();
    let fixture = fixture(&[&[("a", "1")]]);
    let image = fixture.pull(&test.store, Some("web")).unwrap();
    test.store.prepare("c1", &image).unwrap();
    fs::write(test.store.layer_path(&image.layers[0]).join("fs/a"), "x").unwrap();
    let options = VerifyOptions {
        repair: true,
        running: ["c1".to_owned()].into(),
    };
    let found = test.store.verify(&options).unwrap();
    assert!(
        matches!(&found[..], [damage] if matches!(damage.remedy, RepairAction::Refused(_))),
        "{found:?}"
    );
    let blob = test.store.blob_path(&Digest::of(&fixture.layers[0]));
    fs::remove_file(&blob).unwrap();
    fs::write(&blob, "rubbish").unwrap();
    let found = test.store.verify(&options).unwrap();
    assert_eq!(found[0].remedy, RepairAction::Dropped);
    assert!(!blob.exists());
}
