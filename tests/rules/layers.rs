//! Checks which crates and folders may use each other.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::{name, packages, repository};

/// The crates of the workspace, and which other crates of the workspace each may use besides `sys`.
const MAY_USE: &[(&str, &[&str])] = &[
    ("sys", &[]),
    ("spec", &[]),
    ("safeguards", &["spec"]),
    ("proxy", &[]),
    ("trust", &[]),
    ("diagnosis", &[]),
    ("telemetry", &["connections", "diagnosis", "model", "spec"]),
    ("recorder", &["engine", "telemetry", "ingress"]),
    (
        "checkup",
        &[
            "api",
            "diagnosis",
            "engine",
            "telemetry",
            "model",
            "recorder",
            "spec",
        ],
    ),
    ("runtime", &["proxy", "spec"]),
    ("registries", &[]),
    ("patch", &[]),
    ("images", &["patch", "registries"]),
    ("mirror", &[]),
    ("backup", &["mirror", "runtime", "safeguards", "spec"]),
    ("connections", &[]),
    ("network", &["proxy", "safeguards", "spec"]),
    ("fabric", &["network"]),
    (
        "engine",
        &[
            "diagnosis",
            "dockerfile",
            "images",
            "mirror",
            "network",
            "runtime",
            "safeguards",
            "spec",
        ],
    ),
    ("service-container", &["engine", "model", "spec"]),
    ("dockerfile", &["spec"]),
    ("builder", &["dockerfile", "engine", "images", "spec"]),
    (
        "buildkit",
        &["builder", "dockerfile", "engine", "images", "spec"],
    ),
    ("gossip", &["connections", "identity"]),
    (
        "ingress",
        &[
            "connections",
            "diagnosis",
            "telemetry",
            "model",
            "runtime",
            "safeguards",
        ],
    ),
    (
        "worker",
        &[
            "api",
            "builder",
            "engine",
            "fabric",
            "ingress",
            "model",
            "network",
            "recorder",
            "safeguards",
            "service-container",
            "spec",
            "telemetry",
            "watcher",
        ],
    ),
    (
        "dashboard",
        &[
            "api",
            "checkup",
            "connections",
            "console",
            "diagnosis",
            "engine",
            "identity",
            "safeguards",
            "telemetry",
            "model",
            "recorder",
            "spec",
        ],
    ),
    ("lab", &["network"]),
    (
        "adopt",
        &[
            "client",
            "console",
            "docker-api",
            "engine",
            "fabric",
            "mirror",
            "model",
            "network",
            "spec",
        ],
    ),
    ("model", &["safeguards", "spec"]),
    ("wal", &[]),
    ("acme", &["identity", "model"]),
    ("identity", &[]),
    ("consensus", &["wal"]),
    ("store", &["model"]),
    (
        "orchestrator",
        &["diagnosis", "model", "safeguards", "spec", "store"],
    ),
    ("api", &["diagnosis", "model"]),
    (
        "server",
        &[
            "acme",
            "api",
            "connections",
            "consensus",
            "diagnosis",
            "safeguards",
            "telemetry",
            "identity",
            "model",
            "orchestrator",
            "spec",
            "store",
            "wal",
        ],
    ),
    (
        "minid",
        &[
            "api",
            "checkup",
            "connections",
            "dashboard",
            "diagnosis",
            "engine",
            "gossip",
            "safeguards",
            "telemetry",
            "identity",
            "model",
            "orchestrator",
            "recorder",
            "server",
            "spec",
            "store",
            "worker",
        ],
    ),
    ("docker-objects", &["api", "model", "spec"]),
    (
        "docker-api",
        &[
            "api",
            "builder",
            "buildkit",
            "connections",
            "docker-objects",
            "engine",
            "identity",
            "images",
            "model",
            "safeguards",
            "spec",
            "watcher",
        ],
    ),
    ("compose", &["model", "safeguards", "spec"]),
    ("console", &["spec"]),
    ("client", &["api", "diagnosis", "identity", "model", "spec"]),
    (
        "remote",
        &[
            "builder",
            "client",
            "compose",
            "console",
            "dockerfile",
            "engine",
            "model",
            "registries",
            "safeguards",
            "spec",
        ],
    ),
    (
        "provision",
        &["api", "client", "console", "diagnosis", "model", "remote"],
    ),
    ("watcher", &[]),
    (
        "alerts",
        &["api", "client", "console", "diagnosis", "model", "spec"],
    ),
    (
        "adoption",
        &[
            "api",
            "client",
            "compose",
            "console",
            "engine",
            "model",
            "project",
            "safeguards",
            "spec",
            "waiting",
        ],
    ),
    (
        "follow",
        &[
            "api",
            "client",
            "console",
            "dockerfile",
            "engine",
            "model",
            "orchestrator",
            "runtime",
            "spec",
        ],
    ),
    ("waiting", &["api", "client", "console", "model"]),
    (
        "project",
        &[
            "compose",
            "engine",
            "model",
            "orchestrator",
            "safeguards",
            "service-container",
            "spec",
        ],
    ),
    (
        "cli",
        &[
            "adoption",
            "alerts",
            "api",
            "backup",
            "builder",
            "checkup",
            "client",
            "compose",
            "console",
            "dashboard",
            "diagnosis",
            "docker-objects",
            "dockerfile",
            "engine",
            "fabric",
            "follow",
            "identity",
            "lab",
            "model",
            "orchestrator",
            "project",
            "provision",
            "recorder",
            "registries",
            "remote",
            "safeguards",
            "spec",
            "telemetry",
            "waiting",
        ],
    ),
    (
        "mini",
        &["adopt", "api", "docker-api", "ingress", "minid", "model"],
    ),
    ("testkit", &["testkit-macros"]),
    ("testkit-macros", &[]),
    ("runner", &["testkit"]),
    (
        "workspace-features",
        &[
            "adopt",
            "cli",
            "cluster-sim",
            "minid",
            "simulation",
            "tests",
            "world",
        ],
    ),
    ("scenario", &[]),
    ("tests", &["diagnosis", "scenario", "testkit"]),
    ("load", &[]),
    (
        "cluster-sim",
        &[
            "api",
            "client",
            "engine",
            "identity",
            "minid",
            "model",
            "telemetry",
            "worker",
        ],
    ),
    ("simulation", &["consensus", "wal"]),
    (
        "world",
        &[
            "compose",
            "model",
            "orchestrator",
            "safeguards",
            "scenario",
            "spec",
            "store",
        ],
    ),
    (
        "bench",
        &[
            "api",
            "consensus",
            "telemetry",
            "identity",
            "ingress",
            "model",
            "orchestrator",
            "recorder",
            "store",
            "testkit",
            "tests",
            "wal",
        ],
    ),
];

/// The top folders with crates, the lowest layer first.
const LAYERS: &[&str] = &[
    "sys",
    "spec",
    "safeguards",
    "diagnosis",
    "runtime",
    "images",
    "manager",
    "compose",
    "agent",
    "cli",
    "tests",
];

/// Pure crates: they use no clock, no files and no async tasks.
const PURE: &[&str] = &[
    "spec",
    "safeguards",
    "connections",
    "diagnosis",
    "dockerfile",
    "docker-objects",
    "telemetry",
    "model",
    "store",
    "orchestrator",
    "world",
];
/// Crates that provide clocks, files or async tasks.
const IMPURE: &[&str] = &["tokio", "nix", "libc", "rustix", "sys", "tonic", "rand"];

#[test]
fn crates_depend_only_downwards() {
    let packages = packages();
    let crates: BTreeSet<&str> = packages.iter().map(name).collect();
    let may_use: BTreeMap<&str, &[&str]> = MAY_USE.iter().copied().collect();
    for package in &packages {
        let Some(allowed) = may_use.get(name(package)) else {
            panic!("{} is not in the table of who may use whom", name(package));
        };
        for dependency in package["dependencies"].as_array().expect("dependencies") {
            let used = name(dependency);
            let is_for_all = ["sys", "trust"].contains(&used)
                || (used == "testkit" && dependency["kind"] == "dev");
            assert!(
                !crates.contains(used) || is_for_all || allowed.contains(&used),
                "{} may not use {used}: see \"Crates\" in ARCHITECTURE.md",
                name(package)
            );
        }
    }
}

#[test]
fn no_folder_uses_a_higher_one() {
    for package in packages() {
        let own = layer(package["manifest_path"].as_str().expect("a manifest"));

        for dependency in package["dependencies"].as_array().expect("dependencies") {
            let is_test_kit = name(dependency) == "testkit" && dependency["kind"] == "dev";
            if let Some(path) = dependency["path"].as_str() {
                assert!(
                    layer(path) <= own || is_test_kit,
                    "{} uses {path}, which is in a higher layer",
                    name(&package)
                );
            }
        }
    }
}

fn layer(path: &str) -> usize {
    LAYERS
        .iter()
        .position(|folder| Path::new(path).starts_with(repository().join(folder)))
        .unwrap_or_else(|| panic!("{path} is in no layer"))
}

#[test]
fn pure_crates_have_no_side_effects() {
    for package in packages()
        .iter()
        .filter(|package| PURE.contains(&name(package)))
    {
        for dependency in package["dependencies"].as_array().expect("dependencies") {
            assert!(
                !IMPURE.contains(&name(dependency)),
                "{} decides, and must do without {}",
                name(package),
                name(dependency)
            );
        }
    }
}
