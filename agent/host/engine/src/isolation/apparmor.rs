//! AppArmor: which profile confines a container, and loading ours into the kernel (apparmor.d(5),
//! apparmor_parser(8)).

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use spec::security::SecurityOption;
use sys::debug_log::Logged;

use crate::error::{Error, Result};
use crate::record::request::RunSpec;
use crate::state::layout::Layout;

/// The profile of containers that don't ask for another one.
const DEFAULT: &str = "mini-default";
const UNCONFINED: &str = "unconfined";
const PROFILE: &str = include_str!("mini-default.apparmor");
/// The file with one line `NAME (MODE)` for each loaded profile. It is missing if AppArmor is
/// disabled.
const LOADED: &str = "/sys/kernel/security/apparmor/profiles";
const PARSER: &str = "/sbin/apparmor_parser";
/// The version of the language that the profile is written in: without it later parsers deny unix
/// sockets.
const ABI: &str = "abi/3.0";

/// The profile of a container's processes (`process.apparmorProfile`). Ours is loaded first if it
/// is missing: after a boot, after an upgrade that has changed it, or after it was unloaded.
/// Returns `None` if the kernel has no AppArmor, or `apparmor_parser` is missing.
pub(crate) fn profile(layout: &Layout, spec: &RunSpec) -> Result<Option<String>> {
    let name = requested_profile(spec);
    if name != DEFAULT && name != UNCONFINED {
        // If the kernel doesn't have it, the runtime reports that.
        return Ok(Some(name.to_owned()));
    }
    let Ok(loaded) = fs::read_to_string(LOADED) else {
        return Ok(None);
    };
    let usable = name == UNCONFINED
        || is_current(layout, &loaded)
        || load(layout)?
        || lists(&loaded, DEFAULT);
    Ok(usable.then(|| name.to_owned()))
}

/// The last profile that the options name, or the default one.
fn requested_profile(spec: &RunSpec) -> &str {
    let requested = spec
        .container
        .security_opt
        .iter()
        .rev()
        .find_map(|option| match option {
            SecurityOption::AppArmor(name) => Some(name.as_str()),
            _ => None,
        });
    let default = if spec.container.privileged {
        UNCONFINED
    } else {
        DEFAULT
    };
    requested.unwrap_or(default)
}

/// Whether the kernel has our profile as this version has it.
fn is_current(layout: &Layout, loaded: &str) -> bool {
    lists(loaded, DEFAULT)
        && fs::read_to_string(layout.apparmor_profile()).is_ok_and(|text| text == PROFILE)
}

fn lists(loaded: &str, name: &str) -> bool {
    let mut names = loaded.lines().filter_map(|line| line.split_once(" ("));
    names.any(|(listed, _)| listed == name)
}

/// Loads our profile, in place of an older one. Returns false where no program can do it.
fn load(layout: &Layout) -> Result<bool> {
    let output = match run_parser() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        other => other.map_err(Error::io("execute", PARSER))?,
    };
    if !output.status.success() {
        return Err(Error::Environment(format!(
            "can't load the AppArmor profile {DEFAULT}: {}; use --security-opt apparmor=unconfined to run a container without it",
            String::from_utf8_lossy(&output.stderr).trim()
        )));
    }
    let path = layout.apparmor_profile();
    // Written in place: if another thread reads a half-written file, it only loads the profile
    // again.
    File::options()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(&path)
        .and_then(|mut file| file.write_all(PROFILE.as_bytes()))
        .map_err(Error::io("write", &path))?;
    Ok(true)
}

fn run_parser() -> io::Result<Output> {
    let mut parser = Command::new(PARSER)
        .args(["--replace", "--skip-cache"])
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .logged()
        .spawn()?;
    if let Some(mut input) = parser.stdin.take() {
        let abi = if Path::new("/etc/apparmor.d").join(ABI).exists() {
            format!("abi <{ABI}>,\n")
        } else {
            String::new()
        };
        // If the parser exits before it has read everything, its output says why.
        let _ = input.write_all((abi + PROFILE).as_bytes());
    }
    parser.wait_with_output()
}

/// Why containers have no AppArmor profile on a kernel that has AppArmor, and what to do.
pub fn apparmor_problem() -> Option<String> {
    let loaded = fs::read_to_string(LOADED).ok()?;
    (!lists(&loaded, DEFAULT) && !Path::new(PARSER).exists()).then(|| {
        format!("containers run without an AppArmor profile, because {PARSER} is missing: install the package apparmor")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn containers_are_confined_unless_asked_otherwise() {
        let check = |options: &[&str], privileged: bool, expected: &str| {
            let mut spec = RunSpec::new("busybox");
            spec.container.privileged = privileged;
            spec.container.security_opt =
                options.iter().map(|text| text.parse().unwrap()).collect();
            assert_eq!(
                requested_profile(&spec),
                expected,
                "{options:?} {privileged}"
            );
        };
        check(&[], false, DEFAULT);
        check(&["no-new-privileges", "label=disable"], false, DEFAULT);
        check(&["apparmor=unconfined"], false, UNCONFINED);
        check(&["apparmor=a", "apparmor=b"], false, "b");
        check(&[], true, UNCONFINED);
        check(&["apparmor=a"], true, "a");
    }

    #[test]
    fn profiles_are_found_by_their_whole_name() {
        let loaded = "mini-default-2 (enforce)\nmini-default (enforce)\n/usr/bin/man (complain)\n";
        assert!(lists(loaded, DEFAULT));
        assert!(lists(loaded, "/usr/bin/man"));
        assert!(!lists(loaded, "mini"));
        assert!(!lists("", DEFAULT));
    }
}
