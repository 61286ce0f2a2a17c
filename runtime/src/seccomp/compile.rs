//! Compiles a profile: for each architecture, a binary search over system call numbers.

use std::collections::BTreeMap;

use libc::sock_filter;
use oci_spec::runtime::{Arch, LinuxSeccomp, LinuxSeccompAction, LinuxSyscall};

use super::SeccompError;
use super::bpf::{self, IF_AT_LEAST, IF_EQUAL};
use super::rule::{CallAction, Condition};
use super::table::{self, Abi};

/// The audit architecture of x86-64: one of the `AUDIT_ARCH_*` values of `linux/audit.h`.
pub(super) const AUDIT_X86_64: u32 = 0xc000_003e;
pub(super) const AUDIT_I386: u32 = 0x4000_0003;
pub(super) const AUDIT_AARCH64: u32 = 0xc000_00b7;
pub(super) const AUDIT_ARM: u32 = 0x4000_0028;

/// Numbers of x32 calls have this bit and the architecture of 64-bit x86.
const X32_BIT: u32 = 0x4000_0000;
/// The action for calls of an architecture that the profile does not name. Their numbers have no
/// meaning, so the process is killed.
const UNKNOWN_ARCHITECTURE: u32 = libc::SECCOMP_RET_KILL_PROCESS;

/// Compiles the program for a machine of this architecture.
pub(super) fn compile_for(
    native: Arch,
    profile: &LinuxSeccomp,
) -> Result<Vec<sock_filter>, SeccompError> {
    let abis = abis(native, profile);
    let rules = rules(profile)?;
    let mut program = vec![bpf::load(bpf::ARCHITECTURE)];
    let mut otherwise = vec![bpf::action(UNKNOWN_ARCHITECTURE)];
    // The native architecture is compared first.
    for (audit, abis) in groups(&abis).into_iter().rev() {
        let mut judge = vec![bpf::load(bpf::NUMBER)];
        let ranges = ranges(profile, &rules, audit, &abis)?;
        judge.extend(tree(&ranges));
        otherwise = bpf::branch(IF_EQUAL, audit, judge, otherwise);
    }
    program.extend(otherwise);
    match program.len() {
        length if length > bpf::MAX_INSTRUCTIONS => Err(SeccompError::TooLong { length }),
        _ => Ok(program),
    }
}

/// The SECCOMP_RET_* value of an action.
pub(super) fn action(
    action: LinuxSeccompAction,
    errno: Option<u32>,
    call: &str,
) -> Result<u32, SeccompError> {
    if let Some(errno) = errno.filter(|errno| *errno > 4095) {
        return Err(SeccompError::Errno {
            call: call.to_owned(),
            errno,
        });
    }
    Ok(match action {
        LinuxSeccompAction::ScmpActKill | LinuxSeccompAction::ScmpActKillThread => {
            libc::SECCOMP_RET_KILL_THREAD
        }
        LinuxSeccompAction::ScmpActKillProcess => libc::SECCOMP_RET_KILL_PROCESS,
        LinuxSeccompAction::ScmpActTrap => libc::SECCOMP_RET_TRAP,
        LinuxSeccompAction::ScmpActErrno => {
            libc::SECCOMP_RET_ERRNO | errno.unwrap_or(libc::EPERM as u32)
        }
        LinuxSeccompAction::ScmpActNotify => libc::SECCOMP_RET_USER_NOTIF,
        LinuxSeccompAction::ScmpActTrace => {
            libc::SECCOMP_RET_TRACE | errno.unwrap_or(libc::EPERM as u32)
        }
        LinuxSeccompAction::ScmpActLog => libc::SECCOMP_RET_LOG,
        LinuxSeccompAction::ScmpActAllow => libc::SECCOMP_RET_ALLOW,
    })
}

/// The architecture of this machine.
pub(super) fn native() -> Arch {
    if cfg!(target_arch = "aarch64") {
        Arch::ScmpArchAarch64
    } else {
        Arch::ScmpArchX86_64
    }
}

/// The architectures that apply, the machine's own first.
fn abis(native: Arch, profile: &LinuxSeccomp) -> Vec<Abi> {
    let abi = |arch: Arch| match arch {
        Arch::ScmpArchNative => abi_of(native),
        other => abi_of(other),
    };
    let family = |abi: Abi| matches!(abi, Abi::X86_64 | Abi::X86 | Abi::X32);
    let own = abi(native).unwrap_or(Abi::X86_64);
    let mut abis = vec![own];
    for arch in profile.architectures().iter().flatten() {
        match abi(*arch) {
            Some(abi) if !abis.contains(&abi) && family(abi) == family(own) => abis.push(abi),
            _ => {}
        }
    }
    abis
}

fn abi_of(arch: Arch) -> Option<Abi> {
    match arch {
        Arch::ScmpArchX86_64 => Some(Abi::X86_64),
        Arch::ScmpArchX86 => Some(Abi::X86),
        Arch::ScmpArchX32 => Some(Abi::X32),
        Arch::ScmpArchAarch64 => Some(Abi::Aarch64),
        Arch::ScmpArchArm => Some(Abi::Arm),
        _ => None,
    }
}

/// Groups the architectures by their AUDIT_ARCH value: x32 shares that of 64-bit x86.
fn groups(abis: &[Abi]) -> Vec<(u32, Vec<Abi>)> {
    let mut groups: Vec<(u32, Vec<Abi>)> = Vec::new();
    for abi in abis {
        let audit = match abi {
            Abi::X86_64 | Abi::X32 => AUDIT_X86_64,
            Abi::X86 => AUDIT_I386,
            Abi::Aarch64 => AUDIT_AARCH64,
            Abi::Arm => AUDIT_ARM,
        };
        match groups.iter_mut().find(|group| group.0 == audit) {
            Some(group) => group.1.push(*abi),
            None => groups.push((audit, vec![*abi])),
        }
    }
    groups
}

/// The action for each range of numbers, given by its first number, in ascending order from 0.
fn ranges(
    profile: &LinuxSeccomp,
    rules: &[Rule<'_>],
    audit: u32,
    abis: &[Abi],
) -> Result<Vec<(u32, CallAction)>, SeccompError> {
    let default = action(
        profile.default_action(),
        profile.default_errno_ret(),
        "the default",
    )?;
    let newer = unknown(profile, default);
    let mut marks: BTreeMap<u32, CallAction> = BTreeMap::from([(0, CallAction::Always(default))]);
    if audit == AUDIT_X86_64 && !abis.contains(&Abi::X32) {
        marks.insert(X32_BIT, CallAction::Always(UNKNOWN_ARCHITECTURE));
    }
    // A tracer that suppresses a call sets its number to -1.
    marks.insert(u32::MAX, CallAction::Always(default));
    for abi in abis {
        let base = if *abi == Abi::X32 { X32_BIT } else { 0 };
        if base != 0 {
            marks.insert(base, CallAction::Always(default));
        }
        let calls = calls(rules, *abi, default);
        if let Some(last) = last_number(rules, *abi) {
            marks
                .entry(base + last + 1)
                .or_insert(CallAction::Always(newer));
        }
        for (number, call_action) in calls {
            // After this call, the previous action continues, unless the next number has its own.
            let number = base + number;
            let around = marks
                .range(..=number)
                .next_back()
                .map(|(_, call_action)| call_action.clone());
            if let Some(around) = around {
                marks.entry(number + 1).or_insert(around);
            }
            marks.insert(number, call_action);
        }
    }
    let mut ranges: Vec<(u32, CallAction)> = Vec::with_capacity(marks.len());
    for (first, call_action) in marks {
        if ranges.last().is_none_or(|last| last.1 != call_action) {
            ranges.push((first, call_action));
        }
    }
    Ok(ranges)
}

/// The action for calls that are newer than the profile.
fn unknown(profile: &LinuxSeccomp, default: u32) -> u32 {
    match profile.default_action() {
        LinuxSeccompAction::ScmpActAllow | LinuxSeccompAction::ScmpActLog => default,
        _ => libc::SECCOMP_RET_ERRNO | libc::ENOSYS as u32,
    }
}

/// A rule of a profile, with its conditions checked once for all architectures.
struct Rule<'a> {
    names: &'a [String],
    cases: Vec<Vec<Condition>>,
    action: u32,
}

impl Rule<'_> {
    fn numbers(&self, abi: Abi) -> impl Iterator<Item = u32> {
        self.names
            .iter()
            .filter_map(move |name| table::number(name, abi))
    }
}

fn rules(profile: &LinuxSeccomp) -> Result<Vec<Rule<'_>>, SeccompError> {
    let mut rules = Vec::new();
    for rule in profile.syscalls().iter().flatten() {
        let first = rule.names().first().map_or("no call", String::as_str);
        rules.push(Rule {
            names: rule.names(),
            action: action(rule.action(), rule.errno_ret(), first)?,
            cases: cases(rule, first)?,
        });
    }
    Ok(rules)
}

/// The highest number that the profile names, even if its action is the default.
fn last_number(rules: &[Rule<'_>], abi: Abi) -> Option<u32> {
    let numbers = rules.iter().flat_map(|rule| rule.numbers(abi));
    // Calls that are private to an architecture have much higher numbers.
    numbers.filter(|number| *number < 0xf0000).max()
}

/// The actions of the profile's rules by number.
fn calls(rules: &[Rule<'_>], abi: Abi, default: u32) -> BTreeMap<u32, CallAction> {
    let mut calls: BTreeMap<u32, CallAction> = BTreeMap::new();
    for rule in rules.iter().filter(|rule| rule.action != default) {
        for number in rule.numbers(abi) {
            let call_action = calls
                .entry(number)
                .or_insert(CallAction::Cases(Vec::new(), default));
            for case in &rule.cases {
                call_action.add(case.clone(), rule.action);
            }
        }
    }
    calls
}

/// The conditions of a rule. All must be true, but those for the same argument are alternatives, as
/// in other runtimes.
fn cases(rule: &LinuxSyscall, call: &str) -> Result<Vec<Vec<Condition>>, SeccompError> {
    let args = rule.args().as_deref().unwrap_or_default();
    if let Some(arg) = args.iter().find(|arg| arg.index() > 5) {
        return Err(SeccompError::Argument {
            call: call.to_owned(),
            index: arg.index(),
        });
    }
    let conditions: Vec<Condition> = args.iter().map(Condition::from).collect();
    let repeated = (0..6).any(|index| {
        conditions
            .iter()
            .filter(|one| one.argument == index)
            .count()
            > 1
    });
    Ok(if repeated {
        conditions
            .into_iter()
            .map(|condition| vec![condition])
            .collect()
    } else {
        vec![conditions]
    })
}

/// Generates a binary search over the first numbers of the ranges.
fn tree(ranges: &[(u32, CallAction)]) -> Vec<sock_filter> {
    match ranges {
        [] => Vec::new(),
        [(_, call_action)] => call_action.block(),
        _ => {
            let (lower, upper) = ranges.split_at(ranges.len() / 2);
            bpf::branch(IF_AT_LEAST, upper[0].0, tree(upper), tree(lower))
        }
    }
}
