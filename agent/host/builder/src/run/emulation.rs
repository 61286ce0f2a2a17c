//! Whether this host can run the programs of a platform, itself or with an emulator (the kernel's
//! admin-guide/binfmt-misc.rst).

use std::fs;

use images::Platform;

use crate::error::{Error, Result};

const HANDLERS: &str = "/proc/sys/fs/binfmt_misc";

/// The field `e_machine` of each architecture's programs (elf(5)), in hexadecimal and in its byte
/// order.
const MACHINES: [(&str, &str); 9] = [
    ("386", "0300"),
    ("amd64", "3e00"),
    ("arm", "2800"),
    ("arm64", "b700"),
    ("loong64", "0201"),
    ("mips64le", "0800"),
    ("ppc64le", "1500"),
    ("riscv64", "f300"),
    ("s390x", "0016"),
];

pub(super) fn check(platform: &Platform) -> Result<()> {
    let host = Platform::host();
    let architectures = (host.architecture.as_str(), platform.architecture.as_str());
    let is_native = architectures.0 == architectures.1
        || matches!(architectures, ("amd64", "386") | ("arm64", "arm"));
    let is_emulated = || {
        let entries = fs::read_dir(HANDLERS).into_iter().flatten().flatten();
        let mut handlers = entries.filter_map(|entry| fs::read_to_string(entry.path()).ok());
        handlers.any(|handler| runs(&handler, &platform.architecture))
    };
    if platform.os == host.os && (is_native || is_emulated()) {
        Ok(())
    } else {
        Err(Error::Invalid(format!(
            "this host is {host}, and can't run programs for {platform}; register an emulator with binfmt_misc (apt install qemu-user-static), or cross-compile in a stage with FROM --platform=$BUILDPLATFORM"
        )))
    }
}

/// Whether a handler runs an architecture's programs in containers. Only with the flag `F` is its
/// emulator found there.
fn runs(handler: &str, architecture: &str) -> bool {
    let field = |name| handler.lines().find_map(|line| line.strip_prefix(name));
    let machine = field("magic ").and_then(|magic| magic.get(36..40));
    handler.starts_with("enabled")
        && field("flags: ").is_some_and(|flags| flags.contains('F'))
        && machine.is_some_and(|machine| MACHINES.contains(&(architecture, machine)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn handlers_are_recognised_by_their_magic() {
        let handler = "enabled\ninterpreter /usr/bin/qemu-aarch64-static\nflags: POF\noffset 0\n\
                       magic 7f454c460201010000000000000000000200b700\nmask ffffffffffffff00fffffffffffffffffeffffff\n";
        assert!(runs(handler, "arm64"));
        assert!(!runs(handler, "riscv64"));
        assert!(!runs(&handler.replace("POF", "PO"), "arm64"));
        assert!(!runs(&handler.replace("enabled", "disabled"), "arm64"));
    }
}
