//! The newest data wins: when a node leaves, when its disk breaks, and when the managers are
//! restored.

use tests::Cluster;

use crate::services::kit::{cluster, database_file, running, wait_for_copy, wait_for_volume};

testkit::module_settings!(tier = ci);

/// The first copy is made at once, and no other during a test.
const RARE_COPIES: &str = "x-replicate: {every: 30m, failover: {max-age: 1h}}";

/// A cluster with two workers, and the service `s/db`. Its volume has a row that the copy lacks.
struct Shop {
    cluster: Cluster,
    /// The node of the volume.
    home: String,
    /// The node of the copy.
    holder: String,
}

impl Shop {
    /// `prepare` is a script that runs on the workers first.
    fn start(prepare: &str) -> Option<Shop> {
        let cluster = cluster(1, 2)?;
        for node in ["node2", "node3"] {
            cluster.sh(node, prepare).ok();
        }
        let file = database_file(&cluster, "db", RARE_COPIES);
        cluster.on("node1", format!("stack up -c {file} s")).ok();
        let (home, holder) = wait_for_copy(&cluster, "s_data");
        cluster.on("node1", "service exec s/db touch /d/row").ok();
        Some(Shop {
            cluster,
            home,
            holder,
        })
    }

    /// Waits until the task runs on a node, and returns the files of its volume.
    #[track_caller]
    fn files_on(&self, node: &str) -> String {
        wait_for_volume(&self.cluster, "s_data", |row| row["Node"] == node);
        self.cluster
            .eventually(&format!("the task runs on {node}"), || {
                running(&self.cluster, "s/db")
                    .iter()
                    .find(|task| task.node == node)?;
                let listed = self.cluster.on("node1", "service exec s/db ls /d");
                (listed.code == 0).then(|| listed.text())
            })
    }

    fn join(&self, node: &str) {
        let token = self
            .cluster
            .on("node1", "cluster join-token -q worker")
            .ok()
            .text();
        self.cluster
            .on(node, ["cluster", "join", "--token", &token, "10.66.0.11"])
            .ok();
    }
}

#[test]
fn a_node_hands_its_volumes_over_before_it_leaves_or_is_removed() {
    let Some(shop) = Shop::start("true") else {
        return;
    };
    let Shop {
        cluster,
        home,
        holder,
    } = &shop;
    cluster.on(home, "cluster leave").ok();
    assert_eq!(shop.files_on(holder), "row");

    let stuck = &["can't hand over", "s_data", "--without-volumes"];
    cluster.on(holder, "cluster leave").refused(1, stuck);
    cluster
        .on("node1", format!("node rm --force {holder}"))
        .refused(1, stuck);
    assert_eq!(
        cluster.node_field("node1", holder, "Availability"),
        "Active"
    );

    cluster.on("node1", format!("node rm {home}")).ok();
    shop.join(home);
    wait_for_copy(cluster, "s_data");
    cluster
        .on("node1", "service exec s/db touch /d/second")
        .ok();
    cluster
        .on("node1", format!("node rm --force {holder}"))
        .ok();
    assert_eq!(shop.files_on(home), "row\nsecond");
}

#[test]
fn a_volume_that_has_left_with_its_node_is_waited_for() {
    let Some(shop) = Shop::start("true") else {
        return;
    };
    let Shop { cluster, home, .. } = &shop;
    cluster
        .on(home, "cluster leave --without-volumes")
        .refused(0, &["has data: volume `s_data`"]);
    cluster.on("node1", format!("node rm {home}")).ok();
    cluster.eventually("doctor says why it does not fail over", || {
        let problems = cluster.on("node1", "doctor").stdout;
        problems
            .contains("has left the cluster with newer data")
            .then_some(())
    });
    shop.join(home);
    assert_eq!(shop.files_on(home), "row");
}

#[testkit::settings(tier = release)]
#[test]
fn restored_managers_find_a_volume_that_has_moved_since_their_backup() {
    let Some(shop) = Shop::start("true") else {
        return;
    };
    let Shop {
        cluster, holder, ..
    } = &shop;
    let backup = cluster.host().path("cluster.backup").display().to_string();
    cluster
        .on("node1", ["cluster", "backup", "-o", &backup])
        .ok();
    cluster
        .on("node1", format!("volume move s_data {holder}"))
        .ok();
    cluster
        .on("node1", "service exec s/db touch /d/second")
        .ok();

    cluster.on("node1", "cluster leave --force").ok();
    cluster.on("node1", ["cluster", "restore", &backup]).ok();
    assert_eq!(shop.files_on(holder), "row\nsecond");
    cluster.on("node1", "service scale s/db=0").ok();
    cluster.on(holder, "container prune -f").ok();
    cluster.on(holder, "volume prune -af").ok();
    cluster.on(holder, "volume ls -q").ok().prints("s_data");
}

#[test]
fn data_leaves_a_full_disk_and_a_read_only_one() {
    let Some(shop) = Shop::start("mount -t tmpfs -o size=64m tmpfs $MINI_DATA_ROOT/volumes") else {
        return;
    };
    let Shop {
        cluster,
        home,
        holder,
    } = &shop;
    let filler = "$MINI_DATA_ROOT/volumes/_filler";
    cluster
        .sh(home, &format!("cat /dev/zero >{filler} || true"))
        .ok();
    cluster
        .on("node1", format!("volume move s_data {holder}"))
        .ok();
    assert_eq!(shop.files_on(holder), "row");
    cluster.sh(home, &format!("rm {filler}")).ok();
    wait_for_copy(cluster, "s_data");

    // With `failover`, no command is needed.
    cluster
        .on("node1", "service exec s/db touch /d/second")
        .ok();
    cluster.sh(holder, "mount -o remount,bind,ro $MINI_DATA_ROOT/volumes || mount --bind -o ro $MINI_DATA_ROOT/volumes $MINI_DATA_ROOT/volumes").ok();
    assert_eq!(shop.files_on(home), "row\nsecond");
}

#[test]
fn a_copy_takes_over_from_a_failed_disk_without_the_registry() {
    let xfs = "cd $MINI_DATA_ROOT; truncate -s 2G disk; mkfs.xfs -q disk; mount -o loop disk volumes; rm disk";
    let Some(shop) = Shop::start(xfs) else {
        return;
    };
    let Shop {
        cluster,
        home,
        holder,
    } = &shop;
    cluster.eventually("the node of the copy has the image", || {
        (!cluster.on(holder, "images -aq").ok().text().is_empty()).then_some(())
    });
    let registry_is_away = "nft 'table ip away { chain out { type filter hook output priority 0; tcp dport 5000 reject with tcp reset; }; }'";
    cluster.sh(holder, registry_is_away).ok();

    cluster
        .sh(home, "xfs_io -x -c shutdown $MINI_DATA_ROOT/volumes")
        .ok();
    assert_eq!(shop.files_on(holder), "");
    cluster.sh(home, "umount -l $MINI_DATA_ROOT/volumes").ok();
}
