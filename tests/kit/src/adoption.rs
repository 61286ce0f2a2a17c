//! Runs the scripts in `tests/e2e/adopt`, which move containers from a real dockerd.

use testkit::wait;

use crate::{Host, databases, docker, images};

/// Runs a script with its arguments on the host, after the functions and settings in
/// `tests/e2e/adopt/kit`.
pub fn run(host: &Host, script: &str) {
    let tests = images::repository().join("tests");
    let docker = docker::installation();
    let databases = databases::set_up("databases");
    let tests = tests.display();
    let docker = docker.display();
    let settings = format!("TESTS='{tests}' DOCKER='{docker}' DATABASES='{databases}'");
    let bash = format!("bash -c '. $TESTS/e2e/adopt/kit; . $TESTS/e2e/adopt/{script}'");
    let running = host.spawn_script(&format!("{settings} exec {bash} </dev/null"));
    print!("{}", running.wait_for(wait::timeout() * 5).ok().stdout);
}
