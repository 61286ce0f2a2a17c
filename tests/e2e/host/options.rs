//! Options of `run` that have no larger subject. `docs/reference/run-options.md` lists all of them.

#[test]
fn output_is_attached_and_logged_as_asked() {
    let mut host = tests::host!();
    let image = host.busybox();
    let run = |options: &str| {
        let script = "'cat; echo out; echo err >&2'";
        host.minictl(format!(
            "run --network none {options} {image} sh -c {script}"
        ))
        .ok()
    };
    let errors = run("--rm=true -a STDERR");
    assert_eq!((&*errors.stdout, &*errors.stderr), ("", "err\n"));
    let output = run("--rm -a stdout --privileged=false");
    assert_eq!((&*output.stdout, &*output.stderr), ("out\n", ""));

    let mut fed = host.spawn(format!("run -i -a stdin --network none {image} cat"));
    fed.write("input\n");
    fed.close_stdin();
    let id = fed.wait().ok().text();
    host.minictl(["logs", &id]).ok().prints("input");

    run("--name quiet --log-driver none").prints("out");
    let log = host.inspect("quiet", "/LogPath");
    assert!(!std::path::Path::new(log.as_str().expect("a path")).exists());
    host.minictl("logs quiet")
        .refused(1, &["--log-driver none"]);
    host.minictl(["rm", "quiet", &id]).ok();
}

#[test]
fn an_ethernet_address_can_be_chosen() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.minictl("network create --subnet 10.9.0.0/24 own").ok();
    host.minictl(format!(
        "run -d --name other --network own {image} sleep 1000"
    ))
    .ok();
    for (options, expected) in [
        (
            "--network own --mac-address 02:00:00:AA:bb:01",
            "02:00:00:aa:bb:01",
        ),
        (
            "--network name=own,mac-address=02:00:00:aa:bb:02",
            "02:00:00:aa:bb:02",
        ),
    ] {
        let script = "'cat /sys/class/net/eth0/address > /srv/index.html; exec httpd -f -h /srv'";
        host.minictl(format!(
            "run -d --name web --ip 10.9.0.9 {options} {image} sh -c {script}"
        ))
        .ok();
        assert_eq!(host.inspect("web", "/NetworkSettings/MacAddress"), expected);
        tests::eventually("the other container gets an answer", || {
            let answer = host.minictl("exec other fetch 10.9.0.9 80 /").text();
            (answer == expected).then_some(())
        });
        host.minictl("rm -f web").ok();
    }
    // The next owner of the IP address corrects the neighbours before anybody talks to it.
    host.minictl(format!(
        "run -d --name next --network own --ip 10.9.0.9 {image} sleep 1000"
    ))
    .ok();
    let mac = host.inspect("next", "/NetworkSettings/MacAddress");
    tests::eventually("the other container knows the new address", || {
        let known = host.minictl("exec other cat /proc/net/arp").ok().stdout;
        known.contains(mac.as_str()?).then_some(())
    });
    host.minictl("rm -f other next").ok();
    host.minictl("network rm own").ok();
}

#[test]
fn shared_memory_is_shared_with_another_container() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.minictl(format!(
        "run -d --name db --network none --ipc shareable {image} sleep 1000"
    ))
    .ok();
    let script = "'echo shared > /dev/shm/note; readlink /proc/self/ns/ipc'";
    let namespace = host
        .minictl(format!(
            "run --rm --network none --ipc container:db {image} sh -c {script}"
        ))
        .ok()
        .text();
    host.minictl("exec db sh -c 'cat /dev/shm/note; readlink /proc/self/ns/ipc'")
        .ok()
        .prints(&format!("shared\n{namespace}"));
    host.minictl("stop -t 0 db").ok();
    host.minictl(format!(
        "run --rm --network none --ipc container:db {image} true"
    ))
    .refused(125, &["db", "not running"]);
    host.minictl("rm db").ok();
}

/// Whether a host has these limits depends on its cgroups and its I/O scheduler. Where it doesn't,
/// the container must not start.
#[test]
fn real_time_limits_and_device_weights_are_set_or_refused() {
    let mut host = tests::host!();
    let image = host.busybox();
    let check = |option: &str, controller: &str, files: &[&str], value: &str, refusal: &str| {
        let started = host.minictl(format!(
            "run -d --name limited --network none {option} {image} sleep 1000"
        ));
        if started.code == 0 {
            let file = host.cgroup_file(&started.text(), controller, files);
            let content = std::fs::read_to_string(file.expect(option)).expect("a cgroup file");
            assert!(content.contains(value), "{option}: {content}");
        } else {
            started.refused(125, &[refusal]);
        }
        host.minictl("rm -f limited").ok();
    };
    check(
        "--cpu-rt-period 654321",
        "cpu",
        &["cpu.rt_period_us"],
        "654321",
        "realtime",
    );
    check(
        "--cpu-rt-runtime 1234",
        "cpu",
        &["cpu.rt_runtime_us"],
        "1234",
        "realtime",
    );
    if let Some(disk) = host.sh("lsblk -dnpo NAME").lines().first() {
        let files = ["blkio.bfq.weight_device", "io.bfq.weight"];
        check(
            &format!("--blkio-weight-device {disk}:234"),
            "blkio",
            &files,
            " 234",
            "I/O",
        );
    }
}
