//! The cases of a host's list.

use diagnosis::Kind;

use super::Plan::{Alone, Excused, Together};
use super::{Case, Plan};

pub(super) fn case(kind: Kind) -> Plan {
    match kind {
        Kind::Failing => Together(Case {
            subject: "container crash",
            why: "crash",
            words: "is down after exit code 1",
            plant: "minictl run -d --init --name crash -v $PWD/srv:/srv:ro $IMAGE sh -c 'test -e /srv/ready && sleep 999'",
            by_hand: "touch srv/ready",
            has_command: true,
        }),
        Kind::Deployment => Together(Case {
            subject: "container blog-web-1",
            why: "blog",
            words: "its update was interrupted",
            plant: r#"compose blog "stop_signal: SIGCONT, stop_grace_period: 1h"; minictl compose -p blog -f blog.yml up -d --local
                compose blog "expose: [80]"
                minictl compose -p blog -f blog.yml up -d & until minictl ps -a | grep _blog-web-1; do sleep 0.1; done; kill -9 $!"#,
            by_hand: "minictl kill blog-web-1",
            has_command: true,
        }),
        Kind::Port => Together(Case {
            subject: "container deaf",
            why: "deaf",
            words: "port 81/tcp is published, but nothing listens",
            plant: "minictl run -d --init --name deaf -p 8081:81 $IMAGE httpd -f -p 80",
            by_hand: "minictl exec -d deaf httpd -f -p 81",
            has_command: false,
        }),
        Kind::Network => Alone(Case {
            subject: "this host",
            why: "deaf",
            words: "overlaps",
            plant: "ip route add $(ip route show dev mini0 | cut -d ' ' -f 1) dev lo table 77",
            by_hand: "ip route flush table 77",
            has_command: false,
        }),
        Kind::Memory => Alone(Case {
            subject: "this host",
            why: "deaf",
            words: "short of memory",
            plant: "sed '/^MemAvailable/s/[0-9][0-9]*/20000/' /proc/meminfo >meminfo; mount --bind meminfo /proc/meminfo",
            by_hand: "umount -l /proc/meminfo",
            has_command: false,
        }),
        Kind::Disk => Alone(Case {
            subject: "this host",
            why: "deaf",
            words: "is read-only",
            plant: "mount --rbind $MINI_DATA_ROOT $MINI_DATA_ROOT; mount --make-rprivate $MINI_DATA_ROOT; mount -o remount,bind,ro $MINI_DATA_ROOT",
            by_hand: "umount -l $MINI_DATA_ROOT",
            has_command: false,
        }),
        Kind::Log => Together(Case {
            subject: "this host",
            why: "talker",
            words: "127.0.0.1:9514",
            plant: "minictl run -d --init --name talker --log-driver syslog --log-opt syslog-address=tcp://127.0.0.1:9514 $IMAGE sh -c 'echo hello; sleep 999'",
            by_hand: "minictl run -d --init --name receiver --network host $IMAGE sh -c 'sleep 999 | nc -l -p 9514'",
            has_command: false,
        }),
        Kind::Record => Alone(Case {
            subject: "this host",
            why: "node2",
            words: "the record of volume hurt is damaged",
            plant: "minictl volume create hurt; : >$MINI_DATA_ROOT/volumes/hurt/volume.json",
            by_hand: "",
            has_command: true,
        }),
        Kind::Setup => Alone(Case {
            subject: "this host",
            why: "node2",
            words: "the memory controller of cgroups is missing",
            plant: "mount -t tmpfs tmpfs /sys/fs/cgroup",
            by_hand: "umount /sys/fs/cgroup",
            has_command: false,
        }),
        Kind::Daemon => Alone(Case {
            subject: "this host",
            why: "node2",
            words: "does not take part in its cluster",
            plant: "lab kill node1",
            by_hand: "lab start node1",
            has_command: false,
        }),
        Kind::Unchecked => Alone(Case {
            subject: "this host",
            why: "node2",
            words: "Is a directory",
            plant: "mkdir $MINI_DATA_ROOT/networks/odd.json",
            by_hand: "rmdir $MINI_DATA_ROOT/networks/odd.json",
            has_command: false,
        }),
        Kind::Requests
        | Kind::Slow
        | Kind::Site
        | Kind::Certificate
        | Kind::Maintenance
        | Kind::Volume
        | Kind::Webhook
        | Kind::Follow
        | Kind::Outdated
        | Kind::ClusterBackup
        | Kind::ExposedKey
        | Kind::Job
        | Kind::Redundancy
        | Kind::Unreachable
        | Kind::Membership
        | Kind::RolledBack => Excused("only a cluster has these"),
        Kind::Quorum => {
            Excused("it is on a host's list only while the dashboard has no leader to follow")
        }
        Kind::Incident => Excused("it needs a history; see services/history.rs"),
        Kind::Starting | Kind::Stopped | Kind::Detail => {
            Excused("notices are not in every view; see host/why.rs")
        }
    }
}
