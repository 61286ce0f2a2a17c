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
    DIRECTORY.get_or_init(find)
}

fn find() -> PathBuf {
    let build = repository().join("tests/images/build");
    let printed = Command::new(&build)
        .arg("--print")
        .output()
        .expect("tests/images/build runs");
    let directory = PathBuf::from(String::from_utf8(printed.stdout).expect("a path").trim());
    assert!(
        directory.join("complete").exists(),
        "the images are not built: `make images` builds them"
    );
    directory
}

/// Returns the path of Debian's static busybox.
pub fn busybox() -> PathBuf {
    directory().join("busybox")
}
