//! What a test needs of the machine, and how it is skipped without that.
//!
//! The probes are in `tests/setup/needs`, because `make` runs them before it compiles anything.

use std::collections::BTreeMap;
use std::process::Command;
use std::sync::Mutex;

/// A test prints this before the reason for which it did nothing. The runner then counts it as
/// skipped.
pub const SKIPPED: &str = "TEST SKIPPED: ";

/// Something that not every machine has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Need {
    /// The right to create namespaces, cgroups, devices and overlay mounts.
    Privileges,
    /// Privileges, and the programs `ip` and `nft`.
    Networking,
    /// All that the host of an end-to-end test needs: networking, curl, busybox and a registry.
    Hosts,
    /// A program in the `PATH`.
    Program(&'static str),
}

/// Returns whether the machine has what the test needs. If not, the test counts as skipped, and
/// should return.
#[must_use]
pub fn has(need: Need) -> bool {
    let reason = why_missing(need);
    if let Some(reason) = &reason {
        skip(reason);
    }
    reason.is_none()
}

/// Makes the test count as skipped. `reason` is one line, and ends with the remedy.
pub fn skip(reason: &str) {
    println!("{SKIPPED}{reason}");
}

/// Returns the reason and the remedy if the machine lacks this.
pub fn why_missing(need: Need) -> Option<String> {
    static PROBED: Mutex<BTreeMap<Need, Option<String>>> = Mutex::new(BTreeMap::new());

    let mut probed = PROBED.lock().expect("no earlier probe has failed");
    probed.entry(need).or_insert_with(|| probe(need)).clone()
}

fn probe(need: Need) -> Option<String> {
    let word = match need {
        Need::Privileges => "privileges",
        Need::Networking => "networking",
        Need::Hosts => "hosts",
        Need::Program(name) => name,
    };
    let script = env!("CARGO_MANIFEST_DIR").replace("tests/kit/base", "tests/setup/needs");
    let output = Command::new(&script).arg(word).output();
    let output = output.unwrap_or_else(|error| panic!("run {script}: {error}"));

    let reason = String::from_utf8_lossy(&output.stdout).trim().to_owned();
    match output.status.code() {
        Some(0) => None,
        Some(1) if !reason.is_empty() => Some(reason),
        _ => panic!("{script} {word} has failed: {output:?}"),
    }
}
