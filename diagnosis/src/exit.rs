//! The meaning of exit codes.

/// Returns what an exit code means, for a sentence such as `it exited with code 127: …`. Codes
/// above 128 stand for the signals of Linux.
pub fn exit_meaning(code: i32) -> &'static str {
    match code {
        0 => "its command has finished",
        126 => "a command could not be executed",
        127 => "a command or a shared library was not found",
        129 => "it was ended by SIGHUP",
        130 => "it was ended by SIGINT",
        131 => "it was ended by SIGQUIT",
        132 => "SIGILL, the program needs another kind of processor",
        134 => "SIGABRT, the program has crashed",
        135 => "SIGBUS, the program has crashed",
        136 => "SIGFPE, the program has crashed",
        137 => "it was ended by SIGKILL",
        139 => "SIGSEGV, the program has crashed",
        141 => "it was ended by SIGPIPE",
        143 => "it was ended by SIGTERM",
        159 => "SIGSYS, the seccomp profile forbids a system call",
        _ if (129..160).contains(&code) => "it was ended by a signal",
        _ => "an application error",
    }
}
