//! The lifecycle of a container without a process: created from a real image, healed and removed.
//! Needs root to inspect the root file system through an overlay.

use std::fs;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::Path;

use images::store::ImageCommit;
use images::{Digest, Store};
use serde_json::json;
use spec::mount::MountSpec;
use spec::volume::VolumeSpec;

use crate::container::lifecycle::{remove, stop};
use crate::record::lifecycle::stored::StoredState;
use crate::record::lifecycle::{DesiredState, Input, StartedBy};
use crate::{Config, Engine, ErrorKind, MountKind, RunSpec, Status};

struct Fixture {
    engine: Engine,
    dir: tempfile::TempDir,
}

/// Stores that a container runs, without starting a process.
fn begin_run(engine: &Engine, record: &crate::Record) {
    let mut stored = StoredState::open(&engine.base.layout, record).unwrap();
    stored.apply(Input::Launching(StartedBy::Person)).unwrap();
}

/// An engine with one image, `app`; `None` if skipped.
fn fixture() -> Option<Fixture> {
    if !testkit::has(testkit::Need::Privileges) {
        return None;
    }
    let dir = tempfile::tempdir().unwrap();
    let engine = Engine::open(Config {
        data_root: dir.path().join("data"),
        run_root: dir.path().join("run"),
        cgroup_parent: "mini-test-engine".to_owned(),
        minirun: "/missing/minirun".into(),
        minictl: "/missing/minictl".into(),
        insecure_registries: Vec::new(),
    })
    .unwrap();
    add_image(engine.images().store().unwrap());
    Some(Fixture { engine, dir })
}

fn add_image(store: &Store) {
    let layer = layer();
    let config = json!({
        "architecture": "amd64", "os": "linux",
        "config": { "Cmd": ["app"], "User": "web", "Volumes": { "/srv": {} }, "Env": ["A=1"] },
        "rootfs": { "type": "layers", "diff_ids": [Digest::of(&layer).to_string()] },
    })
    .to_string();
    let media = "application/vnd.oci.image";
    let describe = |kind: &str, bytes: &[u8]| json!({ "mediaType": format!("{media}.{kind}"), "digest": Digest::of(bytes).to_string(), "size": bytes.len() });
    let manifest = json!({
        "schemaVersion": 2, "mediaType": format!("{media}.manifest.v1+json"),
        "config": describe("config.v1+json", config.as_bytes()), "layers": [describe("layer.v1.tar", &layer)],
    })
    .to_string();
    for blob in [layer.as_slice(), config.as_bytes(), manifest.as_bytes()] {
        store.put_blob(&Digest::of(blob), blob).unwrap();
    }
    let staging = store.staging().unwrap();
    let media_type = format!("{media}.layer.v1.tar");
    let limits = images::layer::Limits::default();
    let unpacked = images::layer::unpack(
        layer.as_slice(),
        &media_type,
        &staging,
        &limits,
        &mut |_| {},
    )
    .unwrap();
    let digest = Digest::of(manifest.as_bytes());
    store
        .commit_image(ImageCommit {
            reference: Some(&"app".parse().unwrap()),
            target: &digest,
            manifest: &digest,
            layers: vec![Some((staging, unpacked))],
        })
        .unwrap();
}

fn layer() -> Vec<u8> {
    let mut archive = tar::Builder::new(Vec::new());
    for (path, content, uid) in [
        (
            "etc/passwd",
            Some("root:x:0:0::/root:/bin/sh\nweb:x:33:33::/srv:/bin/sh\n"),
            0,
        ),
        ("etc/group", Some("web:x:33:\nlog:x:4:web\n"), 0),
        ("srv/", None, 33),
        ("srv/page", Some("hello"), 33),
    ] {
        let mut header = tar::Header::new_ustar();
        header.set_entry_type(if content.is_some() {
            tar::EntryType::Regular
        } else {
            tar::EntryType::Directory
        });
        header.set_mode(if content.is_some() { 0o640 } else { 0o750 });
        header.set_uid(uid);
        header.set_gid(uid);
        header.set_size(content.map_or(0, |content| content.len() as u64));
        header.set_cksum();
        archive
            .append_data(&mut header, path, content.unwrap_or_default().as_bytes())
            .unwrap();
    }
    archive.into_inner().unwrap()
}

/// Names below `path`, without those that are there as long as the engine is.
fn left(path: &Path) -> Vec<String> {
    crate::state::json::names(path).unwrap()
}

#[test]
fn a_container_is_made_and_removed() {
    let Some(Fixture { engine, dir }) = fixture() else {
        return;
    };
    let made = engine
        .containers()
        .create(&RunSpec {
            name: Some("web".to_owned()),
            ..RunSpec::new("app")
        })
        .unwrap();
    assert_eq!(made.state.status, Status::Created);
    assert_eq!(
        (
            made.record.process.user.as_str(),
            made.record.process.args().as_slice()
        ),
        ("web", &["app".to_owned()][..])
    );
    let MountKind::Volume {
        name: volume,
        anonymous: true,
    } = &made.record.mounts[0].kind
    else {
        panic!("{:?}", made.record.mounts)
    };
    let page = dir
        .path()
        .join("data/volumes")
        .join(volume)
        .join("_data/page");
    assert_eq!(fs::read_to_string(&page).unwrap(), "hello");
    assert_eq!(fs::metadata(&page).unwrap().uid(), 33);
    assert_eq!(
        fs::metadata(page.parent().unwrap()).unwrap().mode() & 0o7777,
        0o750
    );

    let snapshot = engine
        .images()
        .store()
        .unwrap()
        .snapshot(made.id())
        .unwrap()
        .unwrap();
    let root = crate::rootfs::open(&snapshot).unwrap();
    let identity = crate::rootfs::identity(&root, "web", &[]).unwrap();
    assert_eq!(
        (
            identity.uid,
            identity.groups.as_slice(),
            identity.home.as_str()
        ),
        (33, &[33, 4][..], "/srv")
    );

    let taken = engine
        .containers()
        .create(&RunSpec {
            name: Some("web".to_owned()),
            ..RunSpec::new("app")
        })
        .unwrap_err();
    assert_eq!(taken.kind(), ErrorKind::Conflict, "{taken}");
    assert!(taken.to_string().contains(made.short_id()), "{taken}");
    assert_eq!(left(&dir.path().join("data/containers")), [made.id()]);
    assert_eq!(left(&dir.path().join("data/volumes")), [volume.as_str()]);

    let used = engine.images().remove("app", false).unwrap_err();
    assert_eq!(used.kind(), ErrorKind::Conflict, "{used}");
    let used = engine.volumes().remove(volume, false).unwrap_err();
    assert_eq!(used.kind(), ErrorKind::Conflict, "{used}");
    assert_eq!(
        engine.containers().wait("web").unwrap().exit_code,
        0,
        "never started"
    );
    engine.containers().stop("web", None).unwrap();
    assert_eq!(
        engine.containers().kill("web", None).unwrap_err().kind(),
        ErrorKind::Conflict
    );

    engine.containers().rename("web", "site").unwrap();
    assert!(engine.containers().get("web").is_err());
    engine.containers().remove("site", false, true).unwrap();
    for directory in ["containers", "names", "volumes", "images/active"] {
        assert_eq!(
            left(&dir.path().join("data").join(directory)),
            Vec::<String>::new(),
            "{directory}"
        );
    }
    engine.images().remove("app", false).unwrap();
    assert!(engine.images().list().unwrap().is_empty());
}

#[test]
fn a_failed_creation_leaves_nothing() {
    let Some(Fixture { engine, dir }) = fixture() else {
        return;
    };
    let mut spec = RunSpec::new("app");
    spec.container.mounts = vec![
        MountSpec::parse_mount("type=volume,target=/one", None).unwrap(),
        MountSpec::parse_mount("type=bind,source=/missing/source,target=/two", None).unwrap(),
    ];
    let error = engine.containers().create(&spec).unwrap_err();
    assert!(error.to_string().contains("/missing/source"), "{error}");
    assert_eq!(
        engine
            .containers()
            .create(&RunSpec {
                pull: "never".parse().unwrap(),
                ..RunSpec::new("other")
            })
            .unwrap_err()
            .kind(),
        ErrorKind::NotFound
    );
    for directory in ["containers", "names", "volumes", "images/active"] {
        assert_eq!(
            left(&dir.path().join("data").join(directory)),
            Vec::<String>::new(),
            "{directory}"
        );
    }
}

#[test]
fn the_leftovers_of_a_crash_are_healed() {
    let Some(Fixture { engine, dir }) = fixture() else {
        return;
    };
    let made = engine
        .containers()
        .create(&RunSpec {
            name: Some("web".to_owned()),
            ..RunSpec::new("app")
        })
        .unwrap();
    let gone = engine
        .containers()
        .create(&RunSpec {
            name: Some("gone".to_owned()),
            remove: true,
            ..RunSpec::new("app")
        })
        .unwrap();
    // Its maker died before the record was written.
    fs::remove_file(engine.base.layout.record(gone.id())).unwrap();
    // Another one's monitor died.
    let run = engine.base.layout.run_container(made.id());
    fs::create_dir(&run).unwrap();
    fs::write(run.join("monitor.lock"), "").unwrap();
    begin_run(&engine, &made.record);
    assert!(engine.containers().get("gone").is_err());

    let report = engine.heal().unwrap();
    assert_eq!(
        (report.healed.len(), report.problems.as_slice()),
        (2, &[][..])
    );
    let state = engine.containers().get("web").unwrap().state;
    assert_eq!(
        (state.status, state.exit_code),
        (Status::Exited, Some(137)),
        "{state:?}"
    );
    assert_eq!(left(&dir.path().join("data/containers")), [made.id()]);
    assert_eq!(left(&dir.path().join("data/names")), ["web"]);
    assert_eq!(left(&dir.path().join("data/images/active")), [made.id()]);
    assert_eq!(left(&dir.path().join("data/volumes")).len(), 1);
    assert_eq!(
        left(&dir.path().join("run/containers")),
        Vec::<String>::new()
    );

    // The host went down while it ran.
    begin_run(&engine, &made.record);
    fs::write(engine.base.layout.boot_mark(), "another boot").unwrap();
    assert_eq!(engine.heal().unwrap().healed, [made.id()]);
    assert_eq!(
        engine.containers().get("web").unwrap().state.exit_code,
        Some(255)
    );

    assert_eq!(engine.heal().unwrap(), crate::HealReport::default());
}

#[test]
fn a_late_exit_command_leaves_a_container_that_restart_has_kept() {
    let Some(Fixture { engine, dir: _dir }) = fixture() else {
        return;
    };
    let spec = RunSpec {
        remove: true,
        ..RunSpec::new("app")
    };
    let record = engine.containers().create(&spec).unwrap().record;
    let id = &record.id;
    let run = engine.base.layout.run_container(id);
    fs::create_dir(&run).unwrap();
    fs::write(engine.base.layout.monitor_lock(id), "").unwrap();
    begin_run(&engine, &record);

    stop::stop(&engine.base, &record, Some(0), DesiredState::Restarted).unwrap();
    remove::cleanup(&engine.base, id).unwrap();
    assert_eq!(
        engine.containers().get(id).unwrap().state.status,
        Status::Restarting
    );

    // A stop overrules the restart.
    engine.containers().stop(id, Some(0)).unwrap();
    assert_eq!(
        engine.containers().get(id).unwrap_err().kind(),
        ErrorKind::NotFound
    );
}

#[test]
fn a_rename_that_was_killed_keeps_no_name() {
    let Some(Fixture { engine, dir }) = fixture() else {
        return;
    };
    let create = |name: &str| {
        let spec = RunSpec {
            name: Some(name.to_owned()),
            ..RunSpec::new("app")
        };
        engine.containers().create(&spec).unwrap()
    };
    let first = create("one");
    let killed = |name: &str| symlink(first.id(), engine.base.layout.name(name)).unwrap();
    // Before the record was written: for the same container, and for another one.
    killed("two");
    engine.containers().rename("one", "two").unwrap();
    killed("three");
    create("three");
    // After it was: the former name.
    killed("one");
    create("one");
    engine.heal().unwrap();
    killed("four");
    assert_eq!(engine.heal().unwrap(), crate::HealReport::default());
    let names = left(&dir.path().join("data/names"));
    assert_eq!(names, ["one", "three", "two"]);
    assert_eq!(engine.containers().get("two").unwrap().id(), first.id());
}

#[test]
fn one_name_has_one_winner() {
    let Some(Fixture { engine, dir: _dir }) = fixture() else {
        return;
    };
    let spec = RunSpec {
        name: Some("web".to_owned()),
        ..RunSpec::new("app")
    };
    let results: Vec<_> = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..8)
            .map(|_| scope.spawn(|| engine.containers().create(&spec)))
            .collect();
        threads
            .into_iter()
            .map(|thread| thread.join().unwrap())
            .collect()
    });
    assert_eq!(results.iter().filter(|result| result.is_ok()).count(), 1);
    assert!(
        results
            .iter()
            .filter_map(|result| result.as_ref().err())
            .all(|error| error.kind() == ErrorKind::Conflict)
    );
    assert_eq!(engine.containers().list(true).unwrap().len(), 1);
    assert!(engine.containers().list(false).unwrap().is_empty());
}

#[test]
fn a_missing_runtime_is_reported_and_the_start_undone() {
    let Some(Fixture { engine, dir }) = fixture() else {
        return;
    };
    let spec = RunSpec {
        name: Some("web".to_owned()),
        networks: vec!["none".parse().unwrap()],
        ..RunSpec::new("app")
    };
    let made = engine.containers().create(&spec).unwrap();
    let error = engine
        .containers()
        .start("web", crate::Stdio::Detached)
        .unwrap_err();
    assert!(error.to_string().contains("minirun"), "{error}");
    assert_eq!(error.exit_code(), 125);
    assert_eq!(
        left(&dir.path().join("run/containers")),
        Vec::<String>::new()
    );
    let state = engine.containers().get("web").unwrap().state;
    assert_eq!(
        (state.status, state.exit_code),
        (Status::Created, Some(125))
    );
    assert!(state.error.is_some());
    // One that ran before stays as it ended.
    let exit = crate::ExitStatus {
        exit_code: 3,
        started_at: Some(jiff::Timestamp::UNIX_EPOCH),
        ..Default::default()
    };
    let mut stored = StoredState::open(&engine.base.layout, &made.record).unwrap();
    for input in [
        Input::Launching(StartedBy::Person),
        Input::Exited(exit),
        Input::TornDown,
    ] {
        stored.apply(input).unwrap();
    }
    engine
        .containers()
        .start("web", crate::Stdio::Detached)
        .unwrap_err();
    let state = engine.containers().get("web").unwrap().state;
    assert_eq!((state.status, state.exit_code), (Status::Exited, Some(3)));
    assert!(state.error.is_some());
}

#[test]
fn volumes_and_unused_things_are_pruned() {
    let Some(Fixture { engine, dir: _dir }) = fixture() else {
        return;
    };
    let container = engine.containers().create(&RunSpec::new("app")).unwrap();
    engine
        .volumes()
        .create(Some("data"), &VolumeSpec::default())
        .unwrap();
    let spec = crate::PruneSpec {
        containers: true,
        volumes: true,
        images: true,
        ..Default::default()
    };
    let report = engine.prune(&spec).unwrap();
    assert_eq!(report.containers, [container.id()]);
    assert_eq!(report.volumes.len(), 1, "the anonymous one");
    assert_eq!(
        (report.images.len(), engine.volumes().list().unwrap().len()),
        (0, 1)
    );
    let spec = crate::PruneSpec {
        all_volumes: true,
        all_images: true,
        ..Default::default()
    };
    let report = engine.prune(&spec).unwrap();
    assert_eq!(report.volumes, ["data"]);
    assert_eq!(report.images.len(), 2, "its name and its ID");
    assert!(report.space > 0);
}
