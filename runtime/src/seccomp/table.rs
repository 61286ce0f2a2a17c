//! The numbers of system calls. They come from the crate `syscalls`, except where it differs from
//! the kernel's tables.

use syscalls::{aarch64, arm, x86, x86_64};

/// A set of system calls with numbers of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Abi {
    /// 64-bit x86.
    X86_64,
    /// 32-bit x86.
    X86,
    /// 64-bit x86 with 32-bit pointers; numbers without bit 30.
    X32,
    /// 64-bit ARM.
    Aarch64,
    /// 32-bit ARM (EABI).
    Arm,
}

/// Returns the number of a system call; `None` if the ABI does not have it.
pub(super) fn number(name: &str, abi: Abi) -> Option<u32> {
    let number = match abi {
        Abi::X86_64 => name.parse::<x86_64::Sysno>().ok()?.id(),
        // The crate spells this name as a raw identifier.
        Abi::X86 if name == "break" => x86::Sysno::r#break.id(),
        Abi::X86 => name.parse::<x86::Sysno>().ok()?.id(),
        Abi::X32 => x32_number(name.parse().ok()?)?,
        Abi::Aarch64 => aarch64_number(name)?,
        Abi::Arm => arm_number(name)?,
    };
    Some(number as u32)
}

/// x32 has the numbers of x86-64, except for calls whose structures have another layout.
fn x32_number(call: x86_64::Sysno) -> Option<i32> {
    use x86_64::Sysno;

    Some(match call {
        Sysno::rt_sigaction => 512,
        Sysno::rt_sigreturn => 513,
        Sysno::ioctl => 514,
        Sysno::readv => 515,
        Sysno::writev => 516,
        Sysno::recvfrom => 517,
        Sysno::sendmsg => 518,
        Sysno::recvmsg => 519,
        Sysno::execve => 520,
        Sysno::ptrace => 521,
        Sysno::rt_sigpending => 522,
        Sysno::rt_sigtimedwait => 523,
        Sysno::rt_sigqueueinfo => 524,
        Sysno::sigaltstack => 525,
        Sysno::timer_create => 526,
        Sysno::mq_notify => 527,
        Sysno::kexec_load => 528,
        Sysno::waitid => 529,
        Sysno::set_robust_list => 530,
        Sysno::get_robust_list => 531,
        Sysno::vmsplice => 532,
        Sysno::move_pages => 533,
        Sysno::preadv => 534,
        Sysno::pwritev => 535,
        Sysno::rt_tgsigqueueinfo => 536,
        Sysno::recvmmsg => 537,
        Sysno::sendmmsg => 538,
        Sysno::process_vm_readv => 539,
        Sysno::process_vm_writev => 540,
        Sysno::setsockopt => 541,
        Sysno::getsockopt => 542,
        Sysno::io_setup => 543,
        Sysno::io_submit => 544,
        Sysno::execveat => 545,
        Sysno::preadv2 => 546,
        Sysno::pwritev2 => 547,
        Sysno::_sysctl
        | Sysno::create_module
        | Sysno::epoll_ctl_old
        | Sysno::epoll_wait_old
        | Sysno::get_kernel_syms
        | Sysno::get_thread_area
        | Sysno::nfsservctl
        | Sysno::query_module
        | Sysno::set_thread_area
        | Sysno::uprobe
        | Sysno::uretprobe
        | Sysno::uselib
        | Sysno::vserver => return None,
        shared => shared.id(),
    })
}

fn aarch64_number(name: &str) -> Option<i32> {
    match name {
        "newfstatat" => Some(aarch64::Sysno::fstatat.id()),
        // The crate also lists the calls that give 64-bit times to 32-bit machines.
        _ if name.ends_with("time64") => None,
        _ => Some(name.parse::<aarch64::Sysno>().ok()?.id()),
    }
}

/// The crate lacks the calls that are private to ARM.
fn arm_number(name: &str) -> Option<i32> {
    Some(match name {
        "breakpoint" => 0xf0001,
        "cacheflush" => 0xf0002,
        "usr26" => 0xf0003,
        "usr32" => 0xf0004,
        "set_tls" => 0xf0005,
        "get_tls" => 0xf0006,
        _ => name.parse::<arm::Sysno>().ok()?.id(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_have_the_numbers_of_the_kernel() {
        let check = |name: &str, abi: Abi, expected: Option<u32>| {
            assert_eq!(number(name, abi), expected, "{name} on {abi:?}");
        };
        check("openat2", Abi::X86_64, Some(libc::SYS_openat2 as u32));
        check("read", Abi::X86, Some(3));
        check("rt_sigaction", Abi::X32, Some(512));
        check("clone", Abi::Aarch64, Some(220));
        check("newfstatat", Abi::Aarch64, Some(79));
        check("set_tls", Abi::Arm, Some(0xf0005));
        check("socketcall", Abi::X86_64, None);
        check("no_such_call", Abi::X86_64, None);
    }
}
