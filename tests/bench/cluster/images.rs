//! What the host that has built a new version of an image sends, until five other nodes run it.

use std::path::Path;

use crate::cluster::lab::{IMAGE, Lab};
use crate::cluster::services::ENDS_WHEN_TOLD;
use crate::measure::scaled;
use crate::row::Bound::Below;
use crate::row::{Bar, Row};

/// The size of the new layer. Its content is random, so compression doesn't make it smaller.
const CHANGE_BYTES: usize = 100_000_000;

pub(crate) fn rows(directory: &Path) -> Vec<Row> {
    let lab = Lab::up(3, 3);
    let context = directory.join("context").display().to_string();
    let release = |bytes: usize| {
        let script = format!(
            "mkdir -p '{context}' && cd '{context}'
             head -c {bytes} /dev/urandom >data
             printf 'FROM {IMAGE}\\nCOPY data /data\\n' >Dockerfile
             minictl build -q -t web:1 .
             minictl push --cluster web:1"
        );
        lab.sh("node1", &script);
    };
    release(1);
    let create = format!(
        "minictl service create -q --name web --mode global --update-monitor 100ms cluster.local/web:1 sh -c \"{ENDS_WHEN_TOLD}\""
    );
    lab.sh("node1", &create);
    let before = bytes_sent(&lab);
    release(scaled(CHANGE_BYTES));
    lab.sh(
        "node1",
        "minictl service update -q --image cluster.local/web:1 web",
    );
    let sent = bytes_sent(&lab) - before;
    let replicas = lab.sh("node1", "minictl service ls --format '{{.Replicas}}'");
    assert_eq!(replicas.trim(), "6/6", "every node runs the new version");
    vec![Row {
        work: "a change of 100 MB to 5 nodes: all that the host that built it sends".to_owned(),
        rounds: "once".to_owned(),
        ours: sent as f64 / 1e6,
        peer: None,
        unit: "MB",
        bar: Bar::limit(Below(110.0)),
    }]
}

/// The transmitted bytes of node1's network interface.
fn bytes_sent(lab: &Lab) -> u64 {
    let counters = lab.sh("node1", "cat /proc/net/dev");
    let (_, counters) = counters.split_once("eth0:").expect("the node's interface");
    let sent = counters.split_whitespace().nth(8);
    sent.and_then(|bytes| bytes.parse().ok()).expect("a number")
}
