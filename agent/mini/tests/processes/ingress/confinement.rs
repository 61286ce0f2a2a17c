//! The rights of the process.

use std::fs;

use crate::ingress::rig::{App, Browser, Ingress};
use crate::ports::free_port;

#[tokio::test]
async fn the_process_and_its_successor_have_no_rights() {
    if !testkit::has(testkit::Need::Privileges) {
        return;
    }
    let mut first = Ingress::start().await;
    let port = free_port();
    let app = App::start("a").await;
    first.serve(1, port, vec![app.backend(true)]).await;
    has_no_rights(first.pid());
    let second = first.successor().await;
    assert_eq!(Browser::new(port).get("/").await.expect("a page").body, "a");
    has_no_rights(second.pid());
}

fn has_no_rights(pid: u32) {
    let entries = |path: String| {
        fs::read_dir(path)
            .unwrap()
            .map(|entry| entry.unwrap().path())
    };
    for thread in entries(format!("/proc/{pid}/task")) {
        let status = fs::read_to_string(thread.join("status")).unwrap();
        for line in [
            "Uid:\t65529\t65529\t65529\t65529",
            "Gid:\t65529\t65529\t65529\t65529",
            "Groups:\t \n",
            "CapPrm:\t0000000000000000",
            "CapBnd:\t0000000000000000",
            "NoNewPrivs:\t1",
            "Seccomp:\t2",
        ] {
            assert!(status.contains(line), "{line}: {status}");
        }
    }
    assert_eq!(entries(format!("/proc/{pid}/root")).count(), 0);
    let limits = fs::read_to_string(format!("/proc/{pid}/limits")).unwrap();
    let memory = limits
        .lines()
        .find(|line| line.starts_with("Max data size"));
    let bytes = memory.unwrap().split_whitespace().nth(3).unwrap();
    assert!(bytes.parse::<u64>().unwrap() <= 2 << 30, "{limits}");
    // A directory would lead out of its root.
    for descriptor in entries(format!("/proc/{pid}/fd")) {
        assert!(!descriptor.is_dir(), "{:?}", descriptor.read_link());
    }
}
