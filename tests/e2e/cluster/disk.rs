//! Managers with a full disk.

#[test]
fn a_manager_with_a_full_disk_stops_and_recovers_by_itself() {
    let cluster = tests::cluster!(3, 0);
    let leader = cluster.leader("node1");
    let others: Vec<&str> = ["node1", "node2", "node3"]
        .into_iter()
        .filter(|node| *node != leader)
        .collect();
    // Move its data to a small disk.
    cluster.lab("kill", leader.as_str()).ok();
    cluster
        .sh(
            &leader,
            "cp -a $MINI_DATA_ROOT /tmp/$$
             mount -t tmpfs -o size=64m small $MINI_DATA_ROOT
             cp -a /tmp/$$/. $MINI_DATA_ROOT/
             rm -rf /tmp/$$",
        )
        .ok();
    cluster.lab("start", leader.as_str()).ok();
    cluster.wait_until_ready(others[0], &leader);
    cluster
        .sh(
            &leader,
            "dd if=/dev/zero of=$MINI_DATA_ROOT/full 2>/dev/null || true",
        )
        .ok();
    let mut kept = Vec::new();
    let mut refused = 0;
    cluster.eventually("the manager notices that its disk is full", || {
        let name = format!("c{}-{refused}", kept.len());
        let big = "head -c 300000 /dev/zero | minictl config create";
        // A config that is created while the leader stops may exist or not.
        match cluster.sh(others[0], &format!("{big} {name} -")).code {
            0 => kept.push(name),
            _ => refused += 1,
        }
        let log = cluster.log(&leader);
        log.contains("this manager had to stop").then_some(())
    });
    let log = cluster.log(&leader);
    assert!(log.contains("No space left on device"), "{log}");
    // The daemon restarts the manager from time to time. It works until the disk is full again.
    let mut more = 0;
    cluster.eventually("the manager says why it does not work", || {
        more += 1;
        let big = "head -c 300000 /dev/zero | minictl config create";
        cluster.sh(others[0], &format!("{big} more-{more} -"));
        let answer = cluster.on(&leader, "node ls");
        let words = ["this manager has stopped", "No space left on device"];
        (answer.code == 1 && words.iter().all(|word| answer.stderr.contains(word))).then_some(())
    });
    cluster.create_config(others[1], "others-go-on").ok();
    cluster.sh(&leader, "rm $MINI_DATA_ROOT/full").ok();
    cluster.wait_until_ready(others[0], &leader);
    let known = cluster.eventually("the manager catches up", || {
        let done = cluster.on(&leader, "config ls --format {{.Name}}");
        (done.code == 0).then(|| done.lines())
    });
    assert!(
        kept.iter().all(|name| known.contains(name)),
        "{kept:?} {known:?}"
    );
    cluster.lab("kill", others[0]).ok();
    cluster.create_config(&leader, "it-counts-again").ok();
}
