//! Resource limits, on cgroup v1, v2 or both.

use serde_json::json;
use tests::Host;

/// Starts a sleeping container with `options` and returns its ID.
fn limited(host: &mut Host, options: &[&str]) -> String {
    let image = host.busybox();
    let mut line = vec!["run", "-d", "--name", "limited", "--network", "none"];
    line.extend(options);
    line.extend([image.as_str(), "sleep", "1000"]);
    host.minictl(line).ok().text()
}

/// Name and content of the first of `files` that exists in the container's cgroup.
fn value(host: &Host, id: &str, controller: &str, files: &[&str]) -> String {
    let path = host
        .cgroup_file(id, controller, files)
        .unwrap_or_else(|| panic!("none of {files:?} for {id}"));
    let content = std::fs::read_to_string(&path).expect("a cgroup file");
    format!(
        "{} {}",
        path.file_name().expect("a name").to_string_lossy(),
        content.trim()
    )
}

#[test]
fn limits_are_written_to_the_cgroup() {
    let mut host = tests::host!();
    let id = limited(
        &mut host,
        &[
            "--memory",
            "64m",
            "--cpus",
            "0.5",
            "--cpu-shares",
            "512",
            "--cpuset-cpus",
            "0",
            "--pids-limit",
            "50",
        ],
    );
    let table: &[(&str, &[&str], &[&str])] = &[
        (
            "memory",
            &["memory.limit_in_bytes", "memory.max"],
            &["memory.limit_in_bytes 67108864", "memory.max 67108864"],
        ),
        (
            "cpu",
            &["cpu.cfs_quota_us", "cpu.max"],
            &["cpu.cfs_quota_us 50000", "cpu.max 50000 100000"],
        ),
        (
            "cpu",
            &["cpu.shares", "cpu.weight"],
            &["cpu.shares 512", "cpu.weight 20", "cpu.weight 59"],
        ),
        ("cpuset", &["cpuset.cpus"], &["cpuset.cpus 0"]),
        ("pids", &["pids.max"], &["pids.max 50"]),
    ];
    for (controller, files, expected) in table {
        let seen = value(&host, &id, controller, files);
        assert!(
            expected.contains(&seen.as_str()),
            "{seen}, not one of {expected:?}"
        );
    }
    host.minictl("rm -f limited").ok();
}

#[test]
fn a_memory_reservation_is_set_or_reported_as_ignored() {
    let mut host = tests::host!();
    let image = host.busybox();
    let run = format!("run -d --network none --memory-reservation 32m {image} sleep 1000");
    let started = host.minictl(run).ok();
    let id = started.text();
    let file = host.cgroup_file(&id, "memory", &["memory.soft_limit_in_bytes", "memory.low"]);
    let file = file.expect("a memory cgroup");
    let read = || std::fs::read_to_string(&file).expect("a cgroup file");
    let at_start = read();
    // Ask the kernel directly: Linux 7.3 discards the value on cgroup v1.
    std::fs::write(&file, "1048576").expect("a cgroup file");
    let is_supported = read().trim() == "1048576";

    let update = |amount: &str| {
        host.minictl(["update", "--memory-reservation", amount, &id])
            .ok()
    };
    for (output, seen, bytes) in [
        (started, at_start, "33554432"),
        (update("16m"), read(), "16777216"),
    ] {
        assert_eq!(seen.trim() == bytes, is_supported, "{seen}");
        let is_warned = output.stderr.contains("--memory-reservation has no effect");
        assert_eq!(is_warned, !is_supported, "{output}");
    }
    assert_eq!(update("0").stderr, "");
    let none = if file.ends_with("memory.low") {
        "0"
    } else {
        "92233720"
    };
    assert!(read().starts_with(none), "{}", read());
    host.minictl(["rm", "-f", &id]).ok();
}

#[test]
fn memory_swap_follows_dockers_rule() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.minictl(format!("run --rm --memory-swap 64m {image} true"))
        .refused(125, &["memory"]);
    host.minictl(format!("run --rm -m 64m --memory-swap 32m {image} true"))
        .refused(125, &["memory"]);
    host.minictl(format!("run --rm -m 100k {image} true"))
        .refused(125, &["--memory", "6m"]);
    for (swap, bytes) in [("64m", 0_u64), ("96m", 32 << 20)] {
        let id = limited(&mut host, &["-m", "64m", "--memory-swap", swap]);
        if let Some(path) = host.cgroup_file(&id, "memory", &["memory.memsw.limit_in_bytes"]) {
            let total: u64 = std::fs::read_to_string(path)
                .expect("a cgroup file")
                .trim()
                .parse()
                .expect("a number");
            assert_eq!(total, (64 << 20) + bytes);
        } else if let Some(path) = host.cgroup_file(&id, "memory", &["memory.swap.max"]) {
            assert_eq!(
                std::fs::read_to_string(path).expect("a cgroup file").trim(),
                bytes.to_string()
            );
        }
        host.minictl("rm -f limited").ok();
    }
}

#[test]
fn a_container_that_uses_too_much_memory_is_killed_and_marked() {
    let mut host = tests::host!();
    let image = host.busybox();
    let probe = format!("{}:/probe:ro", tests::host::binary("probe").display());
    let line = |mebibytes: u32| {
        format!(
            "run --name greedy --network none -m 32m -v {probe} {image} /probe memory {mebibytes}"
        )
    };
    host.minictl(line(8)).ok().prints("touched 8");
    assert_eq!(host.inspect("greedy", "/State/OOMKilled"), json!(false));
    host.minictl("rm greedy").ok();
    host.minictl(line(128)).code(137);
    assert_eq!(host.inspect("greedy", "/State/OOMKilled"), json!(true));
    assert_eq!(host.inspect("greedy", "/State/ExitCode"), json!(137));
    host.minictl("rm greedy").ok();
}

#[test]
fn too_many_processes_cannot_be_started() {
    let mut host = tests::host!();
    let image = host.busybox();
    let probe = format!("{}:/probe:ro", tests::host::binary("probe").display());
    let forks = |limit: &str| {
        host.minictl(format!(
            "run --rm --network none --pids-limit {limit} -v {probe} {image} /probe forks 40"
        ))
        .ok()
        .text()
    };
    assert_eq!(forks("10"), "9");
    assert_eq!(forks("-1"), "40");
}

#[test]
fn cpu_time_is_limited() {
    let mut host = tests::host!();
    limited(&mut host, &["--cpus", "0.2"]);
    host.minictl("exec -d limited sh -c 'while :; do :; done'")
        .ok();
    let ticks = || {
        let top = host
            .minictl("exec limited sh -c 'cat /proc/[0-9]*/stat'")
            .ok();
        let used = |line: &str| {
            line.rsplit(") ")
                .next()
                .and_then(|rest| rest.split(' ').nth(11))
                .and_then(|ticks| ticks.parse::<u64>().ok())
        };
        top.stdout.lines().filter_map(used).max().unwrap_or(0)
    };
    let begun = std::time::Instant::now();
    let before = ticks();
    std::thread::sleep(std::time::Duration::from_secs(2));
    let used = (ticks() - before) as f64;
    let seconds = begun.elapsed().as_secs_f64();
    // A fifth of a processor is 20 ticks of 10 ms per second. Without the limit, it would be
    // about 100.
    assert!(
        used <= 40.0 * seconds,
        "used {used} ticks in {seconds:.1} s"
    );
    host.minictl("rm -f limited").ok();
}

#[test]
fn resource_limits_of_a_process_are_set() {
    let mut host = tests::host!();
    let image = host.busybox();
    let ulimit = |option: &str, question: &str| {
        host.minictl([
            "run",
            "--rm",
            "--network",
            "none",
            "--ulimit",
            option,
            &image,
            "sh",
            "-c",
            &format!("ulimit {question}"),
        ])
    };
    ulimit("nofile=512:1024", "-Sn; ulimit -Hn")
        .ok()
        .prints("512\n1024");
    ulimit("core=0", "-c").ok().prints("0");
    ulimit("nosuch=1", "-n").refused(125, &["nosuch"]);
    ulimit("nofile=9:8", "-n").refused(125, &["nofile"]);
}

#[test]
fn invalid_io_limits_are_refused() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.minictl(format!(
        "run --rm --device-read-bps /dev/nosuch:1mb {image} true"
    ))
    .refused(125, &["/dev/nosuch"]);
    host.minictl(format!("run --rm --blkio-weight 5 {image} true"))
        .refused(125, &["5"]);
}

#[test]
fn an_invalid_limit_is_refused_with_an_example() {
    let mut host = tests::host!();
    let image = host.busybox();
    for (option, value) in [
        ("--memory", "much"),
        ("--memory", "-5m"),
        ("--cpus", "-1"),
        ("--cpus", "1000"),
        ("--cpuset-cpus", "x"),
        ("--cpuset-cpus", "999"),
        ("--pids-limit", "many"),
        ("--shm-size", "0x"),
    ] {
        let line = format!("{option}={value}");
        host.minictl(["run", "--rm", "--network", "none", &line, &image, "true"])
            .refused(125, &[value]);
    }
    assert!(host.containers().is_empty());
}

#[test]
fn limits_of_a_running_container_can_be_changed() {
    let mut host = tests::host!();
    let id = limited(&mut host, &["--memory", "64m", "--cpus", "0.5"]);
    host.minictl("update --memory 128m --pids-limit 40 limited")
        .ok()
        .prints("limited");
    let check = |host: &Host| {
        let memory = value(
            host,
            &id,
            "memory",
            &["memory.limit_in_bytes", "memory.max"],
        );
        assert!(memory.ends_with(" 134217728"), "{memory}");
        assert_eq!(value(host, &id, "pids", &["pids.max"]), "pids.max 40");
        assert_eq!(host.inspect("limited", "/HostConfig/Memory"), 134217728);
        assert_eq!(host.inspect("limited", "/HostConfig/NanoCpus"), 500000000);
        host.minictl("stats --no-stream --format {{.MemUsage}} limited")
            .ok()
            .has("/ 128MiB");
    };
    check(&host);
    host.minictl("restart -t 0 limited").ok();
    check(&host);
    // If one limit is refused, none is changed.
    host.minictl("update --memory 256m --cpuset-cpus 999 limited")
        .refused(1, &["999"]);
    check(&host);
    host.minictl("update --memory 1k limited")
        .refused(1, &["memory", "6m"]);
    // A limit below the used memory is refused: on cgroup v2, it would kill the container.
    host.minictl([
        "exec",
        "limited",
        "sh",
        "-c",
        "head -c 40m /dev/zero > /dev/shm/held",
    ])
    .ok();
    host.minictl("update --memory 20m limited")
        .refused(1, &["memory"]);
    check(&host);
    host.minictl("update limited").refused(1, &["no limit"]);
    host.minictl("stop -t 0 limited").ok();
    host.minictl("update --cpuset-cpus 999 limited")
        .refused(1, &["999"]);
    host.minictl("rm -f limited").ok();
}

#[test]
fn the_largest_container_pays_when_all_together_run_out_of_memory() {
    let mut host = tests::host!();
    let image = host.busybox();
    let probe = tests::host::binary("probe");
    let run = format!("run --network none -v {}:/probe:ro", probe.display());
    host.minictl(format!("{run} -d --name db {image} /probe consume 40 0"))
        .ok();
    host.wait_for_log("db", "consumed");

    // The shared limit is below the host's memory, and stays as an administrator sets it.
    let shared = |files: &[&str]| host.cgroup_file(".", "memory", files);
    let limit = shared(&["memory.max", "memory.limit_in_bytes"]).expect("a shared cgroup");
    let total = "$(awk '/^MemTotal/ {print $2}' /proc/meminfo)";
    host.script(&format!(
        "test $(($(cat {}) / 1024)) -lt {total}",
        limit.display()
    ))
    .ok();
    std::fs::write(limit, "200M").expect("a lower limit");
    if let Some(swap) = shared(&["memory.swap.max", "memory.swappiness"]) {
        std::fs::write(swap, "0").expect("no swap");
    }

    let grow = "for n in $(seq 20); do /probe consume 5 0 & done";
    let script = format!(
        "{grow}; until [ $(cat /proc/1/oom_score_adj) -ge 400 ]; do sleep 0.1; done; {grow}; /probe memory 300"
    );
    host.minictl(format!(
        "{run} --name greedy -m 1g {image} sh -c '{script}'"
    ))
    .code(137);
    assert_eq!(host.inspect("db", "/State/Status"), "running");
    let why = host.minictl("why greedy").has("the host ran out of memory");
    assert!(!why.stdout.contains("raise the limit"), "{why}");
    host.minictl("rm -f db greedy").ok();
}
