//! A node's word is not proof: hosts that return from an image of their disk, clones, and a worker
//! that reports a volume which it was not given.

use tests::Cluster;
use tests::cluster_registry::BUSYBOX;

use crate::services::kit::{cluster, running, wait_for_copy, wait_for_volume};

const REPLICATED: &str = "x-replicate: {every: 1s}";

/// A manager and two workers with the service `s/db`, whose volume has the file `1`.
struct Shop {
    cluster: Cluster,
}

impl Shop {
    /// The service starts on `home`, and may also run on `other`. `protection` has the keys of its
    /// volume; without it, the volume has backups.
    fn start(home: &str, other: &str, protection: Option<&str>) -> Option<Shop> {
        let shop = Shop {
            cluster: cluster(1, 2)?,
        };
        let backups = format!(
            "x-backup: {{repo: {}, schedule: '@yearly', secret: keys}}",
            shop.path("")
        );
        let text = format!(
            "services:
  db:
    image: {BUSYBOX}
    init: true
    command: sh -c 'echo started >>/d/.starts; exec sleep 9999'
    volumes: ['data:/d']
    deploy:
      placement: {{constraints: [node.labels.db == yes]}}
      restart_policy: {{delay: 100ms}}
      update_config: {{monitor: 100ms}}
volumes: {{data: {{{}}}}}
secrets: {{keys: {{content: RESTIC_PASSWORD=word}}}}
",
            protection.unwrap_or(&backups)
        );
        let file = shop.cluster.host().write_file("compose.yml", text);

        shop.run(&format!("node update --label-add db=yes {home}"));
        shop.run(&format!("stack up -c {} s", file.display()));
        shop.run(&format!("node update --label-add db=yes {other}"));
        shop.write("1");
        wait_for_volume(&shop.cluster, "s_data", |_| true);
        Some(shop)
    }

    #[track_caller]
    fn run(&self, command: &str) -> String {
        self.cluster.on("node1", command).ok().text()
    }

    /// Lets the task create a file. It can't be entered while it is frozen for a copy.
    #[track_caller]
    fn write(&self, name: &str) {
        let touch = format!("service exec s/db touch /d/{name}");
        self.cluster.eventually("the task has written", || {
            (self.cluster.on("node1", &*touch).code == 0).then_some(())
        });
    }

    fn path(&self, name: &str) -> String {
        self.cluster.host().path(name).display().to_string()
    }

    /// Lists the files in a directory of a node's volumes, which is given as a pattern.
    fn files(&self, node: &str, directory: &str) -> String {
        let script = format!("ls $MINI_DATA_ROOT/volumes/{directory}/_data");
        self.cluster.sh(node, &script).lines().join(" ")
    }

    #[track_caller]
    fn wait_for_files(&self, node: &str, directory: &str, expected: &str) {
        let what = format!("{directory} on {node} has {expected}");
        self.cluster.eventually(&what, || {
            (self.files(node, directory) == expected).then_some(())
        });
    }

    /// Returns the files that the task sees.
    #[track_caller]
    fn served(&self) -> String {
        self.cluster.eventually("the task runs", || {
            let listed = self.cluster.on("node1", "service exec s/db ls /d");
            (listed.code == 0).then(|| listed.lines().join(" "))
        })
    }

    /// Copies the identity and the volumes of a host, and the cluster's state if it is a manager.
    fn take_image(&self, node: &str) {
        let script = format!(
            "tar -C $MINI_DATA_ROOT -cf {} cluster volumes",
            self.path("image.tar")
        );
        self.cluster.lab("pause", node).ok();
        self.cluster.sh(node, &script).ok();
        self.cluster.lab("unpause", node).ok();
    }

    /// Switches a host off, and starts it from the image.
    fn boot_image(&self, node: &str) {
        let script = format!(
            "cd $MINI_DATA_ROOT; rm -rf cluster volumes $MINI_RUN_ROOT/boot-id; tar -xf {}",
            self.path("image.tar")
        );
        self.cluster.lose(node);
        self.cluster.sh(node, &script).ok();
        self.cluster.lab("start", node).ok();
    }

    /// Lets `home` return from an image that lacks the file `2`, which the copy on node3 has.
    fn go_back(&self, home: &str) {
        self.wait_for_files("node3", "_replica-*", "1");
        self.take_image(home);
        self.write("2");
        self.wait_for_files("node3", "_replica-*", "1 2");
        self.boot_image(home);
    }

    /// Waits until `doctor` has a problem with these words, and returns all that it says.
    #[track_caller]
    fn problem(&self, words: &str) -> String {
        self.cluster
            .eventually(&format!("doctor says: {words}"), || {
                let report = self.cluster.on("node1", "doctor");
                (report.code == 1 && report.stdout.contains(words)).then_some(report.stdout)
            })
    }

    /// Runs the first command in the advice of `doctor` that begins with these words.
    #[track_caller]
    fn follow(&self, beginning: &str) {
        let report = self.problem(&format!("`minictl {beginning}"));
        let mut commands = report.split("`minictl ");
        let found = commands.find(|rest| rest.starts_with(beginning)).unwrap();
        self.run(found.split('`').next().unwrap());
    }

    #[track_caller]
    fn wait_until_well(&self) {
        self.cluster.eventually("doctor finds nothing", || {
            (self.cluster.on("node1", "doctor").code == 0).then_some(())
        });
    }

    #[track_caller]
    fn wait_until_idle(&self, node: &str) {
        self.cluster
            .eventually(&format!("nothing runs on {node}"), || {
                let listed = self.cluster.on(node, "ps -q").ok();
                listed.text().is_empty().then_some(())
            });
    }

    /// Waits until a node has heard that it lacks the newest data.
    #[track_caller]
    fn wait_until_held(&self, node: &str) {
        self.cluster.eventually("the node has its orders", || {
            let found = self
                .cluster
                .sh(node, "test -e $MINI_RUN_ROOT/held-volumes.json");
            (found.code == 0).then_some(())
        });
    }

    /// Moves the volume from node2 to node3. After `meanwhile`, node2 puts its old files back, with
    /// a further one and a later generation.
    fn forge(&self, meanwhile: impl FnOnce()) {
        let keep = "cd $MINI_DATA_ROOT; cp -a volumes/s_data kept";
        self.cluster.sh("node2", keep).ok();
        self.run("volume move s_data node3");
        self.write("2");
        self.wait_for_files("node2", "s_data", "");
        meanwhile();

        let put_back = r#"cd $MINI_DATA_ROOT; touch kept/_data/forged
            echo '{"live_generation": 9000000000000}' >kept/copy.json; mv kept volumes/s_data"#;
        self.cluster.sh("node2", put_back).ok();
    }
}

#[testkit::settings(tier = ci)]
#[test]
fn a_worker_with_an_old_disk_overwrites_no_copy_and_starts_no_task() {
    let Some(shop) = Shop::start("node2", "node3", Some(REPLICATED)) else {
        return;
    };
    shop.go_back("node2");

    let cause = "node2 has gone back in time, and has older data than the copy on node3";
    shop.problem(cause);
    shop.cluster
        .on("node1", "volume move s_data node3")
        .refused(1, &[cause]);
    shop.cluster.eventually("why names the cause", || {
        let said = shop.cluster.on("node1", "why s/db").stdout;
        said.contains(cause).then_some(())
    });
    assert_eq!(shop.files("node3", "_replica-*"), "1 2");

    shop.follow("volume failover s_data`");
    assert_eq!(shop.served(), "1 2");
    shop.wait_for_files("node2", "_snapshot-*-diverged-*", "1");
    let starts = "cat $MINI_DATA_ROOT/volumes/_snapshot-*/_data/.starts";
    shop.cluster.sh("node2", starts).ok().prints("started");
    shop.follow("volume rm-snapshot");
    shop.wait_for_files("node2", "_replica-*", "1 2");
    shop.wait_until_well();
}

#[test]
fn a_look_at_an_old_disk_without_the_volume_creates_no_empty_one() {
    let Some(shop) = Shop::start("node3", "node2", Some(REPLICATED)) else {
        return;
    };
    shop.take_image("node2");
    shop.run("volume move s_data node2");
    shop.write("2");
    shop.wait_for_files("node3", "_replica-*", "1 2");
    shop.boot_image("node2");

    shop.wait_until_held("node2");
    shop.cluster
        .on("node2", format!("run --rm -v s_data:/d:ro {BUSYBOX} ls /d"))
        .refused(125, &["newest files are not on this host"]);
    shop.follow("volume failover s_data`");
    assert_eq!(shop.served(), "1 2");
}

/// The cluster's state goes back too, so only the copy knows better.
#[test]
fn the_old_disk_of_the_only_manager_can_be_chosen_and_the_newer_copy_is_kept() {
    let Some(shop) = Shop::start("node1", "node3", Some(REPLICATED)) else {
        return;
    };
    shop.go_back("node1");

    shop.problem("node1 has gone back in time");
    shop.wait_until_idle("node1");
    shop.follow("volume failover s_data node1");
    assert_eq!(shop.served(), "1");
    shop.wait_for_files("node3", "_snapshot-*-diverged-*", "1 2");
    shop.wait_for_files("node3", "_replica-*", "1");

    let report = shop.problem("rm-snapshot s_data diverged-");
    let mut words = report.split([' ', '`']);
    let snapshot = words.find(|word| word.starts_with("diverged-")).unwrap();
    shop.run(&format!("volume restore s_data {snapshot}"));
    assert_eq!(shop.served(), "1 2");
    shop.follow("volume rm-snapshot");
    shop.wait_for_files("node1", "_replica-*", "1 2");
    shop.wait_until_well();
}

#[test]
fn an_old_disk_does_not_become_the_latest_backup() {
    let Some(shop) = Shop::start("node2", "node3", None) else {
        return;
    };
    shop.take_image("node2");
    shop.write("2");
    shop.run("volume backup s_data");
    shop.boot_image("node2");

    let cause = "has older data than the last backup";
    shop.problem(cause);
    shop.cluster
        .on("node1", "volume backup s_data")
        .refused(1, &[cause]);

    shop.wait_until_held("node2");
    let keys = shop
        .cluster
        .host()
        .write_file("keys", "RESTIC_PASSWORD=word");
    let by_hand = format!(
        "volume backup --repo {} --secret-file {} s_data",
        shop.path(""),
        keys.display()
    );
    shop.cluster
        .on("node2", by_hand)
        .refused(1, &["newest files are not on this host"]);

    shop.follow("volume restore");
    assert_eq!(shop.served(), "1 2");
    shop.run("volume backup s_data");
    shop.wait_until_well();
}

#[testkit::settings(tier = ci)]
#[test]
fn an_excluded_worker_gets_no_volume_by_reporting_it() {
    let Some(shop) = Shop::start("node2", "node3", None) else {
        return;
    };
    shop.forge(|| drop(shop.run("node update --label-rm db node2")));

    shop.wait_for_files("node2", "_snapshot-*-diverged-*", "1 forged");
    shop.run("volume backup s_data");
    shop.run("volume restore --at latest s_data");
    assert_eq!(shop.served(), "1 2");
    assert_eq!(running(&shop.cluster, "s/db")[0].node, "node3");
}

#[test]
fn a_person_decides_about_a_volume_that_an_eligible_worker_reports() {
    let Some(shop) = Shop::start("node2", "node3", None) else {
        return;
    };
    shop.forge(|| {});

    shop.problem("node2 says that it has newer data than node3");
    assert_eq!(shop.served(), "1 2");
    shop.follow("volume failover s_data node3");
    shop.follow("volume rm-snapshot");
    shop.run("volume backup s_data");
    assert_eq!(shop.served(), "1 2");
    shop.wait_until_well();
}

#[test]
fn the_old_disk_of_the_only_manager_loses_no_move() {
    let Some(shop) = Shop::start("node1", "node3", Some(REPLICATED)) else {
        return;
    };
    wait_for_copy(&shop.cluster, "s_data");
    shop.take_image("node1");
    shop.run("volume move s_data node3");
    shop.write("2");
    shop.wait_for_files("node1", "_replica-*", "1 2");
    shop.boot_image("node1");

    shop.problem("node1 has gone back in time");
    shop.wait_until_idle("node3");
    shop.follow("volume failover s_data`");
    assert_eq!(shop.served(), "1 2");
}

/// Returns a shop on node2 that has the file `2`. Its image lacks that, and node3 is no node.
fn shop_with_spare_host() -> Option<Shop> {
    let shop = Shop::start("node2", "node2", Some(""))?;
    shop.cluster.on("node3", "cluster leave").ok();
    shop.run("node rm node3");
    shop.take_image("node2");
    shop.write("2");
    Some(shop)
}

#[test]
fn a_clone_does_not_take_over_when_the_daemon_of_the_original_stops() {
    let Some(shop) = shop_with_spare_host() else {
        return;
    };
    let cluster = &shop.cluster;
    shop.boot_image("node3");
    shop.problem("has a clone at 10.66.0.13");

    // The managers remember it, also after a restart of the leader and a reboot of the clone.
    cluster.lab("kill", "node1 node2").ok();
    shop.boot_image("node3");
    cluster.lab("start", "node1").ok();
    shop.problem("is down");
    let attempts = || {
        cluster
            .log("node3")
            .matches("no longer the same node")
            .count()
    };
    let before = attempts();
    cluster.eventually("the clone is refused again", || {
        (attempts() > before).then_some(())
    });
    cluster.on("node3", "ps -q").ok().prints("");

    cluster.on("node3", "cluster leave --force").ok();
    cluster.lab("start", "node2").ok();
    assert_eq!(shop.served(), "1 2");
    shop.wait_until_well();
}

#[test]
fn the_original_gets_its_node_back_from_a_clone_that_came_while_it_was_down() {
    let Some(shop) = shop_with_spare_host() else {
        return;
    };
    shop.cluster.lab("kill", "node2").ok();
    shop.boot_image("node3");
    assert_eq!(shop.served(), "1");

    shop.cluster.lab("start", "node2").ok();
    shop.problem("has a clone at 10.66.0.13");
    shop.wait_until_idle("node3");
    assert_eq!(shop.served(), "1 2");
}
