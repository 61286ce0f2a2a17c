//! Runs the scripts that drive the page with Playwright.

use std::process::Command;

use tests::cluster::program;
use tests::cluster_registry::BUSYBOX;
use tests::images::repository;
use tests::{Cluster, Host, Running};

/// Runs a script on the test's host. `lab` is the name of its lab, or empty.
#[track_caller]
fn run_script(host: &Host, script: &str, lab: &str, image: &str) {
    let setup = Command::new(repository().join("tests/setup/browser")).output();
    let setup = setup.expect("tests/setup/browser runs");
    assert!(setup.status.success(), "{setup:?}");
    let mut command = host.command("node");
    command
        .arg(repository().join("tests/e2e/dashboard").join(script))
        .env("NODE_PATH", String::from_utf8_lossy(&setup.stdout).trim())
        // Node.js may be installed anywhere.
        .env(
            "PATH",
            format!(
                "{}:{}",
                program(""),
                std::env::var("PATH").unwrap_or_default()
            ),
        )
        .env("TMPDIR", host.directory())
        .envs([("LAB", lab), ("IMAGE", image), ("PROBE", &program("probe"))]);
    print!(
        "{}",
        Running::start(command)
            .wait_for(tests::wait::timeout() * 4)
            .ok()
            .stdout
    );
}

fn cluster(managers: usize, workers: usize, options: &str) -> Option<Cluster> {
    let mut cluster = Cluster::start_with_options(
        managers,
        workers,
        "node1",
        &format!("--ui 127.0.0.1:8000 {options}"),
    )?;
    cluster.registry(&["node1", "node2", "node3"][..managers + workers]);
    Some(cluster)
}

#[testkit::settings(tier = ci)]
#[test]
fn the_page_shows_and_changes_a_cluster() {
    let Some(cluster) = cluster(1, 1, "--ui-actions") else {
        return;
    };
    run_script(cluster.host(), "cluster.js", cluster.lab_name(), BUSYBOX);
}

#[test]
fn the_page_survives_failures_and_refuses_unauthorized_clients() {
    let Some(cluster) = cluster(3, 0, "") else {
        return;
    };
    run_script(cluster.host(), "faults.js", cluster.lab_name(), BUSYBOX);
}

#[test]
fn the_page_shows_a_host_without_a_cluster() {
    let mut host = tests::host!();
    let image = host.busybox();
    run_script(&host, "host.js", "", &image);
}

#[testkit::settings(tier = release)]
#[test]
fn the_page_explains_a_site_and_starts_rollbacks_and_backups() {
    let Some(cluster) = cluster(1, 0, "--ui-actions") else {
        return;
    };
    run_script(cluster.host(), "sites.js", cluster.lab_name(), BUSYBOX);
}

#[testkit::settings(tier = release)]
#[test]
fn a_key_opens_the_page_with_the_releases_of_its_application() {
    let Some(cluster) = cluster(1, 0, "--ui-actions") else {
        return;
    };
    run_script(cluster.host(), "team.js", cluster.lab_name(), BUSYBOX);
}

#[test]
fn the_page_is_served_over_tls() {
    let files = repository()
        .join("tests/e2e/networks")
        .display()
        .to_string();
    let options =
        format!("--ui 127.0.0.1:8000 --ui-cert {files}/certificate.pem --ui-key {files}/key.pem");
    let Some(cluster) = Cluster::start_with_options(1, 1, "node1", &options) else {
        return;
    };
    cluster
        .on("node1", "ui token")
        .ok()
        .has("https://127.0.0.1:8000/#token=");
    cluster
        .sh("node1", "curl -fsk https://127.0.0.1:8000/")
        .ok()
        .has("<title>mini</title>");
    cluster
        .on("node2", "ui token")
        .refused(1, &["--ui ADDRESS"]);
}
