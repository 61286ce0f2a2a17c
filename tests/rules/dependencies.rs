//! Which of other people's crates are compiled in two versions. `deny.toml` has the other rules.

use std::collections::BTreeMap;

use super::{metadata, name};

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
    "embedded-io",
    "foldhash",
    "getrandom",
    "hashbrown",
    "indexmap",
    "inout",
    // Only named by a feature of `serde_with` that is off.
    "jiff",
    "jiff-core",
    "poly1305",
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
