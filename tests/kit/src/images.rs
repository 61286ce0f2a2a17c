//! Finds the images built from Debian packages.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

/// The root directory of the repository.
pub fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .parent()
        .expect("the package is in the repository")
        .to_owned()
}

/// The output directory of `tests/images/build`.
pub fn directory() -> &'static Path {
    static DIRECTORY: OnceLock<PathBuf> = OnceLock::new();
    DIRECTORY.get_or_init(|| output_directory("tests/images/build"))
}

/// Returns the path of Debian's static busybox.
pub fn busybox() -> PathBuf {
    basics().join("bin/busybox")
}

/// Returns the path of Debian's docker-registry.
pub fn registry_program() -> String {
    basics()
        .join("usr/bin/docker-registry")
        .display()
        .to_string()
}

/// The output directory of `tests/setup/basics`, which is ready long before the images.
fn basics() -> &'static Path {
    static DIRECTORY: OnceLock<PathBuf> = OnceLock::new();
    DIRECTORY.get_or_init(|| output_directory("tests/setup/basics"))
}

fn output_directory(script: &str) -> PathBuf {
    let printed = Command::new(repository().join(script))
        .arg("--print")
        .output()
        .expect("the script runs");
    let directory = PathBuf::from(String::from_utf8(printed.stdout).expect("a path").trim());

    assert!(
        directory.join("complete").exists(),
        "{script} has not run yet: `make fixtures` runs it"
    );
    directory
}
