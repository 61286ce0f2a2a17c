//! Checks rules for the code that the compiler does not know: dependencies between crates, `unsafe`
//! code, and length of files.

mod circles;
mod dependencies;
mod layers;
mod problems;
mod programs;
mod scenarios;
mod strangers;
mod wording;

use std::path::Path;
use std::process::Command;

use serde_json::Value;
use tests::images::repository;

testkit::module_settings!(tier = quick, isolation = none);

/// Crates that may contain `unsafe` code.
const MAY_BE_UNSAFE: &[&str] = &["sys", "runtime", "tests", "bench", "cluster-sim"];

/// The maximum number of lines in a file.
const LONGEST_FILE: usize = 600;

fn packages() -> Vec<Value> {
    metadata(&["--no-deps"])
}

/// The packages that `cargo metadata` lists.
fn metadata(options: &[&str]) -> Vec<Value> {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let printed = Command::new(cargo)
        .args(["metadata", "--locked", "--format-version", "1"])
        .args(options)
        .current_dir(repository())
        .output()
        .expect("cargo metadata runs");
    assert!(
        printed.status.success(),
        "cargo metadata: {}",
        String::from_utf8_lossy(&printed.stderr)
    );
    let metadata: Value =
        serde_json::from_slice(&printed.stdout).expect("cargo metadata prints JSON");
    metadata["packages"].as_array().expect("packages").clone()
}

fn name(package: &Value) -> &str {
    package["name"].as_str().expect("a package has a name")
}

fn sources(package: &Value) -> Vec<std::path::PathBuf> {
    let manifest = Path::new(package["manifest_path"].as_str().expect("a manifest"));
    let mut found = Vec::new();
    walk(manifest.parent().expect("a directory"), &mut found);
    found.sort();
    found
}

fn walk(directory: &Path, found: &mut Vec<std::path::PathBuf>) {
    for entry in std::fs::read_dir(directory)
        .expect("a directory of sources")
        .flatten()
    {
        let path = entry.path();
        if path.is_dir() && entry.file_name() != "target" {
            walk(&path, found);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            found.push(path);
        }
    }
}

#[test]
fn only_the_system_layer_is_unsafe() {
    for package in packages() {
        let files = sources(&package);
        let forbids = |path: &std::path::PathBuf| {
            std::fs::read_to_string(path)
                .expect("a source file")
                .contains("#![forbid(unsafe_code)]")
        };
        assert!(
            MAY_BE_UNSAFE.contains(&name(&package)) || files.iter().any(forbids),
            "{} must say #![forbid(unsafe_code)] at its head: what needs unsafe code goes to `sys`",
            name(&package)
        );
    }
}

#[test]
fn no_file_is_too_long() {
    for package in packages() {
        for path in sources(&package) {
            let lines = std::fs::read_to_string(&path)
                .expect("a source file")
                .lines()
                .count();
            assert!(
                lines <= LONGEST_FILE,
                "{} has {lines} lines: it is two nouns by now",
                path.display()
            );
        }
    }
}

/// rustfmt leaves comments alone. Tables and code blocks can't be wrapped.
#[test]
fn comments_are_no_wider_than_code() {
    for path in packages().iter().flat_map(sources) {
        let mut is_code = false;
        for line in std::fs::read_to_string(&path)
            .expect("a source file")
            .lines()
        {
            let Some(comment) = line.trim().strip_prefix("//") else {
                continue;
            };
            let text = comment.trim_start_matches(['/', '!', ' ']);
            is_code ^= text.starts_with("```");
            assert!(
                is_code || text.starts_with('|') || line.chars().count() <= 100,
                "{}: wrap at 100 columns: {line}",
                path.display()
            );
        }
    }
}

/// Inside a parser or a check, a sentence may travel alone until its place is added.
#[test]
fn errors_that_leave_a_crate_are_typed() {
    let product = packages()
        .iter()
        .flat_map(sources)
        .filter(|path| !path.starts_with(repository().join("tests")))
        .collect::<Vec<_>>();
    for path in product {
        let text = std::fs::read_to_string(&path).expect("a source file");
        for function in text
            .replace("pub async fn ", "pub fn ")
            .split("pub fn ")
            .skip(1)
        {
            let signature = function.split(" {").next().unwrap_or_default();
            let is_text = signature.contains("-> Result<") && signature.ends_with(", String>");
            assert!(!is_text, "{}: {signature}", path.display());
        }
    }
}

/// Each test program is compiled and linked alone, which is much of the time of `make test`.
#[test]
fn a_crate_has_one_program_for_its_integration_tests() {
    for package in packages() {
        let targets = package["targets"].as_array().expect("targets").iter();
        let programs = targets.filter(|target| target["kind"][0] == "test");
        assert!(
            programs.count() <= 1,
            "{}: make the files in tests/ modules of one program",
            name(&package)
        );
    }
}

#[test]
fn every_crate_has_a_description() {
    for package in packages() {
        assert!(
            package["description"]
                .as_str()
                .is_some_and(|text| !text.is_empty()),
            "{} has no description",
            name(&package)
        );
        assert!(
            package["publish"] == serde_json::json!([]),
            "{} could be published by mistake",
            name(&package)
        );
    }
}

/// Lines of the log and names of metrics that docs/operations/monitoring.md explains.
#[testkit::settings(tier = ci)]
#[test]
fn log_messages_in_the_operations_page_exist() {
    let mut printed = String::new();
    for package in packages() {
        for path in sources(&package) {
            printed += &std::fs::read_to_string(path).expect("a source file");
        }
    }
    let page = std::fs::read_to_string(repository().join("docs/operations/monitoring.md"))
        .expect("the page");
    let part = |heading: &str| {
        let part = page.split("\n## ").find(|part| part.starts_with(heading));
        part.unwrap_or_else(|| panic!("the page has a part {heading:?}"))
    };
    let first_cells = |heading| {
        let rows = part(heading).lines().filter(|line| line.starts_with("| `"));
        rows.flat_map(|row| {
            let cell = row.split(" | ").next().unwrap_or_default();
            cell.split('`').skip(1).step_by(2)
        })
        .collect::<Vec<&str>>()
    };
    let lines = first_cells("What the log says");
    let metrics = first_cells("Metrics");
    assert!(
        lines.len() > 20 && metrics.len() > 40,
        "{lines:?} {metrics:?}"
    );
    // What stands for something that differs is left out.
    let quoted = lines.iter().flat_map(|line| line.split('…'));
    // The encoder adds the prefixes, and the suffix of a counter.
    let registered = metrics.iter().map(|name| {
        name.trim_start_matches("mini_")
            .trim_start_matches("service_")
            .trim_end_matches("_total")
    });
    for words in quoted.chain(registered) {
        assert!(printed.contains(words.trim()), "nothing prints {words:?}");
    }
}

/// The promises in docs/operations/security.md only hold while the tests that it names exist.
#[test]
fn tests_named_in_the_security_page_exist() {
    let page = std::fs::read_to_string(repository().join("docs/operations/security.md"))
        .expect("the page");
    let who = page.split("\n## ").next().unwrap_or_default();
    let rows = who.lines().filter(|line| line.starts_with("| "));
    let cells = rows.filter_map(|row| row.split(" | ").nth(2));
    let named: Vec<&str> = cells
        .flat_map(|cell| cell.split('`').skip(1).step_by(2))
        .collect();
    assert!(named.len() > 12, "{named:?}");
    let mut tests = String::new();
    for package in packages() {
        for path in sources(&package) {
            tests += &std::fs::read_to_string(path).expect("a source file");
        }
    }
    for file in std::fs::read_dir(repository().join("tests/vm")).expect("a directory") {
        tests += &std::fs::read_to_string(file.expect("a file").path()).unwrap_or_default();
    }
    for name in named {
        let is_there =
            tests.contains(&format!("fn {name}(")) || tests.contains(&format!("\n{name}() {{"));
        assert!(is_there, "there is no test `{name}`");
    }
}
