//! Compares our filters with those of libseccomp, by running both programs on the same calls.

use std::collections::{BTreeSet, HashSet};
use std::process::Command;

use libc::sock_filter;
use oci_spec::runtime::{Arch, LinuxSeccomp, LinuxSeccompAction};
use serde::Deserialize;
use serde_json::json;

use super::{errno, profile};
use crate::capabilities;
use crate::seccomp::compile::{AUDIT_AARCH64, AUDIT_ARM, AUDIT_I386, AUDIT_X86_64, compile_for};
use crate::seccomp::table::{self, Abi};
use crate::seccomp::{bpf, docker_default};

testkit::module_settings!(tier = ci);

/// The architectures of a profile, the machine's own first.
const MACHINES: [&[Arch]; 3] = [
    &[Arch::ScmpArchX86_64],
    &[Arch::ScmpArchX86_64, Arch::ScmpArchX86, Arch::ScmpArchX32],
    &[Arch::ScmpArchAarch64, Arch::ScmpArchArm],
];

/// Each ABI with its audit architecture, its first number, and its largest argument.
const ABIS: [(Abi, u32, u32, u64); 5] = [
    (Abi::X86_64, AUDIT_X86_64, 0, u64::MAX),
    (Abi::X86, AUDIT_I386, 0, 0xffff_ffff),
    (Abi::X32, AUDIT_X86_64, 0x4000_0000, 0xffff_ffff),
    (Abi::Aarch64, AUDIT_AARCH64, 0, u64::MAX),
    (Abi::Arm, AUDIT_ARM, 0, 0xffff_ffff),
];

/// The first number of the calls that are private to ARM.
const ARM_PRIVATE: u32 = 0xf0000;

#[test]
fn the_default_profile_agrees() {
    let names = capabilities::names(&caps::all());
    let all = names
        .iter()
        .map(|name| capabilities::parse(name).unwrap())
        .collect();

    for machine in MACHINES {
        compare(machine, docker_default(&HashSet::new()));
        compare(machine, docker_default(&all));
    }
}

#[test]
fn every_call_has_the_same_number() {
    let mut names = BTreeSet::from([
        "break",
        "breakpoint",
        "cacheflush",
        "get_tls",
        "set_tls",
        "usr26",
        "usr32",
    ]);
    names.extend(syscalls::x86_64::Sysno::iter().map(|call| call.name()));
    names.extend(syscalls::x86::Sysno::iter().map(|call| call.name()));
    names.extend(syscalls::arm::Sysno::iter().map(|call| call.name()));

    let rules: Vec<_> = names.iter().zip(1..).map(|(name, number)| json!({"names": [name], "action": "SCMP_ACT_ERRNO", "errnoRet": number})).collect();
    let numbered = profile(json!({"defaultAction": "SCMP_ACT_ALLOW", "syscalls": rules}));

    for machine in MACHINES {
        compare(machine, numbered.clone());
    }
}

#[test]
fn conditions_on_arguments_agree() {
    for operator in ["EQ", "NE", "LT", "LE", "GT", "GE", "MASKED_EQ"] {
        for machine in MACHINES {
            compare(machine, with_conditions(operator, 6));
        }

        // Only these have arguments with an upper half.
        for native in [Arch::ScmpArchX86_64, Arch::ScmpArchAarch64] {
            compare(&[native], with_conditions(operator, 1 << 32 | 6));
        }
    }
}

fn with_conditions(operator: &str, value: u64) -> LinuxSeccomp {
    let operator = format!("SCMP_CMP_{operator}");
    let first = json!({"index": 0, "op": operator, "value": value, "valueTwo": value - 2});
    let last = json!({"index": 5, "op": "SCMP_CMP_GE", "value": 3});

    profile(json!({
        "defaultAction": "SCMP_ACT_ERRNO",
        "syscalls": [
            {"names": ["dup", "ioctl"], "action": "SCMP_ACT_ALLOW", "args": [first]},
            {"names": ["splice"], "action": "SCMP_ACT_TRAP", "args": [first, last]},
            {"names": ["close"], "action": "SCMP_ACT_LOG", "args": [first]},
            {"names": ["close"], "action": "SCMP_ACT_LOG", "args": [last]},
            {"names": ["kill"], "action": "SCMP_ACT_KILL"},
        ],
    }))
}

/// Tries every number of every ABI, also of those that the profile does not cover.
fn compare(machine: &[Arch], mut profile: LinuxSeccomp) {
    profile.set_architectures(Some(machine.to_vec()));
    // x32 got this call after the release of libseccomp 2.5.
    remove_names(&mut profile, &["map_shadow_stack".to_owned()]);

    let (theirs, unknown) = compile_with_libseccomp(&profile);
    assert!(unknown.len() < 30, "too little is compared: {unknown:?}");
    remove_names(&mut profile, &unknown);
    let ours = compile_for(machine[0], &profile).unwrap();

    let refuses_by_default = profile.default_action() == LinuxSeccompAction::ScmpActErrno;
    let mut differences = Vec::new();
    for (abi, audit, base, largest) in ABIS {
        let newest = newest_call(&profile, abi);

        for (number, args) in calls(&profile, abi) {
            let args = args.map(|arg| arg & largest);
            let mut expected = bpf::run(&theirs, audit, base + number, args);
            // runc adds this rule to the program of libseccomp.
            if refuses_by_default && number > newest && expected == errno(libc::EPERM) {
                expected = errno(libc::ENOSYS);
            }

            let actual = bpf::run(&ours, audit, base + number, args);
            if actual != expected {
                differences.push(format!(
                    "{abi:?} {number} {args:x?}: {actual:#x}, not {expected:#x}"
                ));
            }
        }
    }

    assert!(differences.is_empty(), "{machine:?}: {differences:#?}");
}

/// Returns every number without arguments, and each call that has conditions with arguments around
/// their values.
fn calls(profile: &LinuxSeccomp, abi: Abi) -> Vec<(u32, [u64; 6])> {
    let numbers = (0..600).chain(ARM_PRIVATE..ARM_PRIVATE + 8);
    let mut calls: Vec<_> = numbers.map(|number| (number, [0; 6])).collect();

    for rule in profile.syscalls().iter().flatten() {
        let mut values = Vec::new();
        for condition in rule.args().iter().flatten() {
            for offset in -2..=1 {
                let near = condition.value().wrapping_add_signed(offset);
                values.extend([near, !near, near ^ 1 << 32, near ^ 2 << 32]);
            }
        }

        for number in rule
            .names()
            .iter()
            .filter_map(|name| table::number(name, abi))
        {
            for &first in &values {
                calls.extend(
                    values
                        .iter()
                        .map(|&last| (number, [first, 0, 0, 0, 0, last])),
                );
            }
        }
    }
    calls
}

fn newest_call(profile: &LinuxSeccomp, abi: Abi) -> u32 {
    let rules = profile.syscalls().iter().flatten();
    rules
        .flat_map(|rule| rule.names())
        .filter_map(|name| table::number(name, abi))
        .filter(|number| *number < ARM_PRIVATE)
        .max()
        .unwrap()
}

fn remove_names(profile: &mut LinuxSeccomp, removed: &[String]) {
    let mut rules = profile.syscalls().clone().unwrap();
    for rule in &mut rules {
        let mut names = rule.names().clone();
        names.retain(|name| !removed.contains(name));
        rule.set_names(names);
    }
    profile.set_syscalls(Some(rules));
}

/// Returns the program, and the names of the calls that are newer than the library.
fn compile_with_libseccomp(profile: &LinuxSeccomp) -> (Vec<sock_filter>, Vec<String>) {
    #[derive(Deserialize)]
    struct Compiled {
        program: Vec<(u16, u8, u8, u32)>,
        unknown: Vec<String>,
    }

    // Only Debian's own Python finds the package python3-seccomp.
    let output = Command::new("/usr/bin/python3")
        .args(["-c", include_str!("libseccomp.py")])
        .arg(json!(profile).to_string())
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );

    let Compiled { program, unknown } = serde_json::from_slice(&output.stdout).unwrap();
    let program = program
        .into_iter()
        .map(|(code, jt, jf, k)| sock_filter { code, jt, jf, k });
    (program.collect(), unknown)
}
