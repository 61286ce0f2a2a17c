"""Compiles the OCI seccomp profile in the first argument with libseccomp.

Prints the instructions, and the names that this version of the library does not know, as JSON.
"""
import errno
import json
import struct
import sys
import tempfile

import seccomp


def action(name, number):
    if name == "SCMP_ACT_ERRNO":
        return seccomp.ERRNO(errno.EPERM if number is None else number)
    return getattr(seccomp, name.removeprefix("SCMP_ACT_"))


def condition(arg):
    operator = getattr(seccomp, arg["op"].removeprefix("SCMP_CMP_"))
    return seccomp.Arg(arg["index"], operator, arg["value"], arg.get("valueTwo", 0))


profile = json.loads(sys.argv[1])
compiler = seccomp.SyscallFilter(action(profile["defaultAction"], profile.get("defaultErrnoRet")))
compiler.set_attr(seccomp.Attr.ACT_BADARCH, seccomp.KILL_PROCESS)
compiler.remove_arch(seccomp.Arch.NATIVE)
for name in profile["architectures"]:
    compiler.add_arch(getattr(seccomp.Arch, name.removeprefix("SCMP_ARCH_")))

unknown = []
for rule in profile["syscalls"]:
    conditions = [condition(arg) for arg in rule.get("args", [])]
    for name in rule["names"]:
        if seccomp.resolve_syscall(seccomp.Arch.NATIVE, name) == -1:
            unknown.append(name)
        else:
            compiler.add_rule(action(rule["action"], rule.get("errnoRet")), name, *conditions)

with tempfile.TemporaryFile() as file:
    compiler.export_bpf(file)
    file.seek(0)
    program = list(struct.iter_unpack("HBBI", file.read()))
json.dump({"program": program, "unknown": unknown}, sys.stdout)
