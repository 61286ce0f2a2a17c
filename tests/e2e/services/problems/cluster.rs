//! The cases of a cluster's list.

use diagnosis::Kind;

use super::Plan::{Alone, Excused, Together};
use super::{Case, Plan};

pub(super) fn case(kind: Kind) -> Plan {
    match kind {
        Kind::Failing => Together(Case {
            subject: "service crash",
            why: "crash",
            words: "non-zero exit (1)",
            plant: "$CREATE -d --name crash --restart-condition none --mount type=bind,src=$PWD/srv,dst=/srv,ro $IMAGE sh -c 'test -e /srv/ready && sleep 999'",
            by_hand: "touch srv/ready",
            has_command: true,
        }),
        Kind::Deployment => Together(Case {
            subject: "service blog",
            why: "blog",
            words: "update paused",
            plant: "$CREATE --name blog $IMAGE sleep 999
                minictl service update -d --image 127.0.0.1:5000/missing blog",
            by_hand: "",
            has_command: true,
        }),
        Kind::Redundancy => Together(Case {
            subject: "service pair",
            why: "pair",
            words: "all its replicas run on node1",
            plant: "minictl service create -q --init --update-monitor 100ms --name greedy --constraint node.hostname==node2 --reserve-cpu $(nproc) $IMAGE sleep 999
                minictl service create -q --init --update-monitor 100ms --name pair --replicas 2 --constraint node.hostname!=node3 --constraint node.hostname!=node4 --reserve-cpu 0.1 $IMAGE sleep 999",
            by_hand: "minictl service rm greedy",
            has_command: false,
        }),
        Kind::Job => Together(Case {
            subject: "service nightly",
            why: "nightly",
            words: "its last run did not succeed",
            plant: "minictl service create -d --name nightly --constraint node.hostname==node1 --mode replicated-job --schedule '* * * * *' --restart-condition none $IMAGE false",
            by_hand: "minictl service rm nightly",
            has_command: false,
        }),
        Kind::Requests => Together(Case {
            subject: "service shop/web",
            why: "shop",
            words: " requests ",
            plant: r#"compose shop "ports: [{published: 8080, target: 80, mode: http}], deploy: {update_config: {monitor: 100ms}, placement: {constraints: [node.hostname==node1]}}"
                minictl stack up -c shop.yml shop; break_page"#,
            by_hand: "touch srv/cgi-bin/cured; visit; visit",
            has_command: false,
        }),
        Kind::Port => Together(Case {
            subject: "service deaf",
            why: "deaf",
            words: "port 81/tcp is published, but nothing listens",
            plant: "$CREATE --name deaf -p 8081:81 $IMAGE httpd -f -p 80",
            by_hand: "minictl service update -d --publish-rm 81 --publish-add 8081:80 deaf",
            has_command: false,
        }),
        Kind::Site => Together(Case {
            subject: "node2",
            why: "late",
            words: "port 8082/tcp is taken",
            plant: "on node2 minictl run -d --name busy -p 8082:80 $IMAGE httpd -f
                $CREATE -d --name late -p published=8082,target=80,mode=http $IMAGE httpd -f",
            by_hand: "on node2 minictl rm -f busy",
            has_command: false,
        }),
        Kind::Certificate => Together(Case {
            subject: "service safe/web",
            why: "safe",
            words: "certificate expires",
            plant: r#"expiring_certificate; compose safe "${TLS%?}, placement: {constraints: [node.hostname==node1]}}" "$TLS_FILES"
                minictl stack up -c safe.yml safe"#,
            by_hand: "certificate 90; minictl stack up -c safe.yml safe",
            has_command: false,
        }),
        Kind::Volume => Alone(Case {
            subject: "node2",
            why: "node2",
            words: "db.1 still runs here",
            plant: "minictl service create -q --init --update-monitor 100ms --name db --constraint node.hostname==node2 --mount type=bind,src=$PWD/srv,dst=/srv $IMAGE sleep 999
                minictl node update --availability drain node2",
            by_hand: "minictl node update --availability active node2; minictl service rm db",
            has_command: false,
        }),
        Kind::Network => Together(Case {
            subject: "node2",
            why: "other",
            words: "port 8083/tcp is taken",
            plant: "on node2 minictl run -d --name holder -p 8083:80 $IMAGE httpd -f
                $CREATE -d --name other -p 8083:80 $IMAGE httpd -f",
            by_hand: "on node2 minictl rm -f holder",
            has_command: false,
        }),
        Kind::Memory => Alone(Case {
            subject: "node2",
            why: "node2",
            words: "short of memory",
            plant: "on node2 sed '/^MemAvailable/s/[0-9][0-9]*/20000/' /proc/meminfo >meminfo; mount --bind meminfo /proc/meminfo",
            by_hand: "on node2 umount -l /proc/meminfo",
            has_command: false,
        }),
        Kind::Disk => Alone(Case {
            subject: "node2",
            why: "node2",
            words: "its disk is read-only",
            plant: "on node2 mount --rbind $MINI_DATA_ROOT $MINI_DATA_ROOT; mount --make-rprivate $MINI_DATA_ROOT; mount -o remount,bind,ro $MINI_DATA_ROOT",
            by_hand: "on node2 umount -l $MINI_DATA_ROOT",
            has_command: false,
        }),
        Kind::Membership => Alone(Case {
            subject: "node4",
            why: "node4",
            words: "has left the cluster",
            plant: "on node4 minictl cluster leave",
            by_hand: "",
            has_command: true,
        }),
        Kind::Quorum => Excused("without a leader, the cluster has no list; see cluster/recovery"),
        Kind::Unreachable => Alone(Case {
            subject: "node3",
            why: "node3",
            words: "no further manager may fail",
            plant: "minictl node promote node2 node3
                until minictl cluster status | grep 'tolerates the loss of 1'; do sleep 0.2; done
                lab kill node3",
            by_hand: "lab start node3",
            has_command: false,
        }),
        Kind::Webhook => Alone(Case {
            subject: "the cluster",
            why: "node1",
            words: "alerts are not delivered",
            plant: "printf 500 >mode; if minictl alert test; then exit 1; fi",
            by_hand: ": >mode",
            has_command: false,
        }),
        Kind::ClusterBackup => Together(Case {
            subject: "the cluster",
            why: "node1",
            words: "are gone",
            plant: "mkdir backups; echo RESTIC_PASSWORD=word >keys
                minictl cluster backup --repo $PWD/backups --secret-file keys --schedule @yearly
                rm -r backups/_cluster; if minictl cluster backup --now; then exit 1; fi",
            by_hand: "",
            has_command: true,
        }),
        Kind::ExposedKey => Excused("it needs a forged state; see rights/cluster_keys.rs"),
        Kind::Daemon => Excused("a node lags only after 30 s of an update; see bad_nodes.rs"),
        Kind::Log | Kind::Record | Kind::Setup | Kind::Unchecked => Excused("they are on the list of each host"),
        Kind::RolledBack => Excused("this notice has a test of its own"),
        Kind::Maintenance => Excused("it is no fault; see services/everyday"),
        Kind::Follow | Kind::Outdated => Excused("they need a forge or a tag; see services/follow"),
        Kind::Slow | Kind::Incident => Excused("they need a history; see services/history.rs"),
        Kind::Starting | Kind::Stopped | Kind::Detail => Excused("notices are not in every view"),
    }
}
