//! A cluster backs itself up, and comes back on new servers from one password.

use tests::acme::AcmeServer;
use tests::cluster_registry::BUSYBOX;
use tests::databases::{self, IMAGE, entries, programs, set_up};
use tests::{Cluster, Output, Running};

use crate::services::kit::{address, wait_for_spread, wait_for_volume};

testkit::module_settings!(tier = ci);

/// The old cluster begins with `node1`, and the new one with `node3`. `node5` is the Internet.
const NODES: [&str; 4] = ["node1", "node2", "node3", "node4"];

/// Hosts without a cluster, and a place for backups.
pub(super) struct Servers {
    pub(super) cluster: Cluster,
    pub(super) to: String,
}

impl Servers {
    pub(super) fn start(count: usize) -> Option<Servers> {
        let mut cluster = Cluster::unjoined_hosts(count)?;
        let registry = cluster.registry(&NODES[..count.min(NODES.len())]);
        registry.push("databases", "latest", &databases::image());
        cluster.host().script("mkdir backups").ok();
        let keys = "RESTIC_PASSWORD=word\nAWS_ACCESS_KEY_ID=mini\nAWS_SECRET_ACCESS_KEY=key\n";
        cluster.host().write_file("keys", keys);
        let keys =
            "RESTIC_PASSWORD=other\nAWS_ACCESS_KEY_ID=volumes\nAWS_SECRET_ACCESS_KEY=second\n";
        cluster.host().write_file("volume-keys", keys);
        let to = cluster.host().path("backups").display().to_string();
        Some(Servers { cluster, to })
    }

    /// Runs `minictl`, with `REPO` in place of the options that name the backups.
    #[track_caller]
    pub(super) fn on(&self, node: &str, words: &str) -> Output {
        let keys = self.cluster.host().path("keys");
        let repo = format!("--repo {} --secret-file {}", self.to, keys.display());
        self.cluster.on(node, words.replace("REPO", &repo))
    }

    pub(super) fn join(&self, node: &str, manager: &str) {
        let token = self.on(manager, "cluster join-token -q worker").ok().text();
        let join = format!("cluster join --token {token} {}", address(manager));
        self.on(node, &join).ok();
    }

    /// Deploys a file on `node1`. `BACKUP` in it stands for the usual keys of `x-backup`.
    #[track_caller]
    pub(super) fn deploy(&self, stack: &str, text: &str) -> Output {
        let backup = format!("repo: '{}', schedule: '@yearly', secret: keys", self.to);
        let text = text.replace("BACKUP", &backup) + "\nsecrets: {keys: {file: ./volume-keys}}\n";
        let file = self.cluster.host().write_file("compose.yml", text);
        self.on("node1", &format!("stack up -c {} {stack}", file.display()))
            .ok()
    }

    pub(super) fn back_up(&self, volume: &str) {
        wait_for_volume(&self.cluster, volume, |row| {
            let status = row["Status"].as_str();
            status.is_some_and(|status| status.starts_with("in use"))
        });
        self.on("node1", &format!("volume backup {volume}")).ok();
    }
}

/// A service that does nothing with these mounts.
pub(super) fn idle(mounts: &str) -> String {
    format!(
        "{{image: '{BUSYBOX}', init: true, command: sleep 9999, volumes: [{mounts}], \
         deploy: {{update_config: {{monitor: 100ms}}, restart_policy: {{delay: 100ms}}}}}}"
    )
}

#[testkit::settings(tier = release)]
#[test]
fn a_cluster_with_https_and_two_databases_comes_back_on_new_servers() {
    let Some(servers) = Servers::start(5) else {
        return;
    };
    let cluster = &servers.cluster;
    let names = format!(
        "{} shop.test\n{} acme.test\n",
        address("node1"),
        address("node5")
    );
    let hosts = cluster.host().write_file("hosts", names);
    for node in NODES.into_iter().chain(["node5"]) {
        let mount = format!("mount --bind {} /etc/hosts", hosts.display());
        cluster.sh(node, &mount).ok();
    }
    let on_internet = |program: &str| cluster.command("node5", program);
    let life = r#""certificateValidityPeriod": 7776000,"#;
    let acme = AcmeServer::start(on_internet, cluster.host().path("acme"), "pebble", &[life]);
    servers.on("node1", "cluster init").ok();
    servers.join("node2", "node1");
    servers.on("node1", &acme.settings).ok();

    // No registry has the image of the site.
    let dockerfile = format!("FROM {BUSYBOX}\nRUN mkdir /www && echo welcome >/www/index.html\n");
    cluster.host().write_file("web/Dockerfile", dockerfile);
    servers.deploy(
        "shop",
        "services: {web: {build: web, init: true, command: httpd -fh /www, \
         x-https: {host: shop.test, port: 80}, deploy: {update_config: {monitor: 100ms}}}}",
    );
    // Below /dev, mounting them doesn't tie a service to a node.
    let ledgers = tempfile::tempdir_in("/dev/shm").unwrap();
    let ledger = |kind: &str| entries(&std::fs::read_to_string(ledgers.path().join(kind)).unwrap());
    let kinds = ["postgres", "mariadb"];
    for kind in kinds {
        servers.deploy(
            kind,
            &format!(
                "services:
  db:
    image: {IMAGE}
    command: python3 /ledger.py {kind} write
    environment: {{LEDGER: /ledgers/{kind}, PAUSE: 0.05}}
    volumes: ['data:/data', '{}', '{}:/ledgers']
    healthcheck: {{test: test -e /tmp/ready, start_period: 5m, start_interval: 200ms}}
    deploy: {{placement: {{constraints: [node.role == worker]}}, update_config: {{monitor: 100ms}}}}
volumes: {{data: {{x-backup: {{BACKUP}}}}}}",
                programs(),
                ledgers.path().display()
            ),
        );
    }
    let rows = kinds.map(|kind| {
        let row = ledger(kind).last().unwrap().row;
        servers.back_up(&format!("{kind}_data"));
        row
    });
    servers
        .on("node1", "cluster backup REPO")
        .ok()
        .has("Backed up the cluster");
    let serial = |node: &str| {
        let address = address(node);
        let script = format!(
            "{} --connect-to ::{address}: https://shop.test | grep -q welcome
            openssl s_client -connect {address}:443 -servername shop.test </dev/null | openssl x509 -noout -serial",
            acme.curl
        );
        cluster.sh("node5", &script).ok().text()
    };
    let first_serial = serial("node1");

    cluster.lose("node2");
    cluster.lose("node1");
    let written = kinds.map(|kind| ledger(kind).len());
    cluster.host().script("rm volume-keys").ok();
    let keys = cluster.host().path("keys");
    let restore = format!(
        "cluster restore --repo {} --secret-file {}",
        servers.to,
        keys.display()
    );
    let restoring = cluster.spawn("node3", restore);
    cluster.eventually("the new manager answers", || {
        (servers.on("node3", "node ls").code == 0).then_some(())
    });
    servers.join("node4", "node3");
    let restored = restoring.wait().ok().has("Restored postgres_data on node4");
    println!("{restored}\n{first_serial}, then {}", serial("node3"));

    assert_eq!(serial("node3"), first_serial);
    assert_eq!(acme.orders(), (1, 1));
    for ((kind, row), written) in kinds.into_iter().zip(rows).zip(written) {
        let first = ledger(kind).remove(written);
        println!(
            "{kind}: {row} rows before the backup, {} after the restore",
            first.row
        );
        assert!(first.is_start && first.row >= row, "{kind}: {first:?}");
    }
    servers
        .on("node3", "cluster backup --take-over")
        .ok()
        .has("Backed up mariadb_data");
    cluster.eventually("nothing is wrong", || {
        (servers.on("node3", "doctor").code == 0).then_some(())
    });
}

#[testkit::settings(tier = release)]
#[test]
fn a_practice_restore_disturbs_nothing_and_starts_nothing_without_its_data() {
    let Some(servers) = Servers::start(2) else {
        return;
    };
    servers.on("node1", "cluster init").ok();
    servers.deploy("s", &format!(
        "services: {{db: {}, mixed: {}, everywhere: {}}}
volumes: {{data: {{x-backup: {{BACKUP, without: [/cache]}}}}, cache: , kept: {{x-backup: {{BACKUP}}}}, lost: , own: {{x-backup: {{BACKUP}}}}}}",
        idle("'data:/d', /d/rows, 'cache:/cache'"),
        idle("'kept:/kept', 'lost:/lost'"),
        idle("'own:/own'").replace("deploy: {", "deploy: {mode: global, "),
    ));
    wait_for_volume(&servers.cluster, "s_lost", |_| true);
    servers
        .cluster
        .eventually("the anonymous volume is known", || {
            let listed = servers
                .on("node1", "volume ls --cluster --format {{.Name}}{{.Users}}")
                .stdout;
            listed
                .lines()
                .any(|line| line.contains("d-rows") && line.ends_with("s/db.1"))
                .then_some(())
        });
    servers
        .on("node1", "service exec s/db touch /d/rows/1 /cache/1")
        .ok();
    servers
        .on("node1", "service exec s/mixed touch /kept/1 /lost/1")
        .ok();
    servers
        .on("node1", "cluster backup --now")
        .refused(1, &["no scheduled backups"]);
    servers
        .on("node1", "cluster backup REPO --keep daily=7")
        .ok();
    // A volume gets its last backup, although that is younger than the cluster's.
    servers.back_up("s_data");
    servers.back_up("s_kept");
    servers
        .on("node1", "service exec s_everywhere touch /own/1")
        .ok();
    servers.back_up("s_own");
    let jobs = servers.on("node1", "system jobs --format {{.Job}},{{.Of}},{{.Result}}");
    jobs.ok()
        .has("backup,the cluster,ok")
        .has("backup,volume s_data,ok")
        .has("clean-up,node node1");

    servers
        .on("node2", "cluster backups REPO")
        .ok()
        .has("another cluster, on node1");
    servers
        .on("node2", "cluster restore REPO")
        .refused(1, &["still answer", "node1"]);
    servers
        .on("node2", "cluster restore REPO --old-nodes forget")
        .refused(
            1,
            &[
                "s/mixed.1 waits, because s_lost has no backups",
                "service s/mixed:",
            ],
        );
    servers
        .on("node2", "service exec s/db find /d/rows /cache -type f")
        .ok()
        .prints("/d/rows/1");
    servers
        .on("node2", "ps --format {{.Names}} --filter name=mixed")
        .ok()
        .prints("");
    servers
        .on("node2", "service move --without-data s/mixed.1 node2")
        .ok();
    servers
        .on("node2", "service exec s/mixed find /kept /lost -type f")
        .ok()
        .prints("/kept/1");

    servers
        .on("node2", "service exec s_everywhere ls /own")
        .ok()
        .prints("1");

    // The copy has the same cluster ID and the same volumes, but is another writer.
    servers
        .on("node2", "volume backup s_data")
        .refused(1, &["--take-over"]);
    servers
        .on("node2", "cluster backup --now")
        .refused(1, &["--take-over"]);
    servers
        .on("node2", "doctor")
        .code(1)
        .has("minictl cluster backup --take-over");
    servers.on("node1", "volume backup s_data").ok();
    servers.on("node1", "cluster backup --now").ok();

    servers.on("node2", "cluster backup --take-over").ok();
    servers
        .on("node1", "volume backup s_data")
        .refused(1, &["another writer"]);
    servers
        .on("node1", "cluster backup --now")
        .refused(1, &["another writer"]);
    servers.on("node1", "cluster backup --off").ok();
    servers
        .on("node1", "cluster backup REPO")
        .refused(1, &["--take-over"]);
}

#[testkit::settings(tier = release)]
#[test]
fn volumes_get_their_last_backups_whatever_the_backup_of_the_cluster_knew_of_them() {
    let Some(servers) = Servers::start(2) else {
        return;
    };
    let file = |service: &str| {
        format!("services: {{db: {service}}}\nvolumes: {{v: {{x-backup: {{BACKUP}}}}}}")
    };
    let plain = file(&idle("'v:/d'"));
    let write = |stack: &str, name: &str| {
        servers
            .on("node1", &format!("service exec {stack}/db touch /d/{name}"))
            .ok();
    };
    servers.on("node1", "cluster init").ok();
    for stack in ["removed", "replaced"] {
        servers.deploy(stack, &plain);
        write(stack, "1");
        servers.back_up(&format!("{stack}_v"));
    }
    servers.on("node1", "stack down removed").ok();
    // The cluster is backed up while this one has no node, and so no volume.
    servers
        .on("node1", "node update --availability pause node1")
        .ok();
    servers.deploy("--detach late", &plain);
    servers.on("node1", "cluster backup REPO").ok();
    servers
        .on("node1", "node update --availability active node1")
        .ok();
    wait_for_spread(&servers.cluster, "late/db", "node1=1");
    write("late", "1");
    servers.back_up("late_v");
    // Another volume with the same name takes over from this one.
    servers.on("node1", "stack down replaced").ok();
    servers.on("node1", "volume rm replaced_v").ok();
    servers.cluster.eventually("the volume is gone", || {
        (!servers
            .on("node1", "volume ls")
            .stdout
            .contains("replaced_v"))
        .then_some(())
    });
    servers.deploy("replaced", &plain);
    write("replaced", "2");
    wait_for_volume(&servers.cluster, "replaced_v", |row| {
        row["Status"] == "needs attention"
    });
    servers
        .on("node1", "volume backup --take-over replaced_v")
        .ok();

    servers.cluster.lose("node1");
    servers
        .on("node2", "cluster restore REPO")
        .refused(0, &["removed_v is restored when"]);
    let compose = servers.cluster.host().path("compose.yml");
    servers
        .on(
            "node2",
            &format!("stack up -c {} removed", compose.display()),
        )
        .ok();
    for (stack, files) in [("late", "1"), ("replaced", "2"), ("removed", "1")] {
        servers
            .on("node2", &format!("service exec {stack}/db ls /d"))
            .ok()
            .prints(files);
    }
}

#[testkit::settings(tier = release)]
#[test]
fn a_bind_mount_is_restored_in_place_and_on_a_new_server() {
    let Some(servers) = Servers::start(2) else {
        return;
    };
    let host = servers.cluster.host();
    servers.on("node1", "cluster init").ok();
    let files = host.path("files").display().to_string();
    let backup = "{BACKUP, drill: {check: test -e /d/1}}";
    let mount = format!("{{type: bind, source: {files}, target: /d, x-backup: {backup}}}");
    let text = format!(
        "services: {{db: {}, reader: {}}}",
        idle(&mount),
        idle(&format!("'{files}:/d:ro'"))
    );
    servers.deploy("s", &text);
    host.script("touch files/1").ok();
    servers.back_up("s_files");
    servers.on("node1", "volume drill s_files").ok();
    host.script("mv files/1 files/2").ok();
    servers
        .on("node1", "volume restore --at latest s_files")
        .ok();
    servers
        .on("node1", "service exec s_reader ls /d")
        .ok()
        .prints("1");
    servers
        .on("node1", "volume snapshots s_files")
        .ok()
        .has("before-restore");
    servers
        .on("node1", "volume move s_files")
        .refused(1, &["can't be moved"]);

    servers.on("node1", "cluster backup REPO").ok();
    servers.cluster.lose("node1");
    host.script("rm -r files").ok();
    servers.on("node2", "cluster restore REPO").ok();
    servers
        .on("node2", "service exec s/db ls /d")
        .ok()
        .prints("1");
}

#[testkit::settings(tier = release)]
#[test]
fn valkey_comes_back_from_backups_in_s3_with_the_right_password_only() {
    let Some(mut servers) = Servers::start(3) else {
        return;
    };
    servers.cluster.host().script("mkdir backups/bucket").ok();
    let rclone = format!("{}/bin/rclone", set_up("conda rclone 1.73.3"));
    let mut command = servers.cluster.command("node3", &rclone);
    command.args([
        "serve",
        "s3",
        "--addr",
        ":9000",
        "--auth-key",
        "mini,key",
        "--auth-key",
        "volumes,second",
        &servers.to,
    ]);
    let _server = Running::start(command);
    servers.to = format!("s3:http://{}:9000/bucket/prod", address("node3"));
    servers.cluster.eventually("S3 answers", || {
        (servers.cluster.sh("node3", "curl -s localhost:9000").code == 0).then_some(())
    });

    servers.on("node1", "cluster init").ok();
    servers.deploy(
        "s",
        &format!(
            "services:
  db:
    image: {IMAGE}
    command: /valkey/bin/valkey-server --dir /data --appendonly yes --appendfsync always
    volumes: ['data:/data', '{}', '{}:/valkey:ro']
    healthcheck: {{test: 'grep -q :18EB /proc/net/tcp', start_period: 5m, start_interval: 200ms}}
    deploy: {{update_config: {{monitor: 100ms}}}}
volumes: {{data: {{x-backup: {{BACKUP}}}}}}",
            programs(),
            set_up("conda valkey-server 9.1.0")
        ),
    );
    let increment = |node: &str| {
        let script = "exec 3<>/dev/tcp/127.0.0.1/6379; echo INCR visits >&3; head -n 1 <&3";
        let done = servers
            .cluster
            .on(node, ["service", "exec", "s/db", "bash", "-c", script]);
        done.ok().text()
    };
    assert_eq!(increment("node1"), ":1");
    servers.back_up("s_data");
    servers.on("node1", "cluster backup REPO").ok();
    servers.cluster.lose("node1");

    let host = servers.cluster.host();
    host.script("cp keys right; sed -i s/word/wrong/ keys").ok();
    servers
        .on("node2", "cluster restore REPO")
        .refused(1, &["wrong password"]);
    host.script("mv right keys").ok();
    servers.on("node2", "cluster restore REPO").ok();
    assert_eq!(increment("node2"), ":2");
    servers.on("node2", "cluster backup --take-over").ok();
    let check = format!(
        "set -a; . {}; restic --no-cache -r {}/_cluster check --read-data",
        host.path("keys").display(),
        servers.to
    );
    servers.cluster.sh("node2", &check).ok();
}
