//! Rules for code that deals with other parties: each of these things is done in one place.

use tests::images::repository;

use crate::rules::{packages, sources};

/// Asserts that only these files or directories of the product contain one of the texts.
fn only_in(texts: &[&str], allowed: &[&str], instead: &str) {
    for path in packages().iter().flat_map(sources) {
        let name = path
            .strip_prefix(repository())
            .expect("it is in the repository");
        let is_test = name
            .iter()
            .any(|part| part == "tests" || part == "tests.rs");
        if is_test || allowed.iter().any(|place| name.starts_with(place)) {
            continue;
        }
        let source = std::fs::read_to_string(&path).expect("a source file");
        let product = source
            .split("#[cfg(test)]\nmod tests")
            .next()
            .unwrap_or_default();
        for line in product
            .lines()
            .filter(|line| !line.trim().starts_with("//"))
        {
            let found = texts.iter().find(|text| line.contains(**text));
            assert!(found.is_none(), "{}: {instead}: {line}", name.display());
        }
    }
}

#[test]
fn paths_of_others_are_opened_by_one_type() {
    // The runtime also works between fork and exec, where it can't allocate.
    let allowed = ["sys/src/root.rs", "sys/src/mount.rs", "runtime"];
    only_in(&["openat2(", "RESOLVE_"], &allowed, "use sys::root::Root");
    let unpackers = [".unpack_in(", "archive.unpack(", "entry.unpack("];
    only_in(&unpackers, &[], "use images::layer::Extractor");
    let by_path = [
        "fs::read(",
        "fs::write(",
        "fs::read_to_string(",
        "File::create(",
    ];
    for path in [
        "agent/host/backup/src/directory.rs",
        "cli/remote/src/answer.rs",
        "cli/remote/src/build_inputs.rs",
    ] {
        let source = std::fs::read_to_string(repository().join(path)).expect("a source file");
        let product = source.split("#[cfg(test)]").next().unwrap_or_default();
        let found = by_path.iter().find(|call| product.contains(**call));
        assert_eq!(found, None, "{path}: use sys::root::Root");
    }
}

#[test]
fn few_files_know_on_which_side_of_ssh_they_run() {
    let allowed = [
        "cli/remote",
        "cli/src/archive_file.rs",
        "cli/src/commands/compose/uploads/mod.rs",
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
