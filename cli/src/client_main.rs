#![forbid(unsafe_code)]
//! The `minictl` for macOS. On Linux, it is built for the tests.

fn main() -> std::process::ExitCode {
    cli::client_main()
}
