#![forbid(unsafe_code)]
//! The program `minictl`. It is not linked with the daemons, because it starts for every command,
//! and again after every container.

fn main() -> std::process::ExitCode {
    cli::main()
}
