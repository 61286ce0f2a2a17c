//! Which of other people's crates are compiled twice. `deny.toml` has the other rules.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use tests::command::run;
use tests::images::repository;

use super::{metadata, name};

testkit::module_settings!(tier = ci);

/// Crates that are compiled in more than one version, because crates that we use disagree.
const DOUBLED: &[&str] = &[
    "aead",
    "base64",
    "block-buffer",
    "cipher",
    "cpufeatures",
    "crypto-common",
    "darling",
    "darling_core",
    "darling_macro",
    "digest",
    "foldhash",
    "getrandom",
    "hashbrown",
    "indexmap",
    "inout",
    // `rustic_core` uses older versions of `jiff`, `nix` and `zstd`, and `foca` one of `postcard`.
    "jiff",
    "jiff-core",
    "nix",
    "poly1305",
    "postcard",
    "prettyplease",
    "rand_core",
    "schemars",
    "sha2",
    "strum",
    "strum_macros",
    "syn",
    "thiserror",
    "thiserror-impl",
    "unicode-width",
    "universal-hash",
    "zstd",
    "zstd-safe",
];

#[test]
fn every_crate_is_compiled_once() {
    let platform = format!("{}-unknown-linux-gnu", std::env::consts::ARCH);
    let packages = metadata(&["--filter-platform", &platform]);

    let mut versions: BTreeMap<&str, usize> = BTreeMap::new();
    for package in &packages {
        *versions.entry(name(package)).or_default() += 1;
    }

    versions.retain(|name, count| *count > 1 && !DOUBLED.contains(name));
    assert!(
        versions.is_empty(),
        "in several versions: {:?}; `cargo tree --duplicates` shows who uses which",
        versions.keys()
    );
}

/// Otherwise `make check` would compile dependencies that `make build` has compiled already.
#[test]
fn a_part_of_the_workspace_gets_the_features_of_the_whole() {
    let whole = features(&["--workspace"]);
    let part = features(&["--package", "workspace-features"]);
    assert!(part.len() > 300, "{part:?}");

    let differing: Vec<&String> = part.difference(&whole).collect();
    assert!(
        differing.is_empty(),
        "these lack features; add them to tests/runner/features/Cargo.toml: {differing:#?}"
    );
}

/// A line for each dependency of the selected packages, with its features.
fn features(selection: &[&str]) -> BTreeSet<String> {
    let mut tree = Command::new(env!("CARGO"));
    tree.args([
        "tree",
        "--locked",
        "--color=never",
        "--edges=no-build",
        "--prefix=none",
        "--format={p} {f}",
    ]);
    tree.args(selection).current_dir(repository());

    let lines = run(tree).ok().lines();
    lines
        .iter()
        .map(|line| line.replace(" (*)", "").trim().to_owned())
        .collect()
}
