//! Full disks, refused limits, reboots, damaged files and many containers at once: errors are clear
//! and leave nothing behind.

use serde_json::json;
use tests::image::Image;
use tests::{Host, wait};

/// Mounts a small file system on the data root.
pub(crate) fn small_disk(host: &Host, mebibytes: u32) {
    host.sh(&format!(
        "mount -t tmpfs -o size={mebibytes}m none {}",
        host.data_root().display()
    ))
    .ok();
}

/// Unmounts the small file system. The background processes of a container that was just removed
/// keep it busy until they have ended, so this waits for them, as the check for leaks does.
pub(crate) fn large_disk(host: &Host) {
    let unmount = format!("umount {}", host.data_root().display());
    wait::eventually("the data root can be unmounted", || {
        (host.sh(&unmount).code == 0).then_some(())
    });
}

#[test]
fn pull_on_a_full_disk_fails_cleanly() {
    let mut host = tests::host!();
    let image = host.registry().push("busybox", "latest", &Image::busybox());
    small_disk(&host, 2);
    host.minictl(format!("pull -q {image}"))
        .refused(1, &["no space"]);
    host.minictl(format!("run --rm {image} true"))
        .refused(125, &["no space"]);
    host.minictl("images -q").ok().prints("");
    host.sh(&format!(
        "mount -o remount,size=64m {}",
        host.data_root().display()
    ))
    .ok();
    host.minictl(format!("run --rm --network none {image} echo room"))
        .ok()
        .prints("room");
    assert!(
        host.leaks().iter().all(|leak| leak.contains("mount ")),
        "{:?}",
        host.leaks()
    );
    large_disk(&host);
}

#[test]
fn create_on_a_full_disk_fails_cleanly() {
    let mut host = tests::host!();
    let image = host.registry().push("busybox", "latest", &Image::busybox());
    small_disk(&host, 16);
    host.minictl(format!(
        "run -d -q --name kept --network none {image} sleep 1000"
    ))
    .ok();
    host.sh(&format!(
        "dd if=/dev/zero of={}/filler bs=1k 2>/dev/null || true",
        host.data_root().display()
    ))
    .ok();
    host.minictl(format!("run --name never {image} true"))
        .refused(125, &["no space"]);
    // A running container is not stopped if it can't be started again.
    host.minictl("restart -t 0 kept").refused(1, &["no space"]);
    assert_eq!(host.inspect("kept", "/State/Running"), json!(true));
    host.minictl(format!("create --name never {image} true"))
        .refused(125, &["no space"]);
    host.minictl("volume create never")
        .refused(1, &["no space"]);
    host.minictl("system prune -af --volumes").ok();
    host.minictl("ps -a --format {{.Names}}")
        .ok()
        .prints("kept");
    host.sh(&format!("rm {}/filler", host.data_root().display()))
        .ok();
    host.minictl("restart -t 0 kept").ok();
    host.minictl("rm -f kept").ok();
    host.minictl(format!(
        "run --rm --name never --network none {image} echo room"
    ))
    .ok()
    .prints("room");
    assert!(
        host.leaks().iter().all(|leak| leak.contains("mount ")),
        "{:?}",
        host.leaks()
    );
    large_disk(&host);
}

#[test]
fn a_limit_that_the_kernel_refuses_is_reported() {
    let mut host = tests::host!();
    let image = host.busybox();
    // More processors than this machine has.
    host.minictl(format!("run --rm --cpuset-cpus 0-9999 {image} true"))
        .refused(125, &["cpuset"]);
    host.minictl(format!("run -d --name xx --cpuset-mems 77 {image} true"))
        .refused(125, &["77"]);
    host.minictl("rm -f xx");
    assert!(host.containers().is_empty());
}

#[test]
fn a_resource_limit_above_that_of_the_host_is_refused() {
    let mut host = tests::host!();
    let image = host.busybox();
    let script = format!(
        "ulimit -n 1024; exec setpriv --bounding-set -sys_resource --inh-caps -sys_resource {} run --rm --network none --ulimit nofile=4096:4096 {image} true",
        tests::host::binary("minictl").display()
    );
    host.sh(&script).refused(125, &["nofile", "4096"]);
    let script = script.replace("nofile=4096:4096", "nofile=512:1024");
    host.sh(&script).ok();
}

#[test]
fn only_one_of_two_simultaneous_containers_gets_a_name() {
    let mut host = tests::host!();
    let image = host.busybox();
    for _ in 0..5 {
        let both: Vec<_> = (0..2)
            .map(|_| {
                host.spawn(format!(
                    "run -d --name same --network none {image} sleep 1000"
                ))
            })
            .collect();
        let done: Vec<_> = both.into_iter().map(|run| run.wait()).collect();
        let mut codes: Vec<i32> = done.iter().map(|done| done.code).collect();
        codes.sort_unstable();
        assert_eq!(codes, [0, 125], "{} {}", done[0], done[1]);
        let loser = done.iter().find(|done| done.code == 125).expect("a loser");
        assert!(loser.stderr.contains("same"), "{loser}");
        assert_eq!(host.containers().len(), 1);
        host.minictl("rm -f same").ok();
    }
}

#[test]
fn fifty_containers_start_and_end_at_once() {
    let mut host = tests::host!();
    let image = host.busybox();
    let runs: Vec<_> = (0..50)
        .map(|number| {
            (
                number,
                host.spawn([
                    "run",
                    "--rm",
                    &image,
                    "sh",
                    "-c",
                    &format!(
                        "ip -o -4 address show eth0 | tr -s ' ' | cut -d' ' -f4; exit {number}"
                    ),
                ]),
            )
        })
        .collect();
    let mut addresses = Vec::new();
    for (number, run) in runs {
        let done = run.wait_for(tests::wait::timeout() * 2).code(number);
        assert!(done.text().ends_with("/16"), "{done}");
        addresses.push(done.text());
    }
    assert_eq!(addresses.len(), 50);
    host.minictl("ps -aq").ok().prints("");
}

#[test]
fn fifty_containers_with_published_ports_run_together() {
    let mut host = tests::host!();
    let image = host.busybox();
    let runs: Vec<_> = (0..50)
        .map(|number| {
            host.spawn([
                "run",
                "-d",
                "--name",
                &format!("c{number}"),
                "-p",
                &format!("{}:80", 9000 + number),
                &image,
                "sleep",
                "1000",
            ])
        })
        .collect();
    for run in runs {
        run.wait_for(tests::wait::timeout() * 2).ok();
    }
    assert_eq!(host.minictl("ps -q").ok().lines().len(), 50);
    let addresses: std::collections::BTreeSet<String> = (0..50)
        .map(|number| {
            host.minictl([
                "inspect",
                "-f",
                "{{.NetworkSettings.IPAddress}}",
                &format!("c{number}"),
            ])
            .ok()
            .text()
        })
        .collect();
    assert_eq!(addresses.len(), 50, "each has an address of its own");
    let names: Vec<String> = (0..50).map(|number| format!("c{number}")).collect();
    host.minictl(format!("rm -f {}", names.join(" "))).ok();
}

#[test]
fn containers_can_be_started_again_after_a_reboot() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.minictl("network create own").ok();
    host.minictl(format!("run -d --name kept --network own -p 8080:80 -v store:/store {image} sh -c 'echo run >> /kept; cat /kept; sleep 1000'"))
    .ok();
    host.minictl(format!(
        "run -d --rm --name gone --network none {image} sleep 1000"
    ))
    .ok();
    host.wait_for_log("kept", "run");
    host.reboot();
    host.minictl("ps -q").ok().prints("");
    host.minictl("ps -a --format {{.Names}}")
        .ok()
        .prints("kept");
    assert_eq!(host.inspect("kept", "/State/Status"), "exited");
    host.minictl("start kept").ok();
    host.wait_for_log("kept", "run\nrun");
    host.minictl("rm -f kept").ok();
    host.minictl("volume rm store").ok();
    host.minictl("network rm own").ok();
}

#[test]
fn damaged_records_are_reported_and_can_be_removed() {
    let mut host = tests::host!();
    let image = host.busybox();
    let id = host
        .minictl(format!("create --name hurt --network none {image} true"))
        .ok()
        .text();
    let record = host
        .data_root()
        .join("containers")
        .join(&id)
        .join("container.json");
    std::fs::write(&record, "{").expect("damage the record");
    host.minictl(format!("create --name fine --network none {image} true"))
        .ok();
    let listed = host.minictl("ps -a").ok();
    assert!(
        listed.stdout.contains("fine") && listed.stderr.contains("damaged"),
        "{listed}"
    );
    host.minictl("rm fine").ok();
    host.minictl(format!(
        "run --rm --network none {image} echo 'others work'"
    ))
    .ok()
    .prints("others work");
    host.minictl("rm hurt").refused(1, &["damaged", "rm -f"]);
    host.minictl("rm -f hurt").ok();
    host.minictl(format!("create --name hurt --network none {image} true"))
        .ok();
    assert_eq!(host.inspect("hurt", "/State/Status"), json!("created"));
    host.minictl("rm -f hurt").ok();

    // Records of volumes and networks can be empty after a power cut.
    for (kind, record) in [
        ("volume", "volumes/hurt/volume.json"),
        ("network", "networks/hurt.json"),
    ] {
        host.minictl(format!("{kind} create hurt")).ok();
        host.minictl(format!("{kind} create fine")).ok();
        std::fs::write(host.data_root().join(record), "").expect("empty the record");
        let listed = host.minictl(format!("{kind} ls")).ok();
        assert!(
            listed.stdout.contains("fine") && listed.stderr.contains(&format!("minictl {kind} rm")),
            "{listed}"
        );
        host.minictl(format!("{kind} inspect hurt"))
            .refused(1, &["damaged"]);
    }
    let told = host.minictl("doctor").code(1);
    assert!(
        told.stdout.contains("minictl volume rm -f hurt")
            && told.stdout.contains("minictl network rm hurt"),
        "{told}"
    );
    host.minictl(format!("run --rm --network fine -v fine:/x {image} true"))
        .ok();
    host.minictl(format!("run --rm --network hurt {image} true"))
        .refused(125, &["damaged", "minictl network rm hurt"]);
    host.minictl("volume rm -f hurt fine").ok();
    host.minictl("network rm hurt fine").ok();
}

#[testkit::settings(tier = release)]
#[test]
fn directories_of_any_depth_are_measured_and_removed() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.script(&format!(r#"minictl create --name app -v /v {image} true
        for top in $MINI_DATA_ROOT/volumes/*/_data $MINI_DATA_ROOT/images/active/*/upper; do
            perl -e 'chdir shift; mkdir "d" and chdir "d" for 1..3000; open F, ">f"; print F "12345"' $top
        done"#)).ok();
    host.script("ulimit -n 256; minictl ps -a --size --format {{.Size}}")
        .ok()
        .has("5B");
    host.script("ulimit -n 256; minictl system df; minictl rm -v app")
        .ok();
    host.script("ls -A $MINI_DATA_ROOT/volumes").ok().prints("");
}

#[test]
fn a_container_whose_run_directory_is_gone_is_not_started_twice() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.minictl(format!("run -d --name db --network none {image} sleep 999"))
        .ok();
    for ending in ["restart -t 0 db", "rm -f db"] {
        let process = format!("/proc/{}", host.inspect("db", "/State/Pid"));
        host.minictl("pause db").ok();
        host.script("rm -r $MINI_RUN_ROOT/*; minictl ps --format {{.State}}")
            .ok()
            .prints("running");
        for refused in ["start db", "wait db", "update --pids-limit 50 db"] {
            host.minictl(refused).refused(1, &["run root"]);
        }
        host.minictl("why db").code(1).has("run root");
        host.minictl(ending).ok();
        assert!(!std::path::Path::new(&process).exists());
    }
}

#[test]
fn doctor_names_a_container_that_has_used_up_its_restarts() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.minictl(format!(
        "run -d --name job --restart on-failure:1 {image} false"
    ))
    .ok();
    host.wait_for_status("job", "exited");
    host.minictl("doctor")
        .code(1)
        .has("container job: is down after exit code 1");
    host.minictl("rm job").ok();
}

#[test]
fn commands_with_other_roots_leave_running_containers_alone() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.minictl(format!("run -d --name db {image} sleep 999"))
        .ok();
    let other = "minictl --data-root $PWD/data2 --run-root $PWD/run2";
    host.script(&format!("minictl save {image} | {other} load"))
        .ok();
    host.script(&format!("{other} run --rm {image} true"))
        .refused(125, &["use that --run-root"]);
    host.script("minictl --run-root $PWD/run3 ps").ok();
    host.script("minictl --data-root $PWD/data3 ps")
        .refused(1, &["use that --data-root"]);
    host.script("rm $MINI_RUN_ROOT/checked-since-boot").ok();
    host.script("minictl --data-root $PWD/data3 ps 2>&1")
        .has("runs, but has no files in this data root");
    host.minictl("exec db ip route").ok().has("default via");
    host.minictl("rm -f db").ok();
}

#[test]
fn a_volume_with_a_mounted_disk_is_not_removed() {
    let host = tests::host!();
    host.minictl("volume create disk").ok();
    host.script("unshare -m sh -c 'mount -t tmpfs disk $MINI_DATA_ROOT/volumes/disk/_data; minictl volume rm disk'").refused(1, &["unmount it first"]);
    host.minictl("volume rm disk").ok();
}
