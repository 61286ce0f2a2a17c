//! Compiles a profile: for each architecture, a binary search over system call numbers.

use std::collections::BTreeMap;

use libc::sock_filter;
use oci_spec::runtime::{Arch, LinuxSeccomp, LinuxSeccompAction, LinuxSyscall};

use super::SeccompError;
use super::bpf::{self, IF_AT_LEAST, IF_EQUAL};
use super::rule::{CallAction, Condition};
use super::table::{Call, Column};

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
    let columns = columns(native, profile);
    let rules = rules(profile)?;
    let mut program = vec![bpf::load(bpf::ARCHITECTURE)];
    let mut otherwise = vec![bpf::action(UNKNOWN_ARCHITECTURE)];
    // The native architecture is compared first.
    for (audit, columns) in groups(&columns).into_iter().rev() {
        let mut judge = vec![bpf::load(bpf::NUMBER)];
        let ranges = ranges(profile, &rules, audit, &columns)?;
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
fn columns(native: Arch, profile: &LinuxSeccomp) -> Vec<Column> {
    let column = |arch: Arch| match arch {
        Arch::ScmpArchNative => column_of(native),
        other => column_of(other),
    };
    let family = |column: Column| matches!(column, Column::X86_64 | Column::X86 | Column::X32);
    let own = column(native).unwrap_or(Column::X86_64);
    let mut columns = vec![own];
    for arch in profile.architectures().iter().flatten() {
        match column(*arch) {
            Some(column) if !columns.contains(&column) && family(column) == family(own) => {
                columns.push(column)
            }
            _ => {}
        }
    }
    columns
}

fn column_of(arch: Arch) -> Option<Column> {
    match arch {
        Arch::ScmpArchX86_64 => Some(Column::X86_64),
        Arch::ScmpArchX86 => Some(Column::X86),
        Arch::ScmpArchX32 => Some(Column::X32),
        Arch::ScmpArchAarch64 => Some(Column::Aarch64),
        Arch::ScmpArchArm => Some(Column::Arm),
        _ => None,
    }
}

/// Groups the architectures by their AUDIT_ARCH value: x32 shares that of 64-bit x86.
fn groups(columns: &[Column]) -> Vec<(u32, Vec<Column>)> {
    let mut groups: Vec<(u32, Vec<Column>)> = Vec::new();
    for column in columns {
        let audit = match column {
            Column::X86_64 | Column::X32 => AUDIT_X86_64,
            Column::X86 => AUDIT_I386,
            Column::Aarch64 => AUDIT_AARCH64,
            Column::Arm => AUDIT_ARM,
        };
        match groups.iter_mut().find(|group| group.0 == audit) {
            Some(group) => group.1.push(*column),
            None => groups.push((audit, vec![*column])),
        }
    }
    groups
}

/// The action for each range of numbers, given by its first number, in ascending order from 0.
fn ranges(
    profile: &LinuxSeccomp,
    rules: &[Rule],
    audit: u32,
    columns: &[Column],
) -> Result<Vec<(u32, CallAction)>, SeccompError> {
    let default = action(
        profile.default_action(),
        profile.default_errno_ret(),
        "the default",
    )?;
    let newer = unknown(profile, default);
    let mut marks: BTreeMap<u32, CallAction> = BTreeMap::from([(0, CallAction::Always(default))]);
    if audit == AUDIT_X86_64 && !columns.contains(&Column::X32) {
        marks.insert(X32_BIT, CallAction::Always(UNKNOWN_ARCHITECTURE));
    }
    // A tracer that suppresses a call sets its number to -1.
    marks.insert(u32::MAX, CallAction::Always(default));
    for column in columns {
        let base = if *column == Column::X32 { X32_BIT } else { 0 };
        if base != 0 {
            marks.insert(base, CallAction::Always(default));
        }
        let calls = calls(rules, *column, default);
        if let Some(last) = last_number(rules, *column) {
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

/// A rule of a profile, with its names looked up once for all architectures.
struct Rule {
    calls: Vec<Call>,
    cases: Vec<Vec<Condition>>,
    action: u32,
}

impl Rule {
    fn numbers(&self, column: Column) -> impl Iterator<Item = u32> {
        self.calls
            .iter()
            .filter_map(move |call| call.number(column))
    }
}

fn rules(profile: &LinuxSeccomp) -> Result<Vec<Rule>, SeccompError> {
    let rule = |rule: &LinuxSyscall| {
        let first = rule.names().first().map_or("no call", String::as_str);
        Ok(Rule {
            calls: rule
                .names()
                .iter()
                .filter_map(|name| Call::named(name))
                .collect(),
            action: action(rule.action(), rule.errno_ret(), first)?,
            cases: cases(rule, first)?,
        })
    };
    profile.syscalls().iter().flatten().map(rule).collect()
}

/// The highest number that the profile names, even if its action is the default.
fn last_number(rules: &[Rule], column: Column) -> Option<u32> {
    let numbers = rules.iter().flat_map(|rule| rule.numbers(column));
    // Calls that are private to an architecture have much higher numbers.
    numbers.filter(|number| *number < 0xf0000).max()
}

/// The actions of the profile's rules by number.
fn calls(rules: &[Rule], column: Column, default: u32) -> BTreeMap<u32, CallAction> {
    let mut calls: BTreeMap<u32, CallAction> = BTreeMap::new();
    for rule in rules.iter().filter(|rule| rule.action != default) {
        for number in rule.numbers(column) {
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
