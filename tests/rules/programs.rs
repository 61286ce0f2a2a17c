//! The programs that the tests run are linked like those of a release, and say which they are.

use std::path::Path;
use std::process::Command;

use tests::command::run;
use tests::host::binary;

const PROGRAMS: [&str; 5] = [
    "minictl",
    "minid",
    "minirun",
    "mini-ingress",
    "mini-docker-api",
];

#[test]
fn the_programs_are_static() {
    let needs_libraries = |program: &Path| {
        let mut readelf = Command::new("readelf");
        readelf.arg("--dynamic").arg(program);
        run(readelf).ok().stdout.contains("(NEEDED)")
    };

    assert!(needs_libraries(&std::env::current_exe().unwrap()));
    for name in PROGRAMS {
        assert!(!needs_libraries(&binary(name)), "{name}: see .cargo/rustc");
    }
}

#[test]
fn only_unoptimised_programs_say_that_they_are_a_trial() {
    for name in PROGRAMS {
        let program = binary(name);
        let is_optimised = program.ends_with(format!("dist/{name}"));

        let mut command = Command::new(program);
        command.arg("--version");
        let printed = run(command).ok().has(env!("CARGO_PKG_VERSION"));

        assert_eq!(
            printed.stdout.contains("~trial"),
            !is_optimised,
            "{printed}"
        );
    }
}
