//! Other people's crates: under which licences they may be used, and which are compiled in two
//! versions.

use std::collections::BTreeMap;

use super::{metadata, name};

/// Licences that let anybody use and distribute the programs, as MIT and Apache-2.0 do. MPL-2.0
/// asks only for changes of its own files.
const LICENCES: &[&str] = &[
    "Apache-2.0",
    "BSD-2-Clause",
    "BSD-3-Clause",
    "ISC",
    "MIT",
    "MPL-2.0",
    "MPL-2.0+",
    "Unicode-3.0",
    "Zlib",
];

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
    "zstd",
    "zstd-safe",
];

#[test]
fn every_crate_may_be_distributed_and_is_compiled_once() {
    let platform = format!("{}-unknown-linux-gnu", std::env::consts::ARCH);
    let packages = metadata(&["--filter-platform", &platform]);

    let mut versions: BTreeMap<&str, usize> = BTreeMap::new();
    for package in &packages {
        let licence = package["license"].as_str().unwrap_or_default();
        assert!(
            may_be_used(licence),
            "{} has the licence {licence:?}",
            name(package)
        );
        *versions.entry(name(package)).or_default() += 1;
    }

    versions.retain(|name, count| *count > 1 && !DOUBLED.contains(name));
    assert!(
        versions.is_empty(),
        "in several versions: {:?}; `cargo tree --duplicates` shows who uses which",
        versions.keys()
    );
}

/// Whether each part of an SPDX expression leaves the choice of one of [`LICENCES`].
fn may_be_used(expression: &str) -> bool {
    expression
        .replace(['(', ')'], "")
        .split(" AND ")
        .all(|part| {
            let mut choices = part.split(" OR ").flat_map(|choice| choice.split('/'));
            choices.any(|licence| LICENCES.contains(&licence.trim()))
        })
}

#[test]
fn licences_are_read_as_they_are_written() {
    assert!(may_be_used("GPL-3.0 OR MIT"));
    assert!(may_be_used("Apache-2.0 / MIT"));
    assert!(may_be_used("(MIT OR Apache-2.0) AND Unicode-3.0"));
    assert!(!may_be_used("MIT AND GPL-3.0"));
    assert!(!may_be_used(""));
}
