use super::*;

fn writer(store: &Store, bytes: &[u8]) -> Ingest {
    match store
        .ingest(&Digest::of(bytes), bytes.len() as u64)
        .unwrap()
    {
        BlobStatus::Writable(ingest) => ingest,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_download_is_resumed() {
    let test = TestStore::new();
    let bytes = b"a blob that arrives in two pieces";
    let mut first = writer(&test.store, bytes);
    assert_eq!(first.offset(), 0);
    first.write(&bytes[..10]).unwrap();
    // While it lives, nobody else writes the same.
    let digest = Digest::of(bytes);
    assert!(matches!(
        test.reopen().ingest(&digest, bytes.len() as u64).unwrap(),
        BlobStatus::Busy
    ));
    drop(first);
    let mut second = writer(&test.reopen(), bytes);
    assert_eq!(second.offset(), 10);
    let mut so_far = Vec::new();
    second.reader().unwrap().read_to_end(&mut so_far).unwrap();
    assert_eq!(so_far, &bytes[..10]);
    second.write(&bytes[10..]).unwrap();
    second.commit().unwrap();
    assert!(matches!(
        test.store.ingest(&digest, bytes.len() as u64).unwrap(),
        BlobStatus::Present
    ));
    assert_eq!(test.store.read_blob(&digest).unwrap(), bytes);
    assert_no_leftovers(&test);
}

#[test]
fn a_download_that_is_too_slow_is_overtaken() {
    let test = TestStore::new();
    let bytes = b"a layer that many images have";
    let digest = Digest::of(bytes);
    let mut slow = writer(&test.store, bytes);
    slow.write(&bytes[..1]).unwrap();
    let after = |seconds| {
        let waited = std::time::Duration::from_secs(seconds);
        match test
            .store
            .ingest_after(&digest, bytes.len() as u64, waited)
            .unwrap()
        {
            BlobStatus::Writable(ingest) => Some(ingest),
            BlobStatus::Busy | BlobStatus::Present => None,
        }
    };
    assert!(after(59).is_none());

    // Neither a second slow writer nor one that gives up is in the way.
    let mut abandoned = after(60).unwrap();
    abandoned.write(&bytes[..1]).unwrap();
    let mut fast = after(60).unwrap();
    fast.write(bytes).unwrap();
    fast.commit().unwrap();
    assert_eq!(test.store.read_blob(&digest).unwrap(), bytes);

    drop(abandoned);
    slow.write(&bytes[1..]).unwrap();
    slow.commit().unwrap();
    assert_no_leftovers(&test);
}

#[test]
fn a_failed_download_leaves_nothing() {
    let test = TestStore::new();
    let bytes = b"what was promised";
    let digest = Digest::of(bytes);

    let mut wrong = writer(&test.store, bytes);
    wrong.write(b"what was not prom").unwrap();
    assert!(wrong.commit().unwrap_err().to_string().contains("expected"));
    assert_no_leftovers(&test);

    let mut long = writer(&test.store, bytes);
    assert!(long.write(&[0; 100]).is_err());
    drop(long);
    assert_no_leftovers(&test);

    let mut short = writer(&test.store, bytes);
    short.write(&bytes[..3]).unwrap();
    assert!(short.commit().is_err());
    // Short of bytes is no damage: it can be resumed.
    assert_eq!(writer(&test.store, bytes).offset(), 3);

    let mut again = writer(&test.store, bytes);
    again.restart().unwrap();
    again.write(bytes).unwrap();
    again.commit().unwrap();
    assert!(test.store.blob(&digest).unwrap().is_some());
}

#[test]
fn a_full_disk_is_recognised() {
    let full = StoreError::Io {
        operation: "write",
        object: String::new(),
        source: io::Error::from_raw_os_error(libc::ENOSPC),
    };
    assert!(full.is_no_space());
    let quota = StoreError::Io {
        operation: "write",
        object: String::new(),
        source: io::Error::from_raw_os_error(libc::EDQUOT),
    };
    assert!(quota.is_no_space());
}

/// Pulls after each state that a killed process or a power cut can leave.
#[test]
fn leftovers_of_a_crash_are_repaired() {
    let image = fixture(&[&[("a", "1")], &[("b", "1")]]);
    let layer = Digest::of(&image.layers[0]);
    type Damage<'a> = &'a dyn Fn(&TestStore);
    let cases: &[(&str, Damage<'_>)] = &[
        ("nothing at all", &|_| {}),
        ("a half unpacked layer", &|test| {
            fs::create_dir_all(test.path("staging/1-2-3/fs/etc")).unwrap();
            fs::write(test.path("staging/1-2-3/fs/etc/passwd"), "x").unwrap();
        }),
        ("a half deleted tree", &|test| {
            fs::create_dir_all(test.path("trash/1-2-3/fs/etc")).unwrap();
        }),
        ("a lease of the dead", &|test| {
            fs::write(test.path("leases/1-2-3"), "pull web\n").unwrap();
        }),
        ("a download with a wrong beginning", &|test| {
            let directory = test.path("ingest").join(layer.hex());
            fs::create_dir(&directory).unwrap();
            fs::write(directory.join("data"), "not the layer").unwrap();
        }),
        ("a download longer than it may be", &|test| {
            let directory = test.path("ingest").join(layer.hex());
            fs::create_dir(&directory).unwrap();
            fs::write(directory.join("data"), vec![0; 1 << 20]).unwrap();
        }),
        ("a blob that the power cut emptied", &|test| {
            let path = test.store.blob_path(&layer);
            fs::write(&path, "").unwrap();
            fs::set_permissions(&path, fs::Permissions::from_mode(UNSEALED)).unwrap();
        }),
        ("a blob of zeros", &|test| {
            let path = test.store.blob_path(&layer);
            fs::write(&path, vec![0; image.layers[0].len()]).unwrap();
            fs::set_permissions(&path, fs::Permissions::from_mode(UNSEALED)).unwrap();
        }),
        ("a layer without its record", &|test| {
            fs::create_dir_all(test.store.layer_path(&layer).join("fs/rubbish")).unwrap();
        }),
        ("an empty name", &|test| {
            fs::write(
                test.path("refs/docker.io%2Flibrary%2Fweb%3Alatest.json"),
                "",
            )
            .unwrap();
        }),
        ("names half written", &|test| {
            fs::write(test.path("refs/.1-2-3"), "{").unwrap();
            fs::write(test.path(".1-2-3"), "{").unwrap();
        }),
        ("no index", &|test| {
            fs::remove_file(test.path("index.json")).unwrap();
        }),
        ("no layout", &|test| {
            fs::remove_file(test.path("oci-layout")).unwrap();
            fs::remove_dir(test.path("trash")).unwrap();
        }),
    ];
    for (name, damage) in cases {
        let test = TestStore::new();
        damage(&test);
        let store = test.reopen();
        let pulled = image
            .pull(&store, Some("web"))
            .unwrap_or_else(|error| panic!("{name}: {error}"));
        assert_eq!(
            store.find(&reference("web")).unwrap().map(|image| image.id),
            Some(pulled.id),
            "{name}"
        );
        assert_eq!(store.verify(&Default::default()).unwrap(), [], "{name}");
        store.gc(&Default::default()).unwrap();
        assert_no_leftovers(&test);
        assert!(
            fs::read_to_string(test.path("index.json"))
                .unwrap()
                .contains("web"),
            "{name}"
        );
    }
}
