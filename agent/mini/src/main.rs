#![forbid(unsafe_code)]
//! The servers `minid`, `mini-ingress` and `mini-docker-api` in one file with three names (hard
//! links). They share most of their code, which is then linked and installed once.
//! `minictl adopt` executes it under a fourth name, which needs no link.

use std::ffi::OsStr;
use std::path::Path;
use std::process::ExitCode;

/// A manager makes hundreds of thousands of small allocations on several threads. mimalloc needs a
/// fifth less memory for them than libc, and half the time.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    sys::name_service::use_built_in_sources();
    sys::signals::reset_inherited();
    let started_as = std::env::args_os().next().unwrap_or_default();
    match Path::new(&started_as).file_name().and_then(OsStr::to_str) {
        Some("mini-adopt") => adopt::main(),
        Some("mini-ingress") => ingress::command::main(),
        Some("mini-docker-api") => docker_api::command::main(),
        _ => {
            return_free_memory_at_once();
            minid::main()
        }
    }
}

/// By default, mimalloc keeps a free page for a while, in case it is needed again. The periodic
/// work of an idle node comes just often enough to keep all of them.
fn return_free_memory_at_once() {
    mimalloc::option_set(mimalloc::sys::mi_option_purge_delay, 0);
}
