//! A container inherits nothing from the process that starts it.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use tests::host::binary;
use tests::leaks::hierarchies;
use tests::{Host, eventually};

/// Changes everything that a process can inherit, then runs a command. The first argument is the
/// working directory.
const CALLER: &str = r#"
cd "$1"; shift
exec 9> held; flock -n 9
export SECRET=of-the-caller
umask 077
trap '' HUP INT USR1 TTIN XFSZ
ulimit -S -f 2000000; ulimit -S -n 512; ulimit -S -s 1024; ulimit -S -t 500; ulimit -S -l 32
echo 400 > /proc/self/oom_score_adj
echo 0x1 > /proc/self/coredump_filter
for group in $GROUPS_OF_CALLER; do echo 0 > "$group/cgroup.procs"; done
exec setpriv --inh-caps +net_raw --ambient-caps +net_raw chrt --idle 0 ionice -c 3 taskset -c 0 setarch -R "$@"
"#;

/// Creates a cgroup for the caller in each hierarchy, as systemd does for a unit.
fn groups(host: &Host) -> Vec<PathBuf> {
    let make = |root: PathBuf| {
        let parent = root.join(host.cgroup_parent().trim_start_matches('/'));
        let group = parent.join("caller");
        fs::create_dir(&group).expect("a control group");
        for file in ["cpuset.cpus", "cpuset.mems"] {
            let value = fs::read_to_string(parent.join(file)).unwrap_or_default();
            if group.join(file).exists() && !value.trim().is_empty() {
                fs::write(group.join(file), value).expect("processors of the group");
            }
        }
        group
    };
    hierarchies().into_iter().map(make).collect()
}

/// Everything that a process has inherited. Its own IDs are replaced.
fn inherited(pid: i64, id: &str) -> BTreeMap<String, String> {
    let read = |name: &str| {
        let text = fs::read(format!("/proc/{pid}/{name}")).unwrap_or_default();
        let text = String::from_utf8_lossy(&text).replace(id, "ID");
        text.replace(&id[..12], "ID")
    };
    let mut all = BTreeMap::new();
    for name in [
        "cgroup",
        "limits",
        "environ",
        "oom_score_adj",
        "coredump_filter",
        "personality",
        "timerslack_ns",
    ] {
        all.insert(name.to_owned(), read(name));
    }
    let wanted = [
        "Umask",
        "SigBlk",
        "SigIgn",
        "CapInh",
        "CapAmb",
        "NoNewPrivs",
        "Cpus_allowed",
        "THP_enabled",
    ];
    for line in read("status").lines() {
        if let Some((name, value)) = line.split_once(':')
            && wanted.contains(&name)
        {
            all.insert(name.to_owned(), value.trim().to_owned());
        }
    }
    let stat = read("stat");
    let fields: Vec<&str> = stat
        .rsplit_once(") ")
        .map_or(Vec::new(), |(_, rest)| rest.split(' ').collect());
    // The numbers are those of proc_pid_stat(5), where these fields start at 3.
    for (name, number) in [("terminal", 7), ("nice", 19), ("policy", 41)] {
        all.insert(name.to_owned(), fields[number - 3].to_owned());
    }
    let link = |path: PathBuf| {
        fs::read_link(path)
            .unwrap_or_default()
            .display()
            .to_string()
    };
    all.insert(
        "directory".to_owned(),
        link(format!("/proc/{pid}/cwd").into()),
    );
    let files = fs::read_dir(format!("/proc/{pid}/fd"))
        .into_iter()
        .flatten();
    let mut files: Vec<String> = files
        .flatten()
        .map(|entry| link(entry.path()).replace(id, "ID"))
        .map(|path| path.split('[').next().unwrap_or_default().to_owned())
        .map(|path| match path.split_once("/net/") {
            Some((process, file)) if process.starts_with("/proc/") => {
                format!("/proc/ID/net/{file}")
            }
            _ => path,
        })
        .collect();
    files.sort();
    all.insert("files".to_owned(), files.join("\n"));
    // SAFETY: ioprio_get takes two integers.
    let priority = unsafe { libc::syscall(libc::SYS_ioprio_get, 1, pid) };
    all.insert("I/O priority".to_owned(), priority.to_string());
    all
}

/// What a container's first process and its monitor have inherited.
fn both(host: &Host, name: &str) -> [BTreeMap<String, String>; 2] {
    let id = host.inspect(name, "/Id");
    let id = id.as_str().expect("an id");
    let pid = host.inspect(name, "/State/Pid").as_i64().expect("a pid");
    let status = fs::read_to_string(format!("/proc/{pid}/status")).expect("its status");
    let parent = status
        .lines()
        .find_map(|line| line.strip_prefix("PPid:")?.trim().parse().ok())
        .expect("a monitor");
    [inherited(pid, id), inherited(parent, id)]
}

#[test]
fn a_container_and_its_monitor_inherit_nothing_from_the_caller() {
    let mut host = tests::host!();
    let image = host.busybox();
    let run = |name: &'static str| {
        let start = [
            "run",
            "-d",
            "--init",
            "--hostname",
            "same",
            "--network",
            "none",
            "--name",
            name,
        ];
        let mut line = start.to_vec();
        line.extend([image.as_str(), "sleep", "1000"]);
        line.into_iter().map(str::to_owned).collect::<Vec<_>>()
    };
    host.minictl(run("plain")).ok();
    let groups = groups(&host);
    let of_caller: Vec<String> = groups
        .iter()
        .map(|path| path.display().to_string())
        .collect();
    let as_caller = |words: &[String]| {
        let mut command = host.command("/bin/sh");
        command.env("GROUPS_OF_CALLER", of_caller.join(" "));
        command.args(["-ec", CALLER, "caller"]);
        command
            .arg(host.directory())
            .arg(binary("minictl"))
            .args(words);
        tests::command::run(command)
    };
    as_caller(&run("odd")).ok();
    let words = |line: &str| line.split(' ').map(str::to_owned).collect::<Vec<_>>();
    let look =
        "exec NAME cat /proc/self/limits /proc/self/oom_score_adj /proc/self/coredump_filter";
    let plain = host.minictl(look.replace("NAME", "plain")).ok().text();
    let odd = as_caller(&words(&look.replace("NAME", "odd"))).ok().text();
    assert_eq!(odd, plain, "a command that is executed in it");

    // The cgroups of the caller are empty and can be removed.
    let left =
        |group: &Path| fs::read_to_string(group.join("cgroup.procs")).expect("its processes");
    for group in &groups {
        assert_eq!(left(group), "", "{}", group.display());
        eventually("the caller's group is removed", || {
            fs::remove_dir(group).ok()
        });
    }
    let held = host.path("held");
    host.sh(&format!("flock -n {} true", held.display())).ok();
    for (what, odd, plain) in [0, 1].map(|place| {
        let mut odd = both(&host, "odd");
        let mut plain = both(&host, "plain");
        let what = ["the container", "the monitor"][place];
        (
            what,
            std::mem::take(&mut odd[place]),
            std::mem::take(&mut plain[place]),
        )
    }) {
        for (name, value) in &plain {
            assert_eq!(&odd[name], value, "{name} of {what}");
        }
    }
    host.minictl("rm -f odd plain").ok();
}

#[test]
fn ignored_and_blocked_signals_and_non_blocking_pipes_change_nothing() {
    let mut host = tests::host!();
    let image = host.busybox();
    let odd = "env --ignore-signal=CHLD,TERM --block-signal minictl";
    host.script(&format!("{odd} run --rm {image} sh -c 'exit 7'"))
        .code(7);
    let running = host.spawn_script(&format!(
        "exec {odd} run --rm --init --name app {image} sh -c 'seq 99999; exec sleep 999'"
    ));
    tests::eventually("it has started", || {
        running.stdout().contains("99999").then_some(())
    });
    host.script(&format!("{odd} exec app sh -c 'exit 8'"))
        .code(8);
    host.script(&format!(
        "{odd} run --rm {image} grep SigIgn /proc/self/status"
    ))
    .ok()
    .has("0000000000000000");
    let non_blocking = "perl -MFcntl -e 'fcntl(STDOUT, F_SETFL, O_NONBLOCK); exec @ARGV'";
    host.script(&format!(
        "{non_blocking} minictl logs app | (sleep 0.5; wc -l)"
    ))
    .ok()
    .prints("99999");
    running.signal(libc::SIGTERM);
    running.wait().code(143);
}
