//! All limits on a host that has only cgroup v2, such as Debian 12. Other machines skip these
//! tests.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tests::Host;
use tests::bundle::Bundle;

testkit::module_settings!(tier = vm);

/// Creates a host. Where the machine has cgroup v1, `tests/run` leaves these tests to a virtual
/// one.
macro_rules! unified_host {
    () => {{
        let host = tests::host!();
        let is_unified = Path::new("/sys/fs/cgroup/cgroup.controllers").exists();
        assert!(
            is_unified,
            "this test needs cgroup v2 alone: run `make test-vm`"
        );
        host
    }};
}

/// The content of a file in the container's cgroup.
#[track_caller]
fn read(host: &Host, id: &str, file: &str) -> String {
    let path = host
        .cgroup_file(id, "unified", &[file])
        .unwrap_or_else(|| panic!("{id} has no {file}"));
    let content = fs::read_to_string(path).expect("a cgroup file");
    content.trim_end().to_owned()
}

/// The number after `key`, in a file with lines such as `nr_throttled 3` or
/// `some avg10=0.00 ... total=17`.
#[track_caller]
fn counted(host: &Host, id: &str, file: &str, key: &str) -> u64 {
    let content = read(host, id, file);
    let (head, rest) = key.split_once('/').unwrap_or((key, ""));
    let line = content
        .lines()
        .find_map(|line| line.strip_prefix(head)?.strip_prefix(' '))
        .unwrap_or_else(|| panic!("{file} has no {key}: {content}"));
    let number = match rest {
        "" => line,
        _ => line
            .split(' ')
            .find_map(|word| word.strip_prefix(rest)?.strip_prefix('='))
            .unwrap_or_else(|| panic!("{file} has no {key}: {content}")),
    };
    number.parse().expect("a number")
}

/// Major and minor number of the disk under `path`.
fn disk(path: &Path) -> (u64, u64) {
    let device = fs::metadata(path).expect("a directory").dev();
    (nix::sys::stat::major(device), nix::sys::stat::minor(device))
}

/// Starts a sleeping container with these limits.
fn limited<'a>(host: &'a Host, resources: Value) -> Bundle<'a> {
    let bundle = Bundle::new(host, "c1", "sleep 100000").set("/linux/resources", resources);
    bundle.create().ok();
    bundle.verb("start", &[]).ok();
    bundle
}

/// Prints a row of the result table.
fn row(limit: &str, file: &str, value: &str, felt: &str) {
    println!("cgroup v2 | {limit:<22} | {file:<16} | {value:<52} | {felt}");
}

#[test]
fn every_limit_is_read_back() {
    let host = unified_host!();
    let (major, minor) = disk(host.directory());
    let rate = |rate: u64| json!([{"major": major, "minor": minor, "rate": rate}]);
    let bundle = limited(
        &host,
        json!({
            "memory": {"limit": 64 << 20, "reservation": 32 << 20, "swap": 96 << 20},
            "cpu": {"quota": 50000, "period": 100_000, "burst": 20000, "shares": 512, "cpus": "0", "mems": "0"},
            "pids": {"limit": 20},
            "blockIO": {
                "throttleReadBpsDevice": rate(4 << 20), "throttleWriteBpsDevice": rate(2 << 20),
                "throttleReadIOPSDevice": rate(400), "throttleWriteIOPSDevice": rate(200),
            },
            "hugepageLimits": [{"pageSize": "2MB", "limit": 4 << 20}],
            "unified": {"memory.high": "50331648", "memory.oom.group": "1"},
        }),
    );
    let io = format!("{major}:{minor} rbps=4194304 wbps=2097152 riops=400 wiops=200");
    for (limit, file, expected) in [
        ("memory", "memory.max", "67108864"),
        ("memory and swap", "memory.swap.max", "33554432"),
        ("memory reservation", "memory.low", "33554432"),
        ("cpu quota, period", "cpu.max", "50000 100000"),
        ("cpu burst", "cpu.max.burst", "20000"),
        ("cpu shares", "cpu.weight", "59"),
        ("cpus", "cpuset.cpus", "0"),
        ("memory nodes", "cpuset.mems", "0"),
        ("pids", "pids.max", "20"),
        ("rates of a device", "io.max", &io),
        ("huge pages", "hugetlb.2MB.max", "4194304"),
        ("a file by its name", "memory.high", "50331648"),
        ("a file by its name", "memory.oom.group", "1"),
    ] {
        assert_eq!(read(&host, "c1", file), expected, "{file}");
        row(limit, file, expected, "read back");
    }
    bundle.verb_with("delete", &["--force"], &[]).ok();
}

#[test]
fn unsupported_limits_are_refused_with_a_reason() {
    let host = unified_host!();
    for (resources, said) in [
        (
            json!({"memory": {"limit": 64 << 20, "swappiness": 10}}),
            "swappiness",
        ),
        (
            json!({"memory": {"limit": 64 << 20, "disableOOMKiller": true}}),
            "OOM killer",
        ),
        (
            json!({"cpu": {"realtimeRuntime": 1000, "realtimePeriod": 10000}}),
            "realtime",
        ),
        (json!({"memory": {"swap": 64 << 20}}), "memory limit"),
        (json!({"unified": {"cgroup.freeze": "1"}}), "cgroup.freeze"),
        (json!({"unified": {"nosuch.max": "1"}}), "nosuch"),
        (
            json!({"hugepageLimits": [{"pageSize": "3MB", "limit": 1}]}),
            "3MB",
        ),
    ] {
        let done = Bundle::new(&host, "c1", "true")
            .set("/linux/resources", resources.clone())
            .run();
        assert!(
            done.code != 0 && done.stderr.contains(said),
            "{resources}: {done}"
        );
        row(said, "", &resources.to_string(), "refused");
    }
}

#[test]
fn cpu_time_is_throttled() {
    let host = unified_host!();
    let bundle = limited(&host, json!({"cpu": {"quota": 20000, "period": 100_000}}));
    let before = counted(&host, "c1", "cpu.pressure", "some/total");
    // A fixed time instead of fixed work, because emulated processors are much slower.
    let busy = "timeout 3 sh -c 'while :; do :; done' || true";
    bundle.verb("exec", &["sh", "-c", busy]).ok();
    let throttled = counted(&host, "c1", "cpu.stat", "nr_throttled");
    let waited = counted(&host, "c1", "cpu.pressure", "some/total") - before;
    assert!(
        throttled > 0 && waited > 0,
        "throttled {throttled} times, waited {waited} us"
    );
    row(
        "cpu",
        "cpu.stat",
        &format!("nr_throttled {throttled}"),
        "throttled",
    );
    row(
        "pressure (PSI)",
        "cpu.pressure",
        &format!("some total={waited}"),
        "waited",
    );
    bundle.verb_with("delete", &["--force"], &[]).ok();
}

#[test]
fn only_the_process_that_uses_too_much_memory_is_killed() {
    let host = unified_host!();
    let bundle = limited(
        &host,
        json!({"memory": {"limit": 32 << 20, "swap": 32 << 20}}),
    );
    bundle
        .verb("exec", &["probe", "memory", "8"])
        .ok()
        .prints("touched 8");
    bundle.verb("exec", &["probe", "memory", "128"]).code(137);
    let killed = counted(&host, "c1", "memory.events", "oom_kill");
    let stalled = counted(&host, "c1", "memory.pressure", "full/total");
    assert_eq!(killed, 1);
    assert_eq!(bundle.verb("state", &[]).ok().json()["status"], "running");
    row(
        "memory",
        "memory.events",
        "oom_kill 1",
        "killed, exit code 137",
    );
    row(
        "pressure (PSI)",
        "memory.pressure",
        &format!("full total={stalled}"),
        "stalled",
    );
    bundle.verb_with("delete", &["--force"], &[]).ok();
}

#[test]
fn the_number_of_processes_is_limited() {
    let host = unified_host!();
    let bundle = limited(&host, json!({"pids": {"limit": 12}}));
    let started = bundle.verb("exec", &["probe", "forks", "40"]).ok().text();
    // Two more are the sleeping process and the program that forks.
    assert_eq!(started, "10");
    let refused = counted(&host, "c1", "pids.events", "max");
    assert!(refused > 0);
    row(
        "pids",
        "pids.events",
        &format!("max {refused}"),
        "refused: 10 of 40 started",
    );
    bundle.verb_with("delete", &["--force"], &[]).ok();
}

#[test]
fn the_write_rate_of_a_disk_is_limited() {
    let host = unified_host!();
    let (major, minor) = disk(host.directory());
    let rate = json!([{"major": major, "minor": minor, "rate": 1 << 20}]);
    let bundle = limited(&host, json!({"blockIO": {"throttleWriteBpsDevice": rate}}));
    let write =
        "dd if=/dev/zero of=/tmp/file bs=262144 count=12 oflag=direct 2>/dev/null && rm /tmp/file";
    let begun = Instant::now();
    bundle.verb("exec", &["sh", "-c", write]).ok();
    let took = begun.elapsed();
    // 3 MiB at 1 MiB/s.
    assert!(took >= Duration::from_secs(2), "took {took:?}");
    let stalled = counted(&host, "c1", "io.pressure", "some/total");
    assert!(stalled > 0);
    row(
        "rate of a device",
        "io.max",
        &format!("{major}:{minor} wbps=1048576"),
        &format!("3 MiB took {:.1} s", took.as_secs_f64()),
    );
    row(
        "pressure (PSI)",
        "io.pressure",
        &format!("some total={stalled}"),
        "stalled",
    );
    bundle.verb_with("delete", &["--force"], &[]).ok();
}

#[test]
fn a_device_is_denied_by_the_filter() {
    let host = unified_host!();
    let (major, minor) = disk(host.directory());
    let look = |rules: Value| {
        let mknod = ["CAP_MKNOD"];
        let read = format!(
            "mknod /tmp/disk b {major} {minor} && dd if=/tmp/disk of=/dev/null bs=512 count=1"
        );
        Bundle::new(&host, "c1", &read)
            .set(
                "/process/capabilities",
                json!({"bounding": mknod, "permitted": mknod, "effective": mknod}),
            )
            .set("/linux/resources", json!({ "devices": rules }))
            .run()
    };
    let deny = json!({"allow": false, "access": "rwm"});
    let allow = json!({"allow": true, "type": "b", "major": major, "minor": minor, "access": "r"});
    look(json!([deny, allow])).ok();
    let refused = look(json!([deny])).code(1);
    assert!(
        refused
            .stderr
            .contains("/tmp/disk': Operation not permitted"),
        "{refused}"
    );
    row(
        "devices",
        "(eBPF)",
        &format!("b {major}:{minor} r"),
        "read; without it: Operation not permitted",
    );
}

#[test]
fn a_container_is_frozen_and_thawed() {
    let host = unified_host!();
    let bundle = Bundle::new(&host, "c1", "while :; do i=$((i+1)); done");
    bundle.create().ok();
    bundle.verb("start", &[]).ok();
    let used = || counted(&host, "c1", "cpu.stat", "usage_usec");
    bundle.verb("pause", &[]).ok();
    assert_eq!(counted(&host, "c1", "cgroup.events", "frozen"), 1);
    let frozen = used();
    std::thread::sleep(Duration::from_secs(1));
    assert_eq!(used(), frozen);
    bundle.verb("resume", &[]).ok();
    assert_eq!(counted(&host, "c1", "cgroup.events", "frozen"), 0);
    tests::eventually("it goes on", || (used() > frozen).then_some(()));
    row(
        "freezer",
        "cgroup.events",
        "frozen 1, then 0",
        "no processor time in between",
    );
    bundle.verb_with("delete", &["--force"], &[]).ok();
}

#[test]
fn all_processes_are_killed_even_if_frozen() {
    let host = unified_host!();
    let bundle = Bundle::new(
        &host,
        "c1",
        "for i in 1 2 3 4 5; do setsid sleep 100000 & done; sleep 100000",
    );
    bundle.create().ok();
    bundle.verb("start", &[]).ok();
    let processes = || {
        read(&host, "c1", "cgroup.procs")
            .lines()
            .map(str::to_owned)
            .collect::<Vec<_>>()
    };
    let all = tests::eventually("all run", || Some(processes()).filter(|all| all.len() >= 6));
    // Frozen processes can't handle signals.
    bundle.verb("pause", &[]).ok();
    bundle.verb_with("delete", &["--force"], &[]).ok();
    tests::eventually("all are gone", || {
        let left = all
            .iter()
            .filter(|pid| Path::new(&format!("/proc/{pid}")).exists());
        (left.count() == 0).then_some(())
    });
    assert!(
        host.cgroup_file("c1", "unified", &["cgroup.procs"])
            .is_none()
    );
    row(
        "kill",
        "cgroup.kill",
        "",
        &format!("{} processes, frozen, are gone", all.len()),
    );
}

#[test]
fn events_print_resource_usage() {
    let host = unified_host!();
    let bundle = limited(
        &host,
        json!({"memory": {"limit": 64 << 20}, "pids": {"limit": 20}}),
    );
    let told = bundle.verb_with("events", &["--stats"], &[]).ok().json();
    let data = &told["data"];
    assert_eq!(data["memory"]["usage"]["limit"], 64 << 20, "{told:#}");
    assert!(
        data["memory"]["usage"]["usage"]
            .as_u64()
            .is_some_and(|used| used > 0),
        "{told:#}"
    );
    assert_eq!(data["pids"], json!({"current": 1, "limit": 20}), "{told:#}");
    assert!(
        data["cpu"]["usage"]["total"]
            .as_u64()
            .is_some_and(|used| used > 0),
        "{told:#}"
    );
    row(
        "statistics",
        "memory.current ...",
        &format!(
            "{} bytes, {} process",
            data["memory"]["usage"]["usage"], data["pids"]["current"]
        ),
        "told by `events --stats`",
    );
    bundle.verb_with("delete", &["--force"], &[]).ok();
}

#[test]
fn the_history_has_the_memory_and_the_processor_time_that_a_program_uses() {
    crate::services::history::check_known_usage(&unified_host!());
}
