//! Sends the calls of some functions of libc to `src/system.rs`.

fn main() {
    println!("cargo:rerun-if-changed=build.rs");
    for function in ["clock_gettime", "geteuid", "getrandom", "syscall"] {
        println!("cargo:rustc-link-arg=-Wl,--wrap={function}");
    }
}
