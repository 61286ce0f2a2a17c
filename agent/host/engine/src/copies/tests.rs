use std::collections::BTreeMap;
use std::fs;
use std::io::{self, BufReader, Read};
use std::time::Duration;

use spec::Timestamp;
use spec::volume::VolumeSpec;
use tempfile::TempDir;

use super::*;
use crate::{Config, Engine, Volume};

/// Two hosts. The first has two volumes.
struct Hosts {
    from: Engine,
    to: Engine,
    volumes: Vec<Volume>,
    _directory: TempDir,
}

impl Hosts {
    fn new() -> Option<Hosts> {
        let directory = testkit::has(testkit::Need::Privileges).then(|| TempDir::new().unwrap())?;
        let [from, to] = ["from", "to"].map(|name| {
            let root = directory.path().join(name);
            Engine::open(Config {
                data_root: root.join("data"),
                run_root: root.join("run"),
                ..Config::defaults().unwrap()
            })
            .unwrap()
        });
        let volumes = ["a", "b"]
            .map(|name| {
                from.volumes()
                    .create(Some(name), &VolumeSpec::default())
                    .unwrap()
            })
            .into();
        Some(Hosts {
            from,
            to,
            volumes,
            _directory: directory,
        })
    }

    fn write(&self, text: &str) {
        self.volumes
            .iter()
            .for_each(|volume| fs::write(volume.path.join("file"), text).unwrap());
    }

    /// The connection breaks after `limit` bytes.
    fn transfer<T>(&self, place: &Place, limit: u64, send: impl FnOnce(Wire<'_>) -> T) -> T {
        let (from_sender, mut to_receiver) = io::pipe().unwrap();
        let (from_receiver, mut to_sender) = io::pipe().unwrap();
        std::thread::scope(move |scope| {
            scope.spawn(move || {
                let wire = Wire {
                    input: &mut BufReader::new(from_sender.take(limit)),
                    output: &mut to_sender,
                };
                self.to.copies().receive(&self.volumes, place, wire)
            });
            send(Wire {
                input: &mut BufReader::new(from_receiver),
                output: &mut to_receiver,
            })
        })
    }
}

fn contents(engine: &Engine) -> Vec<(Place, String)> {
    let copies = engine.copies().list().unwrap().into_iter();
    copies
        .map(|copy| {
            (
                copy.place,
                fs::read_to_string(copy.volume.path.join("file")).unwrap(),
            )
        })
        .collect()
}

#[test]
fn replicas_show_one_instant_wherever_a_transfer_breaks() {
    let Some(hosts) = Hosts::new() else { return };
    let mut sender = Sender::default();
    let mut capture = Capture::new(hosts.from.copies(), hosts.volumes.clone()).unwrap();
    let mut replicate = |text: &str, limit| {
        hosts.write(text);
        let taken = capture.take(hosts.from.copies(), None).unwrap();
        let sent = hosts.transfer(&Place::Replica, limit, |wire| {
            sender.replicate(hosts.from.copies(), &capture, taken, wire)
        });
        sent.map(|()| taken.at)
    };
    let first = replicate("old", u64::MAX).unwrap();
    let mut limit = 0;
    while replicate("new", limit).is_err() {
        assert_eq!(
            hosts.to.copies().verify_replicas(&hosts.volumes).unwrap(),
            first,
            "{limit}"
        );
        assert_eq!(
            contents(&hosts.to),
            vec![(Place::Replica, "old".to_owned()); 2]
        );
        limit += 13;
    }
    assert!(limit > 300);
    assert_eq!(
        contents(&hosts.to),
        vec![(Place::Replica, "new".to_owned()); 2]
    );

    fs::write(
        hosts.to.copies().list().unwrap()[0]
            .volume
            .path
            .join("file"),
        "bad",
    )
    .unwrap();
    assert!(
        hosts
            .to
            .copies()
            .verify_replicas(&hosts.volumes)
            .unwrap_err()
            .to_string()
            .contains("damaged")
    );
    assert_eq!(
        replicate("new", u64::MAX).unwrap(),
        hosts.to.copies().verify_replicas(&hosts.volumes).unwrap()
    );
}

#[test]
fn writes_after_a_handover_are_kept_on_both_hosts() {
    let Some(hosts) = Hosts::new() else { return };
    let staged = Place::Staged("move".to_owned());
    let volumes = &hosts.volumes;
    hosts.write("sent");
    let taken_at = hosts
        .transfer(&staged, u64::MAX, |wire| {
            Sender::default().hand_over(hosts.from.copies(), volumes, wire)
        })
        .unwrap();
    let activate = |taken_at| {
        let activation = Activation {
            is_move: false,
            from: staged.clone(),
            taken_at: Some(taken_at),
            operation: "move".to_owned(),
            generation: 1,
            lineages: BTreeMap::new(),
        };
        hosts.to.copies().activate(volumes, &activation)
    };
    assert!(activate(taken_at - Duration::from_millis(1)).is_err());
    activate(taken_at).unwrap();
    fs::write(
        hosts.to.volumes().get("a").unwrap().path.join("file"),
        "new",
    )
    .unwrap();
    activate(taken_at).unwrap();
    assert_eq!(
        contents(&hosts.to),
        [(Place::Live, "new".into()), (Place::Live, "sent".into())]
    );

    fs::write(volumes[1].path.join("file"), "late").unwrap();
    for volume in volumes {
        hosts
            .from
            .copies()
            .retire(volume, Timestamp::EPOCH, Vec::new(), Some(taken_at))
            .unwrap()
    }
    let diverged = Place::Snapshot("diverged-19700101-000000.000".into());
    assert_eq!(
        contents(&hosts.from),
        [(Place::Replica, "sent".into()), (diverged, "late".into())]
    );
}

#[test]
fn files_that_a_restore_on_another_host_replaces_are_kept_even_if_unchanged() {
    let Some(hosts) = Hosts::new() else { return };
    hosts.write("old");
    let send =
        |wire: Wire<'_>| Sender::default().hand_over(hosts.from.copies(), &hosts.volumes, wire);
    hosts
        .transfer(&Place::Staged("move".to_owned()), u64::MAX, send)
        .unwrap();
    hosts
        .from
        .copies()
        .retire(&hosts.volumes[0], Timestamp::EPOCH, Vec::new(), None)
        .unwrap();
    let kept = Place::Snapshot("before-restore-19700101-000000.000".into());
    assert!(contents(&hosts.from).contains(&(kept, "old".into())));
}

#[test]
fn a_clock_that_goes_back_begins_a_new_generation() {
    let Some(hosts) = Hosts::new() else { return };
    let generation_after = |seconds| {
        hosts
            .from
            .copies()
            .note_capture(&hosts.volumes, Timestamp::from_secs(seconds))
            .unwrap();
        let info = hosts.from.copies().live_info(&hosts.volumes[0]).unwrap();
        info.unwrap().live_generation
    };
    assert_eq!([5, 6, 1, 2].map(generation_after), [0, 0, 1, 1]);
}

#[test]
fn a_replica_is_only_overwritten_by_a_volume_that_descends_from_it() {
    let Some(hosts) = Hosts::new() else { return };
    let copies = hosts.from.copies();
    let mut capture = Capture::new(copies, hosts.volumes.clone()).unwrap();
    let mut replicate = |text: &str| {
        hosts.write(text);
        let taken = capture.take(copies, None).unwrap();
        copies.note_capture(&hosts.volumes, taken.at).unwrap();
        hosts.transfer(&Place::Replica, u64::MAX, |wire| {
            Sender::default().replicate(copies, &capture, taken, wire)
        })
    };
    let texts = || -> Vec<String> {
        let stored = contents(&hosts.to).into_iter();
        stored.map(|(_, text)| text).collect()
    };
    let info = hosts.volumes[1].path.with_file_name("copy.json");

    replicate("old").unwrap();
    let image = fs::read(&info).unwrap();
    replicate("new").unwrap();

    fs::write(&info, image).unwrap();
    replicate("old").unwrap_err();
    assert_eq!(texts(), ["new", "new"]);

    for volume in &hosts.volumes {
        hosts.to.copies().keep_diverged(volume).unwrap();
    }
    replicate("old").unwrap();
    assert_eq!(texts(), ["old", "old", "new", "new"]);
}

#[test]
fn snapshots_before_releases_share_files_until_one_becomes_the_volume() {
    let Some(hosts) = Hosts::new() else { return };
    let copies = hosts.from.copies();
    let volume = &hosts.volumes[0];
    let take = |name: &str| {
        let capture = copies.copy_ahead(vec![volume.clone()]).unwrap();
        let taken = copies.finish_snapshot(capture, name).unwrap();
        let place = Place::Snapshot(name.to_owned());
        let snapshot = copies
            .list()
            .unwrap()
            .into_iter()
            .find(|copy| copy.place == place)
            .unwrap();
        (snapshot.volume.path, taken.at)
    };
    let read = |directory: &std::path::Path| {
        ["logo", "file"].map(|name| fs::read_to_string(directory.join(name)).unwrap())
    };

    fs::write(volume.path.join("logo"), "logo").unwrap();
    hosts.write("one");
    let (first, taken_at) = take("before-release-1");
    hosts.write("two");
    let (second, _) = take("before-release-2");
    assert_eq!(read(&first), ["logo", "one"]);
    assert_eq!(read(&second), ["logo", "two"]);
    // Copies with reflinks have no index, and share blocks instead.
    if second.with_file_name("index").exists() {
        assert_eq!(sys::tree::usage(&second).unwrap().shared_files, 1);
        assert_eq!(copies.size_of_next_snapshot(volume).unwrap(), 0);
    }

    let rollback = Activation {
        is_move: false,
        from: Place::Snapshot("before-release-1".to_owned()),
        taken_at: Some(taken_at),
        operation: "rollback".to_owned(),
        generation: 0,
        lineages: Default::default(),
    };
    copies.activate(&hosts.volumes[..1], &rollback).unwrap();
    assert_eq!(read(&volume.path), ["logo", "one"]);
    fs::write(volume.path.join("logo"), "spoiled").unwrap();
    assert_eq!(read(&second), ["logo", "two"]);
    let place = Place::Snapshot("before-release-2".to_owned());
    copies.verify_copies(&hosts.volumes[..1], &place).unwrap();
}
