//! The folders of `examples/`, run with the commands of their READMEs.

use std::fs;
use std::process::Command;
use std::time::Duration;

use tests::acme::AcmeServer;
use tests::cluster_registry::BUSYBOX;
use tests::databases::set_up;
use tests::host::binary;
use tests::{Cluster, Host, Output, Running, eventually, images, wait};

use crate::services::kit::create;

testkit::module_settings!(tier = ci);

/// A copy of an example on a host.
struct Example<'a> {
    host: &'a Host,
    /// Returns the command `sh` on the machine that runs the example.
    shell: &'a dyn Fn() -> Command,
}

impl<'a> Example<'a> {
    /// Copies the folder, and imports substitutes for the images that its files name.
    fn copy(name: &str, host: &'a Host, shell: &'a dyn Fn() -> Command) -> Example<'a> {
        let folder = images::repository().join("examples").join(name);
        host.script(&format!("cp -r {folder:?} example")).ok();
        let example = Example { host, shell };
        let import = images::repository().join("tests/kit/import-image");
        let busybox = images::busybox();
        let databases = set_up("databases");
        for image in example.run(r"grep -rhoP '^( +image:|FROM) \K.*'").lines() {
            example.run(&format!("{import:?} {image} {busybox:?} {databases:?}"));
        }
        example
    }

    /// The block of shell commands with this index in the README.
    fn block(&self, index: usize) -> String {
        let readme = fs::read_to_string(self.host.path("example/README.md")).unwrap();
        let mut blocks = readme
            .split("```")
            .filter_map(|block| block.strip_prefix("sh\n"));
        blocks.nth(index).unwrap().to_owned()
    }

    /// Runs a script in the folder, and asserts that it succeeds.
    #[track_caller]
    fn run(&self, script: &str) -> Output {
        let folder = self.host.path("example");
        let programs = binary("minictl").with_file_name("");
        let mut command = (self.shell)();
        command
            .arg("-ec")
            .arg(format!("cd {folder:?}; PATH={programs:?}:$PATH\n{script}"));
        Running::start(command)
            .wait_for(wait::scaled(Duration::from_secs(120)))
            .ok()
    }
}

#[test]
fn the_site_gets_a_certificate() {
    let Some(cluster) = Cluster::unjoined_hosts(1) else {
        return;
    };
    let host = cluster.host();
    let hosts = host.write_file(
        "hosts",
        "127.0.0.1 localhost acme.test example.org www.example.org\n",
    );
    cluster
        .sh("node1", &format!("mount --bind {hosts:?} /etc/hosts"))
        .ok();
    let acme = AcmeServer::start(
        |program| cluster.command("node1", program),
        host.path("acme"),
        "pebble",
        &[],
    );
    cluster.on("node1", &*acme.settings).ok();
    let shell = || cluster.command("node1", "sh");
    let example = Example::copy("https-site", host, &shell);

    example.run(&example.block(0));
    example
        .run(&format!(
            "{} -L -w %{{url_effective}} http://www.example.org",
            acme.curl
        ))
        .has("Hello over HTTPS")
        .has("https://example.org/");
    example.run("minictl down");
}

#[testkit::settings(tier = release)]
#[test]
fn the_application_is_restored_after_a_bad_migration() {
    let Some(cluster) = Cluster::unjoined_hosts(1) else {
        return;
    };
    let host = cluster.host();
    let shell = || cluster.command("node1", "sh");
    let example = Example::copy("postgres-app", host, &shell);
    let notes = || example.run("curl -sSf 127.0.0.1:8000");
    let counted = r#"[{"text": "my first note", "words": 3}]"#;

    example.run(&example.block(0));
    eventually("the worker has counted", || notes().stdout.find(counted));

    let migration = host.write_file("example/app/migrations/003-bad.sql", "DELETE FROM notes;");
    example.run(&example.block(1));
    notes().prints("[]");

    fs::remove_file(migration).unwrap();
    example.run(&example.block(2));
    notes().prints(counted);
    example.run("minictl down -v");
}

#[testkit::settings(tier = release)]
#[test]
fn prometheus_finds_problems_with_the_alert_rules() {
    let options = "--metrics-address 127.0.0.1:9323";
    let Some(mut cluster) = Cluster::start_with_options(1, 0, "node1", options) else {
        return;
    };
    cluster.registry(&["node1"]);
    create(
        &cluster,
        "web",
        "-d --constraint node.labels.gpu==yes",
        &[BUSYBOX],
    )
    .ok();
    cluster
        .on("node1", ["run", "--name", "once", BUSYBOX, "false"])
        .code(1);
    let shell = || cluster.command("node1", "sh");
    let example = Example::copy("monitoring", cluster.host(), &shell);

    example.run(&example.block(0));
    let ask = |query: &str| {
        cluster
            .sh("node1", &format!("curl -s 127.0.0.1:9090/api/v1/{query}"))
            .stdout
    };
    cluster.eventually("the node is scraped", || {
        ask("targets").find(r#""health":"up""#)
    });
    cluster.eventually("there are only these three alerts", || {
        let found = ask("alerts");
        found.find("service web has a problem (failing)")?;
        // The container is on the list of its host, and on that of the cluster.
        found.find("container once has a problem (failing)")?;
        found.find("once has a problem (failing); run minictl doctor there")?;
        (found.matches("alertname").count() == 3).then_some(())
    });
    example.run("minictl down -v; minictl rm once");
}

#[test]
fn a_job_outside_the_cluster_deploys_with_a_key() {
    let Some(cluster) = Cluster::start(1, 1) else {
        return;
    };
    cluster.on("node2", "cluster leave").ok();
    let shell = || cluster.command("node2", "sh");
    let example = Example::copy("deploy-from-ci", cluster.host(), &shell);
    let key = cluster.sh("node1", &example.block(0)).ok().text();
    // The lab sets MINI_HOST to the socket of the node.
    let deploy = format!(
        "unset MINI_HOST; export MINI_KEY={key}; {}",
        example.block(1)
    );
    let page = || cluster.sh("node1", "curl -sSf 127.0.0.1:8080");

    example.run(&deploy).has("key ci");
    page().has("Deployed from CI");
    example.run("echo changed >public/index.html");
    example.run(&deploy);
    page().prints("changed");
}
