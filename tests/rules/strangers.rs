//! Rules for code that deals with other parties: each of these things is done in one place.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use tests::images::repository;

use crate::rules::{packages, sources};

/// The code that reads commits, or the files of another machine, of a store or of a container.
const SERVES_OTHERS: [&str; 8] = [
    "agent/host/backup",
    "agent/host/mirror",
    "compose",
    "agent/node/follow",
    "cli/remote",
    "cli/src/commands/follow",
    "cli/src/commands/stack",
    "cli/src/linux/deploy_commit",
];

/// The calls that open a file by its path, and follow every link on the way.
const OPENS_BY_PATH: [&str; 8] = [
    "fs::read(",
    "fs::read_to_string(",
    "fs::write(",
    "fs::copy(",
    "File::open(",
    "File::create",
    "File::options(",
    "OpenOptions::new(",
];

/// The files in [`SERVES_OTHERS`] that may open by path, each with the number of its calls.
const EXCEPTIONS: [(&str, usize); 13] = [
    // The top directory, below which everything else is opened.
    ("agent/host/backup/src/directory.rs", 1),
    ("agent/host/mirror/src/compare.rs", 1),
    ("agent/host/mirror/src/writer.rs", 1),
    // Files that the user has named on this machine. For a stack's commit, that is its sandbox.
    ("compose/src/file_system.rs", 1),
    ("cli/remote/src/caller.rs", 3),
    ("cli/remote/src/inputs.rs", 1),
    ("cli/src/commands/stack/files/folders.rs", 1),
    // Entries of a private copy, whose listing is checked to lead through no link.
    ("cli/remote/src/link.rs", 1),
    ("cli/remote/src/tree.rs", 2),
    ("cli/remote/src/unpack.rs", 2),
    ("cli/src/commands/stack/files/passwords.rs", 1),
    // Paths that no other party chooses: the output of a build, and tables of the kernel.
    ("cli/remote/src/build.rs", 1),
    ("cli/remote/src/local_port.rs", 2),
];

/// Returns each line of the product that contains one of the texts, with the path of its file in
/// the repository. Tests and comments are left out.
fn lines_with(texts: &[&str]) -> Vec<(PathBuf, String)> {
    // Some packages are in the directory of another.
    let paths: BTreeSet<PathBuf> = packages().iter().flat_map(sources).collect();

    let mut found = Vec::new();
    for path in paths {
        let name = path
            .strip_prefix(repository())
            .expect("it is in the repository");
        if name
            .iter()
            .any(|part| part == "tests" || part == "tests.rs")
        {
            continue;
        }

        let source = std::fs::read_to_string(&path).expect("a source file");
        let product = source
            .split("#[cfg(test)]\nmod tests")
            .next()
            .unwrap_or_default();
        for line in product.lines() {
            if !line.trim().starts_with("//") && texts.iter().any(|text| line.contains(text)) {
                found.push((name.to_owned(), line.to_owned()));
            }
        }
    }
    found
}

fn is_in(file: &Path, places: &[&str]) -> bool {
    places.iter().any(|place| file.starts_with(place))
}

/// Asserts that only these files or directories of the product contain one of the texts.
fn only_in(texts: &[&str], allowed: &[&str], instead: &str) {
    for (file, line) in lines_with(texts) {
        assert!(
            is_in(&file, allowed),
            "{}: {instead}: {line}",
            file.display()
        );
    }
}

#[test]
fn paths_of_others_are_opened_by_one_type() {
    // The runtime also works between fork and exec, where it can't allocate.
    let allowed = ["sys/src/root.rs", "sys/src/mount.rs", "runtime"];
    only_in(&["openat2(", "RESOLVE_"], &allowed, "use sys::root::Root");
    let unpackers = [".unpack_in(", "archive.unpack(", "entry.unpack("];
    only_in(&unpackers, &[], "use images::layer::Extractor");
}

#[test]
fn crates_that_serve_others_open_no_file_by_its_path() {
    for place in SERVES_OTHERS {
        assert!(repository().join(place).is_dir(), "{place} has moved");
    }

    let mut calls = BTreeMap::new();
    for (file, _) in lines_with(&OPENS_BY_PATH) {
        if is_in(&file, &SERVES_OTHERS) {
            *calls.entry(file).or_insert(0) += 1;
        }
    }

    let exceptions = BTreeMap::from(EXCEPTIONS.map(|(file, count)| (PathBuf::from(file), count)));
    assert_eq!(calls, exceptions, "use sys::root::Root");
}

#[test]
fn few_files_know_on_which_side_of_ssh_they_run() {
    let allowed = [
        "cli/remote",
        "cli/src/archive_file.rs",
        "cli/src/commands/compose/remote_files.rs",
        "cli/src/commands/container/cp.rs",
        "cli/src/commands/stack/files/mod.rs",
        "cli/src/commands/volume/extract.rs",
    ];
    let questions = ["caller.link()", "require_same_machine("];
    only_in(&questions, &allowed, "declare it in the verb's reach");
}

#[test]
fn files_are_watched_by_one_type() {
    only_in(&["inotify::"], &["sys/src/watch.rs"], "use sys::watch");
}

#[test]
fn devices_are_only_made_in_containers_images_and_volumes() {
    let allowed = [
        "runtime",
        "images/src/layer",
        "agent/host/mirror/src/writer.rs",
        "agent/host/backup/src/restore.rs",
        "agent/host/builder/src/files/write.rs",
        "agent/frontend/buildkit/src/files/receive.rs",
    ];
    only_in(&["mknod(", "mknodat("], &allowed, "refuse it");
}

#[test]
fn tls_clients_get_their_trust_from_one_crate() {
    let builders = [
        "Client::builder()",
        "Client::new()",
        "ClientConfig::builder",
    ];
    // Nodes and tasks are known by the cluster's own certificates and addresses.
    let allowed = [
        "sys/trust",
        "manager/identity",
        "agent/node/ingress/src/tls.rs",
    ];
    only_in(&builders, &allowed, "use trust::Trusted");
}
